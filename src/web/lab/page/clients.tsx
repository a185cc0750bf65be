import { answerOf } from './answers.ts';
import { recording, shown } from './player.ts';

const SHOWN = 8;

/** What clients asked last, and what they were told. */
export function Clients() {
  const ms = shown.value.ms;
  const requests = recording.value.history(ms, SHOWN);
  return (
    <section class="panel">
      <h2>Clients</h2>
      {requests.length === 0 && <p class="quiet">Nobody has asked anything yet.</p>}
      <ul class="requests">
        {requests.map((request) => {
          const answer = answerOf(request, ms);
          return (
            <li key={request.id} class={`is-${answer?.outcome ?? 'waiting'}`}>
              <span class="quiet">
                {request.client} to {request.server}
              </span>
              <code>{request.text}</code>
              <b>{answer?.text ?? 'waits …'}</b>
            </li>
          );
        })}
      </ul>
    </section>
  );
}
