import { colourOfServer } from '../../ui/index.ts';
import type { ServerState } from '../changes.ts';
import { recording, serverCount, shown } from './player.ts';
import type { Recording } from './recording.ts';

/** The number of entries that fit in a row. */
const COLUMNS = 6;

/** The tail of each server's log, aligned by index. */
export function Logs() {
  const made = recording.value;
  const ids = Array.from({ length: serverCount.value }, (_, id) => id);
  const states = ids.map((id) => made.server(id, shown.value.ms));
  const last = Math.max(0, ...states.map((state) => state?.lastIndex ?? 0));
  // Show only the last of the entries that were written during the setup.
  const first = Math.max(1, made.openingIndex, last - COLUMNS + 1);
  const indexes = Array.from({ length: COLUMNS }, (_, at) => first + at);
  return (
    <section class="panel">
      <h2>Logs</h2>
      <table class="logs">
        <thead>
          <tr>
            <th class="unseen">Server</th>
            {indexes.map((index) => (
              <th key={index}>{index <= last && index}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {states.map((state, at) => (
            <tr key={at} style={{ '--own': colourOfServer(at) }} class={state?.isUp ? '' : 'is-down'}>
              <th>{at}</th>
              {indexes.map((index) => (
                <td key={index}>
                  {state !== undefined && <Entry index={index} state={state} made={made} />}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <p class="logs-key">
        <span class="entry is-committed">committed</span>
        <span class="entry">uncommitted</span>
        <span class="quiet">coloured by the leader that wrote the entry</span>
      </p>
    </section>
  );
}

interface EntryProps {
  readonly index: number;
  readonly state: ServerState;
  readonly made: Recording;
}

function Entry({ index, state, made }: EntryProps) {
  const { terms, firstIndex, lastIndex, commitIndex, durableIndex } = state;
  if (index > lastIndex) return null;
  if (index < firstIndex)
    return (
      <span class="entry is-forgotten" title={`Entry ${index} has been compacted`}>
        ·
      </span>
    );
  const term = terms.findLast(([from]) => from <= index)?.[1] ?? 0;
  const text = made.entryText(index, term);
  const isCommitted = index <= commitIndex;
  const writer = made.leaderOf(term);
  const where = isCommitted ? 'committed' : index <= durableIndex ? 'on disk' : 'in memory';
  return (
    <span
      class={`entry ${isCommitted ? 'is-committed' : ''} ${index <= durableIndex ? '' : 'is-in-memory'}`}
      style={{ '--writer': writer === null ? 'var(--ink-quiet)' : colourOfServer(writer) }}
      title={`Entry ${index} of term ${term}: ${text}, ${where}`}
    >
      {text === 'new leader' ? `term ${term}` : text}
    </span>
  );
}
