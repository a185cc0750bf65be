import type { IntegrityStatus } from '../server/status.ts';
import type { StatusRow } from './status-rows.ts';

/** A repair is shown for this long, as by the alert in deploy/alerts.yaml. */
const RECENT_MS = 24 * 3_600_000;

const integrityOf = (rows: readonly StatusRow[]): (IntegrityStatus & { readonly id: number })[] =>
  rows.flatMap((row) => (row.up && row.integrity !== undefined ? { ...row.integrity, id: row.id } : []));

/** Whether a server is damaged, or the states of some servers differ. */
export const hasDamage = (rows: readonly StatusRow[]): boolean =>
  integrityOf(rows).some(({ damage, disputedIndex }) => damage !== '' || disputedIndex !== null);

/** Returns lines about damage, differing states and recent repairs. */
export const formatIntegrity = (rows: readonly StatusRow[]): string[] =>
  integrityOf(rows).flatMap((status) =>
    Array.from(findingsOf(status), (text) => `server ${status.id} ${text}`),
  );

function* findingsOf(status: IntegrityStatus): Generator<string, void> {
  const { damage, isQuarantined, repairObstacle, disputedIndex, lastRepair } = status;
  if (damage !== '') yield `is damaged${isQuarantined ? ' and refuses requests' : ''}: ${damage}`;
  if (repairObstacle !== '') yield `cannot repair itself yet: ${repairObstacle}`;
  if (disputedIndex !== null)
    yield `has a different state than another server at index ${disputedIndex}, and no majority agrees`;
  if (lastRepair !== null && Date.now() - lastRepair.at < RECENT_MS)
    yield `replaced its damaged data at ${new Date(lastRepair.at).toISOString()}: check its disk`;
}
