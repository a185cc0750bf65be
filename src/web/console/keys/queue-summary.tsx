import { useEffect, useState } from 'preact/hooks';
import recipe from '../../../../examples/bull-board/README.md';
import { countText } from '../../ui/figures.ts';
import { can } from '../api/permissions.ts';
import { readRedis } from '../api/redis.ts';
import { linkTo, route } from '../shell/route.ts';
import { whileVisible } from '../shell/visible.ts';
import { KeyName } from './key-name.tsx';
import { escapedOf, rawOf } from './key-text.ts';
import { namedOf } from './redis-names.ts';

/** The keys in which BullMQ lists a queue's jobs, each with the command that counts them. */
const STATES = [
  ['wait', 'LLEN'],
  ['paused', 'LLEN'],
  ['prioritized', 'ZCARD'],
  ['waiting-children', 'ZCARD'],
  ['delayed', 'ZCARD'],
  ['active', 'LLEN'],
  ['completed', 'ZCARD'],
  ['failed', 'ZCARD'],
] as const;

const POLL_INTERVAL_MS = 5_000;

/** The number of jobs in each state, or null if the prefix is not that of a queue. */
type Counts = readonly (readonly [state: string, count: number])[] | null;

async function countJobs(database: number, prefix: string, signal: AbortSignal): Promise<Counts> {
  const send = readRedis(signal);
  // BullMQ writes this field whenever an application opens the queue.
  const [isQueue] = await send(database, [['HEXISTS', `${prefix}meta`, 'opts.maxLenEvents']]);
  if (isQueue !== 1) return null;
  const counts = await send(
    database,
    STATES.map(([state, command]) => [command, prefix + state]),
  );
  return STATES.flatMap(([state], at) => {
    const count = counts[at];
    return typeof count === 'number' ? [[state, count] as const] : [];
  });
}

/** If the folder with this prefix in the store is a BullMQ queue, shows its lists of jobs. */
export function QueueSummary({ prefix }: { readonly prefix: string }) {
  const [counts, setCounts] = useState<Counts>(null);
  useEffect(() => {
    const { key, database } = namedOf(prefix);
    if (database === undefined || !/^.+:.+:$/.test(rawOf(key)) || !can('read', prefix)) return;
    let isQueue = true;
    return whileVisible(POLL_INTERVAL_MS, async (signal) => {
      if (!isQueue) return;
      // The list of keys reports a server that does not respond.
      const found = await countJobs(database, rawOf(key), signal).catch(() => undefined);
      if (signal.aborted) return;
      isQueue = found !== null;
      setCounts(found ?? null);
    });
  }, [prefix]);
  if (counts === null) return null;
  return (
    <section class="queue-summary" aria-label="Queue">
      <p>
        <strong>BullMQ queue</strong> <KeyName name={prefix} />
      </p>
      <ul>
        {counts.map(([state, count]) => (
          <li key={state} class={count === 0 ? 'quiet' : undefined}>
            {/* Redis has no key for an empty list. */}
            {count === 0 ? (
              state
            ) : (
              <a href={linkTo('keys', { ...route.value.fields, key: prefix + escapedOf(state) })}>{state}</a>
            )}{' '}
            {countText(count)}
          </li>
        ))}
      </ul>
      <p class="quiet">
        Editing these keys can corrupt the queue. To retry or remove jobs,{' '}
        <a href={recipe} target="_blank">
          set up bull-board
        </a>
        .
      </p>
    </section>
  );
}
