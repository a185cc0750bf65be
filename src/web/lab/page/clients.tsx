import { answerOf } from './answers.ts';
import { recording, shown } from './player.ts';

const SHOWN = 8;

/** The most recent client requests and their responses. */
export function Clients() {
  const ms = shown.value.ms;
  const requests = recording.value.history(ms, SHOWN);
  return (
    <section class="panel">
      <h2>Clients</h2>
      {requests.length === 0 && <p class="quiet">No requests yet.</p>}
      <ul class="requests">
        {requests.map((request) => {
          const answer = answerOf(request, ms);
          return (
            <li key={request.id} class={`is-${answer?.outcome ?? 'waiting'}`}>
              <span class="quiet">
                {request.client} to {request.server}
              </span>
              <code>{request.text}</code>
              <b>{answer?.text ?? 'pending …'}</b>
            </li>
          );
        })}
      </ul>
    </section>
  );
}
