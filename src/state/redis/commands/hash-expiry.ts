/** The commands for the expiry times of hash fields, and the others that list their fields after `FIELDS <count>`, as in Valkey 9. */
import type { Reply } from '../../../api/redis/reply.ts';
import { supports } from '../../../common/releases.ts';
import { timeBase, type TimeBase } from '../../format/records.ts';
import { fail, integer, option, syntaxError, type Args } from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { ExpiringHash } from '../expiring-hash.ts';
import { oneKey, type KeySpec } from '../key-spec.ts';
import { hashAt, hashChanged } from './hashes.ts';
import { expiryCondition, expiryTime } from './keys.ts';
import { collected } from './strings.ts';

/** How a command or an option gives a time. */
interface Unit {
  readonly ms: number;
  readonly isAbsolute: boolean;
}

const UNITS = {
  ex: { ms: 1_000, isAbsolute: false },
  px: { ms: 1, isAbsolute: false },
  exat: { ms: 1_000, isAbsolute: true },
  pxat: { ms: 1, isAbsolute: true },
} as const satisfies Record<string, Unit>;

const setter = (name: string, unit: Unit): Command =>
  write(name, -6, 'fast', 'waived', oneKey('RW update'), (db, args) => hexpire(db, args, unit));

const getter = (name: string, unit: Unit): Command =>
  read(name, -5, 'fast', oneKey('RO access'), (db, args) => httl(db, args, unit));

/** Valkey takes it for a read, although an option changes or deletes the fields. */
const HGETEX_KEY: KeySpec = {
  ...oneKey('RW access'),
  neededUse: ([, , first], release) =>
    option(first) !== 'fields' && supports(release, 'confinedWrites') ? 'RW access update' : 'RW access',
};

export const hashExpiryCommands: readonly Command[] = [
  setter('hexpire', UNITS.ex),
  setter('hpexpire', UNITS.px),
  setter('hexpireat', UNITS.exat),
  setter('hpexpireat', UNITS.pxat),
  getter('httl', UNITS.ex),
  getter('hpttl', UNITS.px),
  getter('hexpiretime', UNITS.exat),
  getter('hpexpiretime', UNITS.pxat),
  write('hpersist', -5, 'fast', 'waived', oneKey('RW update'), hpersist),
  write('hgetex', -5, 'fast lookup', 'waived', HGETEX_KEY, hgetex),
  write('hsetex', -6, 'fast', 'enforced', oneKey('RW insert'), hsetex),
  write('hgetdel', -5, 'fast', 'waived', oneKey('RW access delete'), hgetdel),
];

/** The replies for one field. */
const RESULT = { missing: -2, permanent: -1, refused: 0, changed: 1, deleted: 2 } as const;

const wrongCount = (): never =>
  fail('numfields should be greater than 0 and match the provided number of fields');

/** The arguments after their count, which is at index `at`. Each field takes `width` of them. */
function counted(args: Args, at: number, width = 1, refuse = wrongCount): string[] {
  const count = integer(args[at]);
  return count !== 0 && count * width === args.length - at - 1 ? args.slice(at + 1) : refuse();
}

/** The index of the word FIELDS, which ends the options that start at index `from`. */
function endOfOptions(args: Args, from: number): number {
  for (let at = from; at < args.length - 1; at++) if (option(args[at]) === 'fields') return at;
  return wrongCount();
}

/** The options of HGETEX and HSETEX. */
interface Options {
  readonly names: ReadonlySet<string>;
  readonly time: { readonly amount: string; readonly unit: Unit } | null;
}

/** Each group lists options that exclude each other. The first group also excludes the `UNITS`. */
function optionsOf(
  words: readonly string[],
  [first = [], ...others]: readonly (readonly string[])[],
): Options {
  const groups = [[...first, ...Object.keys(UNITS)], ...others];
  const names = new Set<string>();
  let time: Options['time'] = null;
  for (let at = 0; at < words.length; at++) {
    const name = option(words[at]);
    const group = groups.find((each) => each.includes(name)) ?? syntaxError();
    if (group.some((other) => other !== name && names.has(other))) syntaxError();
    names.add(name);
    if (Object.hasOwn(UNITS, name))
      time = { amount: words[++at] ?? syntaxError(), unit: UNITS[name as keyof typeof UNITS] };
  }
  return { names, time };
}

/** An expiry time that a command gives to fields. */
export interface Deadline {
  /** Wall-clock time. */
  readonly atMs: number;
  readonly base: TimeBase;
  /** If true, the fields are deleted instead. */
  readonly hasPassed: boolean;
}

export function deadlineAt(db: Database, atMs: number, isAbsolute: boolean): Deadline {
  if (db.isImport) return { atMs, base: timeBase.imported, hasPassed: false };
  // Until the first clock command, the wall base has no offset.
  const followsClock = isAbsolute && db.context.offsets[timeBase.wall] !== 0;
  return { atMs, base: followsClock ? timeBase.wall : timeBase.elapsed, hasPassed: atMs <= db.nowMs };
}

function deadlineOf(db: Database, [name]: Args, { amount, unit }: NonNullable<Options['time']>): Deadline {
  const atMs = expiryTime(amount, unit.ms, unit.isAbsolute ? 0 : db.nowMs, 0);
  return deadlineAt(db, atMs ?? fail(`invalid expire time in '${option(name)}' command`), unit.isAbsolute);
}

const expiringHashAt = (db: Database, key: string): ExpiringHash =>
  new ExpiringHash(db.collection(key, 'hash'), db.context);

/** The field must be live. */
function expireField(hash: ExpiringHash, field: string, { atMs, base, hasPassed }: Deadline): number {
  if (hasPassed) hash.delete(field);
  else hash.expire(field, atMs, base);
  return hasPassed ? RESULT.deleted : RESULT.changed;
}

/** Records that `expireField` has been called for this many fields. */
function expiredFields(
  db: Database,
  key: string,
  hash: ExpiringHash,
  deadline: Deadline,
  count: number,
): void {
  if (count === 0) return;
  if (deadline.hasPassed) db.countExpiredFields(count);
  hashChanged(db, key, hash, deadline.hasPassed ? 'hexpired' : 'hexpire');
}

function hexpire(db: Database, args: Args, unit: Unit): Reply {
  const [, key, amount] = args;
  const end = endOfOptions(args, 3);
  const holds = expiryCondition(args.slice(3, end));
  const fields = counted(args, end + 1);
  const deadline = deadlineOf(db, args, { amount, unit });
  const hash = expiringHashAt(db, key);
  const results = hash.mapKeys(fields, (field): number => {
    const currentMs = hash.expiryOf(field);
    if (currentMs === undefined) return RESULT.missing;
    return holds(deadline.atMs, currentMs) ? expireField(hash, field, deadline) : RESULT.refused;
  });
  expiredFields(db, key, hash, deadline, results.filter((result) => result >= RESULT.changed).length);
  return results;
}

function httl(db: Database, args: Args, { ms, isAbsolute }: Unit): Reply {
  const fields = counted(args, 3, 1, syntaxError);
  const hash = expiringHashAt(db, args[1]);
  return hash.mapKeys(fields, (field) => {
    const atMs = hash.expiryOf(field);
    if (atMs === undefined) return RESULT.missing;
    if (atMs === Infinity) return RESULT.permanent;
    return Math.round(Math.max(0, isAbsolute ? atMs : atMs - db.nowMs) / ms);
  });
}

function persistField(hash: ExpiringHash, field: string): number {
  const atMs = hash.expiryOf(field);
  if (atMs === undefined) return RESULT.missing;
  if (atMs === Infinity) return RESULT.permanent;
  hash.persist(field);
  return RESULT.changed;
}

function hpersist(db: Database, args: Args): Reply {
  const fields = counted(args, 3);
  const hash = expiringHashAt(db, args[1]);
  const results = hash.mapKeys(fields, (field) => persistField(hash, field));
  if (results.includes(RESULT.changed)) hashChanged(db, args[1], hash, 'hpersist');
  return results;
}

function hgetex(db: Database, args: Args): Reply {
  const [, key] = args;
  const end = endOfOptions(args, 2);
  const { names, time } = optionsOf(args.slice(2, end), [['persist']]);
  const fields = counted(args, end + 1);
  const hash = expiringHashAt(db, key);
  const deadline = time && deadlineOf(db, args, time);
  let count = 0;
  const values = hash.mapKeys(fields, (field) => {
    const value = collected(db, hash.get(field) ?? null);
    if (value === null || names.size === 0) return value;
    const result = deadline === null ? persistField(hash, field) : expireField(hash, field, deadline);
    if (result >= RESULT.changed) count++;
    return value;
  });
  if (deadline !== null) expiredFields(db, key, hash, deadline, count);
  else if (count > 0) hashChanged(db, key, hash, 'hpersist');
  return values;
}

function hsetex(db: Database, args: Args): Reply {
  const [, key] = args;
  const end = endOfOptions(args, 2);
  const { names, time } = optionsOf(args.slice(2, end), [['keepttl'], ['nx', 'xx'], ['fnx', 'fxx']]);
  const pairs = counted(args, end + 1, 2);
  const fields = pairs.filter((_, at) => at % 2 === 0);
  const hash = expiringHashAt(db, key);
  if (names.has(db.typeOf(key) === null ? 'xx' : 'nx')) return 0;
  const deadline = time && deadlineOf(db, args, time);
  const breaksCondition = (field: string): boolean =>
    names.has(hash.get(field) === undefined ? 'fxx' : 'fnx');
  if ((names.has('fnx') || names.has('fxx')) && hash.mapKeys(fields, breaksCondition).includes(true))
    return 0;
  const keepsExpiry = names.has('keepttl') || deadline !== null;
  hash.mapKeys(fields, (field, at) => hash.set(field, pairs[2 * at + 1] as string, keepsExpiry));
  hashChanged(db, key, hash, 'hset');
  if (deadline === null) return 1;
  if (deadline.hasPassed) db.notify('h', 'hexpire', key);
  hash.mapKeys(fields, (field) => expireField(hash, field, deadline));
  expiredFields(db, key, hash, deadline, fields.length);
  return 1;
}

function hgetdel(db: Database, args: Args): Reply {
  const fields = counted(args, 3);
  const hash = hashAt(db, args[1]);
  const values = hash.mapKeys(fields, (field) => collected(db, hash.delete(field) ?? null));
  if (values.some((value) => value !== null)) hashChanged(db, args[1], hash, 'hdel');
  return values;
}
