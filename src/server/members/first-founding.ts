/** Whether a secure cluster is the first one of its files, or replaces a lost one (docs/adr/0071-founding-happens-once.md). */
import { netLimits } from '../../replication/net/net-limits.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { askAt, statusesOf } from '../peers/admin-client.ts';
import type { ServerStatus } from '../status/status.ts';
import type { Administrator, ClusterRecord, RecordedAdministrators } from './cluster-record.ts';
import { SURVEY_MS } from './joiner/joiner.ts';
import { isInUse } from './joiner/standing.ts';

/** Within this time, a running member connects to a server that has started, and its joiner finds that member. */
const DISCOVERY_MS = netLimits.reconnectMsMax + SURVEY_MS.max;

/** For a cluster that replaces a lost one: its last administrators, or null if no server has recorded them. */
export type Founding = 'new' | 'undecided' | { readonly administrators: readonly Administrator[] | null };

/** Decides on the leader whether its cluster is the first one of these files. */
export async function foundingOf(
  own: ServerStatus,
  record: Pick<ClusterRecord, 'administrators'>,
  others: readonly Address[],
): Promise<Founding> {
  const answers = (await Promise.all(others.map(recordAt))).flat();
  const statuses = [own, ...answers.map(({ status }) => status)];
  if (statuses.some(isInUse) || own.uptimeMs < DISCOVERY_MS) return 'undecided';
  const isNew = statuses.every(({ isFirstStart }) => isFirstStart !== false);
  const responding = isNew ? answers : answers.filter(({ recorded }) => recorded !== null);
  // The server that is slow to respond can have the only record, or the newest.
  const needed = [...own.connectedServers, ...(isNew ? [] : own.voters)];
  if (!needed.every((id) => id === own.id || responding.some(({ status }) => status.id === id)))
    return 'undecided';
  if (isNew) return 'new';
  // A server that was down when a token was revoked still has it in its record.
  const [newest] = [record.administrators, ...answers.map(({ recorded }) => recorded)]
    .filter((each): each is RecordedAdministrators => Array.isArray(each?.administrators))
    .toSorted((a, b) => (b.changedAtMs ?? 0) - (a.changedAtMs ?? 0));
  return { administrators: newest?.administrators ?? null };
}

/** Empty if the server gives no status. `recorded` is null if only the other request fails. */
async function recordAt(
  address: Address,
): Promise<{ status: ServerStatus; recorded: RecordedAdministrators | null }[]> {
  const [[status], recorded] = await Promise.all([
    statusesOf<ServerStatus>([address]),
    askAt(address)({ ask: 'administrators' }).catch(() => null),
  ]);
  return status === undefined ? [] : [{ status, recorded: recorded as RecordedAdministrators | null }];
}
