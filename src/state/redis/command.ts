/** A row of the table of Redis commands. */
import { limits } from '../../common/limits.ts';
import type { QuotaRule } from '../keys/quotas.ts';
import type { CollectionType } from '../format/records.ts';
import type { Args } from './arguments.ts';
import type { Database } from './database.ts';
import type { Reply } from '../../api/redis/reply.ts';
import { isPayload } from '../../api/redis/request.ts';
import { parseFlags, type Flag, type FlagText } from './flags.ts';
import { argumentsAt, needAt, useAt, type KeySpec } from './key-spec.ts';
import { COST, costOfBytes } from './work.ts';

/** What the row of every command states, whether the state machine or the port runs it. */
export interface CommandRow {
  /** In lower case. A subcommand is `container|name`. */
  readonly name: string;
  /** The number of arguments including the name, or the negated minimum. */
  readonly arity: number;
  readonly flags: ReadonlySet<Flag>;
  readonly keys: KeySpec;
}

/** A command that the state machine runs. */
export interface Command extends CommandRow {
  /**
   * - `read`: changes nothing, so any server can run it behind a read barrier.
   * - `write`: goes through the log, and needs write permission on its keys.
   * - `logged`: goes through the log, and checks its own permissions, as a script does.
   */
  readonly access: 'read' | 'write' | 'logged';
  /** Whether a storage quota or a nearly full disk can refuse a `write` (`quota-rules.ts`). Null for other commands. */
  readonly quotaRule: QuotaRule | null;
  /** Returns the reply or throws a `RedisError`. It must not throw one after its first change. */
  readonly run: (db: Database, args: Args) => Reply;
  /** Present if it may call `Database.block`. */
  readonly blocking: Blocking | undefined;
  /** Present if its first argument is a script to run: its text, its SHA-1, or the name of a function. */
  readonly script:
    | { readonly hasText: boolean; readonly isReadOnly: boolean; readonly isFunction?: true }
    | undefined;
  /** If present, this decides instead of `access` whether the command goes through the log. */
  readonly mayWrite: ((args: readonly string[]) => boolean) | undefined;
  // These follow from the flags. They are stored, because a script runs many short commands.
  /** Whether INFO counts its keys as hits or misses. */
  readonly countsLookups: boolean;
  /** True for EVAL, its variants, SCRIPT, FCALL and FUNCTION. */
  readonly isScripting: boolean;
  /** False if it names channels, selects a database, or uses a whole one. */
  readonly namesOnlyKeys: boolean;
}

export interface Blocking {
  /** The type of the keys that the command waits for. */
  readonly type: CollectionType;
  /** For a consumer of a stream: returns its group, if the arguments are valid. */
  readonly groupOf: ((args: readonly string[]) => string) | undefined;
}

function row(
  access: Command['access'],
  name: string,
  arity: number,
  flagText: string,
  quotaRule: QuotaRule | null,
  keys: KeySpec,
  run: Command['run'],
): Command {
  const flags = parseFlags(flagText);
  return {
    name,
    arity,
    flags,
    keys,
    access,
    quotaRule,
    run,
    blocking: undefined,
    script: undefined,
    mayWrite: undefined,
    countsLookups: access === 'read' || flags.has('lookup'),
    isScripting: flags.has('@scripting'),
    namesOnlyKeys: keys.channels === undefined && !flags.has('selects') && !flags.has('database'),
  };
}

const rowWithoutQuota =
  (access: 'read' | 'logged') =>
  <Text extends string>(
    name: string,
    arity: number,
    flags: FlagText<Text>,
    keys: KeySpec,
    run: Command['run'],
  ) =>
    row(access, name, arity, flags, null, keys, run);

export const read = rowWithoutQuota('read');
export const logged = rowWithoutQuota('logged');

export const write = <Text extends string>(
  name: string,
  arity: number,
  flags: FlagText<Text>,
  quotaRule: QuotaRule,
  keys: KeySpec,
  run: Command['run'],
): Command => row('write', name, arity, flags, quotaRule, keys, run);

export const blocking = (type: CollectionType, command: Command, groupOf?: Blocking['groupOf']): Command => ({
  ...command,
  blocking: { type, groupOf },
});

/** The name of a command without its subcommand. */
export const containerOf = (name: string): string => name.split('|', 1)[0] as string;

/** The names of the commands that have subcommands among these rows. */
export const containersOf = (rows: readonly CommandRow[]): ReadonlySet<string> =>
  new Set(rows.flatMap(({ name }) => (name.includes('|') ? containerOf(name) : [])));

export const isHelp = (name: string): boolean => name.endsWith('|help');

export const keysOf = ({ keys }: Pick<CommandRow, 'keys'>, args: readonly string[]): readonly string[] =>
  argumentsAt(keys, args);

export const channelsOf = ({ keys: { channels } }: CommandRow, args: readonly string[]): readonly string[] =>
  channels === undefined ? [] : argumentsAt(channels, args);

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

/** The permission that a command needs on the key at this position among its keys. A write with a destination only reads its sources. */
export const rightOf = ({ access, keys }: Command, position: number): 'read' | 'write' =>
  access === 'write' && (keys.firstUse === keys.othersUse || useAt(keys, position) !== 'RO access')
    ? 'write'
    : 'read';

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
  const { permissions, release } = db.context;
  if (permissions?.denies(command.name, args) === true)
    throw db.deniedCommand(command.name, command.access === 'read' ? 'read' : 'write');
  db.command = command.name;
  let position = 0;
  const keys = keysOf(command, args);
  for (const key of keys)
    db.require(rightOf(command, position), key, needAt(permissions, command.keys, args, position++, release));
  const { observer } = db.context.state;
  if (observer !== null && command.access === 'read') for (const key of keys) observer.read(db.prefix, key);
  // Checked up front, so that a command never fails after it has stored some of its arguments.
  if (command.access === 'write') checkSizes(db, args);
  // A script drops each reply before its next command, while a block keeps them all.
  if (db.isInScript) db.work.collected = 0;
  db.work.memory.release();
  if (command.quotaRule !== null) db.quota.write(command.quotaRule);
  const isRemoval = command.quotaRule === 'waived';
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
