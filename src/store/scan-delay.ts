import type { Clock } from '../base/clock.ts';

/** A checkpoint that took longer had trouble of its own, such as a full disk. */
const OTHERS_MS_MAX = 30_000;

/**
 * Long walks wait until the state is on disk: there, all is in order, and nothing of what was deleted is left. The other servers walk when
 * the leader does, and may be slower with their checkpoints: they get as much time again.
 */
export class ScanDelay {
  readonly #clock: Clock;
  /** Up to which the state is to be on disk; null: it is. */
  #index: number | null = null;
  /** On the monotonic clock. Null: the others get no time of their own. */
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

  /** Walks wait for the state up to this index. */
  begin(index: number): void {
    // Where it begins anew in the time of the others, it might do so for ever.
    if (this.#index === null) this.#sinceMs = this.isOver ? this.#clock.monotonicMs() : null;
    this.#index = index;
  }

  /** The state is on disk up to this index. */
  durable(index: number): void {
    if (this.#index === null || index < this.#index) return;
    const nowMs = this.#clock.monotonicMs();
    this.#index = null;
    this.#untilMs = nowMs + Math.min(nowMs - (this.#sinceMs ?? nowMs), OTHERS_MS_MAX);
  }
}
