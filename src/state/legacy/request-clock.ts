/** Release 3 has no clock command. Each Redis request carries its server's estimate of the epoch, or 0 for none. */
import type { RequestOrigin } from '../../api/redis/request.ts';

/** How far a server's estimate must be from the replicated epoch to replace it. A follower's is off by the network delay. */
export const EPOCH_TOLERANCE_MS = { leader: 20, follower: 1_000 } as const;

/** The epoch for a request from this origin, if `currentMs` is the replicated one. */
export function epochOfRequest({ epochMs, isLeader }: RequestOrigin, currentMs: number): number {
  const toleranceMs = EPOCH_TOLERANCE_MS[isLeader ? 'leader' : 'follower'];
  return epochMs !== 0 && Math.abs(epochMs - currentMs) > toleranceMs ? epochMs : currentMs;
}
