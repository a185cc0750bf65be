/** What the probes of a Sentinel process have found, as the front end reports it. */
import { map, type Reply } from '../../api/redis/reply.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import type { SentinelView, Server, Topology } from '../../server/protocols/redis/sentinel/front-end.ts';
import type { Probe } from './probe.ts';
import type { Monitored, Sentinel } from './sentinel.ts';

const NO_MASTER: Endpoint = { host: '?', port: 0 };

const msSince = (atMs: number): number => Math.round(nodeClock.monotonicMs() - atMs);

function serverOf(
  endpoint: Endpoint,
  probe: Probe | undefined,
  isDown: boolean,
): Omit<Server, 'reportsMaster'> {
  const silentMs = msSince(probe?.seenMs ?? 0);
  const runId = probe?.lastReport?.runId ?? '';
  return { endpoint, runId, isDown, silentMs, details: { 'info-refresh': silentMs } };
}

const topologyOf = ({ group, peers }: Monitored): Topology => ({
  name: group.config.name,
  downAfterMs: group.config.downAfterMs,
  isDown: group.isMasterDown,
  get isForeign() {
    return group.isMasterForeign;
  },
  get problem() {
    return encodeUtf8((group.hasMaster ? group.whyNoFailover : group.whyNoMaster).replace(/\s+/g, ' '));
  },
  master() {
    const server = serverOf(group.master, group.masterProbe, group.isMasterDown);
    const reportsMaster = group.masterProbe?.lastReport?.isMaster !== false;
    return { ...server, reportsMaster, details: { ...server.details, ...group.config.reported } };
  },
  replicas: () =>
    group.replicas.map(({ endpoint, probe, isDown }) => {
      const { isMaster = false, master = null, isLinkUp = false, ...report } = probe.lastReport ?? {};
      return {
        ...{ priority: 0, offset: 0, isAnnounced: true, ...report },
        ...serverOf(endpoint, probe, isDown),
        ...{
          reportsMaster: isMaster,
          isLinkUp,
          master: master === null ? NO_MASTER : group.forClients(master),
        },
      };
    }),
  sentinels: () =>
    peers.all.map(({ host, port, id, isDown, repliedMs, helloMs }) => ({
      ...{ endpoint: { host, port }, runId: id, isDown, silentMs: msSince(repliedMs) },
      details: { 'last-hello-message': msSince(helloMs), 'voted-leader': '?', 'voted-leader-epoch': 0 },
    })),
});

const pendingScripts = ({ scripts }: Sentinel): Reply[] =>
  scripts.jobs.map(({ command, pid, atMs, attempts }) =>
    map([
      ...['argv', command.map(encodeUtf8), 'flags', pid === 0 ? 'scheduled' : 'running', 'pid', String(pid)],
      ...(pid === 0 ? ['run-delay', Math.max(0, -msSince(atMs))] : ['run-time', msSince(atMs)]).map(String),
      ...['retry-num', String(attempts)],
    ]),
  );

export const viewOf = (sentinel: Sentinel): SentinelView => ({
  id: sentinel.id,
  topologies: Array.from(sentinel.monitored.values(), topologyOf),
  scripts: pendingScripts(sentinel),
  /** Replies at once while the master responds. */
  whenKnown(subject, topologies, reply) {
    const groups = topologies.flatMap(({ name }) => sentinel.monitored.get(name)?.group ?? []);
    const doubted = groups.filter(({ masterProbe }) => masterProbe?.report === null);
    if (subject !== 'master' || doubted.length === 0) return reply();
    return (done) => void Promise.all(doubted.map((group) => group.recheck())).then(() => done(reply()));
  },
});
