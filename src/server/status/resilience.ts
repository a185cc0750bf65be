import {
  isEmptied,
  newestFirst,
  type KnownAddress,
  type MemberRow,
  type ReplicationFields,
} from './member-status.ts';
import { hasStalledDisk, type HealthFields } from './subsystems/health.ts';
import { isExcluded, type IntegrityFields } from './subsystems/integrity.ts';

type Status = ReplicationFields &
  HealthFields &
  IntegrityFields & { readonly places: readonly KnownAddress[] };

/** The quorum size for this number of voters. */
export const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1;

/** Describes the fault tolerance of a cluster with this number of voters, all of them up. */
export function describeTolerance(voters: number): string {
  const votes = voters === 1 ? '1 voter' : `${voters} voters`;
  return `the cluster has ${votes} and ${mayFail(voters - majorityOf(voters))}`;
}

const mayFail = (count: number): string =>
  count === 0 ? 'tolerates no failure' : count === 1 ? 'tolerates 1 failure' : `tolerates ${count} failures`;

/** The voters that are up and have their data. */
export function votersNow(servers: readonly MemberRow<Status>[]): readonly number[] {
  const [newest] = newestFirst(servers);
  const able = servers
    .filter((server) => server.up && !isEmptied(server, servers) && !isExcluded(server))
    .map(({ id }) => id);
  return newest?.voters.filter((id) => able.includes(id)) ?? [];
}

/** Describes the remaining fault tolerance when only `running` of the voters are available. */
export function describeToleranceWith(running: number, voters: number): string {
  if (running === voters) return describeTolerance(running);
  const spare = running - majorityOf(voters);
  const answering = `${running} of ${voters} voters ${running === 1 ? 'is' : 'are'} up`;
  if (spare >= 0) return `${answering}, so the cluster ${mayFail(spare)}`;
  return `${answering}, but a quorum needs ${majorityOf(voters)}: writes fail, and so do reads that must be current`;
}

const isUnfit = (server: Status): boolean =>
  hasStalledDisk(server) ||
  server.refusal !== '' ||
  server.integrity.isQuarantined ||
  server.integrity.lacksSpaceToCatchUp === true ||
  server.health.applyLagMs > 0;

/** The voters that are up, but cannot store or apply new entries in time, so that they could not replace a server that fails. */
function unfitVoters(servers: readonly MemberRow<Status>[]): number[] {
  const running = newestFirst(servers);
  const followers = running.find(({ id, leaderId }) => id === leaderId)?.health.followers ?? [];
  return votersNow(servers).filter(
    (voter) =>
      followers.some(({ id, condition }) => id === voter && condition !== 'ok') ||
      running.some((server) => server.id === voter && isUnfit(server)),
  );
}

/** Whether one of two voters would get no grant to continue alone. */
export const lacksSentinels = ({ sentinels }: ReplicationFields): boolean =>
  sentinels !== undefined && sentinels.usable < sentinels.needed;

/** For two voters, of which the Sentinels can let one continue alone. */
function describePair(servers: readonly MemberRow<Status>[], recorded: number): string {
  const voters = newestFirst(servers).filter(({ id }) => votersNow(servers).includes(id));
  const sentinels = recorded === 1 ? '1 Sentinel' : `${recorded} Sentinels`;
  const unfit = unfitVoters(servers);
  const unable = voters.filter(
    (each) => each.sentinels === undefined || lacksSentinels(each) || unfit.includes(each.id),
  );
  const [first] = voters;
  if (voters.length === 1 && first?.sentinels !== undefined) {
    const { usable, needed } = first.sentinels;
    return `1 of 2 voters is up, and needs ${needed} of ${sentinels} to continue alone: it has ${usable}`;
  }
  const start = `the cluster has 2 voters and ${sentinels}`;
  const needsBoth = first?.places.some(({ voting }) => (voting?.replicasMin ?? 0) > 0) === true;
  const limit = needsBoth ? ' for reads, but min-replicas-to-write needs both' : '';
  if (unable.length === 0) return `${start}, and tolerates the failure of either server${limit}`;
  return `${start}, but server ${unable.map(({ id }) => id).join(' and server ')} could not continue alone`;
}

/** Describes the current fault tolerance of the cluster. */
export function describeCurrentTolerance(
  servers: readonly MemberRow<Status>[],
  engine: 'raft' | 'primary-backup',
): string {
  const [newest] = newestFirst(servers);
  if (newest === undefined) return 'no server is responding';
  const running = votersNow(servers).length;
  if (newest.voters.length === 2 && newest.sentinels !== undefined && running > 0)
    return describePair(servers, newest.sentinels.recorded);
  const unfit = unfitVoters(servers).length;
  const spare = running - (engine === 'raft' ? majorityOf(newest.voters.length) : 1);
  if (unfit > 0 && spare > 0)
    return `${unfit} of ${running} running voters cannot take over, so the cluster ${mayFail(Math.max(0, spare - unfit))}`;
  if (engine === 'primary-backup') {
    return running === 2
      ? 'the primary and the backup have all data, so the cluster tolerates 1 failure'
      : 'only the primary has all data, so the cluster tolerates no failure';
  }
  return describeToleranceWith(running, newest.voters.length);
}
