/**
 * During a replay, a placeholder stands for a key that kvraft cannot represent: an empty stream with a consumer group whose name holds
 * the cause. Later commands delete, replace, rename or expire it like the real key, so only one that remains at the end is a loss.
 */
import { randomUUID } from 'node:crypto';
import type { Commands, RedisKey, Send } from '../../api/collections/commands.ts';
import type { KeyPart, Loss } from '../../api/redis/rdb/items.ts';

export type Cause = Pick<Loss, 'what' | 'detail'>;

const PREFIX = randomUUID();

export const placeholderCommands = (name: string, { what, detail }: Cause): Commands => [
  ['DEL', name],
  ['XGROUP', 'CREATE', name, PREFIX + encodeURIComponent(JSON.stringify({ what, detail })), '0', 'MKSTREAM'],
];

function causeAmong(groups: readonly string[]): Cause | null {
  const group = groups.find((name) => name.startsWith(PREFIX));
  return group === undefined ? null : (JSON.parse(decodeURIComponent(group.slice(PREFIX.length))) as Cause);
}

/** Returns null unless the key is a placeholder. */
export async function causeAt(read: Send, { database, name }: RedisKey): Promise<Cause | null> {
  const [groups] = await read(database, [['XINFO', 'GROUPS', name]]);
  return Array.isArray(groups) ? causeAmong((groups as string[][]).map(([, group = '']) => group)) : null;
}

/** Returns null unless this is the part of a placeholder that has its group. */
export const causeIn = ({ type, rows }: KeyPart): Cause | null =>
  type === 'stream'
    ? causeAmong(rows.flatMap(([kind, group = '']) => (kind === 'group' ? group : [])))
    : null;
