import { isList, type Reply } from '../../../api/redis/reply.ts';
import { databasePrefix, NO_ORIGIN } from '../../../api/redis/request.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';

/** A consumer group of the streams that a command reads. */
export interface ConsumerGroup {
  readonly database: number;
  readonly name: string;
}

/**
 * Estimates how many entries of the stream at a key of the store the group has yet to deliver. It is 0 only if there are none, and
 * Infinity if the group does not exist.
 */
export function backlogOf(machine: KvStateMachine, key: string, { database, name }: ConsumerGroup): number {
  const stream = key.slice(databasePrefix(database).length);
  const itemsOf = (reply: Reply): readonly Reply[] =>
    isList(reply)
      ? reply
      : typeof reply === 'object' && reply !== null && 'items' in reply
        ? reply.items
        : [];
  const read = (...args: string[]): Reply =>
    machine.redis.read({ database, resp: 2, commands: [args] }, NO_ORIGIN, machine.stampMs, null).reply;
  const group = itemsOf(read('xinfo', 'groups', stream))
    .map(itemsOf)
    .find((fields) => fields[1] === name);
  if (group === undefined) return Infinity;
  const field = (label: string): Reply | undefined => group[group.lastIndexOf(label) + 1];
  const lag = Number(field('lag'));
  if (lag > 0) return lag;
  // The lag is unknown after XDEL, and a client can set the counters that it is computed from.
  return itemsOf(read('xrange', stream, `(${field('last-delivered-id') as string}`, '+', 'count', '1'))
    .length;
}
