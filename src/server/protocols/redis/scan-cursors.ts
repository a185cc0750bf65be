/** Translates between the short cursors of clients and the state machine's positions (`service/redis/cursors.ts`). */
import { option } from '../../../state/redis/arguments.ts';
import type { DataRequest } from './data-request.ts';
import type { RedisClient, Result } from './redis-client.ts';
import { Encoded } from './wire/resp-replies.ts';

type Args = readonly string[];

const CURSOR_DIGITS = 16;

const isScan = (args: Args): boolean => option(args[0]) === 'scan';

/** Replaces the cursors in the SCAN commands of a request: now, or before it is submitted if this server lacks one of them. */
export function expandCursors(client: RedisClient, step: DataRequest): void {
  const { principal, setup } = client;
  const { cursors } = setup.service.redis;
  const { commands } = step.request;
  const expanded = (args: Args): Args =>
    isScan(args) ? args.with(1, cursors.positionOf(principal.user, args[1] ?? '')) : args;
  const expand = (): void => void (step.request = { ...step.request, commands: commands.map(expanded) });
  const given = commands.filter(isScan).map(([, cursor = '']) => cursor);
  if (!given.some((cursor) => cursors.isMissing(principal.user, cursor))) return expand();
  step.prepare = (done) =>
    // If the barrier fails, so will the request.
    setup.service.read(principal, client.deadlineMs, () =>
      cursors.waitFor(principal.user, given, () => {
        expand();
        principal.guard.run(done);
      }),
    );
}

/** Replaces the position in an encoded reply of SCAN. The result must go through `replyWithCursors`. */
export function shortenCursor(
  { principal, setup }: RedisClient,
  [, given = '']: Args,
  reply: string,
): string {
  const [head, position] = /^\*2\r\n\$\d+\r\n(1\d*)\r\n/.exec(reply) ?? [];
  if (head === undefined || position === undefined) return reply;
  // A short position is its own cursor, unless it would replace one that counts the scan's restarts.
  if (position.length < CURSOR_DIGITS && given.length !== CURSOR_DIGITS) return reply;
  const cursor = setup.service.redis.cursors.issue(principal.user, given, position);
  return `*2\r\n$${cursor.length}\r\n${cursor}\r\n${reply.slice(head.length)}`;
}

/** Calls back with the reply once its cursors are valid on all servers. */
export function replyWithCursors(
  { principal, setup }: RedisClient,
  reply: string,
  done: (result: Result) => void,
): void {
  setup.service.redis.cursors.afterSharing(() => principal.guard.run(done, new Encoded(reply)));
}
