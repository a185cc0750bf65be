import { Badge, Icon } from '../../ui/index.ts';
import type { ServerState } from '../changes.ts';
import type { Position } from './layout.ts';
import { colourOf } from './palette.ts';
import { recording, serverCount, shown } from './player.ts';
import type { Request } from './recording.ts';
import { answerOf } from './answers.ts';
import { selected } from './selection.ts';
import { roleWords } from './titles.ts';

interface ServerProps {
  readonly id: number;
  readonly position: Position;
  readonly radius: number;
  /** True if the current caption refers to this server. */
  readonly isSpokenOf: boolean;
}

/** The number of requests that fit beside a server. */
const REQUESTS_SHOWN = 3;

export function Server({ id, position, radius, isSpokenOf }: ServerProps) {
  const ms = shown.value.ms;
  const state = recording.value.server(id, ms);
  if (state === undefined) return null;
  const doing = doingOf(state);
  const requests = recording.value.requests(ms).filter(({ server }) => server === id);
  const isSelected = selected.value?.kind === 'server' && selected.value.id === id;
  const look = state.isUp ? state.role : 'down';
  return (
    <div
      class={`server is-${look} ${isSpokenOf ? 'is-spoken-of' : ''}`}
      data-side={position.side}
      style={{
        transform: `translate(${position.x}px, ${position.y}px)`,
        '--own': colourOf(id),
        '--radius': `${radius}px`,
      }}
    >
      <button
        type="button"
        class="server-disc"
        aria-label={`Server ${id}, ${doing}, term ${state.term}`}
        aria-expanded={isSelected}
        onClick={() => {
          selected.value = isSelected ? null : { kind: 'server', id };
        }}
      >
        {id}
      </button>
      <div class="server-words">
        <p>
          <b>{doing}</b> <span class="quiet">term {state.term}</span>
        </p>
        <p class="server-more">
          {state.isUp && state.role === 'candidate' && (
            <Badge tone="warn">
              {votesFor(id, state.term)} of {serverCount.value} votes
            </Badge>
          )}
          {state.isUp && state.keys.map((key) => <code key={key}>{key}</code>)}
          {state.troubles.map((trouble) => (
            <Badge key={trouble} tone="warn">
              {trouble}
            </Badge>
          ))}
        </p>
        <ul>
          {requests.slice(-REQUESTS_SHOWN).map((request) => (
            <Client key={request.id} request={request} ms={ms} />
          ))}
        </ul>
      </div>
    </div>
  );
}

function doingOf(state: ServerState): string {
  if (!state.isUp) return state.refusal === '' ? 'down' : 'cannot start';
  if (state.role !== 'follower') return roleWords[state.role];
  if (state.leaderId !== 0) return `follower of ${state.leaderId}`;
  return isElecting(state) ? `voted for ${state.votedFor}` : 'no leader';
}

/** True if the candidate that this server voted for is still campaigning or has only just won. */
function isElecting({ votedFor, term }: ServerState): boolean {
  const candidate = recording.value.server(votedFor, shown.value.ms);
  if (candidate?.isUp !== true || candidate.term !== term) return false;
  const [firstOwn, lastTerm] = candidate.terms.at(-1) ?? [0, 0];
  return candidate.role === 'candidate' || (lastTerm === term && candidate.commitIndex < firstOwn);
}

/** Counts the votes cast for a candidate in a term, including those still in flight. */
function votesFor(candidate: number, term: number): number {
  const ids = Array.from({ length: serverCount.value }, (_, at) => at + 1);
  return ids.filter((id) => {
    const voter = recording.value.server(id, shown.value.ms);
    return voter?.votedFor === candidate && voter.term === term;
  }).length;
}

/** A request that is pending or has just completed. */
function Client({ request, ms }: { readonly request: Request; readonly ms: number }) {
  const answer = answerOf(request, ms);
  return (
    <li class={`client is-${answer?.outcome ?? 'waiting'}`}>
      {answer === null ? <span class="client-dot" /> : <Icon name={answer.icon} size={12} />}
      <span class="quiet">{request.client}</span> {request.text}
    </li>
  );
}
