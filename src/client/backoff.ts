import type { Prng } from '../base/prng.ts';
import { timings } from './timings.ts';

/** The delay in milliseconds after consecutive failures, with jitter so that clients do not retry in lockstep. */
export function backoffMs(failures: number, prng: Prng): number {
  const { backoffMsMin, backoffMsMax } = timings;
  const longest = Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(failures - 1, 16));
  return Math.ceil(longest * (1 - prng.float() / 2));
}
