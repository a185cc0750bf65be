/** Asks the members of a cluster what has survived. */
import { KvraftError } from '../../common/errors.ts';
import { namesOutdatedServer } from '../../common/outdated-servers.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { serverOf } from '../../replication/raft/types.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import { absenceOf, type KnownAddress } from '../../server/status/member-status.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import { attemptAt, refusalIn, SERVER_TLS } from '../admin/refusals.ts';
import { monitorPort, reachesQuorum, serverPort, statusesAt, type PeerPort } from '../admin/peer-port.ts';
import type { Peer, Survey } from './checks.ts';

export interface Cluster {
  readonly config: ClusterConfig;
  readonly keys: ClusterKeys;
}

/** Returns null if the server is down. Throws if it refuses the connection or is too old, because it may be part of a quorum. */
export async function statusAt(peer: PeerPort): Promise<ServerStatus | null> {
  const { id, address } = peer;
  const row = await peer.status();
  if (row.up) return row;
  if (namesOutdatedServer(row.reason)) throw new KvraftError('UNSUPPORTED_VERSION', absenceOf('server', row));
  const refusal = await refusalIn(row.reason ?? '', attemptAt([address], address.tls, SERVER_TLS));
  if (refusal === null) return null;
  throw new KvraftError('INVALID_CONFIG', `server ${id} is running, but refused the connection: ${refusal}`);
}

async function askPeer(peer: PeerPort): Promise<Peer[]> {
  const status = await statusAt(peer);
  if (status === null) return [];
  const [isServing, survivor] = await Promise.all([reachesQuorum([peer]), peer.survivor()]);
  return [{ ...status, isServing, survivor }];
}

/** The configured addresses of the servers, and those that a server has `recorded`. */
export function serversOf({ config, keys }: Cluster, recorded: readonly KnownAddress[]): PeerPort[] {
  const replicated = recorded.flatMap(({ id, at, to }) =>
    [at, to].flatMap((each) => (each == null ? [] : { id, hostname: each.host, logPort: each.logPort })),
  );
  const all = [...config.servers, ...replicated];
  const servers = new Map(all.map((server) => [`${server.hostname}:${server.logPort}`, server]));
  return [...servers.values()].map((server) => serverPort(server, keys));
}

export const askPeers = async (cluster: Cluster, recorded: readonly KnownAddress[]): Promise<Peer[]> =>
  (await Promise.all(serversOf(cluster, recorded).map(askPeer))).flat();

export async function takeSurvey(
  cluster: Cluster,
  own: Survivor,
  recorded: readonly KnownAddress[],
): Promise<Survey> {
  const { config, keys } = cluster;
  const [peers, monitors] = await Promise.all([
    askPeers(cluster, recorded),
    statusesAt(config.monitors.map((monitor) => monitorPort(monitor, keys))),
  ]);
  const all = serversOf(cluster, recorded);
  const ids = new Set([...all.map(({ id }) => id), ...own.conf.voters.map(serverOf)]);
  const silent = [...ids].filter(
    (id) => id !== serverOf(own.member) && !peers.some((peer) => peer.id === id),
  );
  return { own, peers, monitors: monitors.filter((row) => row.up), silent };
}

export const silentText = (server: number): string =>
  `Server ${server} does not respond. Make sure that it is lost or stopped, and not just unreachable.`;
