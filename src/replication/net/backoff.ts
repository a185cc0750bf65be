import type { Prng } from '../../base/prng.ts';
import { netLimits } from './net-limits.ts';

/**
 * The delay in milliseconds before the next attempt, given the number of consecutive failures. It starts at
 * 0, then doubles from 50 to 2,000. Jitter shortens it by up to half, so that servers do not reconnect in
 * lockstep.
 */
export function reconnectDelayMs(failures: number, prng: Prng): number {
  if (failures === 0) return 0;
  const { reconnectMsMin, reconnectMsMax } = netLimits;
  const longest = Math.min(reconnectMsMax, reconnectMsMin * 2 ** (failures - 1));
  return Math.floor(longest * (1 - prng.float() / 2));
}
