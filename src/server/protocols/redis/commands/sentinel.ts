/**
 * Every server is also a Sentinel. All servers accept all commands, but naming the leader saves a client's writes one
 * network hop.
 */
import { map, NULL_ARRAY, status, type Reply } from '../../../../api/redis/reply.ts';
import { option } from '../../../../state/redis/arguments.ts';
import { containerOf } from '../../../../state/redis/command.ts';
import { portRows } from '../../../../state/redis/port-commands.ts';
import type { Endpoint, Fields, PortMode, RedisServer } from '../cluster-view.ts';
import type { ResultOrTask, Handler, Handlers, RedisClient } from '../redis-client.ts';
import { nameOf, reachable, runIdOf, sentinelOf } from '../sentinel/addresses.ts';
import { masterOf } from '../sentinel/monitor.ts';
import { priorityOf, replicasFor, sentinelsFor } from '../sentinel/roles.ts';
import { error } from '../wire/resp-replies.ts';

const ON_SENTINEL_PORT = new Set(
  portRows.flatMap(({ name, flags }) => (flags.has('sentinel') ? containerOf(name) : [])),
);

/** Whether a port has the command or subcommand with this name, provided that it exists. */
export function isOffered(mode: PortMode, name: string): boolean {
  if (mode === 'sentinel') return ON_SENTINEL_PORT.has(option(containerOf(name)));
  return mode === 'combined' || name.length < 'sentinel'.length || !/^sentinel(\||$)/i.test(name);
}

const namedMaster = ({ setup }: RedisClient): RedisServer => setup.monitor.named(masterOf(setup.cluster));

function describe(client: RedisClient, name: string, endpoint: Endpoint, more: Fields): Reply {
  const { host: ip, port } = reachable(client, endpoint);
  return map(
    Object.entries({ name, ip, port, runid: runIdOf(endpoint), ...more })
      .flat()
      .map(String),
  );
}

/** Hides a number from a guest. Some libraries require its field. */
const statistic = ({ isGuest }: RedisClient, value: number): number => (isGuest ? 0 : value);

function healthFields(client: RedisClient, role: string, server: number): Fields {
  const { setup } = client;
  const { isDown, seenMs } = setup.monitor.healthOf(server);
  const silentMs = statistic(client, Math.round(setup.clock.monotonicMs() - seenMs));
  return {
    // The election decides whether the master is down, and the last probe can be older than that.
    flags: isDown && role !== 'master' ? `s_down,${role},disconnected` : role,
    ...{ 'last-ok-ping-reply': silentMs, 'last-ping-reply': silentMs },
    'down-after-milliseconds': setup.cluster.failureTimeoutMs,
  };
}

function describeMaster(client: RedisClient): Reply {
  const { cluster } = client.setup;
  const { id, data } = namedMaster(client);
  return describe(client, cluster.masterName, data, {
    ...healthFields(client, 'master', id),
    ...{ 'role-reported': 'master', 'config-epoch': statistic(client, cluster.progress().term) },
    ...{ 'num-slaves': replicasFor(client).length, 'num-other-sentinels': sentinelsFor(client).length },
    quorum: cluster.quorum(),
  });
}

function describeReplica(client: RedisClient, { id, data }: RedisServer): Reply {
  const { isDown, appliedIndex } = client.setup.monitor.healthOf(id);
  const master = reachable(client, namedMaster(client).data);
  return describe(client, nameOf(reachable(client, data)), data, {
    ...healthFields(client, 'slave', id),
    ...{ 'role-reported': 'slave', 'master-link-status': isDown ? 'err' : 'ok' },
    ...{ 'master-host': master.host, 'master-port': master.port },
    ...{
      'slave-priority': priorityOf(client.setup.cluster, id),
      'slave-repl-offset': statistic(client, appliedIndex),
      'replica-announced': 1,
    },
  });
}

const afterProbes =
  ({ setup, principal }: RedisClient, reply: () => Reply): ResultOrTask =>
  (done) =>
    setup.monitor.whenProbed(() => principal.guard.run(() => done(reply())));

function describeReplicas(client: RedisClient): ResultOrTask {
  if (replicasFor(client).length === 0) return [];
  return afterProbes(client, () => replicasFor(client).map((server) => describeReplica(client, server)));
}

const describeSentinels = (client: RedisClient): Reply =>
  sentinelsFor(client).map((server) =>
    describe(
      client,
      runIdOf(sentinelOf(server)),
      sentinelOf(server),
      healthFields(client, 'sentinel', server.id),
    ),
  );

function checkQuorum(client: RedisClient): Reply {
  const { cluster, monitor } = client.setup;
  const usable = 1 + sentinelsFor(client).filter(({ id }) => !monitor.healthOf(id).isDown).length;
  return cluster.leader() === null
    ? error(`NOQUORUM ${usable} usable Sentinels. The cluster has no leader`)
    : status(`OK ${usable} usable Sentinels. Quorum and failover authorization can be reached`);
}

function masterAddress(client: RedisClient, [, , name]: readonly string[]): Reply {
  const { host, port } = reachable(client, namedMaster(client).data);
  return name === client.setup.cluster.masterName ? [host, String(port)] : NULL_ARRAY;
}

const ownId = ({ setup: { cluster } }: RedisClient): string =>
  runIdOf(sentinelOf(cluster.servers().find(({ id }) => id === cluster.own().id) as RedisServer));

/** A subcommand whose argument is the master name. */
const ofMaster =
  (reply: (client: RedisClient) => ResultOrTask): Handler =>
  (client, args) =>
    args[2] === client.setup.cluster.masterName ? reply(client) : error('ERR No such master with that name');

/** Makes each handler record that its client uses this port as a Sentinel. */
function asSentinel<Name extends string>(handlers: Record<Name, Handler>): Record<Name, Handler> {
  const recording =
    (run: Handler): Handler =>
    (client, args) => {
      client.hasUsedSentinel = true;
      return run(client, args);
    };
  const entries = Object.entries<Handler>(handlers).map(([name, run]) => [name, recording(run)]);
  return Object.fromEntries(entries) as Record<Name, Handler>;
}

export const sentinelHandlers = asSentinel({
  'sentinel|get-master-addr-by-name': masterAddress,
  'sentinel|get-primary-addr-by-name': masterAddress,
  'sentinel|masters': (client) => [describeMaster(client)],
  'sentinel|primaries': (client) => [describeMaster(client)],
  'sentinel|myid': ownId,
  'sentinel|pending-scripts': () => [],
  'sentinel|master': ofMaster(describeMaster),
  'sentinel|primary': ofMaster(describeMaster),
  'sentinel|sentinels': ofMaster(describeSentinels),
  'sentinel|replicas': ofMaster(describeReplicas),
  'sentinel|slaves': ofMaster(describeReplicas),
  'sentinel|ckquorum': ofMaster((client) => afterProbes(client, () => checkQuorum(client))),
} satisfies Handlers);
