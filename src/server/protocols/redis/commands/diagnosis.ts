/** SLOWLOG, LATENCY and MONITOR. Except for LATENCY HISTOGRAM, they cover all protocols and all servers. */
import { encodeUtf8 } from '../../../../base/byte-strings.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { map, OK, type Reply } from '../../../../api/redis/reply.ts';
import { REDIS_PREFIX } from '../../../../api/redis/request.ts';
import type { CommandRow } from '../../../../state/redis/command.ts';
import type { PortCommandName } from '../../../../state/redis/port-commands.ts';
import {
  joinSpikes,
  SLOW_LOG_LENGTH_MAX,
  type SlowLogAnswer,
  type SlowLogEntry,
  type SlowLogQuestion,
  type Spikes,
} from '../../../service/kv-service.ts';
import type { Handlers, RedisClient, ResultOrTask, Task } from '../redis-client.ts';
import { error, verbatim } from '../wire/resp-replies.ts';
import { asAdministrator } from './as-administrator.ts';

type Args = readonly string[];

const ENTRIES_SHOWN = 10;
/** The only event of LATENCY. The others of Redis are about work that kvraft does not do on its event loop. */
const EVENT = 'command';
const REDACTED = '(redacted)';

/**
 * Replies with what the slow logs of all servers answer. Unless they run `command` as administrators, users get only their own entries, for
 * readable keys. An ACL rule grants those for all Redis keys.
 */
function fromSlowLogs(
  client: RedisClient,
  command: PortCommandName,
  question: SlowLogQuestion,
  reply: (answers: readonly SlowLogAnswer[]) => Reply,
): Task {
  const { setup, principal } = client;
  const isAdministrator = principal.enforcedPermissions?.administersAllProtocols(command) !== false;
  const isGranted = client.administers(command);
  const user = isGranted ? undefined : principal.user;
  const asked = isAdministrator ? question : { ...question, user, limit: SLOW_LOG_LENGTH_MAX };
  const isVisible = (key: string): boolean =>
    isGranted ? key.startsWith(REDIS_PREFIX) : principal.can('read', key);
  const visible = (answer: SlowLogAnswer): SlowLogAnswer => {
    const entries = answer.entries.filter(({ key }) => key === '' || isVisible(key));
    return { ...answer, entries, length: entries.length };
  };
  return (done) =>
    setup.service.activity.peers.askSlowLogs(asked, (answers) =>
      principal.guard.run(() => done(reply(isAdministrator ? answers : answers.map(visible)))),
    );
}

/** Redis has no field for the user, so it follows the client's name. */
function entryReply({ id, atMs, durationUs, args, address, name, user }: SlowLogEntry): Reply {
  const client = user === '' ? name : `${name} (user ${encodeUtf8(user)})`.trimStart();
  return [id, Math.floor(atMs / 1_000), durationUs, args, address, client];
}

function getSlowLog(client: RedisClient, [, name, text, ...more]: Args): ResultOrTask {
  if (more.length > 0)
    return error(`ERR unknown subcommand or wrong number of arguments for '${name}'. Try SLOWLOG HELP.`);
  const count = text === undefined ? ENTRIES_SHOWN : parseInteger(text);
  if (count === null || count < -1) return error('ERR count should be greater than or equal to -1');
  const limit = count === -1 ? Infinity : count;
  return fromSlowLogs(client, 'slowlog|get', { limit: Math.min(limit, SLOW_LOG_LENGTH_MAX) }, (answers) =>
    answers
      .flatMap(({ entries }) => entries)
      .sort((a, b) => b.id - a.id)
      .slice(0, limit)
      .map(entryReply),
  );
}

const slowLogLength = (client: RedisClient): Task =>
  fromSlowLogs(client, 'slowlog|len', { limit: 0 }, (answers) =>
    answers.reduce((sum, { length }) => sum + length, 0),
  );

const resetSlowLog = (client: RedisClient): ResultOrTask =>
  asAdministrator(client, 'slowlog|reset', (done) =>
    fromSlowLogs(client, 'slowlog|reset', { limit: 0, reset: 'entries' }, () => OK)(done),
  );

const fromSpikes = (
  client: RedisClient,
  command: PortCommandName,
  reply: (spikes: Spikes) => Reply,
  reset?: 'spikes',
): ResultOrTask =>
  asAdministrator(
    client,
    command,
    (done) =>
      fromSlowLogs(client, command, { limit: 0, reset }, (answers) =>
        reply(joinSpikes(answers.map(({ spikes }) => spikes))),
      )(done),
    'latency',
  );

const latestSpike = (client: RedisClient): ResultOrTask =>
  fromSpikes(client, 'latency|latest', ({ history, maxMs, sumMs, count }) =>
    history.slice(-1).map((spike) => [EVENT, ...spike, maxMs, sumMs, count]),
  );

const spikeHistory = (client: RedisClient, [, , event]: Args): ResultOrTask =>
  fromSpikes(client, 'latency|history', ({ history }) => (event === EVENT ? history : []));

const resetSpikes = (client: RedisClient, [, , ...events]: Args): ResultOrTask =>
  events.length === 0 || events.includes(EVENT)
    ? fromSpikes(client, 'latency|reset', ({ count }) => Math.min(1, count), 'spikes')
    : fromSpikes(client, 'latency|reset', () => 0);

function doctor(client: RedisClient): ResultOrTask {
  const thresholdMs = client.setup.service.activity.slowLog.settings['latency-monitor-threshold'];
  const findingOf = ({ count, sumMs, maxMs }: Spikes): string => {
    if (count > 0)
      return (
        `${EVENT}: ${count} latency spikes (average ${Math.round(sumMs / count)} ms, worst ${maxMs} ms).\n` +
        'Other requests wait while a command runs. SLOWLOG GET names these commands.'
      );
    return thresholdMs === 0
      ? 'Latency monitoring is disabled. To enable it, run CONFIG SET latency-monitor-threshold <milliseconds>.'
      : `No command has run for ${thresholdMs} ms or longer.`;
  };
  const advice = 'kvraft slow-requests also shows the time that requests wait for disks and the network.';
  return fromSpikes(client, 'latency|doctor', (spikes) => verbatim(`${findingOf(spikes)}\n${advice}\n`));
}

/** Like INFO, this describes one server. The name of a container stands for its subcommands. */
function histogram({ setup }: RedisClient, [, , ...names]: Args): Reply {
  const wanted = new Set(names.map((name) => name.toLowerCase()));
  const isWanted = (name: string): boolean =>
    wanted.size === 0 || wanted.has(name) || wanted.has(name.replace(/\|.*/, ''));
  return map(
    [...setup.service.redis.statistics.commands].flatMap(([name, { latencies }]) =>
      isWanted(name) && latencies.count > 0
        ? [name, map(['calls', latencies.count, 'histogram_usec', map(latencies.cumulative().flat())])]
        : [],
    ),
  );
}

const monitor = (client: RedisClient): ResultOrTask =>
  asAdministrator(client, 'monitor', (done) => {
    const { monitors } = client.setup.service.activity;
    monitors.add(client.connection, () => {
      if (!client.connection.isOpen) monitors.remove(client.connection);
      done(OK);
    });
  });

function withoutCredentials(name: string, args: Args): Args {
  // A malformed HELLO can have a password anywhere, so only the words that are known to be harmless remain.
  const isHarmless = (arg: string, at: number): boolean =>
    name === 'hello' &&
    (at === 1
      ? /^\d$/.test(arg)
      : /^(auth|setname)$/i.test(arg) || (at === args.length - 1 && /^setname$/i.test(args[at - 1] ?? '')));
  return args.map((arg, at) => (at === 0 || isHarmless(arg, at) ? arg : REDACTED));
}

/** Shows a command to the monitors. As in Redis, administrative commands are left out. */
export function feedMonitors(client: RedisClient, { name, flags }: CommandRow, args: Args): void {
  const isLogin = flags.has('credentials');
  if (flags.has('admin') || !(isLogin || client.principal.isAuthenticated)) return;
  client.setup.service.activity.feed.add(
    client.db,
    client.address,
    isLogin ? withoutCredentials(name, args) : args,
  );
}

export const diagnosisHandlers = {
  'slowlog|get': getSlowLog,
  'slowlog|len': slowLogLength,
  'slowlog|reset': resetSlowLog,
  'latency|latest': latestSpike,
  'latency|history': spikeHistory,
  'latency|reset': resetSpikes,
  'latency|doctor': doctor,
  'latency|histogram': histogram,
  monitor,
} satisfies Handlers;
