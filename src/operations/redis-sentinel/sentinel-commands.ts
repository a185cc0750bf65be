/** The commands that describe and change what a Sentinel monitors. */
import { ReplyError } from '../../api/collections/commands.ts';
import { map, NULL_ARRAY, OK, status, type Reply } from '../../api/redis/reply.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { programVersion } from '../../common/program-version.ts';
import type { Endpoint, Fields } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { error, matching, verbatim } from '../../server/protocols/redis/wire/resp-replies.ts';
import { refuse } from '../redis-server/values.ts';
import { failureOf } from '../redis-server/outgoing.ts';
import type { Call, Command, Commands } from './command.ts';
import { newGroup, SETTABLE } from './config.ts';
import type { Group, Replica } from './group.ts';
import { Link } from './link.ts';
import type { Peer } from './peers.ts';
import type { Monitored, Sentinel } from './sentinel.ts';

const FAILOVER_MS_MAX = 10_000;

const msSince = (atMs: number): number => Math.round(nodeClock.monotonicMs() - atMs);
const mapOf = (fields: Fields): Reply => map(Object.entries(fields).flat().map(String));

/** The fields that masters, replicas and Sentinels have in common. */
const instance = (
  { config }: Group,
  { name, runid, flags }: Readonly<Record<'name' | 'runid' | 'flags', string>>,
  { host, port }: Endpoint,
  seenMs: number,
): Fields => ({
  ...{ name, ip: host, port, runid, flags },
  ...{ 'last-ok-ping-reply': msSince(seenMs), 'last-ping-reply': msSince(seenMs) },
  'down-after-milliseconds': config.downAfterMs,
});

const flagsOf = (role: string, isDown: boolean): string => (isDown ? `s_down,${role},disconnected` : role);

function describeMaster({ group, peers }: Monitored): Reply {
  const { config, masterProbe } = group;
  const { lastReport = null, seenMs = 0 } = masterProbe ?? {};
  const flags = flagsOf('master', group.isMasterDown);
  return mapOf({
    ...instance(group, { name: config.name, runid: lastReport?.runId ?? '', flags }, group.master, seenMs),
    ...{
      'info-refresh': msSince(seenMs),
      'role-reported': lastReport?.isMaster === false ? 'slave' : 'master',
    },
    ...{ 'num-slaves': group.replicas.length, 'num-other-sentinels': peers.all.length, ...config.reported },
  });
}

function describeReplica(group: Group, { endpoint, probe: { lastReport, seenMs }, isDown }: Replica): Reply {
  const { runId = '', isMaster, master = null, isLinkUp, priority = 0, offset = 0 } = lastReport ?? {};
  const { host, port } = master === null ? { host: '?', port: 0 } : group.forClients(master);
  const identity = { name: nameOf(endpoint), runid: runId, flags: flagsOf('slave', isDown) };
  return mapOf({
    ...instance(group, identity, endpoint, seenMs),
    ...{ 'info-refresh': msSince(seenMs), 'role-reported': isMaster === true ? 'master' : 'slave' },
    ...{ 'master-link-status': isLinkUp === true && !isDown ? 'ok' : 'err' },
    ...{ 'master-host': host, 'master-port': port, 'slave-priority': priority },
    ...{ 'slave-repl-offset': offset, 'replica-announced': 1 },
  });
}

const describeReplicas = ({ group }: Monitored): Reply =>
  group.replicas
    .filter(({ probe }) => probe.lastReport?.isAnnounced !== false)
    .map((replica) => describeReplica(group, replica));

function describePeer(group: Group, peer: Peer): Reply {
  const identity = { name: peer.id, runid: peer.id, flags: flagsOf('sentinel', peer.isDown) };
  return mapOf({
    ...instance(group, identity, peer, peer.repliedMs),
    ...{ 'last-hello-message': msSince(peer.helloMs), 'voted-leader': '?', 'voted-leader-epoch': 0 },
  });
}

/** The cluster needs no Sentinel for a failover, so this asks whether it has a leader. */
function checkQuorum({ group, peers }: Monitored): Reply {
  const usable = 1 + peers.all.filter(({ isDown }) => !isDown).length;
  return group.hasMaster
    ? status(`OK ${usable} usable Sentinels. Quorum and failover authorization can be reached`)
    : error(`NOQUORUM ${usable} usable Sentinels. The cluster has no leader`);
}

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

/** Replies at once while the master responds. */
function rechecked(all: readonly Monitored[], reply: () => Reply): Reply | Promise<Reply> {
  const doubted = all.filter(({ group }) => group.masterProbe?.report === null);
  return doubted.length === 0
    ? reply()
    : Promise.all(doubted.map(({ group }) => group.recheck())).then(reply);
}

function masterAddress({ sentinel, args: [name = ''] }: Call): Reply | Promise<Reply> {
  const found = sentinel.monitored.get(name);
  if (found === undefined) return NULL_ARRAY;
  const { group } = found;
  return rechecked([found], () =>
    group.isMasterForeign ? NULL_ARRAY : [group.master.host, String(group.master.port)],
  );
}

function reset({ sentinel, args }: Call): Reply {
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

function monitor({ sentinel, args }: Call): Reply {
  if (sentinel.monitored.has(args[0] ?? '')) return error('ERR Duplicate master name.');
  return change(sentinel, 'MONITOR', () => sentinel.add(newGroup(args)).beginAnnouncing());
}

function set({ group: { config } }: Monitored, { sentinel, args }: Call): Reply {
  return change(sentinel, 'SET', () => {
    for (let at = 1; at < args.length;) {
      const name = (args[at++] as string).toLowerCase();
      const option = SETTABLE.get(name);
      if (name.endsWith('-script')) refuse('scripts can be set only in the configuration');
      if (option === undefined || at + option.count > args.length)
        refuse(`Unknown option or number of arguments for SENTINEL SET '${name}'`);
      option.apply(config, args.slice(at, (at += option.count)) as [string, string, string]);
    }
  });
}

function configuration({ sentinel: { config }, args: [action = '', ...patterns] }: Call): Reply {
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

const pendingScripts = ({ sentinel }: Call): Reply =>
  sentinel.scripts.jobs.map(({ command, pid, atMs, attempts }) =>
    map([
      ...['argv', command.map(encodeUtf8), 'flags', pid === 0 ? 'scheduled' : 'running', 'pid', String(pid)],
      ...(pid === 0 ? ['run-delay', Math.max(0, -msSince(atMs))] : ['run-time', msSince(atMs)]).map(String),
      ...['retry-num', String(attempts)],
    ]),
  );

function statusLine({ group, peers }: Monitored): string {
  const health = `name=${group.config.name},status=${group.isMasterDown ? 'sdown' : 'ok'}`;
  return `${health},address=${nameOf(group.master)},slaves=${group.replicas.length},sentinels=${peers.all.length + 1}`;
}

function info({ sentinel, args }: Call): Reply {
  const { config, clients, monitored, scripts } = sentinel;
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
    Sentinel: {
      ...{ sentinel_masters: monitored.size, sentinel_tilt: 0, sentinel_tilt_since_seconds: -1 },
      ...{ sentinel_running_scripts: scripts.running, sentinel_scripts_queue_length: scripts.jobs.length },
      sentinel_simulate_failure_flags: 0,
      ...Object.fromEntries(Array.from(monitored.values(), (each, at) => [`master${at}`, statusLine(each)])),
    },
  };
  const wanted = args.map((name) => name.toLowerCase());
  const hasAll = wanted.length === 0 || wanted.some((name) => /^(all|default|everything)$/.test(name));
  const texts = Object.entries(sections)
    .filter(([title]) => hasAll || wanted.includes(title.toLowerCase()))
    .map(([title, fields]) => [`# ${title}`, ...Object.entries(fields).map((field) => field.join(':')), '']);
  return verbatim(texts.map((lines) => lines.join('\r\n')).join('\r\n'));
}

/** A subcommand whose first argument is the master name. */
const ofMaster = (arity: number, run: (found: Monitored, call: Call) => Reply | Promise<Reply>): Command => [
  arity,
  (call) => {
    const found = call.sentinel.monitored.get(call.args[0] ?? '');
    return found === undefined ? error('ERR No such master with that name') : run(found, call);
  },
];

const oneMaster = ofMaster(3, (found) => rechecked([found], () => describeMaster(found)));

const masters: Command = [
  2,
  ({ sentinel }) => {
    const all = [...sentinel.monitored.values()];
    return rechecked(all, () => all.map(describeMaster));
  },
];

/** Never agrees and never votes, so that real Sentinels cannot count this one towards a failover. */
const isMasterDown: Command = [6, () => [0, '*', 0]];

export const sentinelCommands: Commands = {
  info: [-1, info],
  role: [1, ({ sentinel }) => ['sentinel', [...sentinel.monitored.keys()]]],
  shutdown: [-1, ({ sentinel }) => (sentinel.onShutdown(), undefined)],
  'sentinel|get-master-addr-by-name': [3, masterAddress],
  'sentinel|get-primary-addr-by-name': [3, masterAddress],
  'sentinel|masters': masters,
  'sentinel|primaries': masters,
  'sentinel|master': oneMaster,
  'sentinel|primary': oneMaster,
  'sentinel|replicas': ofMaster(3, describeReplicas),
  'sentinel|slaves': ofMaster(3, describeReplicas),
  'sentinel|sentinels': ofMaster(3, ({ group, peers }) => peers.all.map((peer) => describePeer(group, peer))),
  'sentinel|ckquorum': ofMaster(3, checkQuorum),
  // Valkey's option COORDINATED asks for what a transfer of the leadership always does.
  'sentinel|failover': ofMaster(-3, failOver),
  'sentinel|is-master-down-by-addr': isMasterDown,
  'sentinel|is-primary-down-by-addr': isMasterDown,
  'sentinel|myid': [2, ({ sentinel }) => sentinel.id],
  'sentinel|pending-scripts': [2, pendingScripts],
  'sentinel|reset': [3, reset],
  'sentinel|monitor': [6, monitor],
  'sentinel|remove': ofMaster(3, (found, { sentinel }) =>
    change(sentinel, 'REMOVE', () => sentinel.remove(found)),
  ),
  'sentinel|set': ofMaster(-5, set),
  'sentinel|config': [-4, configuration],
  'sentinel|flushconfig': [2, () => error('ERR kvraft never writes the configuration of a Sentinel')],
};
