/** Commands for one sorted set. Every kind of range is first converted to ranks, without visiting the members in it. */
import { Dictionary } from '../dictionary.ts';
import { count, fail, float, indexRange, integer, option, syntaxError } from '../arguments.ts';
import { arityError, type Args } from '../arguments.ts';
import { fillSortedSet } from '../bulk.ts';
import type { Source } from '../collection.ts';
import { blocking, read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey, twoKeys } from '../key-spec.ts';
import { formatDouble, parseDouble } from '../../../api/redis/numbers.ts';
import { double, NULL_ARRAY, type Reply } from '../../../api/redis/reply.ts';
import { decodeScore } from '../scores.ts';
import { SortedSet, type Scored } from '../sorted-set.ts';
import { blockingPop, multiPopCommands, POPPED_KEYS } from './pops.ts';
import { pairs, randomEntries, scanDictionary } from './scanning.ts';

type By = 'rank' | 'score' | 'lex';

export const sortedSetCommands: readonly Command[] = [
  write('zadd', -4, 'fast fills_queue', 'enforced', oneKey('RW update'), (db, args) =>
    zadd(db, args, NO_OPTIONS),
  ),
  write('zincrby', 4, 'fast', 'enforced', oneKey('RW access update'), (db, args) => zadd(db, args, INCR)),
  write('zrem', -3, 'fast', 'waived', oneKey('RW delete'), zrem),
  read('zcard', 2, 'fast', oneKey('RO'), (db, [, key]) => sortedSetAt(db, key).size),
  read('zscore', 3, 'fast', oneKey('RO access'), (db, [, key, member]) =>
    scoreReply(sortedSetAt(db, key), member),
  ),
  read('zmscore', -3, 'fast', oneKey('RO access'), (db, [, key, ...members]) => {
    const sorted = sortedSetAt(db, key);
    return sorted.members.mapKeys(members, (member) => scoreReply(sorted, member));
  }),
  read('zrank', -3, 'fast', oneKey('RO access'), (db, args) => zrank(db, args, false)),
  read('zrevrank', -3, 'fast', oneKey('RO access'), (db, args) => zrank(db, args, true)),
  read('zcount', 4, 'fast', oneKey('RO access'), (db, args) => countRange(db, args, 'score')),
  read('zlexcount', 4, 'fast', oneKey('RO access'), (db, args) => countRange(db, args, 'lex')),
  read('zrange', -4, 'slow', oneKey('RO access'), (db, args) => zrange(db, args, null, null)),
  read('zrevrange', -4, 'slow', oneKey('RO access'), (db, args) => zrange(db, args, 'rank', true)),
  ...(['score', 'lex'] as const).flatMap((by) => [
    read(`zrangeby${by}`, -4, 'slow', oneKey('RO access'), (db, args) => zrange(db, args, by, false)),
    read(`zrevrangeby${by}`, -4, 'slow', oneKey('RO access'), (db, args) => zrange(db, args, by, true)),
  ]),
  write('zrangestore', -5, 'slow', 'enforced', twoKeys('OW update', 'RO access'), (db, args) => {
    const { sorted, from, to, isReverse } = select(db, args.slice(1) as unknown as Args, null, null, false);
    return storeSorted(db, args[1], (add) => sorted.scan(from, to, isReverse, add), 'zrangestore');
  }),
  ...(['rank', 'score', 'lex'] as const).map((by) =>
    write(`zremrangeby${by}`, 4, 'slow poll', 'waived', oneKey('RW delete'), (db, args) =>
      removeRange(db, args, by),
    ),
  ),
  ...['min', 'max'].flatMap((name, end) => [
    write(`zpop${name}`, -2, 'fast poll', 'waived', oneKey('RW access delete'), (db, args) =>
      zpop(db, args, end),
    ),
    blocking(
      'zset',
      write(`bzpop${name}`, -3, 'fast poll', 'waived', POPPED_KEYS, blockingPop(end, popPairs)),
    ),
  ]),
  ...multiPopCommands('zmpop', 'zset', ['min', 'max'], popPairs),
  read('zrandmember', -2, 'slow random', oneKey('RO access'), (db, args) =>
    randomEntries(db, args, 'zset', membersAt),
  ),
  read('zscan', -3, 'slow random', oneKey('RO access'), (db, args) =>
    scanDictionary(db, args, membersAt, scannedItems),
  ),
];

const membersAt = (db: Database, key: string): Dictionary => new Dictionary(db.collection(key, 'zset'));

export const sortedSetAt = (db: Database, key: string): SortedSet =>
  new SortedSet(db.collection(key, 'zset'));

export const byScore = ([a, aScore]: Scored, [b, bScore]: Scored): number =>
  aScore === bScore ? (a < b ? -1 : 1) : aScore - bScore;

const withScore = ([member, score]: Scored): [Reply, Reply] => [member, double(score)];

export const scoredReply = (db: Database, found: readonly Scored[], withScores: boolean): Reply =>
  withScores ? pairs(db, found.map(db.work.pulsing(withScore))) : found.map(([member]) => member);

export function storeSorted(db: Database, key: string, members: Source<number>, event: string): number {
  const collection = db.newCollection('zset');
  fillSortedSet(collection, members);
  return db.store(key, collection, event);
}

const ZADD_OPTIONS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'];

type AddOptions = Readonly<Record<'nx' | 'xx' | 'gt' | 'lt' | 'ch' | 'incr', boolean | undefined>>;

export function addOptionsOf(flags: ReadonlySet<string>): AddOptions {
  const [nx, xx, gt, lt, ch, incr] = ZADD_OPTIONS.map((name) => flags.has(name));
  return { nx, xx, gt, lt, ch, incr };
}

const NO_OPTIONS = addOptionsOf(new Set());
const INCR = addOptionsOf(new Set(['incr']));

function zadd(db: Database, args: Args, implied: AddOptions): Reply {
  let at = 2;
  let options = implied;
  while (ZADD_OPTIONS.includes(option(args[at]))) options = { ...options, [option(args[at++])]: true };
  const { nx, xx, gt, lt, incr } = options;
  if (at === args.length || (args.length - at) % 2 === 1) syntaxError();
  if (nx && xx) fail('XX and NX options at the same time are not compatible');
  if ((nx && (gt || lt)) || (gt && lt)) fail('GT, LT, and/or NX options at the same time are not compatible');
  if (incr && args.length > at + 2) fail('INCR option supports a single increment-element pair');
  const given: Scored[] = [];
  for (; at < args.length; at += 2) given.push([args[at + 1] as string, float(args[at])]);
  return addScored(db, args[1], given, options);
}

/** Runs ZADD with valid options. */
export function addScored(db: Database, key: string, given: readonly Scored[], options: AddOptions): Reply {
  const { nx, xx, gt, lt, ch, incr } = options;
  const sorted = sortedSetAt(db, key);
  const before = sorted.size;
  let changes = 0;
  let last: Reply = null;
  sorted.changeEach(
    given.map(([member]) => member),
    (member, position) => {
      const [, amount] = given[position] as Scored;
      const old = sorted.score(member);
      if (old === undefined ? xx : nx) return;
      const score = incr && old !== undefined ? old + amount : amount;
      if (Number.isNaN(score)) fail('resulting score is not a number (NaN)');
      if (old !== undefined && ((gt && score <= old) || (lt && score >= old))) return;
      last = double(score);
      if (score === old) return;
      sorted.set(member, score);
      changes++;
    },
  );
  if (changes > 0) db.changed(key, incr ? 'zincr' : 'zadd');
  return incr ? last : ch ? changes : sorted.size - before;
}

function zrem(db: Database, [, key, ...members]: Args): Reply {
  const sorted = sortedSetAt(db, key);
  const before = sorted.size;
  sorted.changeEach(members, (member) => sorted.delete(member));
  const removed = before - sorted.size;
  if (removed > 0) db.changed(key, 'zrem');
  return removed;
}

function scoreReply(sorted: SortedSet, member: string): Reply {
  const score = sorted.score(member);
  return score === undefined ? null : double(score);
}

function zrank(db: Database, args: Args, isReverse: boolean): Reply {
  if (args.length > 4) throw arityError(option(args[0]));
  const withScore = args.length === 4;
  if (withScore && option(args[3]) !== 'withscore') syntaxError();
  const sorted = sortedSetAt(db, args[1]);
  const score = sorted.score(args[2]);
  if (score === undefined) return withScore ? NULL_ARRAY : null;
  const below = sorted.rank(args[2], score);
  const rank = isReverse ? sorted.size - 1 - below : below;
  return withScore ? [rank, double(score)] : rank;
}

/** Parses one end of a range, and returns a function that finds its rank. */
function bound(by: 'score' | 'lex', text: string, isMax: boolean): (sorted: SortedSet) => number {
  const isExclusive = text.startsWith('(');
  const orEqual = isExclusive !== isMax;
  if (by === 'score') {
    // Redis uses `strtod` directly here, which skips leading blanks and reads empty text as 0.
    const digits = isExclusive ? text.slice(1) : text;
    const score =
      digits === ''
        ? 0
        : (parseDouble(digits.replace(/^[ \t-\r]+/, ''), true) ?? fail('min or max is not a float'));
    return (sorted) => sorted.countBelow(score, orEqual);
  }
  if (text === '-' || text === '+') return ({ size }) => (text === '-' ? 0 : size);
  if (!isExclusive && !text.startsWith('[')) fail('min or max not valid string range item');
  return (sorted) => sorted.countBefore(text.slice(1) + (orEqual ? '\0' : ''));
}

/** Parses a range, and then opens the key. Returns the ranks, from the lowest up to but not including `to`. */
function ranks(
  db: Database,
  key: string,
  by: By,
  min: string,
  max: string,
): [SortedSet, from: number, to: number] {
  if (by === 'rank') {
    const [start, stop] = [integer(min), integer(max)];
    const sorted = sortedSetAt(db, key);
    return [sorted, ...indexRange(start, stop, sorted.size)];
  }
  const [low, high] = [bound(by, min, false), bound(by, max, true)];
  const sorted = sortedSetAt(db, key);
  const from = low(sorted);
  return [sorted, from, Math.max(from, high(sorted))];
}

function countRange(db: Database, [, key, min, max]: Args, by: By): Reply {
  const [, from, to] = ranks(db, key, by, min, max);
  return to - from;
}

function removeRange(db: Database, [, key, min, max]: Args, by: By): Reply {
  const [sorted, from, to] = ranks(db, key, by, min, max);
  if (from === to) return 0;
  if (to - from < sorted.size) {
    sorted.remove(from, to);
    db.changed(key, `zremrangeby${by}`);
  } else {
    db.notify('z', `zremrangeby${by}`, key);
    db.delete(key, 'del');
  }
  return to - from;
}

function zrange(db: Database, args: Args, by: By | null, isReverse: boolean | null): Reply {
  const found = select(db, args, by, isReverse, true);
  return scoredReply(db, found.sorted.range(found.from, found.to, found.isReverse), found.withScores);
}

/** The ranks that a query selects, from the lowest up to but not including `to`. */
interface Selection {
  readonly sorted: SortedSet;
  readonly from: number;
  readonly to: number;
  readonly isReverse: boolean;
  readonly withScores: boolean;
}

/** Runs the query of ZRANGE. `fixedBy` and `fixedReverse` are null where options may choose them. */
function select(
  db: Database,
  args: Args,
  fixedBy: By | null,
  fixedReverse: boolean | null,
  mayHaveScores: boolean,
): Selection {
  let [by, isReverse, withScores, offset, limit] = [fixedBy, fixedReverse, false, 0, -1];
  for (let at = 4; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'withscores' && mayHaveScores) withScores = true;
    else if (name === 'limit' && at + 2 < args.length)
      [offset, limit] = [integer(args[++at]), integer(args[++at])];
    else if (name === 'rev' && isReverse === null) isReverse = true;
    else if ((name === 'byscore' || name === 'bylex') && by === null) by = name === 'bylex' ? 'lex' : 'score';
    else syntaxError();
  }
  by ??= 'rank';
  if (limit !== -1 && by === 'rank')
    fail('syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX');
  if (withScores && by === 'lex') fail('syntax error, WITHSCORES not supported in combination with BYLEX');
  const [min, max] = isReverse && by !== 'rank' ? [args[3], args[2]] : [args[2], args[3]];
  const [sorted, from, to] = ranks(db, args[1], by, min, max);
  let [first, length] = [isReverse ? sorted.size - to : from, to - from];
  if (by !== 'rank') {
    length = offset < 0 ? 0 : Math.min(length - offset, limit < 0 ? Infinity : limit);
    first = isReverse ? to - offset - length : from + offset;
  }
  return { sorted, from: first, to: first + Math.max(0, length), isReverse: isReverse === true, withScores };
}

/** `end` is 0 for the lowest scores, and 1 for the highest. */
function pop(db: Database, key: string, end: number, wanted: number): Scored[] {
  const sorted = sortedSetAt(db, key);
  const taken = Math.min(wanted, sorted.size);
  const from = end === 0 ? 0 : sorted.size - taken;
  const removed = sorted.pop(from, from + taken, end === 1);
  if (taken > 0) db.changed(key, end === 0 ? 'zpopmin' : 'zpopmax');
  return removed;
}

function zpop(db: Database, args: Args, end: number): Reply {
  if (args.length > 3) syntaxError();
  if (args.length === 2) return pop(db, args[1], end, 1).flatMap(withScore);
  return scoredReply(db, pop(db, args[1], end, count(args[2])), true);
}

function popPairs(db: Database, key: string, end: number, wanted: number): Reply[] {
  return pop(db, key, end, wanted).map(withScore);
}

function scannedItems(entries: readonly [member: string, score: string][]): string[] {
  return entries
    .map(([member, score]): Scored => [member, decodeScore(score)])
    .sort(byScore)
    .flatMap(([member, score]) => [member, formatDouble(score)]);
}
