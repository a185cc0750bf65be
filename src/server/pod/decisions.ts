/** The membership decisions of a pod, as functions of the status that servers report. */
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import type { ServerStatus } from '../status/status.ts';

export type ClusterView = Pick<ServerStatus, 'clusterId' | 'voters' | 'learners' | 'places'>;

/** Whether a server with this host is a pod of the StatefulSet. */
export type IsPod = (id: number, host: string) => boolean;

/** Whether the StatefulSet was scaled down below this pod. Scaling to zero only stops the cluster. */
export const isSurplus = (ordinal: number, replicas: number): boolean => replicas > 0 && ordinal >= replicas;

export type VoterView = Pick<
  ServerStatus,
  'id' | 'clusterId' | 'leaderId' | 'lastApplied' | 'voters' | 'waiting' | 'isDraining'
>;

/**
 * What a draining pod is to the cluster. `spare`: the others have a quorum without it. `needed`: they have one only
 * with it. `idle`: no pod that stays seems to serve, which a single late response can also cause.
 */
export type Standing = 'spare' | 'needed' | 'idle';

/**
 * Another voter counts towards the quorum once it has applied `commitIndex`. Of several draining pods, the one
 * with the highest ordinal stops first, so it counts the others.
 */
export function standingOf(own: VoterView, others: readonly VoterView[], commitIndex: number): Standing {
  if (!own.voters.includes(own.id)) return 'spare';
  const serving = others.filter(
    ({ id, clusterId, leaderId, waiting }) =>
      own.voters.includes(id) && clusterId === own.clusterId && leaderId !== null && waiting === '',
  );
  const remaining = serving.filter(
    ({ id, lastApplied, isDraining }) => lastApplied >= commitIndex && (isDraining !== true || id < own.id),
  );
  if (remaining.length > own.voters.length / 2) return 'spare';
  return serving.some(({ isDraining }) => isDraining !== true) ? 'needed' : 'idle';
}

/** The ids of the members that are pods. */
export const podMembers = (cluster: ClusterView, isPod: IsPod): number[] =>
  inOrder([...cluster.voters, ...cluster.learners]).filter((id) => isPod(id, hostOf(cluster, id)));

/** The host of a server, or an empty string if the cluster has no address for it. */
function hostOf({ places }: ClusterView, id: number): string {
  const place = places.find((each) => each.id === id);
  return (place?.at ?? place?.to)?.host ?? '';
}

/** The changes that remove the surplus pods from the cluster, including those that were added but never joined. */
export function planRemovals(cluster: ClusterView, replicas: number, isPod: IsPod): MemberChange[] {
  const members = podMembers(cluster, isPod);
  const expected = cluster.places.filter(
    ({ id, at, to }) => at === null && to !== undefined && isPod(id, to.host) && !members.includes(id),
  );
  return [
    ...members.toReversed().map((server) => ({ kind: 'remove', server }) as const),
    ...expected.map(({ id }) => ({ kind: 'forget', server: id }) as const),
  ].filter(({ server }) => isSurplus(server, replicas));
}

/**
 * Whether a pod without data must delay its start, because others would bootstrap a cluster of other servers
 * than `founders`. This happens for a moment if the StatefulSet is scaled before the first election.
 */
export const foundersDisagree = (founders: readonly number[], others: readonly ClusterView[]): boolean =>
  others.every(({ clusterId }) => clusterId === '') &&
  others.some(({ voters }) => voters.length > 0 && voters.join() !== founders.join());

/** Sorts server ids and drops duplicates. */
export const inOrder = (ids: readonly number[]): number[] => [...new Set(ids)].sort((a, b) => a - b);
