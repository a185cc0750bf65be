import { defined } from '../../base/defined.ts';
import { KvraftError } from '../../common/errors.ts';
import type {
  PeerProgress,
  RedisAddress,
  RedisCluster,
  RedisServer,
} from '../protocols/redis/cluster-view.ts';
import { askAll, statusRow } from '../peers/admin-client.ts';
import { majorityOf } from '../status/resilience.ts';
import { announced } from '../config/announce.ts';
import type { ListenerConfig } from '../config/listeners.ts';
import type { ClusterConfig } from '../config/config.ts';
import { hasOnlyRedisPort, type NamedServer } from '../config/configured-address.ts';
import type { ListenerContext } from './listener-context.ts';
import { processInfo, processParameters } from './redis-facts.ts';
import { Members } from './replica-set.ts';
import type { StatusRow } from '../status/status.ts';

/** Null if the server has no Redis port. */
function redisServer({ id, hostname, listeners }: NamedServer, config: ClusterConfig): RedisServer | null {
  const [port, sentinelPort] = ['redis', 'sentinel'].map(
    (name) => listeners.find(({ protocol }) => protocol === name)?.port,
  );
  if (port === undefined) return null;
  const data = announced(config.redisAnnounce, id, port) ?? { host: hostname, port };
  if (sentinelPort === undefined) return { id, data, sentinel: null };
  return {
    id,
    data,
    sentinel: announced(config.sentinelAnnounce, id, sentinelPort) ?? { ...data, port: sentinelPort },
  };
}

/** The directory can still list a removed server, as long as the configuration does. */
function otherMembers({ directory, own, measured }: ListenerContext): NamedServer[] {
  const { voters, learners } = measured().replica.engine.status();
  return directory.servers.filter(
    ({ id }) => id !== own.id && (voters.includes(id) || learners.includes(id)),
  );
}

const progressOf = (row: StatusRow): PeerProgress | null =>
  row.up && !row.integrity.isQuarantined
    ? { hasLeader: row.leaderId !== null, appliedIndex: row.lastApplied }
    : null;

/** What a Redis or Sentinel listener needs to know about its server and the cluster. Throws `INVALID_CONFIG`. */
export function redisCluster(
  listener: ListenerConfig,
  context: ListenerContext,
  replacedClusters?: () => readonly string[],
): RedisCluster {
  const { config, directory, own, replicator, admin } = context;
  const members = new Members(context);
  const address: RedisAddress = { id: own.id, host: own.hostname, port: listener.port };
  const self = redisServer({ ...own, listeners: [listener, ...own.listeners] }, config);
  if (self === null)
    throw new KvraftError(
      'INVALID_CONFIG',
      `server ${own.id} has a SentinelPort, which requires a RedisPort`,
    );
  return {
    version: config.redisVersion,
    masterName: config.redisMasterName,
    hasPublicSentinel: config.publicSentinel,
    isUnnamed: own.isUnnamed,
    mode: listener.protocol === 'sentinel' ? 'sentinel' : self.sentinel === null ? 'combined' : 'data',
    failureTimeoutMs:
      config.engine === 'raft'
        ? config.replica.electionTimeoutMs
        : config.timings.pingIntervalMs * config.timings.deadPings,
    own: () => address,
    servers() {
      const recorded = directory.servers.find((server) => server.id === own.id && hasOnlyRedisPort(server));
      return [
        (recorded && members.isFormed() && redisServer(recorded, config)) || self,
        ...otherMembers(context).flatMap((server) => redisServer(server, config) ?? []),
      ];
    },
    leader: () => members.leader(),
    progress: () => ({ term: replicator.node.term, appliedIndex: context.measured().store.position.index }),
    quorum: () => majorityOf(context.measured().replica.engine.status().voters.length),
    replicaSet: members,
    info: processInfo(context, replacedClusters),
    parameters: processParameters(listener.port, context),
    askAll(request, done) {
      const servers = [...new Set([own.id, ...directory.servers.map(({ id }) => id)])];
      // A field without a value would arrive as null, which is not a valid filter.
      const fields = defined(request);
      const ask = (server: number): Promise<unknown> =>
        admin.ask(server, { ask: 'redis-clients', ...fields });
      void askAll<{ lines: string[] }>(servers, ask, 'lines').then(({ responses }) =>
        done(responses.flatMap(({ answer }) => answer.lines)),
      );
    },
    probe: (server, done) =>
      void statusRow(server, (message) => admin.ask(server, message)).then((row) => done(progressOf(row))),
  };
}
