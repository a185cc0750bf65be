/** Commands for sets: dictionaries whose values are empty. */
import { createHash } from 'node:crypto';
import { supports } from '../../../common/releases.ts';
import { atLeast, choice, count, fail, signedCount, syntaxError, type Args } from '../arguments.ts';
import { fillDictionary } from '../bulk.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { allKeys, countedKeys, oneKey, twoKeys, type KeyUse } from '../key-spec.ts';
import { Dictionary, hashRanges, type Entry, type HashRange } from '../dictionary.ts';
import { parseInt64 } from '../../../api/redis/numbers.ts';
import { set, type Reply } from '../../../api/redis/reply.ts';
import { costOfBytes, costOfSorting } from '../work.ts';
import { sample, scanDictionary } from './scanning.ts';

/** A union, intersection or difference. */
export interface Operation<Query, Member> {
  /** The members of the result whose hashes are in the range. */
  readonly combine: (query: Query, range: HashRange) => Member[];
  /** The inputs whose members `combine` lists. It only looks members up in the others. */
  readonly listed: (query: Query) => readonly Dictionary[];
}

const operations: Readonly<
  Record<string, Operation<readonly Dictionary[], string> & { readonly stores: KeyUse }>
> = {
  sinter: { combine: intersection, listed: (sets) => bySize(sets).slice(0, 1), stores: 'RW update' },
  sunion: { combine: union, listed: (sets) => sets, stores: 'OW update' },
  sdiff: { combine: difference, listed: (sets) => sets.slice(0, 1), stores: 'OW update' },
};

export const setCommands: readonly Command[] = [
  write('sadd', -3, 'fast', 'enforced', oneKey('RW insert'), (db, [, key, ...members]) =>
    add(db, key, members),
  ),
  write('srem', -3, 'fast', 'waived', oneKey('RW delete'), (db, [, key, ...members]) =>
    remove(db, key, members, 'srem'),
  ),
  read('scard', 2, 'fast', oneKey('RO'), (db, [, key]) => setAt(db, key).size),
  read('sismember', 3, 'fast', oneKey('RO'), (db, [, key, member]) => Number(has(setAt(db, key), member))),
  read('smismember', -3, 'fast', oneKey('RO access'), (db, [, key, ...members]) => {
    const set = setAt(db, key);
    return set.mapKeys(members, (member) => Number(has(set, member)));
  }),
  read('smembers', 2, 'slow random_order', oneKey('RO access'), (db, [, key]) => {
    const members = setAt(db, key);
    return set(membersOf(members, members.collect('keys')));
  }),
  write('smove', 4, 'fast', 'moving', twoKeys('RW access delete', 'RW insert'), smove),
  write('spop', -2, 'fast random poll', 'waived', oneKey('RW access delete'), spop),
  read('srandmember', -2, 'slow random', oneKey('RO access'), srandmember),
  read('sscan', -3, 'slow random', oneKey('RO access'), (db, args) =>
    scanDictionary(db, args, setAt, (entries, members) => membersOf(members, entries)),
  ),
  read('sintercard', -3, 'slow', countedKeys(1, 'RO access'), sintercard),
  ...Object.entries(operations).flatMap(([name, { combine, listed, stores }]) => [
    read(name, -2, 'slow random_order', allKeys('RO access'), (db, [, ...keys]) => {
      const sets = setsAt(db, keys);
      const found = hashRanges(listed(sets)).flatMap((range) => {
        const members = combine(sets, range);
        for (const { length } of members) db.work.collect(length);
        return members;
      });
      return set(found);
    }),
    write(
      `${name}store`,
      -3,
      'slow',
      'enforced',
      allKeys(stores, 'RO access'),
      (db, [, destination, ...keys]) => {
        const sets = setsAt(db, keys);
        const result = db.newCollection('set');
        fillDictionary(result, (add) => {
          for (const range of hashRanges(listed(sets)))
            for (const member of combine(sets, range)) add(member, '');
        });
        return db.store(destination, result, `${name}store`);
      },
    ),
  ]),
];

export const setAt = (db: Database, key: string): Dictionary => new Dictionary(db.collection(key, 'set'));

const setsAt = (db: Database, keys: readonly string[]): Dictionary[] => keys.map((key) => setAt(db, key));

const has = (members: Dictionary, member: string): boolean => members.get(member) !== undefined;

const isInteger = (member: string): boolean => parseInt64(member) !== null;

function inNumericOrder({ collection }: Dictionary, integers: readonly string[]): string[] {
  collection.work.charge(costOfSorting(integers.length));
  return integers
    .map(BigInt)
    .sort((a, b) => (a < b ? -1 : 1))
    .map(String);
}

/** Redis keeps a small set of integers in numeric order, and programs have come to rely on that. */
export function membersOf(dictionary: Dictionary, entries: readonly Entry[]): string[] {
  const members = entries.map(([member]) => member);
  if (dictionary.isHashed || dictionary.keepsInsertionOrder || !members.every(isInteger)) return members;
  return inNumericOrder(dictionary, members);
}

/** Whether commands from Redis are being replayed. The order of a set then matters, because SORT can store it. */
export const isReplay = (db: Database): boolean =>
  db.isImport && supports(db.context.release, 'faithfulReplay');

/** The default of Redis's `set-max-intset-entries`. */
const INTSET_MEMBERS_MAX = 512;

/** The members in numeric order if Redis keeps the set as an intset, and otherwise null. */
function intsetOf(dictionary: Dictionary): string[] | null {
  if (dictionary.size > INTSET_MEMBERS_MAX || dictionary.keepsInsertionOrder) return null;
  // Most other sets show in their first member.
  if (dictionary.size === 0 || !dictionary.entries(0, 1).every(([member]) => isInteger(member))) return null;
  const members = dictionary.entries().map(([member]) => member);
  return members.every(isInteger) ? inNumericOrder(dictionary, members) : null;
}

/** All members in Redis's order, or null if that is unknown. The order of its hash tables differs in each of its processes. */
export const membersInRedisOrder = (dictionary: Dictionary): string[] | null =>
  intsetOf(dictionary) ?? (dictionary.isHashed ? null : dictionary.entries().map(([member]) => member));

function add(db: Database, key: string, members: readonly string[]): number {
  const target = setAt(db, key);
  const insert = (part: readonly string[]): number =>
    target.mapKeys(part, (member) => target.set(member, '') === undefined).filter(Boolean).length;
  const firstText = isReplay(db) ? members.findIndex((member) => !isInteger(member)) : -1;
  let added = insert(firstText < 0 ? members : members.slice(0, firstText));
  if (firstText >= 0) {
    // Redis converts an intset to a listpack, in which later members follow in the order of insertion.
    const integers = intsetOf(target);
    if (integers !== null) target.refill(integers);
    added += insert(members.slice(firstText));
  }
  if (added > 0) db.changed(key, 'sadd');
  return added;
}

function remove(db: Database, key: string, members: readonly string[], event: string): number {
  const target = setAt(db, key);
  // Redis never converts a listpack back to an intset.
  const losesText =
    isReplay(db) && !target.isHashed && members.some((member) => !isInteger(member) && has(target, member));
  const removed = target.deleteAll(members);
  if (losesText && intsetOf(target) !== null) target.keepInsertionOrder();
  if (removed > 0) db.changed(key, event);
  return removed;
}

function smove(db: Database, [, from, to, member]: Args): Reply {
  if (db.typeOf(from) === null) return 0;
  const source = setAt(db, from);
  setAt(db, to);
  if (from === to || !has(source, member)) return Number(has(source, member));
  remove(db, from, [member], 'srem');
  add(db, to, [member]);
  return 1;
}

function spop(db: Database, args: Args): Reply {
  if (args.length > 3) syntaxError();
  const wanted = args.length === 2 ? 1 : count(args[2]);
  const members = sample(db, setAt(db, args[1]), wanted).map(([member]) => member);
  remove(db, args[1], members, 'spop');
  return args.length === 2 ? (members[0] ?? null) : set(members);
}

function srandmember(db: Database, args: Args): Reply {
  if (args.length > 3) syntaxError();
  const wanted = args.length === 2 ? 1 : signedCount(args[2]);
  const members = sample(db, setAt(db, args[1]), wanted).map(([member]) => member);
  return args.length === 2 ? (members[0] ?? null) : members;
}

const membersIn = (members: Dictionary, range: HashRange): string[] =>
  membersOf(members, members.entriesIn(range));

const bySize = (sets: readonly Dictionary[]): Dictionary[] => sets.toSorted((a, b) => a.size - b.size);

function intersection(sets: readonly Dictionary[], range: HashRange): string[] {
  const [smallest, ...others] = bySize(sets);
  return membersIn(smallest as Dictionary, range).filter((member) =>
    others.every((other) => has(other, member)),
  );
}

/** V8 hashes a longer string by its length alone, so a Map of such strings takes quadratic time. */
const V8_HASHED_MAX = 16_383;

/** What stands for a member in a Map. A digest starts with a character that is not a byte, so no member equals it. */
export function mapKeyOf({ collection }: Dictionary, member: string): string {
  if (member.length <= V8_HASHED_MAX) return member;
  collection.work.charge(costOfBytes(member.length));
  return `\u0100${createHash('sha256').update(Buffer.from(member, 'latin1')).digest('base64')}`;
}

function union(sets: readonly Dictionary[], range: HashRange): string[] {
  const found = new Map<string, string>();
  for (const members of sets)
    for (const member of membersIn(members, range)) found.set(mapKeyOf(members, member), member);
  return [...found.values()];
}

function difference([first, ...others]: readonly Dictionary[], range: HashRange): string[] {
  return membersIn(first as Dictionary, range).filter(
    (member) => !others.some((other) => has(other, member)),
  );
}

/** Counts the entries of `smallest` that `isShared` accepts, up to a limit unless that is 0. */
export function countShared(
  smallest: Dictionary,
  limit: number,
  isShared: (member: string) => boolean,
): number {
  let shared = 0;
  for (let at = 0; at < smallest.size && (limit === 0 || shared < limit); at += 64)
    shared += smallest
      .entries(at, Math.min(at + 64, smallest.size))
      .filter(([member]) => isShared(member)).length;
  return Math.min(shared, limit || Infinity);
}

function sintercard(db: Database, args: Args): Reply {
  const end = 2 + atLeast(1, args[1], 'numkeys should be greater than 0');
  if (end > args.length) fail("Number of keys can't be greater than number of args");
  let limit = 0;
  for (let at = end; at < args.length; at += 2) {
    choice(args[at], 'limit');
    limit = atLeast(0, args[at + 1], "LIMIT can't be negative");
  }
  const [smallest, ...others] = bySize(setsAt(db, args.slice(2, end)));
  return countShared(smallest as Dictionary, limit, (member) => others.every((other) => has(other, member)));
}
