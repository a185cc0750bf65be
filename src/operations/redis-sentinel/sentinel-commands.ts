/** The commands that describe a Sentinel process, and change what it monitors. */
import { ReplyError } from '../../api/collections/commands.ts';
import { map, OK, type Reply } from '../../api/redis/reply.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { programVersion } from '../../common/program-version.ts';
import type { Fields } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import {
  NO_SUCH_MASTER,
  sentinelSection,
  topologyHandlers,
} from '../../server/protocols/redis/sentinel/front-end.ts';
import { error, matching, verbatim } from '../../server/protocols/redis/wire/resp-replies.ts';
import { refuse } from '../redis-server/values.ts';
import { failureOf } from '../redis-server/outgoing.ts';
import type { Client, Result } from './client.ts';
import type { Commands, Handler } from './command.ts';
import { newGroup, SETTABLE } from './config.ts';
import { Link } from './link.ts';
import type { Monitored, Sentinel } from './sentinel.ts';
import { viewOf } from './topology.ts';

const FAILOVER_MS_MAX = 10_000;

type Args = readonly string[];

/** Asks the replica that a real Sentinel would promote to take over the leadership. */
async function failOver({ group }: Monitored): Promise<Reply> {
  const [successor] = group.replicas
    .flatMap(({ probe: { endpoint, report }, isDown }) =>
      !isDown && report?.isLinkUp === true && report.priority !== 0 ? { endpoint, report } : [],
    )
    .sort((a, b) => a.report.priority - b.report.priority || b.report.offset - a.report.offset);
  if (successor === undefined) return error('NOGOODSLAVE No suitable replica to promote');
  // Redis would become a second master.
  if (successor.report.cluster === '')
    return error('ERR the replicas are not kvraft servers: send this command to a Sentinel of Redis');
  const link = new Link(() => group.open(successor.endpoint, FAILOVER_MS_MAX), 'sentinel-failover');
  try {
    await link.ask([[group.command('slaveof'), 'NO', 'ONE']]);
    group.hurry();
    return OK;
  } catch (failure) {
    const reason = failureOf(failure).message;
    return error(
      failure instanceof ReplyError ? reason : `ERR cannot reach ${nameOf(successor.endpoint)}: ${reason}`,
    );
  } finally {
    link.close();
  }
}

function reset({ sentinel }: Client, [, , ...args]: Args): Reply {
  const names = matching([...sentinel.monitored.keys()], args);
  if (names instanceof Error) return names;
  for (const name of names) {
    const { group, peers } = sentinel.monitored.get(name) as Monitored;
    group.reset();
    peers.reset();
  }
  return names.length;
}

/** Runs a change that checks its values as the configuration does. */
function change({ logger }: Sentinel, command: string, apply: () => void): Reply {
  try {
    apply();
  } catch (failure) {
    if (failure instanceof KvraftError) return error(`ERR ${failure.message}`);
    throw failure;
  }
  logger.info(
    {},
    `SENTINEL ${command} lasts until the next start, because kvraft never writes the configuration`,
  );
  return OK;
}

function monitor({ sentinel }: Client, [, , ...args]: Args): Reply {
  if (sentinel.monitored.has(args[0] ?? '')) return error('ERR Duplicate master name.');
  return change(sentinel, 'MONITOR', () => sentinel.add(newGroup(args)).beginAnnouncing());
}

function set({ group: { config } }: Monitored, sentinel: Sentinel, args: Args): Reply {
  return change(sentinel, 'SET', () => {
    for (let at = 3; at < args.length;) {
      const name = (args[at++] as string).toLowerCase();
      const option = SETTABLE.get(name);
      if (name.endsWith('-script')) refuse('scripts can be set only in the configuration');
      if (option === undefined || at + option.count > args.length)
        refuse(`Unknown option or number of arguments for SENTINEL SET '${name}'`);
      option.apply(config, args.slice(at, (at += option.count)) as [string, string, string]);
    }
  });
}

function configuration({ sentinel: { config } }: Client, [, , action = '', ...patterns]: Args): Reply {
  if (action.toLowerCase() !== 'get')
    return error(
      'ERR only SENTINEL CONFIG GET is supported: edit the configuration, and restart the Sentinel',
    );
  const fields: Fields = {
    ...{ 'resolve-hostnames': 'yes', 'announce-hostnames': config.announcesHostnames ? 'yes' : 'no' },
    ...{ 'announce-ip': config.announced.host, 'announce-port': config.announced.port },
    'sentinel-user': encodeUtf8(config.login.username),
  };
  const names = matching(Object.keys(fields), patterns);
  return names instanceof Error ? names : map(names.flatMap((name) => [name, String(fields[name])]));
}

function info({ sentinel }: Client, [, ...args]: Args): Reply {
  const { config, clients, scripts } = sentinel;
  const seconds = Math.floor(process.uptime());
  const { user, system } = process.cpuUsage();
  const sections: Readonly<Record<string, Fields>> = {
    Server: {
      ...{ redis_version: REDIS_VERSION, redis_mode: 'sentinel', server_name: 'kvraft' },
      ...{ server_mode: 'sentinel', kvraft_version: programVersion, process_id: process.pid },
      ...{ run_id: sentinel.runId, tcp_port: config.process.port || config.process.tls.port },
      ...{ uptime_in_seconds: seconds, uptime_in_days: Math.floor(seconds / 86_400) },
    },
    Clients: { connected_clients: clients.size, maxclients: config.process.connectionsMax },
    CPU: { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) },
    Sentinel: sentinelSection(viewOf(sentinel), scripts.running),
  };
  const wanted = args.map((name) => name.toLowerCase());
  const hasAll = wanted.length === 0 || wanted.some((name) => /^(all|default|everything)$/.test(name));
  const texts = Object.entries(sections)
    .filter(([title]) => hasAll || wanted.includes(title.toLowerCase()))
    .map(([title, fields]) => [`# ${title}`, ...Object.entries(fields).map((field) => field.join(':')), '']);
  return verbatim(texts.map((lines) => lines.join('\r\n')).join('\r\n'));
}

/** A subcommand whose first argument is the master name. */
const ofMaster =
  (run: (found: Monitored, sentinel: Sentinel, args: Args) => Result): Handler =>
  ({ sentinel }, args) => {
    const found = sentinel.monitored.get(args[2] ?? '');
    return found === undefined ? NO_SUCH_MASTER : run(found, sentinel, args);
  };

/** Never agrees and never votes, so that real Sentinels cannot count this one towards a failover. */
const isMasterDown: Handler = () => [0, '*', 0];

export const sentinelCommands: Commands = {
  ...topologyHandlers(({ sentinel }: Client) => viewOf(sentinel)),
  info,
  role: ({ sentinel }) => ['sentinel', [...sentinel.monitored.keys()]],
  shutdown: ({ sentinel }) => (sentinel.onShutdown(), undefined),
  // Valkey's option COORDINATED asks for what a transfer of the leadership always does.
  'sentinel|failover': [-3, ofMaster((found) => (done) => void failOver(found).then(done))],
  'sentinel|is-master-down-by-addr': [6, isMasterDown],
  'sentinel|is-primary-down-by-addr': [6, isMasterDown],
  'sentinel|reset': [3, reset],
  'sentinel|monitor': [6, monitor],
  'sentinel|remove': [
    3,
    ofMaster((found, sentinel) => change(sentinel, 'REMOVE', () => sentinel.remove(found))),
  ],
  'sentinel|set': [-5, ofMaster(set)],
  'sentinel|config': [-4, configuration],
  'sentinel|flushconfig': [2, () => error('ERR kvraft never writes the configuration of a Sentinel')],
};
