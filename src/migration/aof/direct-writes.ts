/** Recognizes the commands that give a key its whole value, which `BulkLoad.put` stores at a third of their cost. */
import { rowBytes, type Row } from '../../api/collections/read.ts';
import { parseInt64 } from '../../api/redis/numbers.ts';
import type { KeyPart, ValueType } from '../../api/redis/rdb/items.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import { limits } from '../../common/limits.ts';
import type { Write } from '../redis/follow/translate.ts';

const COMMAND_BYTES_MAX = 64 * 1024;

/** The type that each command creates, and the number of arguments for one of its elements. */
const CREATED = new Map<string, readonly [ValueType, width: number]>([
  ['set', ['string', 1]],
  ['hset', ['hash', 2]],
  ['hmset', ['hash', 2]],
  ['sadd', ['set', 1]],
  ['rpush', ['list', 1]],
]);

/**
 * Returns the key after a SET, or after a command that adds to a collection if that does not exist. Returns null for other commands, and
 * for those that the executor may refuse. `command` is the name in lower case.
 */
export function keyAfter(command: string, { database, args }: Write): KeyPart | null {
  const [created, name] = [CREATED.get(command), args[1]];
  if (created === undefined || name === undefined || rowBytes(args) > COMMAND_BYTES_MAX) return null;
  const [type, width] = created;
  if (databasePrefix(database).length + name.length > limits.keyBytesCeiling) return null;
  const hasTime =
    type === 'string' &&
    args.length === 5 &&
    /^pxat$/i.test(args[3] as string) &&
    /^[1-9]\d{0,14}$/.test(args[4] as string);
  const end = hasTime ? 3 : args.length;
  if (type === 'string' ? end !== 3 : end === 2 || end % width !== 0) return null;
  // The executor reorders the integers that come before the first other member of a set.
  if (type === 'set' && args.slice(2).findIndex((member) => parseInt64(member) === null) > 1) return null;
  const rows: Row[] = [];
  for (let at = 2; at < end; at += width) rows.push(args.slice(at, at + width));
  const expiresAtMs = hasTime ? Number(args[4]) : null;
  return { kind: 'key', database, name, type, expiresAtMs, rows, isFirst: true, hasMore: false };
}
