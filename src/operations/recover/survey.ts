/** Asks the members of a cluster what has survived. */
import { KvraftError } from '../../common/errors.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { monitorAddress, serverAddress } from '../../server/config/addresses.ts';
import {
  askAt,
  majorityServes,
  statusesOf,
  statusRow,
  survivorsOf,
} from '../../server/peers/admin-client.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import type { KnownAddress, MonitorStatus, ServerStatus } from '../../server/status/status.ts';
import { refusalIn, SERVER_TLS } from '../admin/refusals.ts';
import type { Peer, Survey } from './checks.ts';

export interface Cluster {
  readonly config: ClusterConfig;
  readonly keys: ClusterKeys;
}

/** Returns null if the server is down. Throws if it refuses the connection, because it may be part of a quorum. */
export async function statusAt(id: number, address: Address): Promise<ServerStatus | null> {
  const row = await statusRow(id, askAt(address));
  if (row.up) return row;
  const usesTls = outgoingTls(address.tls ?? null) !== null;
  const refusal = await refusalIn(row.reason ?? '', { addresses: [address], usesTls, tlsAdvice: SERVER_TLS });
  if (refusal === null) return null;
  throw new KvraftError('INVALID_CONFIG', `server ${id} is running, but refused the connection: ${refusal}`);
}

async function askPeer(id: number, address: Address): Promise<Peer[]> {
  const status = await statusAt(id, address);
  if (status === null) return [];
  const [isServing, [survivor = null]] = await Promise.all([
    majorityServes([address]),
    survivorsOf([address]),
  ]);
  return [{ ...status, isServing, survivor }];
}

/** The configured addresses of the servers, and those that a server has `recorded`. */
export function serversOf(
  { config, keys }: Cluster,
  recorded: readonly KnownAddress[],
): { id: number; address: Address }[] {
  const replicated = recorded.flatMap(({ id, at, to }) =>
    [at, to].flatMap((each) => (each == null ? [] : { id, hostname: each.host, logPort: each.logPort })),
  );
  const all = [...config.servers, ...replicated];
  const servers = new Map(all.map((server) => [`${server.hostname}:${server.logPort}`, server]));
  return [...servers.values()].map((server) => ({ id: server.id, address: serverAddress(server, keys) }));
}

export const askPeers = async (cluster: Cluster, recorded: readonly KnownAddress[]): Promise<Peer[]> =>
  (await Promise.all(serversOf(cluster, recorded).map(({ id, address }) => askPeer(id, address)))).flat();

export async function takeSurvey(
  cluster: Cluster,
  own: Survivor,
  recorded: readonly KnownAddress[],
): Promise<Survey> {
  const { config, keys } = cluster;
  const [peers, monitors] = await Promise.all([
    askPeers(cluster, recorded),
    statusesOf<MonitorStatus>(config.monitors.map((monitor) => monitorAddress(monitor, keys))),
  ]);
  const all = serversOf(cluster, recorded);
  const ids = new Set([...all.map(({ id }) => id), ...own.conf.voters.map(serverOf)]);
  const silent = [...ids].filter(
    (id) => id !== serverOf(own.member) && !peers.some((peer) => peer.id === id),
  );
  return { own, peers, monitors, silent };
}
