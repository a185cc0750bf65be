/** Commands for keys of any type, for whole databases, and the few without keys that blocks and scripts may call. */
import { withFlush } from '../../../api/redis/flushes.ts';
import { limits } from '../../../common/limits.ts';
import {
  arityError,
  choice,
  databaseIndex,
  fail,
  int64,
  integer,
  option,
  syntaxError,
  type Args,
} from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import { keyAtPosition } from '../cursors/format.ts';
import { RequestCursors } from '../cursors/request.ts';
import type { Database } from '../database.ts';
import { allKeys, listedKeys, NO_KEYS, oneKey, subcommandKey, twoKeys } from '../key-spec.ts';
import { flushAll } from '../flush-all.ts';
import { literalPrefix } from '../../../base/glob.ts';
import { MEMORY } from '../request-memory.ts';
import { randomKey } from '../random-key.ts';
import { INT64_MAX, INT64_MIN } from '../../../api/redis/numbers.ts';
import { OK, status, type Reply } from '../../../api/redis/reply.ts';
import { matches, scanOptions } from './scanning.ts';

/** The approximate size of a record's header, for MEMORY USAGE. */
const RECORD_BYTES = 56;

export const keyCommands: readonly Command[] = [
  write('del', -2, 'slow', 'waived', allKeys('RM delete'), del),
  write('unlink', -2, 'fast', 'waived', allKeys('RM delete'), del),
  read('exists', -2, 'fast', allKeys('RO'), exists),
  read('touch', -2, 'fast', allKeys('RO'), exists),
  read('type', 2, 'fast', oneKey('RO'), (db, [, key]) => status(db.typeOf(key) ?? 'none')),
  write('rename', 3, 'slow renames', 'moving', twoKeys('RW access delete', 'OW update'), (db, args) =>
    rename(db, args, true),
  ),
  write('renamenx', 3, 'fast renames', 'moving', twoKeys('RW access delete', 'OW insert'), (db, args) =>
    rename(db, args, false),
  ),
  write('copy', -3, 'slow', 'enforced', twoKeys('RO access', 'OW update'), copy),
  write('move', 3, 'fast renames', 'moving', oneKey('RW access update'), move),
  write('expire', -3, 'fast', 'waived', oneKey('RW update'), (db, args) => expire(db, args, 1_000, db.nowMs)),
  write('pexpire', -3, 'fast', 'waived', oneKey('RW update'), (db, args) => expire(db, args, 1, db.nowMs)),
  write('expireat', -3, 'fast', 'waived', oneKey('RW update'), (db, args) => expire(db, args, 1_000, 0)),
  write('pexpireat', -3, 'fast', 'waived', oneKey('RW update'), (db, args) => expire(db, args, 1, 0)),
  write('persist', 2, 'fast', 'waived', oneKey('RW update'), (db, [, key]) => Number(persist(db, key))),
  read('ttl', 2, 'fast random', oneKey('RO access'), (db, [, key]) => ttl(db, key, 1_000, db.nowMs)),
  read('pttl', 2, 'fast random', oneKey('RO access'), (db, [, key]) => ttl(db, key, 1, db.nowMs)),
  read('expiretime', 2, 'fast', oneKey('RO access'), (db, [, key]) => ttl(db, key, 1_000, 0)),
  read('pexpiretime', 2, 'fast', oneKey('RO access'), (db, [, key]) => ttl(db, key, 1, 0)),
  read('memory|usage', -3, 'slow @none', subcommandKey('RO'), memoryUsage),
  read(
    'keys',
    2,
    'slow random_order @dangerous',
    listedKeys(([, pattern = '']) => literalPrefix(pattern)),
    (db, [, pattern]) => matchingKeys(db, pattern),
  ),
  read('scan', -2, 'slow random cursor', listedKeys(scannedPrefix), scan),
  read(
    'randomkey',
    1,
    'slow random',
    listedKeys(() => ''),
    randomKey,
  ),
  read('dbsize', 1, 'fast database', NO_KEYS, dbsize),
  write('flushdb', -1, 'slow database @dangerous', 'waived', NO_KEYS, (db, args) =>
    flush(db, args, db.index),
  ),
  write('flushall', -1, 'slow database all_databases @dangerous', 'waived', NO_KEYS, (db, args) =>
    flush(db, args, null),
  ),
  read('select', 2, 'fast selects', NO_KEYS, select),
  read('ping', -1, 'fast', NO_KEYS, ping),
  read('echo', 2, 'fast', NO_KEYS, (_db, [, message]) => message),
  read('time', 1, 'fast random loading @none', NO_KEYS, ({ nowMs }) => [
    String(Math.floor(nowMs / 1_000)),
    String((nowMs % 1_000) * 1_000),
  ]),
];

function del(db: Database, [, ...keys]: Args): Reply {
  return keys.filter((key) => db.delete(key, 'del')).length;
}

function exists(db: Database, [, ...keys]: Args): Reply {
  return keys.filter((key) => db.typeOf(key) !== null).length;
}

function select(db: Database, [, index]: Args): Reply {
  db.index = databaseIndex(index, db.databases);
  return OK;
}

function dbsize(db: Database): Reply {
  db.requireAll('read');
  return db.size;
}

/** Gives the value, expiry, lease and flags of an existing key to a key of any database. */
function transfer(db: Database, from: string, index: number, to: string, isCopy: boolean): void {
  const value = db.value(from) ?? '';
  const expiry = db.expiry(from);
  const isAbsolute = db.hasAbsoluteExpiry(from);
  const attachments = db.attachments(from);
  if (!isCopy) db.delete(from, null);
  db.within(index, () => {
    db.delete(to, null);
    db.set(to, isCopy && typeof value !== 'string' ? value.copy() : value);
    db.setExpiry(to, expiry, isAbsolute);
    db.attach(to, attachments);
  });
}

function rename(db: Database, [, from, to]: Args, replaces: boolean): Reply {
  if (db.typeOf(from) === null) fail('no such key');
  const isTaken = db.typeOf(to) !== null;
  if (from === to || (isTaken && !replaces)) return replaces ? OK : 0;
  transfer(db, from, db.index, to, false);
  db.notify('g', 'rename_from', from);
  db.notify('g', 'rename_to', to);
  return replaces ? OK : 1;
}

const SAME_OBJECTS = 'source and destination objects are the same';

/** Whether the key exists in another database, where the user must be allowed to write it. */
const existsIn = (db: Database, index: number, key: string): boolean =>
  db.within(index, () => {
    db.require('write', key);
    return db.typeOf(key) !== null;
  });

function copy(db: Database, args: Args): Reply {
  const [, from, to] = args;
  let index = db.index;
  let replaces = false;
  for (let at = 3; at < args.length; at++) {
    if (choice(args[at], 'replace', 'db') === 0) replaces = true;
    else index = databaseIndex(args[++at], db.databases);
  }
  if (from === to && index === db.index) fail(SAME_OBJECTS);
  if ((existsIn(db, index, to) && !replaces) || db.typeOf(from) === null) return 0;
  transfer(db, from, index, to, true);
  db.within(index, () => db.notify('g', 'copy_to', to));
  return 1;
}

function move(db: Database, [, key, target]: Args): Reply {
  const index = databaseIndex(target, db.databases);
  if (index === db.index) fail(SAME_OBJECTS);
  if (existsIn(db, index, key) || db.typeOf(key) === null) return 0;
  transfer(db, key, index, key, false);
  db.notify('g', 'move_from', key);
  db.within(index, () => db.notify('g', 'move_to', key));
  return 1;
}

/** Converts an amount of `unitMs` after `baseMs` to a wall-clock time. Null if it is below `amountMin`, or the time does not fit in 64 bits. */
export function expiryTime(
  amount: string | undefined,
  unitMs: number,
  baseMs: number,
  amountMin = -Infinity,
): number | null {
  const units = integer(amount);
  if (units < amountMin) return null;
  const ms = units * unitMs;
  if (Number.isSafeInteger(Math.abs(ms) + Math.abs(baseMs))) return ms + baseMs;
  const exactMs = int64(amount) * BigInt(unitMs);
  const atMs = exactMs + BigInt(baseMs);
  return atMs > INT64_MAX || exactMs < INT64_MIN ? null : Number(atMs);
}

const ALWAYS = (): boolean => true;

/** Parses NX, XX, GT and LT. Returns whether they allow a new time, given the current one or Infinity. */
export function expiryCondition(options: readonly string[]): (atMs: number, currentMs: number) => boolean {
  if (options.length === 0) return ALWAYS;
  const flags = options.map(
    (flag) =>
      ['nx', 'xx', 'gt', 'lt'].find((known) => known === option(flag)) ?? fail(`Unsupported option ${flag}`),
  );
  if (flags.includes('nx') && flags.some((flag) => flag !== 'nx'))
    fail('NX and XX, GT or LT options at the same time are not compatible');
  if (flags.includes('gt') && flags.includes('lt'))
    fail('GT and LT options at the same time are not compatible');
  return (atMs, currentMs) => {
    const capped = Math.min(atMs, Number.MAX_SAFE_INTEGER);
    const holds = {
      nx: currentMs === Infinity,
      xx: currentMs !== Infinity,
      gt: capped > currentMs,
      lt: capped < currentMs,
    };
    return flags.every((flag) => holds[flag as keyof typeof holds]);
  };
}

function expire(db: Database, args: Args, unitMs: number, baseMs: number): Reply {
  const [name, key, amount, ...options] = args;
  const holds = expiryCondition(options);
  const atMs = expiryTime(amount, unitMs, baseMs) ?? fail(`invalid expire time in '${option(name)}' command`);
  if (db.typeOf(key) === null || !holds(atMs, db.expiry(key) ?? Infinity)) return 0;
  expireAt(db, key, atMs, baseMs === 0);
  return 1;
}

/** Sets the expiry of an existing key, or deletes it if the time has passed. */
export function expireAt(db: Database, key: string, atMs: number, isAbsolute: boolean): void {
  if (atMs <= db.nowMs && !db.isImport) db.delete(key, 'del');
  else {
    db.setExpiry(key, atMs, isAbsolute);
    db.notify('g', 'expire', key);
  }
}

export function persist(db: Database, key: string): boolean {
  if (db.expiry(key) === null) return false;
  db.setExpiry(key, null);
  db.notify('g', 'persist', key);
  return true;
}

function ttl(db: Database, key: string, unitMs: number, baseMs: number): Reply {
  if (db.typeOf(key) === null) return -2;
  const expiry = db.expiry(key);
  return expiry === null ? -1 : Math.round(Math.max(0, expiry - baseMs) / unitMs);
}

function memoryUsage(db: Database, args: Args): Reply {
  for (let at = 3; at < args.length; at += 2) {
    choice(args[at], 'samples');
    if (integer(args[at + 1]) < 0) syntaxError();
  }
  const value = db.value(args[2]);
  if (value === undefined) return null;
  return RECORD_BYTES + args[2].length + (typeof value === 'string' ? value.length : value.bytes);
}

/** Charges a key for the reply. It is a part of the key in the store, and keeps that in memory. */
function listed(db: Database, key: string): string {
  db.work.memory.use(2 * MEMORY.item + key.length);
  return key;
}

function matchingKeys(db: Database, pattern: string): string[] {
  const keys: string[] = [];
  db.scan(literalPrefix(pattern), '', (key) => {
    if (matches(db, pattern, key)) keys.push(listed(db, key));
    return true;
  });
  return keys;
}

/**
 * A position is `1` and three digits for each byte of the next key, so it means the same on every replica. Scripts and the clients of a
 * Redis port get short cursors instead (`cursors/format.ts`).
 */
const POSITION = /^1(?:[01]\d\d|2[0-4]\d|25[0-5])*$/;
const POSITION_CHARS_MAX = 3 * limits.keyBytesCeiling;

function scannedPrefix(args: readonly string[]): string {
  const at = args.findLastIndex((arg, at) => at >= 2 && at % 2 === 0 && option(arg) === 'match');
  return at === -1 ? '' : literalPrefix(args[at + 1] ?? '');
}

function scan(db: Database, args: Args): Reply {
  const cursors = (db.cursors ??= new RequestCursors(db.context));
  const position = cursors.positionOf(args[1]);
  if (position !== '0' && (position.length > POSITION_CHARS_MAX || !POSITION.test(position)))
    fail('invalid cursor');
  const { pattern, count, type } = scanOptions(args, 2, 'type');
  const from = keyAtPosition(position);
  const keys: string[] = [];
  let left = count;
  let next = '0';
  const resumeAt = (key: string): void => {
    next = `1${key.replace(/./gs, (char) => String(char.charCodeAt(0)).padStart(3, '0'))}`;
  };
  const visit = (key: string, found: string): boolean => {
    if (left-- === 0) resumeAt(key);
    else if ((type ?? found) === found && matches(db, pattern, key)) keys.push(listed(db, key));
    return left >= 0;
  };
  db.scan(literalPrefix(pattern), from, visit, resumeAt);
  return [db.isInScript ? cursors.issue(args[1], next, db.index) : next, keys];
}

/** Flushes the selected database, or with null, all of them. */
function flush(db: Database, args: Args, database: number | null): Reply {
  if (args.length > 2) syntaxError();
  if (args.length === 2) choice(args[1], 'sync', 'async');
  if (database !== null) db.requireAll('write');
  const keys = database === null ? flushAll(db) : db.flush();
  const { state, stampMs, epochMs, user } = db.context;
  if (keys > 0)
    db.afterCommit.push((versionBefore) => {
      const record = { versionBefore, timeMs: Math.floor(stampMs + epochMs), database, keys, user };
      state.flushes.value = withFlush(state.flushes.value ?? [], record);
    });
  return OK;
}

function ping(_db: Database, args: Args): Reply {
  if (args.length > 2) throw arityError('ping');
  return args.length === 2 ? args[1] : status('PONG');
}
