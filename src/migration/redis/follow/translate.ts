/**
 * Converts the commands of a replication stream to those that kvraft has. Redis propagates a conditional write only if it took effect,
 * so conditions can be dropped. Unknown commands and options pass unchanged, and kvraft's refusal stops the import.
 */
import type { Commands } from '../../../api/collections/commands.ts';
import { pairsOf } from '../../../api/collections/read.ts';
import { databaseArgument, LIBRARIES_NOT_COPIED, type Selection } from '../selection.ts';
import { Diverged, SnapshotNeeded } from './checkpoint.ts';

type Args = readonly string[];

export interface Write {
  readonly database: number;
  readonly args: Args;
}

/** The commands that change no key. Subscribers have already received their messages from Redis. */
const IGNORED = new Set([
  'ping',
  'replconf',
  'select',
  'multi',
  'exec',
  'publish',
  'spublish',
  'script',
  'function',
]);

export const wordOf = (arg = ''): string => arg.toLowerCase();

export const indexOfWord = (args: Args, word: string, from: number): number =>
  args.findIndex((arg, at) => at >= from && wordOf(arg) === word);

/** An import of some databases must not remove the libraries of the applications that use the others. */
function functionCommands(args: Args, { includesAll }: Selection): Commands {
  const subcommand = wordOf(args[1]);
  if (subcommand === 'load') return [['FUNCTION', 'LOAD', 'REPLACE', args.at(-1) as string]];
  if (subcommand !== 'restore') return subcommand === 'flush' && !includesAll ? [] : [args];
  return [
    [
      'FUNCTION',
      'RESTORE',
      args[2] as string,
      includesAll && wordOf(args[3]) === 'flush' ? 'FLUSH' : 'REPLACE',
    ],
  ];
}

export function translate(args: Args, database: number, selection: Selection): Write[] {
  const name = wordOf(args[0]);
  if (name === 'function' && selection.includesLibraries)
    return functionCommands(args, selection).map((each) => ({
      database: selection.databases[0] ?? 0,
      args: each,
    }));
  if (IGNORED.has(name)) return [];
  if (name === 'eval' || name === 'evalsha')
    throw new Diverged('Redis replicates scripts instead of their writes: set lua-replicate-commands to yes');
  if (name === 'flushall') return selection.databases.map((each) => ({ database: each, args: ['FLUSHDB'] }));
  if (name === 'swapdb') {
    if (args.slice(1).some((each) => selection.wants(Number(each))))
      throw new SnapshotNeeded('Redis has swapped two databases');
    return [];
  }
  const [isFromChosen, isToChosen] = [
    isChosen(database, selection),
    isChosen(destinationOf(name, args) ?? database, selection),
  ];
  if (isToChosen && !isFromChosen)
    throw new SnapshotNeeded(`a key has come from database ${database}, which is not imported`);
  if (!isToChosen)
    return isFromChosen && name === 'move' ? [{ database, args: ['DEL', args[1] as string] }] : [];
  return rewrite(name, args).map((each) => ({ database, args: each }));
}

/** The commands of kvraft that change the keys in the same way. `name` is in lower case. */
export const rewrite = (name: string, args: Args): Commands =>
  IGNORED.has(name) ? [] : (REWRITES.get(name)?.(args) ?? [args]);

/** Returns what the operator should know about a command that the import survives, or null. `name` is in lower case. */
export function warningFor(name: string, args: Args, selection: Selection): string | null {
  if (name === 'function' && !selection.includesLibraries) return LIBRARIES_NOT_COPIED;
  if (name === 'zremrangebylex')
    return 'ZREMRANGEBYLEX can select other members than in Redis unless their scores are equal';
  if ((name === 'xadd' || name === 'xtrim') && trimsAcknowledged(args))
    return 'MAXLEN with ACKED can remove more acknowledged entries than in Redis while older ones are pending';
  return null;
}

function trimsAcknowledged(args: Args): boolean {
  const options = args.slice(2, 9).map((arg) => wordOf(arg.slice(0, 8)));
  return options.includes('acked') && options.includes('maxlen');
}

function isChosen(database: number, selection: Selection): boolean {
  if (!selection.wants(database)) return false;
  const obstacle = selection.obstacleTo(database);
  if (obstacle === null) return true;
  throw new Diverged(
    `Redis uses database ${database}, but ${obstacle}: end this import with --detach, and choose the others with --db`,
  );
}

/** The other database that MOVE or COPY writes to, if any. */
export function destinationOf(name: string, args: Args): number | null {
  const at = databaseArgument(name, args);
  return at === null ? null : Number(args[at]);
}

/** Removes the conditions from the options of SET, MSETEX or HSETEX. Of repeated expiry times, Valkey makes only the last absolute. */
function expiryOptions(options: Args): string[] {
  let kept: string[] = [];
  for (let at = 0; at < options.length; at++) {
    const option = options[at] as string;
    if (/^ifd?(eq|ne)$/i.test(option)) at++;
    else if (/^[ep]x(at)?$/i.test(option)) kept = options.slice(at++, at + 1);
    else if (!/^(f?[nx]x|get)$/i.test(option)) kept.push(option);
  }
  return kept;
}

function msetex([, count, ...rest]: Args): Commands {
  const options = expiryOptions(rest.splice(2 * Number(count)));
  return pairsOf(rest).map((pair) => ['SET'].concat(pair, options));
}

/** Redis 8 accepts options after the fields too. Each field takes `width` arguments. */
function splitFields(args: Args, width: number): { readonly options: Args; readonly fields: Args } {
  const at = indexOfWord(args, 'fields', 2);
  const end = at + 2 + width * Number(args[at + 1]);
  return { options: args.slice(2, at).concat(args.slice(end)), fields: args.slice(at, end) };
}

function hsetex(args: Args): Commands {
  const { options, fields } = splitFields(args, 2);
  const expiry = expiryOptions(options);
  const head = args.slice(0, 2);
  return [expiry.length === 0 ? head.with(0, 'HSET').concat(fields.slice(2)) : head.concat(expiry, fields)];
}

/** The condition stays, because Valkey also lists the fields that it has ruled out. */
function hpexpireat(args: Args): Commands {
  const { options, fields } = splitFields(args, 1);
  const isTime = (option: string): boolean => /^\d+$/.test(option);
  return [
    args.slice(0, 2).concat(
      options.filter(isTime),
      options.filter((option) => !isTime(option)),
      fields,
    ),
  ];
}

/** Whether an option of a deletion changes what it does about consumer groups. */
const isPolicy = (arg: string): boolean => /^(delref|acked)$/i.test(arg);

/** Redis makes an approximate trim exact, but leaves its LIMIT, which only a replica accepts. KEEPREF is the default. */
function exactTrim(args: Args): Commands {
  const kept = args.slice(0, 2);
  for (let at = 2; ; at++) {
    const option = wordOf(args[at]);
    if (option === 'limit') at++;
    else if (option === 'maxlen' || option === 'minid')
      kept.push(option, args[(at += args[at + 1] === '=' ? 2 : 1)] as string);
    else if (isPolicy(option)) kept.push(option);
    else if (option !== 'keepref' && option !== 'nomkstream') return [kept.concat(args.slice(at))];
  }
}

function xdelex(args: Args): Commands {
  const [word, , ...ids] = args.slice(2).filter((arg) => wordOf(arg) !== 'keepref');
  return [wordOf(word) === 'ids' && !ids.some(isPolicy) ? ['XDEL', args[1] as string, ...ids] : args];
}

/** Redis uses only the low 32 bits of the index, so it takes 4294967295 for -1. */
function lset(args: Args): Commands {
  const [, , index = ''] = args;
  return [/^-?\d+$/.test(index) ? args.with(2, String(BigInt.asIntN(32, BigInt(index)))) : args];
}

const REWRITES = new Map<string, (args: Args) => Commands>([
  ['set', (args) => [args.slice(0, 3).concat(expiryOptions(args.slice(3)))]],
  ['msetex', msetex],
  ['pexpireat', (args) => [args.slice(0, 3)]],
  ['delex', ([, key = '']) => [['DEL', key]]],
  ['hgetdel', ([, key = '', , , ...fields]) => [['HDEL', key, ...fields]]],
  ['lset', lset],
  ['hsetex', hsetex],
  ['hpexpireat', hpexpireat],
  ['xadd', exactTrim],
  ['xtrim', exactTrim],
  ['xdelex', xdelex],
]);

/** The TTL that a translated command gives its key, or null. From version 7, Redis propagates only absolute times. */
export function relativeTtlMs(args: Args): number | null {
  const name = wordOf(args[0]);
  const [unit, amount] = name === 'set' ? [wordOf(args[3]), args[4]] : [name, args[2]];
  if (unit === 'restore') return indexOfWord(args, 'absttl', 4) === -1 ? Number(amount) || null : null;
  if (unit === 'ex' || unit === 'setex' || unit === 'expire') return 1_000 * Number(amount);
  return unit === 'px' || unit === 'psetex' || unit === 'pexpire' ? Number(amount) : null;
}
