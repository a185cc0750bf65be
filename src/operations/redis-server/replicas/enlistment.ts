/** The peer requests with which a server gets its entry in a cluster, and keeps it current. */
import { KvraftError } from '../../../common/errors.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../../replication/net/server-address.ts';
import { addressText, type ClusterKeys } from '../../../replication/net/tcp-sockets.ts';
import { serverOf } from '../../../replication/raft/types.ts';
import { serverAddress } from '../../../server/config/addresses.ts';
import type { ServerAt } from '../../../server/members/announcing.ts';
import type { JoinAnswer, NewIncarnation } from '../../../server/members/join.ts';
import type { KnownAddress } from '../../../server/status/member-status.ts';
import type { ServerStatus } from '../../../server/status/status.ts';
import { PeerPort } from '../../admin/peer-port.ts';

/** What a server's configuration asks for. */
export interface Terms {
  readonly place: ServerEndpoints;
  /** Whether it must not vote. */
  readonly copy: boolean;
  readonly replicasMin: number;
}

export interface Admission {
  readonly serverId: number;
  readonly joins: NewIncarnation;
  readonly addresses: readonly ServerAt[];
}

export const portAt = ({ id, host, logPort }: ServerAt, keys: ClusterKeys): PeerPort =>
  new PeerPort(id, serverAddress({ hostname: host, logPort }, keys));

export const isEnlisted = (entry: KnownAddress | undefined, { place, copy, replicasMin }: Terms): boolean =>
  entry?.at != null &&
  isSameEndpoints(entry.at, place) &&
  (entry.copy === true) === copy &&
  entry.voting?.replicasMin === replicasMin;

/** Makes one attempt, and returns whether the entry is committed. Rejects if the cluster refuses it. */
export async function enlist(port: PeerPort, server: number, terms: Terms, isNew = false): Promise<boolean> {
  const change = { kind: 'enlist', server, ...terms, isNew } as const;
  for (let attempts = 0; attempts < 2; attempts++) {
    const answer = await port.ask('change-members', { change });
    if (answer?.state === 'refused') throw new KvraftError('INVALID_CONFIG', answer.reason ?? '');
    if (answer?.state !== 'begun') return answer?.state === 'done';
  }
  return false;
}

/** Returns null if another attempt can succeed at once. Rejects with the reason otherwise. */
export async function askToJoin(
  addresses: readonly ServerAt[],
  keys: ClusterKeys,
  terms: Terms,
): Promise<Admission | null> {
  const [port, { members, places = [] }] = await memberWithLeader(
    addresses.map((each) => portAt(each, keys)),
  );
  // An id that is bound to an earlier data directory cannot be used again.
  const isUnbound = (id: number): boolean => !members.some((member) => serverOf(member) === id);
  const pending = places.find(
    ({ id, at, to }) => at === null && to !== undefined && isSameEndpoints(to, terms.place) && isUnbound(id),
  );
  const serverId = pending?.id ?? Math.max(...members.map(serverOf), ...places.map(({ id }) => id)) + 1;
  const isAdded = await enlist(port, serverId, terms, true).catch(async (error: unknown) => {
    // Another server can have taken the same id.
    const now = await port.status();
    if (now.up && now.places?.some(({ id }) => id === serverId) === true) return false;
    throw error;
  });
  const answer = isAdded ? ((await port.ask('join', { server: serverId })) as JoinAnswer | null) : null;
  if (answer?.state !== 'expected') return null;
  const { clusterId, generation } = answer;
  const current = places.flatMap(({ id, at }) => (at === null ? [] : { id, ...at }));
  return { serverId, joins: { clusterId, generation }, addresses: current };
}

async function memberWithLeader(ports: readonly PeerPort[]): Promise<[PeerPort, ServerStatus]> {
  const reasons: string[] = [];
  let isRunning = false;
  const ask = async (port: PeerPort): Promise<[PeerPort, ServerStatus]> => {
    const row = await port.status();
    if (row.up && row.leaderId !== null) return [port, row];
    if (row.up) isRunning = true;
    else reasons.push(`${addressText(port.address)} (${row.reason ?? 'connection refused'})`);
    throw new Error('no leader');
  };
  return Promise.any(ports.map(ask)).catch(() => {
    const message = isRunning
      ? 'its cluster has no leader: start a majority of the voters, or if their data is lost, run kvraft recover on a server that has the data'
      : `no member responds at ${reasons.sort().join(', ') || 'a known address'}: start them, or give each a replica-announce-ip and a replica-announce-port that this server can reach`;
    throw new KvraftError('UNREACHABLE', message);
  });
}
