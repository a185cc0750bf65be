import { KvraftError } from '../../base/errors.ts';
import type { Store } from '../store/store.ts';
import type { HoldOutcome, Replicator } from './replicator.ts';

interface Waiting {
  /** The index up to which the state must be durable. */
  readonly index: number;
  /** The log time of the read barrier, or 0 without one. */
  readonly stampMs: number;
  /** The deadline on the monotonic clock. */
  readonly deadlineMs: number;
  readonly done: (outcome: HoldOutcome) => void;
}

/**
 * Serves `holdState`: waits until the acknowledged writes are in this server's durable state, then returns a
 * point-in-time view of it.
 */
export class StateHolds {
  readonly #store: Store;
  readonly #readBarrier: Replicator<unknown>['readBarrier'];
  /** The pending requests. While this is empty, the loop need not call `turn`. */
  waiting: readonly Waiting[] = [];

  readonly #schedule: () => void;

  /** `schedule` schedules a turn of the replica loop. */
  constructor(store: Store, readBarrier: Replicator<unknown>['readBarrier'], schedule: () => void) {
    this.#store = store;
    this.#schedule = schedule;
    this.#readBarrier = readBarrier;
  }

  open(stale: boolean, deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    if (stale) return this.#wait(0, deadlineMs, done);
    this.#readBarrier(deadlineMs, (outcome) => {
      if (outcome.ok) this.#wait(outcome.stampMs, deadlineMs, done);
      else done(outcome);
    });
  }

  /** Completes the requests that the last checkpoint covers, and starts a checkpoint for the rest. */
  turn(): void {
    const { index } = this.#store.durablePosition;
    const due = this.waiting.filter((each) => each.index <= index);
    this.waiting = this.waiting.filter((each) => each.index > index);
    for (const { stampMs, done } of due) done(this.#hold(stampMs));
    // If an older checkpoint is still in progress, the turn after it ends requests another one.
    if (this.waiting.length > 0) this.#store.checkpoint();
  }

  tick(nowMs: number): void {
    const late = this.waiting.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    if (late.length === 0) return;
    this.waiting = this.waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    const why = this.#store.checkpointError?.message ?? 'its disk is slow';
    const error = new KvraftError('TIMEOUT', `this server did not finish a checkpoint in time: ${why}`, {
      retryable: true,
    });
    for (const { done } of late) done({ ok: false, error });
  }

  stop(error: KvraftError): void {
    const { waiting } = this;
    this.waiting = [];
    for (const { done } of waiting) done({ ok: false, error });
  }

  /** Waits until everything that is applied now is durable. */
  #wait(stampMs: number, deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    this.waiting = [...this.waiting, { index: this.#store.position.index, stampMs, deadlineMs, done }];
    this.#schedule();
  }

  #hold(stampMs: number): HoldOutcome {
    try {
      const state = this.#store.holdState();
      return { ok: true, state, stampMs: Math.max(Math.floor(stampMs), state.position.stampMs) };
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      return { ok: false, error };
    }
  }
}
