/** The flags, ACL categories and tips of each command, as Redis 7.2 reports them. Most follow from the command's row. */
import { keysAt, NO_KEYS, type Command } from '../../../../state/redis/command.ts';
import { quotaRuleOf } from '../../../../state/redis/quota-rules.ts';
import { commandGroups } from '../../../../state/redis/table.ts';
import type { PortCommand } from '../redis-client.ts';

/** A command, or a container of subcommands. */
export interface Description extends Pick<Command, 'name' | 'arity' | 'keys'> {
  readonly group: string;
  readonly flags: readonly string[];
  readonly categories: readonly string[];
  readonly tips: readonly string[];
  readonly subcommands: Description[];
}

/** By name, including the subcommands. */
export type Descriptions = ReadonlyMap<string, Description>;

type Row = Command | PortCommand;

/** Returns a test for the names in a list. A container stands for all of its subcommands but HELP. */
export function among(list: string): (name: string) => boolean {
  const names = new Set(list.trim().split(/\s+/));
  return (name) => names.has(name) || (!name.endsWith('|help') && names.has(containerOf(name)));
}

const containerOf = (name: string): string => name.replace(/\|.*/, '');

const isFast = among(`
  auth discard echo hello lastsave multi ping publish quit readonly readwrite reset role select spublish time unwatch watch
  dbsize exists expire expireat expiretime move persist pexpire pexpireat pexpiretime pttl renamenx touch ttl type unlink
  append decr decrby get getdel getex getset incr incrby incrbyfloat mget setnx strlen bitfield_ro getbit pfadd
  hdel hexists hget hincrby hincrbyfloat hlen hmget hmset hset hsetnx hstrlen llen lpop lpush lpushx rpop rpush rpushx
  sadd scard sismember smismember smove spop srem xack xadd xautoclaim xclaim xdel xlen xsetid
  bzpopmax bzpopmin zadd zcard zcount zincrby zlexcount zmscore zpopmax zpopmin zrank zrem zrevrank zscore`);
export const isAdministrative =
  among(`bgsave config latency module monitor save sentinel slowlog acl|dryrun acl|getuser acl|list acl|log acl|users
  client|kill client|list client|no-evict client|unblock`);
const isRefusedInScripts = among(
  'acl auth bgsave client config function hello latency module monitor quit reset role save script waitaof',
);
const needsLoadedData = among('bgsave function module ping save sentinel wait waitaof');
const usesNoData = among('echo ping publish script select spublish time');
const runsWhileBusy = among('auth discard hello multi quit reset script|kill unwatch watch');
const isDangerous = among('flushall flushdb info keys restore sort sort_ro');
const isAboutConnection = among('command echo ping readonly readwrite select wait waitaof');
const hasRandomReply =
  among(`client|info client|list info lastsave latency|doctor latency|histogram latency|history latency|latest slowlog|get slowlog|len time dump object pttl randomkey scan ttl hrandfield hscan
  spop srandmember sscan zrandmember zscan xadd xautoclaim xclaim xinfo|consumers xpending xtrim`);
const hasRandomOrder = among(`command|docs command|info command|list function|list module|list
  keys hgetall hkeys hvals sdiff sinter smembers sunion`);

// prettier-ignore
export const CATEGORIES: readonly string[] = [
  'keyspace', 'read', 'write', 'set', 'sortedset', 'list', 'hash', 'string', 'bitmap', 'hyperloglog', 'geo', 'stream',
  'pubsub', 'admin', 'fast', 'slow', 'blocking', 'dangerous', 'connection', 'transaction', 'scripting',
];

/** The groups whose category has another name. */
const GROUP_CATEGORIES: Readonly<Record<string, string>> = {
  generic: 'keyspace',
  'sorted-set': 'sortedset',
  transactions: 'transaction',
};

const namesOfSet = (flags: Readonly<Record<string, boolean>>): string[] =>
  Object.keys(flags).filter((name) => flags[name]);

function dataFlags({ name, access }: Command): string[] {
  return namesOfSet({
    write: access === 'write',
    readonly: (access === 'read' && !usesNoData(name)) || name.endsWith('_ro'),
    denyoom: access === 'write' && quotaRuleOf(name) === 'enforced',
  });
}

function flagsOf(row: Row, group: string): string[] {
  const { name } = row;
  if (name.endsWith('|help')) return ['loading', 'stale'];
  const isData = 'access' in row;
  const isEval = name.startsWith('eval');
  const loading = isData ? group === 'pubsub' || name === 'time' : !needsLoadedData(name);
  const others = namesOfSet({
    admin: isAdministrative(name),
    pubsub: group === 'pubsub',
    noscript: isEval || isRefusedInScripts(name) || name.endsWith('subscribe') || group === 'transactions',
    blocking: isData && row.isBlocking,
    ...{ loading, stale: loading || isEval || name === 'script|load' },
    ...{ skip_monitor: isEval, skip_slowlog: name === 'exec', fast: isFast(name) },
    ...{ no_auth: !isData && row.needs === 'nothing', no_mandatory_keys: isEval },
    no_async_loading: name === 'save' || name === 'bgsave',
    no_multi: !isData && row.inMulti === 'refused' && name !== 'monitor',
    movablekeys: isData && (row.keys.find !== undefined || name === 'sort_ro'),
    allow_busy: runsWhileBusy(name),
  });
  return isData ? [...dataFlags(row), ...others] : others;
}

/** The categories that say what a command is about. */
function subjectsOf(name: string, group: string): string[] {
  const container = containerOf(name);
  if (name.startsWith('sort')) return ['set', 'sortedset', 'list'];
  if (isAboutConnection(container)) return ['connection'];
  if (container === 'function') return ['scripting'];
  return /^(acl|memory|pubsub|time)$/.test(container) ? [] : [GROUP_CATEGORIES[group] ?? group];
}

function categoriesOf(name: string, group: string, flags: readonly string[]): string[] {
  const admin = flags.includes('admin') || name === 'role' || name === 'lastsave';
  const read = flags.includes('readonly') && group !== 'scripting';
  const derived = namesOfSet({
    admin,
    read,
    slow: !flags.includes('fast'),
    dangerous: admin || isDangerous(name),
  });
  const all = [...flags, ...derived, ...subjectsOf(name, group)];
  return CATEGORIES.filter((category) => all.includes(category));
}

function describe(row: Row, group: string): Description {
  const { name, arity } = row;
  const flags = flagsOf(row, group);
  const keys = 'keys' in row ? row.keys : name === 'watch' ? keysAt(1, -1) : NO_KEYS;
  const tips = namesOfSet({
    nondeterministic_output: hasRandomReply(name),
    nondeterministic_output_order: hasRandomOrder(name) || name === 'command',
  });
  return {
    name,
    arity,
    keys,
    group,
    flags,
    categories: categoriesOf(name, group, flags),
    tips,
    subcommands: [],
  };
}

/** Describes the data commands and those of the port. Each of the `helpRows` belongs to the group of its container. */
export function describeAll(
  portGroups: Readonly<Record<string, readonly Row[]>>,
  helpRows: readonly Row[],
): Descriptions {
  const all = new Map<string, Description>();
  const add = (row: Row, group: string): void => {
    const description = describe(row, group);
    const name = containerOf(row.name);
    all.set(row.name, description);
    if (!all.has(name))
      all.set(name, {
        name,
        arity: -2,
        keys: NO_KEYS,
        group,
        flags: [],
        categories: ['slow'],
        tips: [],
        subcommands: [],
      });
    if (name !== row.name) all.get(name)?.subcommands.push(description);
  };
  for (const [group, rows] of [...Object.entries(commandGroups), ...Object.entries(portGroups)])
    for (const row of rows) add(row, group);
  for (const row of helpRows) add(row, all.get(containerOf(row.name))?.group ?? 'server');
  return all;
}
