import { invalid } from '../common/errors.ts';
import { limits } from '../common/limits.ts';

/**
 * The gap between a backup's versions and those of the restored cluster, which must cover everything written
 * after the backup. It is about a trillion plus a thousand per millisecond since the backup, so that a second
 * restore of the same backup starts above the versions written after the first.
 */
export const MARGIN = 2 ** 40;
const MARGIN_PER_MS = 1_000;

/** Returns the version above which a restored or recovered cluster continues. Both times are wall-clock times. */
export function versionAfter(version: number, takenAtMs: number, nowMs: number): number {
  const next = version + MARGIN + MARGIN_PER_MS * Math.max(0, Math.ceil(nowMs - takenAtMs));
  if (next <= limits.restoredVersionMax) return next;
  throw invalid(
    `no version numbers are left above the backup's version ${version}: copy its keys with kvraft export and kvraft load`,
  );
}
