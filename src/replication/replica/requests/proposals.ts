import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { Durations } from '../../../base/durations.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { ProposeOutcome, Sender } from '../replicator.ts';
import type { Traces } from '../traces/traces.ts';

interface Pending<Result> {
  readonly id: number;
  readonly command: Uint8Array;
  /** When the proposal was added. All times here are on the monotonic clock. */
  readonly sinceMs: number;
  /** When the caller started waiting, which can be before `sinceMs`. */
  readonly beganMs: number;
  readonly sender: Sender | undefined;
  readonly deadlineMs: number;
  readonly done: (outcome: ProposeOutcome<Result>) => void;
  /** When the proposal was last sent to a leader, or null while it is queued. */
  sentMs: number | null;
  /** The number of sends that may have reached a log. If there is any, a failure leaves the outcome unknown. */
  sends: number;
}

/**
 * Commands above this size are sent a few at a time (at least one), and smaller ones overtake them. A
 * megabyte occupies the disks and network of all servers for milliseconds, and a small write would otherwise
 * wait behind all large ones.
 */
const LARGE_BYTES = 256 * 1024;
const LARGE_IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024;

/** A proposal that is ready to be sent to the leader. */
export interface Outgoing {
  readonly id: number;
  readonly command: Uint8Array;
}

/**
 * This server's proposals whose outcome is not known yet. Each is resent whenever a send may have been lost,
 * until its entry is applied here or its deadline passes.
 */
export class Proposals<Result> {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #traces: Pick<Traces, 'wrote'> | null;
  readonly #pending = new Map<number, Pending<Result>>();
  /** The ids of the queued proposals, in order. */
  #unsent: number[] = [];
  /** The ids of large commands that are held back until other large commands complete. */
  #held: number[] = [];
  /** The total size of the large commands in flight. */
  #largeBytes = 0;
  #nextId = 1;
  /** The highest id that may already have been applied as part of a snapshot, without a reply. */
  #lastUnseenId = 0;
  /** When a proposal last completed, and the latest send time among the completed proposals. */
  #executedMs = -Infinity;
  #executedSentMs = -Infinity;
  #bytes = 0;
  #failed = 0;
  /** The latencies of the completed proposals. */
  readonly durations: Durations = new Durations();

  readonly #onCapacity: () => void;

  /** `onCapacity` is called when held commands can be sent because others have completed. */
  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    onCapacity: () => void,
    traces: Pick<Traces, 'wrote'> | null = null,
  ) {
    this.#clock = clock;
    this.#onCapacity = onCapacity;
    this.#traces = traces;
  }

  get count(): number {
    return this.#pending.size;
  }

  /** The number of failed proposals, including those with an unknown outcome. */
  get failed(): number {
    return this.#failed;
  }

  /** The total size of the pending commands. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Whether any proposal is ready to be sent. */
  get hasUnsent(): boolean {
    return this.#unsent.length > 0;
  }

  /** When a proposal was last applied. */
  get executedMs(): number {
    return this.#executedMs;
  }

  /** Whether any proposal is in flight. */
  get hasSent(): boolean {
    return this.#pending.size > this.#unsent.length + this.#held.length;
  }

  /** Queues a proposal. `earlierMs` is when the caller started waiting, if that was before now. */
  add(
    command: Uint8Array,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Result>) => void,
    earlierMs?: number,
    sender?: Sender,
  ): void {
    const id = this.#nextId++;
    const sinceMs = this.#clock.monotonicMs();
    const beganMs = earlierMs ?? sinceMs;
    this.#pending.set(id, {
      id,
      command,
      sinceMs,
      beganMs,
      sender,
      deadlineMs,
      done,
      sentMs: null,
      sends: 0,
    });
    this.#bytes += command.length;
    this.#unsent.push(id);
  }

  /**
   * Returns the queued proposals in call order and marks them as sent. Large ones come last, and only as many
   * as may be in flight.
   */
  takeUnsent(nowMs: number): Outgoing[] {
    const outgoing: Outgoing[] = [];
    const large: Outgoing[] = [];
    for (const id of this.#unsent) {
      const pending = this.#pending.get(id);
      if (pending === undefined) continue;
      assert(pending.sentMs === null, 'a queued proposal is not in flight');
      const largeBytes = largeBytesOf(pending);
      if (
        largeBytes > 0 &&
        this.#largeBytes > 0 &&
        this.#largeBytes + largeBytes > LARGE_IN_FLIGHT_BYTES_MAX
      ) {
        this.#held.push(id);
        continue;
      }
      this.#largeBytes += largeBytes;
      pending.sentMs = nowMs;
      pending.sends++;
      (largeBytes > 0 ? large : outgoing).push(pending);
    }
    this.#unsent = [];
    return large.length === 0 ? outgoing : [...outgoing, ...large];
  }

  /** Whether the proposal with this id is still pending. */
  readonly isPending = (id: number): boolean => this.#pending.has(id);

  /** Restarts the loss timer of a sliced command, because one of its slices was applied. */
  advanced(id: number): void {
    const pending = this.#pending.get(id);
    if (pending !== undefined && pending.sentMs !== null) pending.sentMs = this.#clock.monotonicMs();
  }

  /** Completes a proposal whose entry, at `index`, was applied. */
  complete(id: number, result: Result, index: number): void {
    const pending = this.#end(id);
    if (pending === undefined) return;
    this.#executedMs = this.#clock.monotonicMs();
    // After several sends, it is unknown which one arrived.
    if (pending.sends === 1)
      this.#executedSentMs = Math.max(this.#executedSentMs, pending.sentMs ?? -Infinity);
    this.durations.add(this.#executedMs - pending.sinceMs);
    pending.done({ ok: true, result, mayBeRepeat: id <= this.#lastUnseenId });
    this.#traces?.wrote(pending, index, this.#executedMs);
  }

  /** Called when a snapshot has replaced the state. The snapshot may already include pending proposals. */
  replacedState(): void {
    this.#lastUnseenId = this.#nextId - 1;
  }

  /**
   * Fails a proposal whose last send the leader rejected. The outcome is unknown if an earlier send may have arrived.
   */
  refuse(id: number, error: KvraftError): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    if (pending.sentMs !== null) pending.sends--;
    this.#fail(pending, error);
  }

  /** Requeues a proposal whose last send certainly was not appended. */
  returnUnsent(id: number): void {
    const pending = this.#pending.get(id);
    if (pending === undefined || pending.sentMs === null) return;
    pending.sends--;
    this.#requeue(pending);
  }

  /** Requeues all pending proposals in order, after a leader change. */
  returnAll(): void {
    for (const pending of this.#pending.values()) pending.sentMs = null;
    this.#unsent = [...this.#pending.keys()];
    this.#held = [];
    this.#largeBytes = 0;
  }

  /**
   * Requeues proposals sent before `beforeMs`, which may have been lost. Proposals are applied in send order,
   * so while earlier ones are still completing, later ones are only presumed slow. So are all of them while
   * the log `isBusy`, unless a later one has overtaken them.
   */
  returnSentBefore(beforeMs: number, isBusy = false): void {
    const nextSentMs = this.#executedMs < beforeMs && !isBusy ? Infinity : this.#executedSentMs;
    for (const pending of this.#pending.values()) {
      if (pending.sentMs !== null && pending.sentMs < Math.min(beforeMs, nextSentMs)) this.#requeue(pending);
    }
  }

  expire(nowMs: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.deadlineMs > nowMs) continue;
      const message =
        'a majority of the servers did not acknowledge the operation within the request timeout';
      this.#fail(pending, new KvraftError('TIMEOUT', message, { retryable: true }));
    }
    // Without a leader, nothing else empties the queue.
    if (this.hasUnsent) this.#unsent = this.#unsent.filter(this.isPending);
  }

  failAll(error: KvraftError): void {
    for (const pending of this.#pending.values()) this.#fail(pending, error);
  }

  #requeue(pending: Pending<Result>): void {
    this.#takeBack(pending);
    pending.sentMs = null;
    this.#unsent.push(pending.id);
  }

  /** Releases the in-flight capacity of a proposal, and requeues the held commands. */
  #takeBack(pending: Pending<Result>): void {
    if (pending.sentMs === null) return;
    this.#largeBytes -= largeBytesOf(pending);
    assert(this.#largeBytes >= 0, 'the capacity of a proposal is released once');
    if (this.#held.length === 0) return;
    this.#unsent.unshift(...this.#held.splice(0));
    this.#onCapacity();
  }

  #fail(pending: Pending<Result>, error: KvraftError): void {
    assert(pending.sends >= 0, 'a proposal is refused at most as often as it was sent');
    this.#end(pending.id);
    this.#failed++;
    const { code, message, retryable } = error;
    const outcome = pending.sends > 0 ? 'unknown' : error.outcome;
    pending.done({ ok: false, error: new KvraftError(code, message, { outcome, retryable, cause: error }) });
  }

  #end(id: number): Pending<Result> | undefined {
    const pending = this.#pending.get(id);
    if (pending === undefined) return undefined;
    this.#pending.delete(id);
    this.#bytes -= pending.command.length;
    assert(this.#pending.size > 0 || this.#bytes === 0, 'only pending proposals take space');
    this.#takeBack(pending);
    return pending;
  }
}

/** The size of a large command, or 0 for a small one. */
const largeBytesOf = ({ command }: { readonly command: Uint8Array }): number =>
  command.length > LARGE_BYTES ? command.length : 0;
