/** The server commands that scripts can call. They answer from the replicated state, because every replica runs a script. */
import type { RedisError, Reply } from '../../../api/redis/reply.ts';
import { REDIS_PREFIX } from '../../../api/redis/request.ts';
import { arityError, fail, integer, option, type Args } from '../arguments.ts';
import { hasArity, read, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { portRows, type PortCommandName } from '../port-commands.ts';
import { CHANNEL, channelKey, PATTERN, SHARD_CHANNEL, type TopicKind } from '../pubsub.ts';
import { COST, costOfSorting } from '../work.ts';
import { requireChannel } from './pubsub.ts';
import { matches } from './scanning.ts';

/** The readable channels or patterns that have subscribers. */
function topics(
  { context: { state, permissions, stampMs }, work, isGranted }: Database,
  kind: TopicKind,
): string[] {
  work.charge(COST.element * state.pubsub.topicCount);
  const names = state.pubsub.names(kind, stampMs);
  work.charge(costOfSorting(names.length));
  return names.filter((name) => isGranted || permissions?.mayUse('read', channelKey(name)) !== false);
}

const channels =
  (kind: TopicKind): Command['run'] =>
  (db, args) => {
    if (args.length > 3) fail('Wrong number of args calling Redis command from script');
    const pattern = args.length === 3 ? args[2] : '*';
    const names = topics(db, kind).filter((name) => matches(db, pattern, name));
    for (const { length } of names) db.work.collect(length);
    return names;
  };

const counts =
  (kind: TopicKind): Command['run'] =>
  (db, args) =>
    args.slice(2).flatMap((channel) => {
      if (!db.isGranted) requireChannel(db, 'read', channel);
      db.work.charge(COST.key);
      return [channel, db.context.state.pubsub.subscribers(kind + channel, db.context.stampMs)];
    });

/** As outside scripts, `used_memory` is the size that `maxmemory` counts, and the policy is that of the selected database. */
function memoryInfo({ context, prefix, isGranted }: Database): string[] {
  const sees = (keys: string): boolean => isGranted || context.permissions?.mayReadSome(keys) !== false;
  const policy = sees(prefix) ? context.evictionOf(prefix) : undefined;
  const quota = sees(REDIS_PREFIX) ? context.redisQuota() : null;
  return [
    ...(quota?.limits.bytes === undefined ? [] : [`used_memory:${quota.used.bytes}`]),
    ...[`maxmemory:${quota?.limits.bytes ?? 0}`, `maxmemory_policy:${policy ?? 'noeviction'}`],
  ];
}

/** The fields of INFO that are true of the whole cluster. They are replicated behavior, so changing one, even the version, needs a new release. */
const sections: Readonly<Record<string, (db: Database) => string[]>> = {
  Server: () => ['redis_version:7.2.0', 'redis_mode:standalone', 'server_name:kvraft'],
  Memory: memoryInfo,
  Persistence: () => ['loading:0', 'aof_enabled:1'],
  Replication: () => ['role:master'],
  Cluster: () => ['cluster_enabled:0'],
};

function info(db: Database, args: Args): Reply {
  db.work.charge(COST.hash);
  const wanted = args.slice(1).map(option);
  const wantsAll = wanted.length === 0 || wanted.some((name) => /^(default|all|everything)$/.test(name));
  const text = Object.entries(sections)
    .filter(([title]) => wantsAll || wanted.includes(title.toLowerCase()))
    .map(([title, fields]) => [`# ${title}`, ...fields(db), ''].join('\r\n'))
    .join('\r\n');
  return { type: 'verbatim', format: 'txt', text };
}

/** No replica has the writes of a running script yet, and a script cannot wait. */
const wait =
  (reply: Reply): Command['run'] =>
  (_db, args) => {
    for (const count of args.slice(1, -1)) integer(count);
    return integer(args.at(-1), 'timeout is not an integer or out of range') < 0
      ? fail('timeout is negative')
      : reply;
  };

const implementations: Partial<Record<PortCommandName, Command['run']>> = {
  info,
  wait: wait(0),
  waitaof: wait([1, 0]),
  'pubsub|channels': channels(CHANNEL),
  'pubsub|shardchannels': channels(SHARD_CHANNEL),
  'pubsub|numsub': counts(CHANNEL),
  'pubsub|shardnumsub': counts(SHARD_CHANNEL),
  'pubsub|numpat': (db) => topics(db, PATTERN).length,
};

const byName = new Map<string, Command>(
  portRows.flatMap(({ name, arity, keys }) => {
    const run = implementations[name];
    return run === undefined ? [] : [[name, read(name, arity, 'slow', keys, run)]];
  }),
);

/** Like `findCommand`, for these commands. */
export function findServerCommand(args: readonly string[]): Command | RedisError | null {
  const name = option(args[0]);
  const row = name.includes('|') ? undefined : (byName.get(name) ?? byName.get(`${name}|${option(args[1])}`));
  if (row === undefined) return null;
  return hasArity(row, args) ? row : arityError(row.name);
}
