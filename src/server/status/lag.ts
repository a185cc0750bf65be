import type { ReplicationFields } from './member-status.ts';
import type { HealthFields } from './subsystems/health.ts';

type Status = ReplicationFields & HealthFields;

/** The time by which a server is behind in storing or applying the log, or null if no leader reports it. */
export function lagMsOf({ id, health }: Status, leader: Status | undefined): number | null {
  const storeLagMs = id === leader?.id ? 0 : leader?.health.followers.find((each) => each.id === id)?.lagMs;
  return storeLagMs === undefined ? null : Math.max(storeLagMs, health.applyLagMs);
}

/**
 * The number of committed entries that a server has yet to apply. The leader is not compared with the others, because they
 * respond at other moments. The entries that it is about to apply count only once they are late.
 */
export function lagEntriesOf(server: Status, all: readonly Status[], leaderId: number | null): number {
  if (server.id === leaderId && server.health.applyLagMs === 0) return 0;
  const sources = server.id === leaderId ? [server] : all;
  return Math.max(0, ...sources.map(({ commitIndex }) => commitIndex - server.lastApplied));
}

/** Says how far a server is behind in storing or applying the log, such as `9.0 s behind`. Returns null if it keeps up. */
export function describeLag(server: Status, leader: Status | undefined): string | null {
  const entries = (leader?.commitIndex ?? 0) - server.lastApplied;
  if (leader === undefined || entries <= 0) return null;
  const follower = leader.health.followers.find(({ id }) => id === server.id);
  if (follower?.needsSnapshot === true) return `receiving a snapshot, ${entries} log entries behind`;
  const storeLagMs = follower === undefined || follower.condition === 'ok' ? 0 : follower.lagMs;
  const lagMs = Math.max(storeLagMs, server.health.applyLagMs);
  return lagMs === 0 ? null : `${(lagMs / 1_000).toFixed(1)} s behind`;
}
