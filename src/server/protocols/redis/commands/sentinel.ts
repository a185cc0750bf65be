/**
 * Every server is also a Sentinel. It names the leader, which is never read-only, and saves a client's writes one network hop.
 */
import { option } from '../../../../state/redis/arguments.ts';
import { containerOf } from '../../../../state/redis/command.ts';
import { portRows } from '../../../../state/redis/port-commands.ts';
import type { Endpoint, Fields, PortMode, RedisServer } from '../cluster-view.ts';
import type { Handlers, RedisClient } from '../redis-client.ts';
import { reachable, runIdOf, sentinelOf } from '../sentinel/addresses.ts';
import {
  sentinelSection,
  topologyHandlers,
  type Instance,
  type SentinelView,
  type Topology,
} from '../sentinel/front-end.ts';
import { masterOf } from '../sentinel/monitor.ts';
import { priorityOf, replicasFor, sentinelsFor } from '../sentinel/roles.ts';

const ON_SENTINEL_PORT = new Set(
  portRows.flatMap(({ name, flags }) => (flags.has('sentinel') ? containerOf(name) : [])),
);

/** Whether a port has the command or subcommand with this name, provided that it exists. */
export function isOffered(mode: PortMode, name: string): boolean {
  if (mode === 'sentinel') return ON_SENTINEL_PORT.has(option(containerOf(name)));
  return mode === 'combined' || name.length < 'sentinel'.length || !/^sentinel(\||$)/i.test(name);
}

/** The server's own cluster. `named` is called with each master that the client is told about. */
function topologyOf(client: RedisClient, named: (master: RedisServer) => RedisServer): Topology {
  const { cluster, monitor, clock } = client.setup;
  /** Hides a number from a guest. Some libraries require its field. */
  const statistic = (value: number): number => (client.isGuest ? 0 : value);
  const instance = (server: number, at: Endpoint): Instance => {
    const { isDown, seenMs } = monitor.healthOf(server);
    const silentMs = statistic(Math.round(clock.monotonicMs() - seenMs));
    return { endpoint: reachable(client, at), runId: runIdOf(at), isDown, silentMs };
  };
  return {
    name: cluster.masterName,
    downAfterMs: cluster.failureTimeoutMs,
    isDown: cluster.leader() === null,
    isForeign: false,
    get problem() {
      return cluster.leader() === null ? 'The cluster has no leader' : '';
    },
    master() {
      const { id, data } = named(masterOf(cluster));
      const details = { 'config-epoch': statistic(cluster.progress().term), quorum: cluster.quorum() };
      // The election decides whether the master is down, and the last probe can be older than that.
      return { ...instance(id, data), isDown: false, reportsMaster: true, details };
    },
    replicas: () =>
      replicasFor(client).map(({ id, data }) => ({
        ...instance(id, data),
        ...{ reportsMaster: false, isLinkUp: true, isAnnounced: true },
        master: reachable(client, named(masterOf(cluster)).data),
        ...{ priority: priorityOf(cluster, id), offset: statistic(monitor.healthOf(id).appliedIndex) },
      })),
    sentinels: () => sentinelsFor(client).map((server) => instance(server.id, sentinelOf(server))),
  };
}

function viewOf(client: RedisClient, named: (master: RedisServer) => RedisServer): SentinelView {
  const { cluster, monitor } = client.setup;
  return {
    get id() {
      return runIdOf(sentinelOf(cluster.servers().find(({ id }) => id === cluster.own().id) as RedisServer));
    },
    topologies: [topologyOf(client, named)],
    scripts: [],
    whenKnown: (subject, _topologies, reply) =>
      subject === 'master' || (subject === 'replicas' && replicasFor(client).length === 0)
        ? reply()
        : (done) => monitor.whenProbed(() => client.principal.guard.run(() => done(reply()))),
  };
}

export const sentinelInfo = (client: RedisClient): Fields =>
  sentinelSection(viewOf(client, (master) => master));

export const sentinelHandlers = topologyHandlers((client: RedisClient) => {
  client.hasUsedSentinel = true;
  return viewOf(client, (master) => client.setup.monitor.named(master));
}) satisfies Handlers;
