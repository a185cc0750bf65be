/** Before version 7, Redis does not count the added and read entries of a stream, and has no highest deleted id. */
import type { RedisReply } from '../../../api/collections/commands.ts';
import { pairsOf } from '../../../api/collections/read.ts';

const COUNTERS: ReadonlySet<RedisReply> = new Set(['entries-added', 'entries-read', 'max-deleted-entry-id']);

/** Removes the options that set the counters. */
export function commandForRedis6(args: readonly string[]): readonly string[] {
  if (args[0] === 'XSETID') return args.slice(0, 3);
  return args[0] === 'XGROUP' && args[5] === 'ENTRIESREAD' ? args.slice(0, 5) : args;
}

/** Removes the counters from a reply of kvraft, so that a comparison ignores them. */
export function replyLikeRedis6([name, subcommand]: readonly string[], reply: RedisReply): RedisReply {
  if (name !== 'XINFO' || !Array.isArray(reply)) return reply;
  const without = (info: readonly RedisReply[]): RedisReply =>
    pairsOf(info).flatMap((pair) => (COUNTERS.has(pair[0]) ? [] : pair));
  return subcommand === 'STREAM' ? without(reply) : reply.map(without);
}
