/** Commands for lists: trees whose keys are empty. */
import { arityError, atLeast, choice, count, fail, indexRange, integer, option } from '../arguments.ts';
import { signedCount, timeoutMs, type Args } from '../arguments.ts';
import { blocking, read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey, twoKeys } from '../key-spec.ts';
import { NULL_ARRAY, OK, type Reply } from '../../../api/redis/reply.ts';
import type { Tree } from '../tree.ts';
import { blockingPop, multiPopCommands, POPPED_KEYS } from './pops.ts';

type End = 'l' | 'r';

/** The memory of a number in an array that grows, and in its copy. */
const POSITION_BYTES = 24;

const MOVE_KEYS = twoKeys('RW access delete', 'RW insert');

export const listCommands: readonly Command[] = [
  ...(['l', 'r'] as const).flatMap((end) => [
    write(`${end}push`, -3, 'fast fills_queue', 'enforced', oneKey('RW insert'), (db, [, key, ...values]) =>
      push(db, key, end, values),
    ),
    write(`${end}pushx`, -3, 'fast', 'enforced', oneKey('RW insert'), (db, [, key, ...values]) =>
      listAt(db, key).count > 0 ? push(db, key, end, values) : 0,
    ),
    write(`${end}pop`, -2, 'fast poll', 'waived', oneKey('RW access delete'), (db, args) =>
      popCommand(db, args, end),
    ),
    blocking(
      'list',
      write(`b${end}pop`, -3, 'slow poll', 'waived', POPPED_KEYS, blockingPop(end === 'l' ? 0 : 1, popAt)),
    ),
  ]),
  ...multiPopCommands('lmpop', 'list', ['left', 'right'], popAt),
  write('lmove', 5, 'slow poll', 'moving', MOVE_KEYS, (db, args) =>
    move(db, args, endOf(args[3]), endOf(args[4])),
  ),
  write('rpoplpush', 3, 'slow poll', 'moving', MOVE_KEYS, (db, args) => move(db, args, 'r', 'l')),
  blocking(
    'list',
    write('blmove', 6, 'slow poll', 'moving', MOVE_KEYS, (db, args) =>
      blockingMove(db, args, endOf(args[3]), endOf(args[4])),
    ),
  ),
  blocking(
    'list',
    write('brpoplpush', 4, 'slow poll', 'moving', MOVE_KEYS, (db, args) => blockingMove(db, args, 'r', 'l')),
  ),
  read('llen', 2, 'fast', oneKey('RO'), (db, [, key]) => listAt(db, key).count),
  read('lindex', 3, 'slow', oneKey('RO access'), lindex),
  read('lrange', 4, 'slow', oneKey('RO access'), lrange),
  read('lpos', -3, 'slow', oneKey('RO access'), lpos),
  write('lset', 4, 'slow', 'enforced', oneKey('RW update'), lset),
  write('linsert', 5, 'slow', 'enforced', oneKey('RW insert'), linsert),
  write('lrem', 4, 'slow', 'waived', oneKey('RW delete'), lrem),
  write('ltrim', 4, 'slow', 'waived', oneKey('RW delete'), ltrim),
];

export const listAt = (db: Database, key: string): Tree => db.collection(key, 'list').trees[0];

const endOf = (text: string): End => (choice(text, 'left', 'right') === 0 ? 'l' : 'r');

function valuesOf(list: Tree, from: number, to: number, isReverse = false): string[] {
  const values: string[] = [];
  list.scan(from, to, isReverse, (_key, value) => {
    list.work.collect(value.length);
    values.push(value);
  });
  return values;
}

function push(db: Database, key: string, end: End, values: readonly string[]): number {
  const list = listAt(db, key);
  for (const value of values) list.insertAt(end === 'l' ? 0 : list.count, '', value);
  db.changed(key, `${end}push`);
  return list.count;
}

/** The caller reports the change. */
function take(list: Tree, end: End, wanted: number): string[] {
  const taken = Math.min(wanted, list.count);
  const from = end === 'l' ? 0 : list.count - taken;
  const values = valuesOf(list, from, from + taken, end === 'r');
  list.remove(from, from + taken);
  return values;
}

function pop(db: Database, key: string, end: End, wanted: number): string[] {
  const values = take(listAt(db, key), end, wanted);
  if (values.length > 0) db.changed(key, `${end}pop`);
  return values;
}

function popCommand(db: Database, args: Args, end: End): Reply {
  if (args.length > 3) throw arityError(option(args[0]));
  if (args.length === 2) return pop(db, args[1], end, 1)[0] ?? null;
  const wanted = count(args[2]);
  return listAt(db, args[1]).count === 0 ? NULL_ARRAY : pop(db, args[1], end, wanted);
}

function popAt(db: Database, key: string, end: number, wanted: number): string[] {
  return pop(db, key, end === 0 ? 'l' : 'r', wanted);
}

function move(db: Database, [, from, to]: Args, fromEnd: End, toEnd: End): string | null {
  const source = listAt(db, from);
  if (source.count === 0) return null;
  listAt(db, to);
  const values = take(source, fromEnd, 1);
  push(db, to, toEnd, values);
  db.changed(from, `${fromEnd}pop`);
  return values[0] as string;
}

function blockingMove(db: Database, args: Args, fromEnd: End, toEnd: End): Reply {
  const waitMs = timeoutMs(args.at(-1));
  const value = move(db, args, fromEnd, toEnd);
  if (value === null) db.block([args[1]], waitMs);
  return value;
}

/** Null if the index, which counts from the end if negative, is outside the list. */
function positionIn({ count }: Tree, text: string): number | null {
  const index = integer(text);
  return index < -count || index >= count ? null : index < 0 ? count + index : index;
}

function lindex(db: Database, [, key, index]: Args): Reply {
  const list = listAt(db, key);
  const position = list.count === 0 ? null : positionIn(list, index);
  return position === null ? null : list.valueAt(position);
}

function lset(db: Database, [, key, index, value]: Args): Reply {
  const list = listAt(db, key);
  if (list.count === 0) fail('no such key');
  list.replaceAt(positionIn(list, index) ?? fail('index out of range'), value);
  db.changed(key, 'lset');
  return OK;
}

function lrange(db: Database, args: Args): Reply {
  const [start, stop] = [integer(args[2]), integer(args[3])];
  const list = listAt(db, args[1]);
  return valuesOf(list, ...indexRange(start, stop, list.count));
}

function ltrim(db: Database, args: Args): Reply {
  const [start, stop] = [integer(args[2]), integer(args[3])];
  const list = listAt(db, args[1]);
  if (list.count === 0) return OK;
  const [from, to] = indexRange(start, stop, list.count);
  if (from < to) {
    list.remove(to, list.count);
    list.remove(0, from);
    db.changed(args[1], 'ltrim');
  } else {
    db.notify('l', 'ltrim', args[1]);
    db.delete(args[1], 'del');
  }
  return OK;
}

/** The indexes of the first `wanted` occurrences of a value among the first `examined` elements, seen from either end. */
function find(list: Tree, value: string, isReverse: boolean, wanted: number, examined = Infinity): number[] {
  const length = Math.min(examined, list.count);
  const found: number[] = [];
  let seen = 0;
  list.scan(
    isReverse ? list.count - length : 0,
    isReverse ? list.count : length,
    isReverse,
    (_key, other) => {
      if (other === value) {
        list.work.memory.use(POSITION_BYTES);
        found.push(isReverse ? list.count - 1 - seen : seen);
      }
      seen++;
      return found.length < wanted;
    },
  );
  return found;
}

function linsert(db: Database, [, key, where, pivot, value]: Args): Reply {
  const after = choice(where, 'before', 'after');
  const list = listAt(db, key);
  const [index] = find(list, pivot, false, 1);
  if (index === undefined) return list.count === 0 ? 0 : -1;
  list.insertAt(index + after, '', value);
  db.changed(key, 'linsert');
  return list.count;
}

function lrem(db: Database, [, key, amount, value]: Args): Reply {
  const wanted = integer(amount);
  const list = listAt(db, key);
  const removed = removeOccurrences(list, value, wanted);
  if (removed > 0) db.changed(key, 'lrem');
  return removed;
}

/** Removes the first `wanted` occurrences of a value: the last ones if that is negative, and all if it is 0. */
function removeOccurrences(list: Tree, value: string, wanted: number): number {
  const found = wanted === 0 ? [0, list.count - 1] : find(list, value, wanted < 0, Math.abs(wanted));
  if (found.length === 0 || list.count === 0) return 0;
  const ends = [found[0], found.at(-1)] as number[];
  return list.removeWhere(Math.min(...ends), Math.max(...ends) + 1, (_key, other) => other === value);
}

function lpos(db: Database, args: Args): Reply {
  let rank = 1;
  let wanted: number | null = null;
  let examined = 0;
  for (let at = 3; at < args.length; at += 2) {
    const name = choice(args[at], 'rank', 'count', 'maxlen');
    if (name === 0) rank = signedCount(args[at + 1]) || fail(ZERO_RANK);
    else if (name === 1) wanted = atLeast(0, args[at + 1], "COUNT can't be negative");
    else examined = atLeast(0, args[at + 1], "MAXLEN can't be negative");
  }
  const skipped = Math.abs(rank) - 1;
  const list = listAt(db, args[1]);
  const found = find(list, args[2], rank < 0, skipped + ((wanted ?? 1) || Infinity), examined || Infinity);
  return wanted === null ? (found[skipped] ?? null) : found.slice(skipped);
}

const ZERO_RANK =
  "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";
