/** A row of the table of Redis commands. */
import { limits } from '../../common/limits.ts';
import type { Feature } from '../../common/releases.ts';
import type { QuotaRule } from '../keys/quotas.ts';
import type { Args } from './arguments.ts';
import type { Database } from './database.ts';
import { parseInteger } from '../../api/redis/numbers.ts';
import type { Reply } from '../../api/redis/reply.ts';
import { isPayload } from '../../api/redis/request.ts';
import { COST, costOfBytes } from './work.ts';
import { quotaRuleOf } from './quota-rules.ts';

/** Which arguments are keys. `first`, `last` and `step` are what COMMAND reports; `find` covers the keys that they cannot describe. */
export interface KeySpec {
  /** The index of the first key, or 0 for none. */
  readonly first: number;
  /** The index of the last key; negative counts from the end. */
  readonly last: number;
  readonly step: number;
  readonly find?: (args: readonly string[]) => readonly string[];
  /** The index of the argument that counts the keys which `find` returns, if there is one. */
  readonly countAt?: number;
  /** If present, a write changes only the key at this position among its keys, and reads the others. */
  readonly destination?: number;
}

export interface Command {
  /** In lower case. A subcommand is `container|name`. */
  readonly name: string;
  /** The number of arguments including the name, or the negated minimum. */
  readonly arity: number;
  /**
   * - `read`: changes nothing, so any server can run it behind a read barrier.
   * - `write`: goes through the log, and needs write permission on its keys.
   * - `logged`: goes through the log, and checks its own permissions, as a script does.
   */
  readonly access: 'read' | 'write' | 'logged';
  readonly keys: KeySpec;
  /** Returns the reply or throws a `RedisError`. It must not throw one after its first change. */
  readonly run: (db: Database, args: Args) => Reply;
  /** True if it may call `Database.block`. */
  readonly isBlocking: boolean;
  /** If present, this decides instead of `access` whether the command goes through the log. */
  readonly mayWrite: ((args: readonly string[]) => boolean) | undefined;
  /** Present for a poll: a write that changes nothing if these keys, from which it takes its elements, do not exist. */
  readonly sources: KeySpec | undefined;
  /** The state machine does not know the command until the cluster version has this feature. */
  readonly feature: Feature;
  // These follow from the name. They are stored, because a script runs many short commands.
  /** Only for a `write`. */
  readonly quotaRule: QuotaRule;
  /** Whether INFO counts its keys as hits or misses. */
  readonly countsLookups: boolean;
  /** True for EVAL, its variants and SCRIPT. */
  readonly isScripting: boolean;
}

const rowWith =
  (access: Command['access'], isBlocking = false) =>
  (name: string, arity: number, keys: KeySpec, run: Command['run']): Command => ({
    name,
    arity,
    access,
    keys,
    run,
    isBlocking,
    mayWrite: undefined,
    sources: undefined,
    feature: 'redis',
    quotaRule: quotaRuleOf(name),
    countsLookups: access === 'read' || name.startsWith('get'),
    isScripting: name.startsWith('eval') || name.startsWith('script|'),
  });

export const read = rowWith('read');
export const write = rowWith('write');
export const logged = rowWith('logged');
export const blockingRead = rowWith('read', true);
export const blockingWrite = rowWith('write', true);

/** Marks a write as a poll (`Command.sources`). */
export const poll = (row: Command, sources = row.keys): Command => ({ ...row, sources });

/** Marks commands that a later release has added. All subcommands of a container must have the same feature. */
export const since = (feature: Feature, rows: readonly Command[]): readonly Command[] =>
  rows.map((row) => ({ ...row, feature }));

export const keysAt = (first: number, last: number, step = 1): KeySpec => ({ first, last, step });

export const NO_KEYS = keysAt(0, 0, 0);
export const KEY = keysAt(1, 1);
export const TWO_KEYS = keysAt(1, 2);
export const ALL_KEYS = keysAt(1, -1);
/** A destination, and then its sources. */
export const STORE_KEYS: KeySpec = { ...ALL_KEYS, destination: 0 };

/** The keys that follow their count, which is at index `at`. */
export const countedKeys = (at: number, before = NO_KEYS): KeySpec => ({
  ...before,
  countAt: at,
  find(args) {
    const count = parseInteger(args[at] ?? '') ?? 0;
    return count > 0 && at + count < args.length ? args.slice(at + 1, at + 1 + count) : [];
  },
});

export function keysOf({ keys }: Pick<Command, 'keys'>, args: readonly string[]): readonly string[] {
  if (keys === KEY && args.length > 1) return [args[1] as string];
  const found: string[] = [];
  const last = keys.last < 0 ? args.length + keys.last : Math.min(keys.last, args.length - 1);
  for (let at = keys.first; at > 0 && at <= last; at += keys.step) found.push(args[at] as string);
  return keys.find === undefined ? found : found.concat(keys.find(args));
}

/** The size of the first argument above a limit for values. Keys have a limit of their own. */
export function oversizedValue(
  command: Command,
  args: readonly string[],
  bytesMax: number,
): number | undefined {
  let keys: ReadonlySet<string> | undefined;
  return args.find(
    (arg, at) =>
      arg.length > bytesMax && !isPayload(args, at) && !(keys ??= new Set(keysOf(command, args))).has(arg),
  )?.length;
}

/** The permission that a command needs on the key at this position among its keys. */
export const rightOf = ({ access, keys }: Command, position: number): 'read' | 'write' =>
  access === 'write' && (keys.destination ?? position) === position ? 'write' : 'read';

/** False if any server can answer the command behind a read barrier. */
export const needsLog = ({ access, mayWrite }: Command, args: readonly string[]): boolean =>
  mayWrite?.(args) ?? access !== 'read';

export const hasArity = ({ arity }: Pick<Command, 'arity'>, args: readonly string[]): boolean =>
  arity < 0 ? args.length >= -arity : args.length === arity;

function checkSizes(db: Database, args: readonly string[]): void {
  for (let at = 0; at < args.length; at++) {
    const { length } = args[at] as string;
    const isExempt =
      length > db.context.valueBytesMax && length <= limits.redisLoggedBytesMax && isPayload(args, at);
    db.checkSize(isExempt ? 0 : length, length);
  }
}

/** Checks the permissions and sizes of a command, and runs it. Throws a `RedisError` for an error reply. */
export function runCommand(db: Database, command: Command, args: readonly string[]): Reply {
  db.work.charge(COST.command + args.length);
  if (db.context.permissions?.denies(command.name) === true)
    throw db.deniedCommand(command.name, command.access === 'read' ? 'read' : 'write');
  let position = 0;
  const keys = keysOf(command, args);
  for (const key of keys) db.require(rightOf(command, position++), key);
  const { observer } = db.context.state;
  if (observer !== null && command.access === 'read') for (const key of keys) observer.read(db.prefix, key);
  // Checked up front, so that a command never fails after it has stored some of its arguments.
  if (command.access === 'write') checkSizes(db, args);
  // A script drops each reply before its next command, while a block keeps them all.
  if (db.isInScript) db.work.collected = 0;
  db.work.memory.release();
  if (command.access === 'write') db.quota.write(command.quotaRule);
  const isRemoval = command.access === 'write' && command.quotaRule === 'waived';
  const { collected } = db.work;
  const reply = isRemoval
    ? db.work.removing(() => command.run(db, args as Args))
    : command.run(db, args as Args);
  if (command.countsLookups) for (const key of keys) db.countLookup(key, command.access === 'write');
  if (typeof reply !== 'string') return reply;
  // A block or a script can read one large value many times.
  db.work.charge(costOfBytes(reply.length) >>> 3);
  if (db.work.collected === collected) db.work.collect(reply.length);
  return reply;
}
