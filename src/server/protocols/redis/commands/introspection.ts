/** COMMAND, which describes the command tables, and the errors for the Redis commands that kvraft does not have. */
import { option } from '../../../../state/redis/arguments.ts';
import { hasArity, keysAt, keysOf, NO_KEYS, type Command } from '../../../../state/redis/command.ts';
import { map, set, status, type RedisError, type Reply } from '../../../../api/redis/reply.ts';
import { commandGroups, containersOf } from '../../../../state/redis/table.ts';
import type { PortCommand } from '../redis-client.ts';
import { error, matching, SYNTAX_ERROR } from '../wire/resp-replies.ts';

/** The reason for each command or subcommand that is left out. */
const reasons = new Map(
  Object.entries({
    'modules are not supported': 'module',
    'functions are not supported: use EVAL': 'function fcall fcall_ro',
    'kvraft manages replication itself': 'replicaof slaveof replconf sync psync failover',
    'it tests the internals of Redis': 'pfdebug pfselftest',
    'hash fields cannot expire':
      'hexpire hpexpire hexpireat hpexpireat hexpiretime hpexpiretime httl hpttl hpersist hgetex hsetex',
    'every write is already on disk; for a backup, use kvraft backup': 'save bgsave bgrewriteaof lastsave',
    'use DUMP and RESTORE, or kvraft export redis': 'restore-asking migrate',
    'use kvraft user and kvraft role': 'acl',
    'use kvraft slow-requests or the metrics': 'slowlog latency',
    'change the configuration file':
      'config|rewrite sentinel|set sentinel|monitor sentinel|remove sentinel|config',
    'use kvraft member': 'sentinel|failover',
    'kvraft has no equivalent':
      'debug monitor shutdown swapdb lolwut client|pause client|unpause command|getkeysandflags ' +
      'memory|doctor memory|stats memory|malloc-stats memory|purge script|debug',
  }).flatMap(([reason, names]) => names.split(' ').map((name) => [name, reason] as const)),
);

/** Returns the error for a Redis command that kvraft leaves out, or null. Call it only if the tables have no such command. */
export function leftOut([first, second]: readonly string[]): RedisError | null {
  // Clients recognize a server without Redis Cluster by this text.
  if (/^(cluster|asking|readonly|readwrite)$/.test(option(first)))
    return error('ERR This instance has cluster support disabled');
  const name = [`${option(first)}|${option(second)}`, option(first)].find((each) => reasons.has(each));
  if (name === undefined) return null;
  const kind = name.includes('|') ? 'subcommand' : 'command';
  return error(`ERR unknown ${kind} '${name.replace('|', ' ')}' in kvraft: ${reasons.get(name)}`);
}

/** A command, or a container of subcommands. */
interface Description extends Pick<Command, 'name' | 'arity' | 'keys'> {
  readonly group: string;
  readonly flags: readonly string[];
  readonly subcommands: Description[];
}

function flagsOf(row: Command | PortCommand): string[] {
  const flags =
    'access' in row
      ? {
          ...{
            write: row.access === 'write',
            readonly: row.access === 'read',
            may_replicate: row.access === 'logged',
          },
          ...{ blocking: row.isBlocking, movablekeys: row.keys.find !== undefined },
        }
      : { no_auth: row.needs === 'nothing', no_multi: row.inMulti === 'refused' };
  return Object.entries(flags).flatMap(([flag, isSet]) => (isSet ? flag : []));
}

type Groups = Readonly<Record<string, readonly (Command | PortCommand)[]>>;

function describeAll(portGroups: Groups): ReadonlyMap<string, Description> {
  const all = new Map<string, Description>();
  for (const [group, rows] of [...Object.entries(commandGroups), ...Object.entries(portGroups)]) {
    for (const row of rows) {
      const { name, arity } = row;
      const keys = 'keys' in row ? row.keys : name === 'watch' ? keysAt(1, -1) : NO_KEYS;
      const description = { name, arity, keys, group, flags: flagsOf(row), subcommands: [] };
      all.set(name, description);
      const [container = ''] = name.split('|');
      if (!all.has(container))
        all.set(container, { name: container, arity: -2, keys: NO_KEYS, group, flags: [], subcommands: [] });
      if (container !== name) all.get(container)?.subcommands.push(description);
    }
  }
  return all;
}

/** The empty lists are ACL categories, tips and key specifications. */
const infoOf = ({ name, arity, flags, keys, subcommands }: Description): Reply => [
  ...[name, arity, set(flags.map(status)), keys.first, keys.last, keys.step],
  ...[set([]), set([]), set([]), subcommands.map(infoOf)],
];

const docsOf = ({ name, group, subcommands }: Description): Reply[] => [
  name,
  map(['group', group, ...(subcommands.length > 0 ? ['subcommands', map(subcommands.flatMap(docsOf))] : [])]),
];

/** Creates `<container> HELP` for each container that lacks it among these commands. */
export function helpCommands(rows: readonly { readonly name: string }[]): PortCommand[] {
  return [...containersOf(rows)].flatMap((container) => {
    const own = rows
      .filter(({ name }) => name.startsWith(`${container}|`))
      .map(({ name }) => name.slice(container.length + 1));
    const head = `${container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
    const lines = [head, ...[...own, 'help'].map((name) => name.toUpperCase())].map(status);
    return own.includes('help') ? [] : { name: `${container}|help`, arity: 2, run: () => lines };
  });
}

/** `portGroups` includes the returned rows, so it is called only when a command runs. */
export function introspectionCommands(portGroups: () => Groups): PortCommand[] {
  let described: ReadonlyMap<string, Description> | undefined;
  const all = (): ReadonlyMap<string, Description> => (described ??= describeAll(portGroups()));
  const topLevel = (): Description[] => [...all().values()].filter(({ name }) => !name.includes('|'));
  const named = (args: readonly string[]): (Description | undefined)[] =>
    args.length > 2 ? args.slice(2).map((name) => all().get(name.toLowerCase())) : topLevel();
  const row = (name: string, arity: number, run: (args: readonly string[]) => Reply): PortCommand => ({
    ...{ name, arity },
    run: (_client, args) =>
      args.length > 1_024 && name !== 'command|getkeys' ? error('ERR too many arguments') : run(args),
  });
  return [
    row('command', -1, () => topLevel().map(infoOf)),
    row('command|count', 2, () => topLevel().length),
    row('command|info', -2, (args) => named(args).map((found) => (found ? infoOf(found) : null))),
    // If this fails, redis-cli uses its own help, which also has the summaries and arguments.
    row('command|docs', -2, (args) =>
      args.length === 2
        ? error('ERR kvraft has no summaries of commands: name the commands, or use COMMAND INFO')
        : map(named(args).flatMap((found) => (found ? docsOf(found) : []))),
    ),
    row('command|list', -2, ([, , ...filter]) => {
      const [keyword, kind, pattern = '*'] = filter;
      const isPattern = filter.length === 3 && option(keyword) === 'filterby' && option(kind) === 'pattern';
      if (filter.length > 0 && !isPattern) return SYNTAX_ERROR;
      return matching([...all().keys()], [pattern.toLowerCase()]);
    }),
    row('command|getkeys', -3, ([, , ...args]) => {
      const found = all().get(`${option(args[0])}|${option(args[1])}`) ?? all().get(option(args[0]));
      if (found === undefined) return error('ERR Invalid command specified');
      if (found.keys.first === 0 && found.keys.find === undefined)
        return error('ERR The command has no key arguments');
      if (!hasArity(found, args)) return error('ERR Invalid number of arguments specified for command');
      const keys = keysOf(found, args);
      return keys.length > 0 || found.name.startsWith('eval')
        ? keys
        : error('ERR Invalid arguments specified for command');
    }),
  ];
}
