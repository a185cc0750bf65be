/** The Redis commands that turn one version of a hash, set, sorted set or list into another. */
import { randomUUID } from 'node:crypto';
import { formatDouble } from '../../../../api/redis/numbers.ts';
import type { Commands } from '../../../../api/collections/commands.ts';
import { expiryCommands } from '../../../../api/collections/write.ts';
import { Dictionary, HASH_BYTES } from '../../../../state/redis/dictionary.ts';
import { BY_FIELD_TREE, ExpiringHash, type FieldClock } from '../../../../state/redis/expiring-hash.ts';
import { decodeScore } from '../../../../state/redis/scores.ts';
import { hunksOf, mapDiff, type Entry, type Hunk, type MapDiff, type Versions } from './tree-diff.ts';

/** Even, so that pairs stay together. */
const ARGUMENTS_MAX = 2_000;

/** Repeats a variadic command until it has taken all arguments. There is no command without arguments. */
export const variadic = (head: readonly string[], args: readonly string[]): Commands =>
  Array.from({ length: Math.ceil(args.length / ARGUMENTS_MAX) }, (_, at) =>
    head.concat(args.slice(at * ARGUMENTS_MAX, (at + 1) * ARGUMENTS_MAX)),
  );

const DICTIONARIES = {
  set: { add: 'SADD', remove: 'SREM', argsOf: ([member]: Entry) => [member] },
  zset: {
    add: 'ZADD',
    remove: 'ZREM',
    argsOf: ([member, score]: Entry) => [formatDouble(decodeScore(score)), member],
  },
} as const;

function dictionaryDiff(versions: Versions): MapDiff {
  const sides = { before: new Dictionary(versions.before), after: new Dictionary(versions.after) };
  return mapDiff(versions, 0, (name, side) => (sides[side].isHashed ? name.slice(HASH_BYTES) : name));
}

export function patchDictionary(key: string, type: keyof typeof DICTIONARIES, versions: Versions): Commands {
  const { add, remove, argsOf } = DICTIONARIES[type];
  const { written, removed } = dictionaryDiff(versions);
  return [...variadic([add, key], written.flatMap<string>(argsOf)), ...variadic([remove, key], removed)];
}

/** A field with a new expiry time is written again, because it can have expired in Redis although kvraft renewed it in time. */
export function patchHash(key: string, versions: Versions, clock: FieldClock): Commands {
  const { written, removed } = dictionaryDiff(versions);
  const [old, hash] = [new ExpiringHash(versions.before, clock), new ExpiringHash(versions.after, clock)];
  const values = new Map<string, string | undefined>(written);
  // With another shift, the same stored times have another meaning.
  const isShifted = old.collection.fieldTimes?.shiftMs !== hash.collection.fieldTimes?.shiftMs;
  const nameOf = (name: string): string => name.slice(HASH_BYTES);
  const retimed = mapDiff(versions, BY_FIELD_TREE, nameOf);
  const fields = retimed.written.map(([field]) => field).concat(retimed.removed);
  const byField = versions.after.trees[BY_FIELD_TREE];
  if (isShifted) byField?.scan(0, byField.count, false, (name) => fields.push(nameOf(name)));
  for (const field of fields) if (!values.has(field)) values.set(field, hash.get(field));
  const rows = [...values].flatMap(([field, value]) =>
    value === undefined ? [] : [hash.rowOf(field, value)],
  );
  return [
    ...variadic(
      ['HSET', key],
      rows.flatMap((row) => row.slice(0, 2)),
    ),
    ...variadic(['HDEL', key], removed),
    ...expiryCommands(key, rows),
  ];
}

/** Redis inserts and removes list elements only by value, so an element is first set to this one. */
const PLACEHOLDER = randomUUID();

export function patchList(key: string, versions: Versions): Commands {
  // From the end, so that the indexes of the other hunks stay valid.
  const commands = hunksOf(versions)
    .reverse()
    .flatMap((hunk) => {
      const isHead = hunk.at === 0;
      const isTail = hunk.at + hunk.before.length === versions.before.length;
      if (isTail && (!isHead || equalAtStart(hunk) >= equalAtEnd(hunk))) return patchTail(key, hunk);
      return isHead ? patchHead(key, hunk) : patchMiddle(key, hunk);
    });
  const count = commands.filter(([name, , , value]) => name === 'LSET' && value === PLACEHOLDER).length;
  return count === 0 ? commands : [...commands, ['LREM', key, String(count), PLACEHOLDER]];
}

const valuesOf = (entries: readonly Entry[]): string[] => entries.map(([, value]) => value);

function equalAtStart({ before, after }: Hunk): number {
  let count = 0;
  while (count < before.length && before[count]?.[1] === after[count]?.[1]) count++;
  return count;
}

function equalAtEnd({ before, after }: Hunk): number {
  let count = 0;
  while (count < before.length && before.at(-1 - count)?.[1] === after.at(-1 - count)?.[1]) count++;
  return count;
}

function patchHead(key: string, hunk: Hunk): Commands {
  const kept = equalAtEnd(hunk);
  const removed = hunk.before.length - kept;
  const pushes = variadic(['LPUSH', key], valuesOf(hunk.after).reverse().slice(kept));
  return removed === 0 ? pushes : [['LTRIM', key, String(removed), '-1'], ...pushes];
}

function patchTail(key: string, hunk: Hunk): Commands {
  const kept = equalAtStart(hunk);
  const removed = hunk.before.length - kept;
  const pushes = variadic(['RPUSH', key], valuesOf(hunk.after).slice(kept));
  return removed === 0 ? pushes : [['LTRIM', key, '0', String(-1 - removed)], ...pushes];
}

/** Leaves placeholders to remove. The hunk has old elements, because a new page is always split off an existing one. */
function patchMiddle(key: string, hunk: Hunk): Commands {
  const kept = Math.min(equalAtEnd(hunk), hunk.before.length - 1);
  const before = valuesOf(hunk.before.slice(0, hunk.before.length - kept));
  const after = valuesOf(hunk.after.slice(0, hunk.after.length - kept));
  // If the hunk grows, its last old element becomes the pivot of the insertions.
  const inserted = after.length > before.length ? after.splice(before.length - 1) : [];
  return [
    ...before.flatMap((value, at) =>
      value === after[at] ? [] : [['LSET', key, String(hunk.at + at), after[at] ?? PLACEHOLDER]],
    ),
    ...inserted.map((value) => ['LINSERT', key, 'BEFORE', PLACEHOLDER, value]),
  ];
}
