/** Commands for strings, which are ordinary keys to the other protocols. */
import {
  arityError,
  atLeast,
  fail,
  int64,
  integer,
  NOT_A_FLOAT,
  option,
  syntaxError,
  type Args,
} from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { allKeys, countedKeys, noKeys, oneKey, twoKeys, type KeySpec } from '../key-spec.ts';
import {
  EXPONENT_MAX,
  formatSum,
  INT64_MAX,
  INT64_MIN,
  parseLongDouble,
  type LongDouble,
} from '../../../api/redis/numbers.ts';
import { map, OK, type Reply } from '../../../api/redis/reply.ts';
import { expireAt, expiryTime, persist } from './keys.ts';
import { COST } from '../work.ts';
import { PagedString, type StringView } from '../paged-string.ts';
import { xxh3 } from '../xxh3.ts';
import { bytesOf } from '../../../base/byte-strings.ts';

const SET_KEY: KeySpec = {
  ...oneKey('RW access update'),
  useWith: (args) => (args.slice(3).map(option).includes('get') ? 'RW access update' : 'OW update'),
};

const DELEX_KEY: KeySpec = {
  ...oneKey('RW delete'),
  useWith: (args) => (COMPARISONS.includes(option(args[2])) ? 'RW delete' : 'RM delete'),
};

export const stringCommands: readonly Command[] = [
  read('get', 2, 'fast whole_values', oneKey('RO access'), (db, [, key]) => db.string(key) ?? null),
  write('set', -3, 'slow', 'enforced', SET_KEY, (db, args) =>
    set(db, args[1], args[2], args.length === 3 ? PLAIN : optionsOf(db, args, 3, SET_WORDS)),
  ),
  write('setnx', 3, 'fast', 'enforced', oneKey('OW insert'), (db, [, key, value]) =>
    Number(set(db, key, value, { ...PLAIN, when: 'nx' }) !== null),
  ),
  write('setex', 4, 'slow', 'enforced', oneKey('OW update'), (db, args) =>
    set(db, args[1], args[3], expiring(db, args[0], 'ex', args[2])),
  ),
  write('psetex', 4, 'slow', 'enforced', oneKey('OW update'), (db, args) =>
    set(db, args[1], args[3], expiring(db, args[0], 'px', args[2])),
  ),
  write('getset', 3, 'fast lookup', 'enforced', oneKey('RW access update'), (db, [, key, value]) =>
    set(db, key, value, { ...PLAIN, returnsOld: true }),
  ),
  write('getdel', 2, 'fast poll lookup', 'waived', oneKey('RW access delete'), getdel),
  write('getex', -2, 'fast lookup', 'waived', oneKey('RW access update'), getex),
  read('mget', -2, 'fast whole_values', allKeys('RO access'), (db, [, ...keys]) =>
    keys.map((key) => collected(db, stringOrNull(db, key))),
  ),
  write('mset', -3, 'slow', 'enforced', { ...allKeys('OW update'), step: 2 }, mset),
  write('msetnx', -3, 'slow', 'enforced', { ...allKeys('OW insert'), step: 2 }, msetnx),
  read('strlen', 2, 'fast', oneKey('RO'), (db, [, key]) => db.stringView(key).length),
  write('append', 3, 'fast', 'enforced', oneKey('RW insert'), append),
  read('getrange', 4, 'slow', oneKey('RO access'), getrange),
  read('substr', 4, 'slow', oneKey('RO access'), getrange),
  write('setrange', 4, 'slow', 'enforced', oneKey('RW update'), setrange),
  write('incr', 2, 'fast', 'enforced', oneKey('RW access update'), (db, [, key]) => increment(db, key, 1n)),
  write('decr', 2, 'fast', 'enforced', oneKey('RW access update'), (db, [, key]) => increment(db, key, -1n)),
  write('incrby', 3, 'fast', 'enforced', oneKey('RW access update'), (db, [, key, by]) =>
    increment(db, key, int64(by)),
  ),
  write('decrby', 3, 'fast', 'enforced', oneKey('RW access update'), (db, [, key, by]) =>
    increment(db, key, int64(by) === INT64_MIN ? fail('decrement would overflow') : -int64(by)),
  ),
  write('incrbyfloat', 3, 'fast', 'enforced', oneKey('RW access update'), incrementFloat),
  read('lcs', -3, 'slow', twoKeys('RO access'), lcs),
  write('msetex', -4, 'slow', 'enforced', countedKeys(1, 'OW update', noKeys('OW update'), 2), msetex),
  write('delifeq', 3, 'fast', 'waived', oneKey('RM delete'), (db, [, key, value]) =>
    Number(db.string(key) === value && db.delete(key, 'del')),
  ),
  write('delex', -2, 'fast', 'waived', DELEX_KEY, delex),
  read('digest', 2, 'fast whole_values', oneKey('RO access'), (db, [, key]) => {
    const value = db.string(key);
    return value === undefined ? null : digestOf(db, value);
  }),
];

export const stringOrNull = (db: Database, key: string): string | null =>
  db.typeOf(key) === 'string' ? (db.string(key) ?? null) : null;

/** Counts a value as a part of the reply, and returns it. */
export function collected(db: Database, value: string | null): string | null {
  db.work.collect(value?.length ?? 0);
  return value;
}

/** Changes a string, and keeps its expiry. */
export function update<T extends string | PagedString>(
  db: Database,
  key: string,
  value: T,
  event: string,
): T {
  db.set(key, value, true);
  db.notify('$', event, key);
  return value;
}

interface SetOptions {
  /** `nx`, `xx`, one of the `COMPARISONS`, or empty. */
  readonly when: string;
  /** The value or digest of a comparison. */
  readonly operand?: string;
  readonly returnsOld: boolean;
  /** `keepttl`, `persist`, a wall-clock time, or empty. */
  readonly expiry: string | number;
  /** True for EXAT and PXAT. */
  readonly isAbsolute?: boolean;
}

const PLAIN: SetOptions = { when: '', returnsOld: false, expiry: '' };
export const EXPIRY_OPTIONS = ['ex', 'px', 'exat', 'pxat'];
const COMPARISONS = ['ifeq', 'ifne', 'ifdeq', 'ifdne'];

/** The options of each command besides the `EXPIRY_OPTIONS`. */
const GETEX_WORDS = ['persist'];
const MSETEX_WORDS = ['nx', 'xx', 'keepttl'];
const SET_WORDS = [...MSETEX_WORDS, 'get', ...COMPARISONS];

/** Parses the options from index `from` on: an expiry time, and these `words`. `beforeExpiry` runs between the checks of syntax and of the time. */
function optionsOf(
  db: Database,
  args: Args,
  from: number,
  words: readonly string[],
  beforeExpiry = (): boolean => true,
): SetOptions {
  let { when, returnsOld } = PLAIN;
  let operand = '';
  let unit = '';
  let amount: string | undefined;
  for (let at = from; at < args.length; at++) {
    const name = option(args[at]);
    const hasAmount = EXPIRY_OPTIONS.includes(name);
    if (!hasAmount && !words.includes(name)) syntaxError();
    if (name === 'get') returnsOld = true;
    else if (hasAmount || name === 'keepttl' || name === 'persist') {
      unit = (unit || name) === name ? name : syntaxError();
      if (hasAmount) amount = args[++at] ?? syntaxError();
    } else {
      when = (when || name) === name ? name : syntaxError();
      if (COMPARISONS.includes(name)) operand = args[++at] ?? syntaxError();
    }
  }
  const isTimed = beforeExpiry() && amount !== undefined;
  const expiry = isTimed ? expiring(db, args[0], unit, amount).expiry : unit;
  return { when, operand, returnsOld, expiry, isAbsolute: unit.endsWith('at') };
}

export function expiring(db: Database, name: string, unit: string, text: string | undefined): SetOptions {
  const atMs = expiryTime(text, unit.startsWith('e') ? 1_000 : 1, unit.endsWith('at') ? 0 : db.nowMs, 1);
  if (atMs === null) fail(`invalid expire time in '${option(name)}' command`);
  return { when: '', returnsOld: false, expiry: atMs };
}

function set(db: Database, key: string, value: string, options: SetOptions): Reply {
  const { when, operand, returnsOld, expiry, isAbsolute = false } = options;
  const old = returnsOld ? (db.string(key) ?? null) : null;
  if (when !== '' && !holds(db, key, when, operand)) return old;
  db.set(key, value, expiry === 'keepttl');
  db.notify('$', 'set', key);
  if (typeof expiry === 'number') expireAt(db, key, expiry, isAbsolute);
  return returnsOld ? old : OK;
}

const DIGEST_CHARS = 16;

function digestOf(db: Database, value: string): string {
  db.work.charge(COST.hash + value.length);
  db.work.memory.use(value.length);
  return xxh3(bytesOf(value)).toString(16).padStart(DIGEST_CHARS, '0');
}

/** Evaluates `SetOptions.when`. A missing key differs from every value. */
function holds(db: Database, key: string, when: string, operand = ''): boolean {
  if (when === 'nx' || when === 'xx') return (db.typeOf(key) === null) === (when === 'nx');
  const value = db.string(key);
  const wantsEqual = when.endsWith('eq');
  if (value === undefined || !when.startsWith('ifd')) return (value === operand) === wantsEqual;
  if (operand.length !== DIGEST_CHARS) fail(`must be exactly ${DIGEST_CHARS} hexadecimal characters`);
  return (digestOf(db, value) === operand.toLowerCase()) === wantsEqual;
}

function delex(db: Database, args: Args): Reply {
  const [, key, condition, operand] = args;
  if (args.length !== 2 && args.length !== 4) throw arityError('delex');
  const type = db.typeOf(key);
  if (type !== null && args.length === 4) {
    if (type !== 'string') fail('Key should be of string type if conditions are specified');
    if (!COMPARISONS.includes(option(condition))) fail('Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE');
    if (!holds(db, key, option(condition), operand)) return 0;
  }
  return Number(db.delete(key, 'del'));
}

function getdel(db: Database, [, key]: Args): Reply {
  const value = db.string(key) ?? null;
  db.delete(key, 'del');
  return value;
}

function getex(db: Database, args: Args): Reply {
  const [, key] = args;
  const { expiry, isAbsolute = false } = optionsOf(
    db,
    args,
    2,
    GETEX_WORDS,
    () => db.string(key) !== undefined,
  );
  const value = db.string(key) ?? null;
  if (typeof expiry === 'number') expireAt(db, key, expiry, isAbsolute);
  else if (expiry === 'persist') persist(db, key);
  return value;
}

function mset(db: Database, args: Args): Reply {
  if (args.length % 2 === 0) throw arityError('mset');
  for (let at = 1; at < args.length; at += 2) set(db, args[at] as string, args[at + 1] as string, PLAIN);
  return OK;
}

function msetnx(db: Database, args: Args): Reply {
  if (args.length % 2 === 0) throw arityError('msetnx');
  if (args.some((key, at) => at % 2 === 1 && db.typeOf(key) !== null)) return 0;
  mset(db, args);
  return 1;
}

function msetex(db: Database, args: Args): Reply {
  const invalid = 'invalid numkeys value or out of range';
  const count = atLeast(1, args[1], invalid);
  if (count >= 2 ** 31) fail(invalid);
  const end = 2 + 2 * count;
  if (end > args.length) syntaxError();
  const { when, ...options } = optionsOf(db, args, end, MSETEX_WORDS);
  for (let at = 2; at < end && when !== ''; at += 2) if (!holds(db, args[at] as string, when)) return 0;
  const always = { when: '', ...options };
  for (let at = 2; at < end; at += 2) set(db, args[at] as string, args[at + 1] as string, always);
  return 1;
}

/** Unlike the ranges of lists, one that ends before the start of the string still has its first byte. */
export function byteRange(start: number, end: number, length: number): [from: number, to: number] {
  const from = Math.max(0, start < 0 ? length + start : start);
  const to = Math.min(length, Math.max(0, end < 0 ? length + end : end) + 1);
  return from < to ? [from, to] : [0, 0];
}

function getrange(db: Database, args: Args): Reply {
  const [start, end] = [integer(args[2]), integer(args[3])];
  const value = db.stringView(args[1]);
  return end < 0 && start < 0 && int64(args[2]) > int64(args[3])
    ? ''
    : value.slice(...byteRange(start, end, value.length));
}

/**
 * Overwrites part of a string, which is padded with zero bytes as needed. A large result is paged, and a paged string is changed in
 * place.
 */
export function overwritten(
  db: Database,
  value: StringView,
  offset: number,
  part: string,
): string | PagedString {
  const end = offset + part.length;
  if (typeof value === 'string' && !db.isPaged(Math.max(value.length, end))) {
    db.checkSize(end);
    return value.slice(0, offset).padEnd(offset, '\0') + part + value.slice(end);
  }
  db.checkSize(end, 0);
  const paged = value instanceof PagedString ? value : new PagedString(db.context.state.pages, db.work);
  if (paged !== value) paged.write(0, value.slice(0, value.length));
  paged.write(offset, part);
  return paged;
}

function append(db: Database, [, key, tail]: Args): Reply {
  const value = db.stringView(key);
  const isWhole = typeof value === 'string' && !db.isPaged(value.length + tail.length);
  return update(db, key, isWhole ? value + tail : overwritten(db, value, value.length, tail), 'append')
    .length;
}

function setrange(db: Database, [, key, at, part]: Args): Reply {
  const offset = integer(at);
  if (offset < 0) fail('offset is out of range');
  const value = db.stringView(key);
  return (part === '' ? value : update(db, key, overwritten(db, value, offset, part), 'setrange')).length;
}

export function sum(a: bigint, b: bigint): bigint {
  const total = a + b;
  return total > INT64_MAX || total < INT64_MIN ? fail('increment or decrement would overflow') : total;
}

function increment(db: Database, key: string, by: bigint): Reply {
  const total = sum(int64(db.string(key) ?? '0'), by);
  update(db, key, String(total), 'incrby');
  return total;
}

export function longDouble(db: Database, text: string, message = NOT_A_FLOAT): LongDouble {
  const value = parseLongDouble(text);
  // A number that is out of range has cost as much as the largest valid one.
  const exponent = value === null ? EXPONENT_MAX : value === 'infinite' ? 0 : Math.abs(value.exponent);
  db.work.charge(500 + 10 * (text.length + exponent));
  return value ?? fail(message);
}

export const floatSum = (a: LongDouble, b: LongDouble): string =>
  formatSum(a, b) ?? fail('increment would produce NaN or Infinity');

function incrementFloat(db: Database, [, key, by]: Args): Reply {
  return update(db, key, floatSum(longDouble(db, db.string(key) ?? '0'), longDouble(db, by)), 'incrbyfloat');
}

function lcs(db: Database, args: Args): Reply {
  const keys = args.slice(1, 3);
  if (keys.some((key) => (db.typeOf(key) ?? 'string') !== 'string'))
    fail('The specified keys must contain string values');
  const [a = '', b = ''] = keys.map((key) => db.string(key));
  const flags = new Set<string>();
  let lengthMin = 0;
  for (let at = 3; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'minmatchlen') lengthMin = integer(args[++at]);
    else flags.add(['idx', 'len', 'withmatchlen'].includes(name) ? name : syntaxError());
  }
  if (flags.has('idx') && flags.has('len'))
    fail('If you want both the length and indexes, please just use IDX.');
  db.work.charge(3 * (a.length + 1) * (b.length + 1));
  db.work.memory.use(Uint32Array.BYTES_PER_ELEMENT * (a.length + 1) * (b.length + 1));
  const runs = commonRuns(a, b);
  const text = runs
    .map(({ inA, length }) => a.slice(inA, inA + length))
    .reverse()
    .join('');
  if (!flags.has('idx')) return flags.has('len') ? text.length : text;
  const matches = runs
    .filter(({ length }) => length >= lengthMin)
    .map(({ inA, inB, length }): Reply => {
      const ranges: Reply[] = [inA, inB].map((start) => [start, start + length - 1]);
      return flags.has('withmatchlen') ? [...ranges, length] : ranges;
    });
  return map(['matches', matches, 'len', text.length]);
}

/** The contiguous parts of a longest common subsequence, last first. */
function commonRuns(a: string, b: string): { inA: number; inB: number; length: number }[] {
  const width = b.length + 1;
  const lengths = new Uint32Array((a.length + 1) * width);
  const at = (i: number, j: number): number => lengths[i * width + j] as number;
  for (let i = 1; i <= a.length; i++)
    for (let j = 1; j <= b.length; j++)
      lengths[i * width + j] =
        a[i - 1] === b[j - 1] ? at(i - 1, j - 1) + 1 : Math.max(at(i - 1, j), at(i, j - 1));
  const runs = [];
  for (let i = a.length, j = b.length; i > 0 && j > 0;) {
    const end = i;
    while (i > 0 && j > 0 && a[i - 1] === b[j - 1]) [i, j] = [i - 1, j - 1];
    if (i < end) runs.push({ inA: i, inB: j, length: end - i });
    else if (at(i - 1, j) > at(i, j - 1)) i--;
    else j--;
  }
  return runs;
}
