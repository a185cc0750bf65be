/** Translates between the short cursors of clients and the state machine's positions (`service/redis/cursors.ts`). */
import type { Command } from '../../../state/redis/command.ts';
import { isOwnCursor, isShortCursor } from '../../../state/redis/cursors/format.ts';
import { rowOf } from '../../../state/redis/table.ts';
import type { DataRequest } from './data-request.ts';
import type { RedisClient, Result } from './redis-client.ts';
import { Encoded } from './wire/resp-replies.ts';

type Args = readonly string[];

const isScan = (args: Args): boolean => rowOf(args)?.flags.has('cursor') === true;

/** The arguments of a script that may be cursors. */
const cursorsFor = (args: Args): Args =>
  rowOf(args)?.script === undefined ? [] : args.filter(isShortCursor);

/**
 * Replaces the cursors in the SCAN commands of a request, and stores those among the arguments of its scripts. If this server lacks
 * a position, or scripts do, that happens before the request is submitted.
 */
export function resolveCursors(client: RedisClient, step: DataRequest): void {
  const { principal, setup } = client;
  const { cursors, scripts } = setup.service.redis;
  const { commands } = step.request;
  const expanded = (args: Args): Args =>
    isScan(args) ? args.with(1, cursors.positionOf(principal.user, args[1] ?? '')) : args;
  const expand = (): void => void (step.request = { ...step.request, commands: commands.map(expanded) });
  const given = commands.filter(isScan).map(([, cursor = '']) => cursor);
  const unstored = commands.flatMap(cursorsFor).filter((cursor) => !cursors.isStored(principal.user, cursor));
  if (unstored.length === 0 && !given.some((cursor) => cursors.isMissing(principal.user, cursor)))
    return expand();
  step.prepare = (done) =>
    // If the barrier fails, so will the request.
    setup.service.read(principal, client.deadlineMs, () =>
      cursors.waitFor(principal.user, [...given, ...unstored], () => {
        expand();
        const command = cursors.keepCommand(principal.user, unstored);
        if (command === null) principal.guard.run(done);
        else scripts.keep([command], principal, done);
      }),
    );
}

/** Whether `resolveCursors` has anything to do for a command. */
export const hasCursors = ({ flags, script }: Command, args: Args): boolean =>
  flags.has('cursor') || (script !== undefined && args.some(isShortCursor));

/** Replaces the position in an encoded reply of SCAN. The result must go through `replyWithCursors`. */
export function shortenCursor(
  { principal, setup }: RedisClient,
  [, given = '']: Args,
  reply: string,
): string {
  const [head, position] = /^\*2\r\n\$\d+\r\n(1\d*)\r\n/.exec(reply) ?? [];
  if (head === undefined || position === undefined) return reply;
  if (isOwnCursor(position, given)) return reply;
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
