import type { Members } from '../../server/status/description.ts';
import type { KnownAddress, MemberRow, MonitorStatus } from '../../server/status/member-status.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import { exitCodes } from '../../common/exit-codes.ts';

export type StatusRow<Status = ServerStatus> = MemberRow<Status>;
export type MonitorRow = StatusRow<MonitorStatus>;

/**
 * Returns the member addresses reported by the server with the highest commit index, or none if no server responds.
 */
export function memberAddresses(rows: readonly StatusRow[]): readonly KnownAddress[] {
  const reporting = rows.filter((row) => row.up);
  return reporting.toSorted((a, b) => b.commitIndex - a.commitIndex)[0]?.places ?? [];
}

/**
 * Returns the replicated member addresses. Empty while the servers still use their configuration files, in
 * which case the command's own configuration applies.
 */
export const replicatedServers = (rows: readonly StatusRow[]): Members['servers'] =>
  rows.some((row) => row.up && row.arePlacesReplicated)
    ? memberAddresses(rows).flatMap(({ id, at }) =>
        at === null ? [] : [{ id, hostname: at.host, logPort: at.logPort }],
      )
    : [];

/** Returns the server that reports itself as the leader. Followers may still name a leader that has failed. */
export const leaderOf = (rows: readonly StatusRow[]): StatusRow | undefined =>
  rows.find((row) => row.up && row.leaderId === row.id);

/** The exit code if no server returned its status. */
export const absenceExitCode = (rows: readonly StatusRow[]): number =>
  rows.some(({ refused }) => refused) ? exitCodes.usage : exitCodes.unreachable;
