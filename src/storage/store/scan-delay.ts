import type { Clock } from '../../base/clock.ts';

/** Caps the extra wait for other servers. A slower checkpoint had a local cause, such as a full disk. */
const OTHERS_MS_MAX = 30_000;

/**
 * Delays long scans until the state is on disk, where keys are sorted and there are no tombstones. Followers
 * scan when the leader does and may checkpoint more slowly, so the delay continues for as long again as the
 * local checkpoint took.
 */
export class ScanDelay {
  readonly #clock: Clock;
  /** The index that must reach the disk, or null if it already has. */
  #index: number | null = null;
  /** When the delay began, on the monotonic clock. Null if other servers get no extra time. */
  #sinceMs: number | null = null;
  #untilMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get wantsCheckpoint(): boolean {
    return this.#index !== null;
  }

  get isOver(): boolean {
    return this.#index === null && this.#clock.monotonicMs() >= this.#untilMs;
  }

  /** Delays scans until the state is on disk up to this index. */
  begin(index: number): void {
    // If a delay restarts during the extra wait for other servers, skip the next extra wait, or scans could starve.
    if (this.#index === null) this.#sinceMs = this.isOver ? this.#clock.monotonicMs() : null;
    this.#index = index;
  }

  /** Reports that the state is on disk up to this index. */
  durable(index: number): void {
    if (this.#index === null || index < this.#index) return;
    const nowMs = this.#clock.monotonicMs();
    this.#index = null;
    this.#untilMs = nowMs + Math.min(nowMs - (this.#sinceMs ?? nowMs), OTHERS_MS_MAX);
  }
}
