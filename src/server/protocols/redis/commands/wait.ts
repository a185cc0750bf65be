/** WAIT and WAITAOF. A quorum has every acknowledged write on disk, so only a client of `redis-server` that wants more has to wait. */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import type { Reply } from '../../../../api/redis/reply.ts';
import { formedSet, type ReplicaSet } from '../cluster-view.ts';
import type { Handler, RedisClient } from '../redis-client.ts';
import { error, NOT_AN_INTEGER } from '../wire/resp-replies.ts';

/** After this long, a waiting command checks that its client is still there, and which server leads. */
const ROUND_MS = 500;

async function countReplicas(
  { setup: { clock }, connection }: RedisClient,
  members: ReplicaSet,
  wanted: number,
  timeoutMs: number,
): Promise<number> {
  const index = members.commitIndex();
  const endMs = clock.monotonicMs() + timeoutMs;
  for (;;) {
    const startMs = clock.monotonicMs();
    const waitMs = Math.ceil(Math.max(0, Math.min(ROUND_MS, endMs - startMs)));
    const count = await members.countCopies(index, wanted, waitMs);
    if (count >= wanted || waitMs < ROUND_MS || connection.hasInputEnded) return count;
    // A leader that is down fails the request at once.
    const leftMs = startMs + waitMs - clock.monotonicMs();
    if (leftMs > 0) await new Promise<void>((resolve) => clock.setTimer(leftMs, resolve));
  }
}

/** The last two arguments are the number of replicas and the timeout. */
export const waitForReplicas =
  (replyOf: (replicas: number) => Reply): Handler =>
  (client, args) => {
    if (client.isReadOnly)
      return error(`ERR ${args[0]?.toUpperCase()} cannot be used with replica instances.`);
    const numbers = args.slice(1).map(parseInteger);
    const timeout = numbers.pop() ?? null;
    if (numbers.includes(null)) return NOT_AN_INTEGER;
    if (timeout === null) return error('ERR timeout is not an integer or out of range');
    if (timeout < 0) return error('ERR timeout is negative');
    const { cluster } = client.setup;
    const wanted = Math.min(numbers.at(-1) ?? 0, Number.MAX_SAFE_INTEGER);
    const certain = cluster.quorum() - 1;
    const members = formedSet(cluster);
    if (members === null || wanted <= certain) return replyOf(certain);
    // As in Redis, the command does not block in a transaction.
    const timeoutMs = client.lastCommand === 'exec' ? 0 : timeout || Infinity;
    const { guard } = client.principal;
    return (done) =>
      void countReplicas(client, members, wanted, timeoutMs).then(
        (count) => guard.run(done, replyOf(Math.max(certain, count))),
        (failure: unknown) => guard.fail(failure),
      );
  };
