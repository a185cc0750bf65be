/** COMMAND, which describes the command tables, and the errors for the Redis commands that kvraft does not have. */
import { option } from '../../../../state/redis/arguments.ts';
import { containerOf, hasArity, keysOf } from '../../../../state/redis/command.ts';
import { map, set, status, type RedisError, type Reply } from '../../../../api/redis/reply.ts';
import { helpRows, type Description, type Descriptions } from '../../../../state/redis/descriptions.ts';
import type { Handler, Handlers, PortCommand, RedisClient } from '../redis-client.ts';
import { error, matching, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { keyFlags, keySpecs } from './key-specs.ts';

/** The reason for each command or subcommand that is left out. */
const reasons = new Map(
  Object.entries({
    'modules are not supported': 'module',
    'kvraft manages replication itself': 'replicaof slaveof psync',
    'it tests the internals of Redis': 'pfdebug pfselftest',
    'use DUMP and RESTORE, or kvraft export redis': 'restore-asking migrate',
    'use LATENCY HISTORY': 'latency|graph',
    'change the configuration file':
      'config|rewrite sentinel|set sentinel|monitor sentinel|remove sentinel|config sentinel|flushconfig',
    'the servers elect their leader themselves':
      'sentinel|reset sentinel|debug sentinel|simulate-failure sentinel|info-cache ' +
      'sentinel|is-master-down-by-addr sentinel|is-primary-down-by-addr',
    'use kvraft leader transfer <id>': 'failover sentinel|failover',
    'the database is part of the name of each key, so a swap would rewrite them all': 'swapdb',
    'a pending entry always has a consumer: use XCLAIM with IDLE': 'xnack',
    'streams have no idempotent producers': 'xcfgset xidmprecord',
    'kvraft has no equivalent':
      'commandlog clusterscan client|import-source script|show ' +
      'debug lolwut client|pause client|unpause memory|doctor memory|stats memory|malloc-stats script|debug',
  }).flatMap(([reason, names]) => names.split(' ').map((name) => [name, reason] as const)),
);

export const isLeftOut = (name: string): boolean => reasons.has(name);

/** Returns the error for a Redis command that kvraft leaves out, or null. Call it only if the tables have no such command. */
export function leftOut([first, second]: readonly string[]): RedisError | null {
  // Clients recognize a server without Redis Cluster by this text.
  if (/^(cluster|asking)$/.test(option(first)))
    return error('ERR This instance has cluster support disabled');
  const name = [`${option(first)}|${option(second)}`, option(first)].find((each) => reasons.has(each));
  if (name === undefined) return null;
  const kind = name.includes('|') ? 'subcommand' : 'command';
  return error(`ERR unknown ${kind} '${name.replace('|', ' ')}' in kvraft: ${reasons.get(name)}`);
}

function infoOf(command: Description): Reply {
  const { name, arity, flags, keys, categories, tips, subcommands } = command;
  return [
    ...[name, arity, set(flags.map(status)), keys.first, keys.last, keys.step],
    ...[set(categories.map((category) => status(`@${category}`))), set(tips), set(keySpecs(keys))],
    subcommands.length === 0 ? set([]) : subcommands.map(infoOf),
  ];
}

const docsOf = ({ name, group, subcommands }: Description): Reply[] => [
  name,
  map(['group', group, ...(subcommands.length > 0 ? ['subcommands', map(subcommands.flatMap(docsOf))] : [])]),
];

/** Creates `<container> HELP` for each container that lacks it. */
export function helpCommands(): PortCommand[] {
  return helpRows().map(({ listed, ...row }) => {
    const container = containerOf(row.name);
    const names = listed.map(({ name }) => name.slice(container.length + 1));
    const head = `${container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
    const lines = [head, ...[...names, 'help'].map((name) => name.toUpperCase())].map(status);
    return { run: () => lines, ...row };
  });
}

type Args = readonly string[];

const topLevel = (all: Descriptions): Description[] =>
  [...all.values()].filter(({ name }) => !name.includes('|'));

const named = (all: Descriptions, args: Args): (Description | undefined)[] =>
  args.length > 2 ? args.slice(2).map((name) => all.get(name.toLowerCase())) : topLevel(all);

function list(all: Descriptions, [, , ...filter]: Args): Reply {
  const [keyword, kind, value = ''] = filter.map((word) => word.toLowerCase());
  if (filter.length === 0) return [...all.keys()];
  if (filter.length !== 3 || keyword !== 'filterby') return SYNTAX_ERROR;
  if (kind === 'pattern') return matching([...all.keys()], [value]);
  if (kind === 'aclcat')
    return [...all.values()].flatMap(({ name, categories }) => (categories.includes(value) ? name : []));
  return kind === 'module' ? [] : SYNTAX_ERROR;
}

function getKeys(all: Descriptions, [, subcommand, ...args]: Args): Reply {
  const found = all.get(`${option(args[0])}|${option(args[1])}`) ?? all.get(option(args[0]));
  if (found === undefined) return error('ERR Invalid command specified');
  if (found.keys.first === 0 && found.keys.find === undefined)
    return error('ERR The command has no key arguments');
  if (!hasArity(found, args)) return error('ERR Invalid number of arguments specified for command');
  const keys = keysOf(found, args);
  if (keys.length === 0 && !found.flags.includes('no_mandatory_keys'))
    return error('ERR Invalid arguments specified for command');
  if (option(subcommand) === 'getkeys') return keys;
  const [ofFirst, ofOthers] = [keyFlags(found.keys, args, 0), keyFlags(found.keys, args, 1)];
  return keys.map((key, at) => [key, at === 0 ? ofFirst : ofOthers]);
}

export function introspectionHandlers(commandsOf: (client: RedisClient) => Descriptions) {
  const describing =
    (run: (all: Descriptions, args: Args) => Reply): Handler =>
    (client, args) =>
      args.length > 1_024 && run !== getKeys
        ? error('ERR too many arguments')
        : run(commandsOf(client), args);
  return {
    command: describing((all) => topLevel(all).map(infoOf)),
    'command|count': describing((all) => topLevel(all).length),
    'command|info': describing((all, args) =>
      named(all, args).map((found) => (found ? infoOf(found) : null)),
    ),
    // If this fails, redis-cli uses its own help, which also has the summaries and arguments.
    'command|docs': describing((all, args) =>
      args.length === 2
        ? error('ERR kvraft has no summaries of commands: name the commands, or use COMMAND INFO')
        : map(named(all, args).flatMap((found) => (found ? docsOf(found) : []))),
    ),
    'command|list': describing(list),
    'command|getkeys': describing(getKeys),
    'command|getkeysandflags': describing(getKeys),
  } satisfies Handlers;
}
