import type { ServerStatus } from '../server/status.ts';

/** The status fields that are needed here. For a server that is down, only the ID is known. */
type Row =
  | { readonly id: number; readonly up: false }
  | ({ readonly up: true } & Pick<ServerStatus, 'id' | 'leaderId' | 'commitIndex' | 'voters'>);

/**
 * Returns a warning for each voter that is missing from the configuration, whose servers are `rows`. Such a
 * voter is no longer started but still counts towards the quorum, so the cluster tolerates fewer failures
 * than it appears to.
 */
export function unlistedVoters(rows: readonly Row[], optionsText = ''): string[] {
  const up = rows.filter((row) => row.up);
  // Prefer the leader's voter list. Without a leader, the server with the highest commit index has the most recent one.
  up.sort(
    (a, b) => Number(b.leaderId === b.id) - Number(a.leaderId === a.id) || b.commitIndex - a.commitIndex,
  );
  const unlisted = new Set(up[0]?.voters.filter((voter) => !rows.some(({ id }) => id === voter)));
  const leader = unlistedLeader(rows);
  return [...unlisted].map((id) =>
    id === leader
      ? `server ${id} is the leader but is missing from the configuration: add it back`
      : `server ${id} is a voter but is missing from the configuration: ` +
        `remove it with "kvraft member remove ${id}${optionsText}", or add it back and start it`,
  );
}

/** Returns the leader that the servers report if it is missing from the configuration, and null otherwise. */
export function unlistedLeader(rows: readonly Row[]): number | null {
  const leaders = rows.flatMap((row) =>
    row.up && row.leaderId !== null && row.leaderId >= 0 ? [row.leaderId] : [],
  );
  return leaders.find((leader) => !rows.some(({ id }) => id === leader)) ?? null;
}
