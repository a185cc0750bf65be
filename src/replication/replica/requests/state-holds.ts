import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { DiskSpace } from '../space/disk-space.ts';
import type { HoldOutcome, Replicator } from '../replicator.ts';

/** A server with a full disk may never catch up with the leader, so it waits only this long for a read barrier. */
const FULL_DISK_BARRIER_MS = 5_000;

interface HoldParts {
  readonly store: Store;
  readonly space: Pick<DiskSpace, 'refusal'>;
  readonly clock: Clock;
}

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
 * point-in-time view of it. While the disk is full, the view takes those writes from memory instead.
 */
export class StateHolds {
  readonly #store: Store;
  readonly #space: HoldParts['space'];
  readonly #clock: Clock;
  readonly #readBarrier: Replicator<unknown>['readBarrier'];
  /** The pending requests. While this is empty, the loop need not call `turn`. */
  waiting: readonly Waiting[] = [];

  readonly #schedule: () => void;

  /** `schedule` schedules a turn of the replica loop. */
  constructor(
    { store, space, clock }: HoldParts,
    readBarrier: Replicator<unknown>['readBarrier'],
    schedule: () => void,
  ) {
    this.#store = store;
    this.#space = space;
    this.#clock = clock;
    this.#schedule = schedule;
    this.#readBarrier = readBarrier;
  }

  open(stale: boolean, deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    if (stale) return this.#wait(0, deadlineMs, done);
    const { refusal } = this.#space;
    const limitMs = refusal === '' ? Infinity : this.#clock.monotonicMs() + FULL_DISK_BARRIER_MS;
    this.#readBarrier(Math.min(deadlineMs, limitMs), (outcome) => {
      if (outcome.ok) this.#wait(outcome.stampMs, deadlineMs, done);
      else done(refusal === '' ? outcome : { ok: false, error: notCurrent(refusal, outcome.error) });
    });
  }

  /** Completes the requests that the last checkpoint covers, and starts a checkpoint for the rest. On a full disk, it completes all. */
  turn(): void {
    const { index } = this.#space.refusal === '' ? this.#store.durablePosition : this.#store.position;
    const due = this.waiting.filter((each) => each.index <= index);
    this.waiting = this.waiting.filter((each) => each.index > index);
    for (const each of due) each.done(this.#hold(each));
    // If an older checkpoint is still in progress, the turn after it ends requests another one.
    if (this.waiting.length > 0) this.#store.checkpoint();
  }

  tick(nowMs: number): void {
    // A failed checkpoint schedules no turn.
    if (this.waiting.length > 0 && this.#space.refusal !== '') this.#schedule();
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

  #hold({ index, stampMs }: Waiting): HoldOutcome {
    try {
      const isDurable = index <= this.#store.durablePosition.index;
      const state = isDurable ? this.#store.holdState() : this.#store.holdAppliedState();
      assert(state.position.index >= index, 'a held state has all writes before its request');
      return { ok: true, state, stampMs: Math.max(Math.floor(stampMs), state.position.stampMs) };
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      return { ok: false, error };
    }
  }
}

/** Not retryable, so that the client turns to another server. */
function notCurrent(refusal: string, cause: KvraftError): KvraftError {
  const message = `this server may lack recent writes (${cause.message}), and its disk accepts none (${refusal}): use another server, or --stale`;
  return new KvraftError('NO_SPACE', message, { cause });
}
