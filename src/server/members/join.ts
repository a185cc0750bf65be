import { generationOf, serverOf } from '../../replication/raft/types.ts';
import type { Transport } from '../../replication/net/transport.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { AddressBook } from '../../replication/replica/members/address-book.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import type { ServerInput } from '../config/input.ts';
import type { ClusterConfig } from '../config/config.ts';
import { serverAt } from '../config/configured-address.ts';
import { listenerName } from '../config/listeners.ts';
import { sharedSettings, type JoinConfig } from './shared-settings.ts';

/** The identity of a server that joins a cluster for the first time, or with a new data directory. */
export interface NewIncarnation {
  readonly clusterId: string;
  readonly generation: number;
}

/** The response to a join request: the new server's initial settings, or the reason why it cannot join. */
export type JoinAnswer =
  | {
      readonly state: 'expected';
      readonly clusterId: string;
      /** The generation of the incarnation that starts with an empty data directory. */
      readonly generation: number;
      /** The cluster-wide settings and the addresses of all servers. */
      readonly config: JoinConfig;
    }
  | { readonly state: 'refused'; readonly reason: string }
  /** The request cannot be granted now, but a retry may succeed. */
  | { readonly state: 'not-yet'; readonly reason: string };

export interface JoinParts {
  readonly config: ClusterConfig;
  /** Null under the primary-backup engine. */
  readonly addressBook: AddressBook | null;
  readonly replica: Pick<Replica<unknown>, 'readBarrier' | 'status'>;
  readonly transport: Pick<Transport, 'connected'>;
}

/** Returns what a server needs to join under this id, as of a read barrier. */
export async function answerJoin(
  server: number,
  { config, addressBook, replica, transport }: JoinParts,
  deadlineMs: number,
): Promise<JoinAnswer> {
  const ok = await new Promise((resolve) => replica.readBarrier(deadlineMs, ({ ok }) => resolve(ok)));
  if (!ok) return { state: 'not-yet', reason: 'a majority of the servers is not responding' };
  const { at = null, to } = addressBook?.entryOf(server) ?? {};
  const endpoints = to ?? at ?? addressBook?.servers.get(server);
  if (addressBook === null || endpoints === undefined) {
    const reason = `the cluster does not expect server ${server}: add it first with "kvraft member add ${server} <host>"`;
    return { state: 'refused', reason };
  }
  if (to === undefined && transport.connected(server)) {
    const reason = `server ${server} is already running at ${endpoints.host}: to move it, use "kvraft member move ${server} <host>"`;
    return { state: 'not-yet', reason };
  }
  const others = [...addressBook.servers].filter(([id]) => id !== server);
  const servers = [...others, [server, endpoints] as const].map(([id, where]) => entryAt(id, where));
  const { clusterId, members, release } = replica.status();
  const generations = members.filter((member) => serverOf(member) === server).map(generationOf);
  const generation = Math.max(0, ...generations) + 1;
  return {
    state: 'expected',
    clusterId,
    generation,
    config: { ...sharedSettings(config, release), servers },
  };
}

/** The configuration entry for a server with these endpoints. */
export function entryAt(server: number, endpoints: ServerEndpoints): ServerInput {
  const { id, hostname, clientPort, logPort, listeners } = serverAt(server, endpoints);
  const [first, ...others] = listeners;
  return {
    id,
    hostname,
    clientPort,
    logPort,
    ...(first?.protocol === 'text' && { dialect: first.dialect }),
    listen: others.map((listener) => `${listenerName(listener)}:${listener.port}`),
  };
}
