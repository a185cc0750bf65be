/** The table of the Redis commands that the state machine runs. `port-commands.ts` has those that concern a connection or a server. */
import { arityError, option } from './arguments.ts';
import { channelsOf, containersOf, hasArity, keysOf, rightOf, type Command } from './command.ts';
import { bitCommands } from './commands/bits.ts';
import { dumpCommands } from './commands/dump.ts';
import { functionCommands } from './commands/functions.ts';
import { geoCommands } from './commands/geo.ts';
import { hashExpiryCommands } from './commands/hash-expiry.ts';
import { hashCommands } from './commands/hashes.ts';
import { hyperLogLogCommands } from './commands/hyperloglogs.ts';
import { increxCommands } from './commands/increx.ts';
import { keyCommands } from './commands/keys.ts';
import { listCommands } from './commands/lists.ts';
import { objectCommands } from './commands/objects.ts';
import { pubsubCommands } from './commands/pubsub.ts';
import { scriptCommands } from './commands/scripts.ts';
import { setCommands } from './commands/sets.ts';
import { sortCommands } from './commands/sort.ts';
import { sortedSetAlgebraCommands } from './commands/sorted-set-algebra.ts';
import { sortedSetCommands } from './commands/sorted-sets.ts';
import { streamGroupCommands } from './commands/stream-groups.ts';
import { streamInfoCommands } from './commands/stream-info.ts';
import { streamCommands } from './commands/streams.ts';
import { stringCommands } from './commands/strings.ts';
import { parseInteger } from '../../api/redis/numbers.ts';
import { NameTable } from './name-table.ts';
import { channelKey } from './pubsub.ts';
import { RedisError } from '../../api/redis/reply.ts';
import {
  databasePrefix,
  databasePrefixes,
  DATABASES_MAX,
  DEFAULT_DATABASES,
  type RedisRequest,
} from '../../api/redis/request.ts';
import type { Permissions } from '../access/permissions.ts';

/** By the group names of the Redis documentation. */
export const commandGroups: Readonly<Record<string, readonly Command[]>> = {
  generic: [...keyCommands, ...sortCommands, ...dumpCommands, ...objectCommands],
  string: [...stringCommands, ...increxCommands],
  bitmap: bitCommands,
  hash: [...hashCommands, ...hashExpiryCommands],
  list: listCommands,
  set: setCommands,
  'sorted-set': [...sortedSetCommands, ...sortedSetAlgebraCommands],
  stream: [...streamCommands, ...streamGroupCommands, ...streamInfoCommands],
  hyperloglog: hyperLogLogCommands,
  geo: geoCommands,
  pubsub: pubsubCommands,
  scripting: [scriptCommands, functionCommands].flatMap((rowsFor) => rowsFor({ find: findCommand, rowOf })),
};

export const commands: readonly Command[] = Object.values(commandGroups).flat();

const isSubcommand = ({ name }: Command): boolean => name.includes('|');

const byName = new NameTable(commands.filter((row) => !isSubcommand(row)));
const subcommands = new Map(commands.filter(isSubcommand).map((row) => [row.name, row]));

const containers = containersOf(commands);

/** The row that a command names, whatever the number of its arguments. */
export function rowOf(args: readonly string[]): Command | undefined {
  const name = args[0] ?? '';
  return byName.get(name) ?? subcommands.get(`${option(name)}|${option(args[1])}`);
}

/** Returns the row for a command, an error if its subcommand or number of arguments is wrong, or null if the name is unknown. */
export function findCommand(args: readonly string[]): Command | RedisError | null {
  const command = rowOf(args);
  if (command !== undefined) return hasArity(command, args) ? command : arityError(command.name);
  const container = option(args[0]);
  return containers.has(container) ? unknownSubcommand(container, args[1]) : null;
}

export function unknownSubcommand(container: string, name: string | undefined): RedisError {
  if (name === undefined) return arityError(container);
  return new RedisError(
    `ERR unknown subcommand '${name.slice(0, 128)}'. Try ${container.toUpperCase()} HELP.`,
  );
}

export function unknownCommand([name = '', ...args]: readonly string[]): RedisError {
  let shown = '';
  for (const arg of args) if (shown.length < 128) shown += `'${arg.slice(0, 128 - shown.length)}' `;
  return new RedisError(`ERR unknown command '${name.slice(0, 128)}', with args beginning with: ${shown}`);
}

/** Whether a request runs or stores a script. */
export const usesScripts = ({ commands }: RedisRequest): boolean =>
  commands.some((args) => SCRIPT_COMMANDS.has(findCommand(args)));

const SCRIPT_COMMANDS = new Set<unknown>(
  commands.filter((row) => row.isScripting && row.access === 'logged'),
);

/** The keys of the store that a single poll takes from, which excludes its destination. Null for any other request. */
export function polledKeys({ database, commands: [args = []], watched }: RedisRequest): string[] | null {
  const command = watched === undefined ? rowOf(args) : undefined;
  if (command?.flags.has('poll') !== true) return null;
  const { firstUse, othersUse } = command.keys;
  const keys = firstUse === othersUse ? keysOf(command, args) : args.slice(1, 2);
  return keys.map((key) => databasePrefix(database) + key);
}

/** The name of the first command of a request that the user's roles deny, or null. */
export function firstDenied({ commands }: RedisRequest, permissions: Permissions): string | null {
  if (!permissions.deniesAny) return null;
  for (const args of commands) {
    const name = rowOf(args)?.name;
    if (name !== undefined && permissions.denies(name, args)) return name;
  }
  return null;
}

/** A key that a command names, with its database's prefix. */
export interface NamedKey {
  readonly command: Command;
  readonly args: readonly string[];
  readonly right: 'read' | 'write';
  readonly key: string;
  /** Its position among the command's keys. */
  readonly position?: number;
  /** True for a flush, which names all keys with this prefix. */
  readonly isPrefix?: true;
}

/** The prefix of the database that a SELECT names, or null if there is no such database. */
function selectedPrefix(args: readonly string[], databases: number): string | null {
  const selected = parseInteger(args[1] ?? '') ?? -1;
  return selected >= 0 && selected < databases ? databasePrefix(selected) : null;
}

/**
 * The keys that a request names. Scripts, scans and SORT can reach others, and FLUSHALL further databases, which the state machine checks.
 * Without the number of `databases`, this assumes that each SELECT in a block succeeds.
 */
export function* namedKeys(
  { database, commands }: RedisRequest,
  databases = DATABASES_MAX,
): Generator<NamedKey, undefined> {
  let prefix = databasePrefix(database);
  for (const args of commands) {
    const command = findCommand(args);
    if (command === null || command instanceof RedisError) continue;
    const { flags } = command;
    if (flags.has('selects')) prefix = selectedPrefix(args, databases) ?? prefix;
    if (command.keys.channels !== undefined)
      for (const channel of channelsOf(command, args))
        yield { command, args, right: 'write', key: channelKey(channel) };
    if (command.access !== 'read' && flags.has('database'))
      for (const key of flags.has('all_databases')
        ? databasePrefixes(Math.min(databases, DEFAULT_DATABASES))
        : [prefix])
        yield { command, args, right: 'write', key, isPrefix: true };
    for (const [position, key] of keysOf(command, args).entries())
      yield { command, args, right: rightOf(command, position), key: prefix + key, position };
  }
  return undefined;
}

/** Whether all `namedKeys` of a request are single keys of its database, and neither channels nor whole databases. */
export function namesOnlyKeys({ commands }: RedisRequest): boolean {
  for (const args of commands) if (rowOf(args)?.namesOnlyKeys === false) return false;
  return true;
}

/** The key prefixes within which the commands of a request list keys. */
export function* scannedPrefixes(
  { database, commands }: RedisRequest,
  databases: number,
): Generator<string, undefined> {
  let prefix = databasePrefix(database);
  for (const args of commands) {
    const command = rowOf(args);
    if (command?.flags.has('selects') === true) prefix = selectedPrefix(args, databases) ?? prefix;
    else if (command?.keys.listedPrefix !== undefined) yield prefix + command.keys.listedPrefix(args);
  }
  return undefined;
}
