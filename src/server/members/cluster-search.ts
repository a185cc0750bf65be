/** A server of a secure cluster that has no data looks for its cluster, and joins it by itself (docs/adr/0071-founding-happens-once.md). */
import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { netLimits } from '../../replication/net/net-limits.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { askAt, statusesOf } from '../peers/admin-client.ts';
import { withoutSuperseded } from '../recovery/superseded.ts';
import type { ServerStatus } from '../status/status.ts';
import type { Administrator, ClusterRecord, RecordedAdministrators } from './cluster-record.ts';
import type { JoinAnswer, NewIncarnation } from './join.ts';

const SEARCH_EVERY_MS = 500;
/** Within this time, a running member connects to a server that has started, and the search finds it. */
const DISCOVERY_MS = netLimits.reconnectMsMax + 2 * SEARCH_EVERY_MS;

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
  if (statuses.some(isInUse) || (own.uptimeMs ?? 0) < DISCOVERY_MS) return 'undecided';
  const isNew = statuses.every(({ isFirstStart }) => isFirstStart !== false);
  const responding = isNew ? answers : answers.filter(({ recorded }) => recorded !== null);
  // The server that is slow to respond can have the only record, or the newest.
  const needed = [...(own.connectedServers ?? []), ...(isNew ? [] : own.voters)];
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

export interface Seeker {
  readonly serverId: number;
  readonly host: string;
  /** True once the server's cluster is open to applications, which ends the search. */
  isInUse(): boolean;
  /** Null if the server may have data to lose. */
  status(): { readonly clusterId: string; readonly hearsLeader: boolean } | null;
  /** The known members, and the unknown servers that have tried to connect. */
  candidates(): readonly Address[];
  /** Receives the status of a server whose cluster was in use before this one started. */
  found(status: ServerStatus): Promise<void>;
  join(incarnation: NewIncarnation): Promise<void>;
}

/** Whether a server's cluster has been opened to applications. */
const isInUse = (status: Pick<ServerStatus, 'clusterId' | 'closed' | 'awaitsRestore'>): boolean =>
  status.clusterId !== '' && (status.closed ?? '') === '' && status.awaitsRestore !== true;

/** Returns a function that ends the search. */
export function searchForCluster(seeker: Seeker): () => void {
  let timer: Timer | null = null;
  let isOver = false;
  const search = async (): Promise<void> => {
    const answers = await Promise.all(
      seeker.candidates().map(async (address) => {
        const statuses = await statusesOf<ServerStatus>([address]);
        return statuses.map((status) => ({ ...status, address }));
      }),
    );
    const own = seeker.status();
    if (isOver || own === null) return;
    const others = withoutSuperseded(answers.flat()).filter(
      (status) => status.clusterId !== own.clusterId && isInUse(status),
    );
    const led = others.find(({ leaderId }) => leaderId !== null);
    const [newest] = others.toSorted((a, b) => b.commitIndex - a.commitIndex);
    if (newest !== undefined) await seeker.found(led ?? newest);
    // A founder that starts late hears the leader, and needs no new identity.
    const isAdmitted = own.clusterId === '' && own.hearsLeader;
    const incarnation = led === undefined || isAdmitted ? null : await askToJoin(seeker, [led.address]);
    if (incarnation !== null && !isOver && seeker.status() !== null) await seeker.join(incarnation);
  };
  const check = async (): Promise<void> => {
    if (seeker.isInUse()) return;
    if (seeker.status() !== null) await search();
    if (!isOver) timer = nodeClock.setTimer(SEARCH_EVERY_MS, () => void check());
  };
  timer = nodeClock.setTimer(SEARCH_EVERY_MS, () => void check());
  return () => {
    isOver = true;
    timer?.cancel();
  };
}

/** Returns the identity under which one of these members expects this server, or null if none does. */
export function askToJoin(
  { serverId, host }: Pick<Seeker, 'serverId' | 'host'>,
  members: readonly Address[],
): Promise<NewIncarnation | null> {
  const ask = async (address: Address): Promise<NewIncarnation> => {
    const answer = (await askAt(address)({ ask: 'join', server: serverId })) as JoinAnswer;
    if (answer.state !== 'expected') throw new Error(answer.reason);
    // The machine that a move has replaced must not take the place of its successor.
    const isHere = answer.config.servers.some(
      (server) => 'id' in server && server.id === serverId && server.hostname === host,
    );
    if (!isHere) throw new Error('the server is expected on another machine');
    return { clusterId: answer.clusterId, generation: answer.generation };
  };
  return Promise.any(members.map(ask)).catch(() => null);
}
