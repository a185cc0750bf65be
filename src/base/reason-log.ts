import type { Clock } from './clock.ts';

const REPEAT_MS_MIN = 1_000;

/**
 * Deduplicates log messages for failures that repeat on every retry. A reason is logged only if it differs
 * from the previous one, and at most once a second per subject, so that a remote party cannot flood the log.
 */
export class ReasonLog {
  readonly #clock: Clock;
  readonly #reported = new Map<string, { readonly reason: string; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether to log this reason. The number of distinct subjects must be bounded. */
  shouldLog(subject: string, reason: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#reported.get(subject);
    if (last !== undefined && (last.reason === reason || nowMs - last.atMs < REPEAT_MS_MIN)) return false;
    this.#reported.set(subject, { reason, atMs: nowMs });
    return true;
  }

  /** Records that the subject has recovered. Its next failure is logged, subject to the rate limit. */
  settle(subject: string): void {
    const last = this.#reported.get(subject);
    if (last !== undefined) this.#reported.set(subject, { reason: '', atMs: last.atMs });
  }
}
