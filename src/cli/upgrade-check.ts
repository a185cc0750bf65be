import { RELEASE, versionFor } from '../base/releases.ts';
import { programVersion } from '../server/program-version.ts';
import { unnamedLeader } from './unnamed-voters.ts';
import { leaderOf, type MonitorRow, type StatusRow } from './status-rows.ts';

/** Entries that a server may be behind the leader while it serves. */
const LAG_MAX = 10_000;

/**
 * What is in the way of an upgrade to this program, server by server: a line each, for people. While one is replaced, the
 * others must have a majority and all of the data.
 */
export function upgradeFaults(servers: readonly StatusRow[], monitors: readonly MonitorRow[]): string[] {
  const leader = leaderOf(servers);
  const faults = [...downFaults('server', servers), ...downFaults('monitor', monitors)];
  const unnamed = unnamedLeader(servers);
  if (unnamed !== null) faults.push(`server ${unnamed} leads, but the configuration does not name it`);
  else if (leader === undefined) faults.push('no server leads');
  for (const row of servers) {
    if (!row.up) continue;
    const name = `server ${row.id}`;
    if ((row.release ?? 1) > RELEASE) {
      faults.push(
        `${name} stands at release ${row.release}, and this kvraft knows release ${RELEASE}: take a newer one`,
      );
    }
    if (row.waiting !== '') faults.push(`${name} waits: ${row.waiting}`);
    if (row.refusal !== '') faults.push(`${name} takes no changes: ${row.refusal}`);
    const lag = leader?.up === true ? leader.commitIndex - row.lastApplied : 0;
    if (lag > LAG_MAX) faults.push(`${name} is ${lag} entries behind: wait until it has caught up`);
  }
  return faults;
}

const downFaults = (what: string, rows: readonly (StatusRow | MonitorRow)[]): string[] =>
  rows.flatMap((row) =>
    row.up ? [] : [`${what} ${row.id} does not answer${row.reason === undefined ? '' : `: ${row.reason}`}`],
  );

/** The version that a server runs: those of release 1 do not say it. */
export const programOf = ({ program }: { readonly program?: string }): string => program ?? versionFor(1);

/**
 * A leader of an older version reports an upgrade as finished at its own newest release. Returns what the upgrade still waits
 * for if another member already runs this version, and an empty string otherwise.
 */
export function outdatedLeader(release: number, rows: readonly (StatusRow | MonitorRow)[]): string {
  const isUnfinished = release < RELEASE && rows.some((row) => row.up && row.program === programVersion);
  return isUnfinished ? `its leader to run kvraft ${versionFor(RELEASE)} or newer` : '';
}

/** One line on where the cluster stands, as its leader has it; nothing where none leads. */
export function releaseLine(servers: readonly StatusRow[]): string[] {
  const leader = leaderOf(servers);
  if (leader?.up !== true) return [];
  const { release = 1, upgrade = '', migrating = false } = leader;
  const waits = upgrade === '' ? '' : `; to rise to the next it waits for ${upgrade}`;
  const rest = migrating ? ', and still rewrites its records in the form of that' : waits;
  return [`the cluster stands at release ${release}${rest}`];
}
