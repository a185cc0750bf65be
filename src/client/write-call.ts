import type { Timer } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import type { OpResult } from '../api/rpc/rpc-replies.ts';
import { isUrgent, requestBytes, type Fence, type Op } from '../api/rpc/rpc-requests.ts';
import { endError, type CallOutcome, type EndCode, type PendingCall } from './pending-call.ts';
import type { Link } from './link.ts';

/** The operations of one write call. The client owns the keys and values, and resends them unchanged. */
export interface WriteRequest {
  readonly ops: readonly Op[];
  /** True if the operations must be applied all or none. */
  readonly atomic: boolean;
  readonly fence: Fence | null;
  /** See `BatchRequest`. */
  readonly bringsBack?: boolean | undefined;
  /** The deadline on the monotonic clock. */
  readonly deadlineMs: number;
}

/** The session that queues a call. */
export interface WriteSource {
  /** The error that is delaying unsent calls, or null. */
  readonly refusal: KvraftError | null;
  /** Called when a call ends before it has a response. */
  dropped(call: WriteCall): void;
}

/** The maximum size of an operation in a frame, excluding its key and value. */
const OP_BYTES = 64;

/** The maximum size of an operation in a frame. */
export const opBytes = (op: Op): number =>
  OP_BYTES +
  ('key' in op ? op.key.length : 0) +
  ('value' in op ? op.value.length : 0) +
  (op.op === 'redis' && op.request !== null ? requestBytes(op.request) : 0);

export type WriteDone = (outcome: CallOutcome<readonly OpResult[]>) => void;

/** A write call, which is first queued, then sent in a batch, and finally settled. */
export class WriteCall implements PendingCall {
  readonly request: WriteRequest;
  readonly bytes: number;
  /** True for lease operations, which skip the queue because a late keep-alive would lose the lease. */
  readonly isUrgent: boolean;
  /** True if the call must not share a batch with other calls. */
  isAlone: boolean;
  /** The batch in which the call was sent, or null while it is queued. */
  batch: WriteBatch | null = null;
  /** How often the call has been rate-limited, and the last such error. */
  refusals = 0;
  refusal: KvraftError | null = null;
  readonly #done: WriteDone;
  readonly #source: WriteSource;
  #isSettled = false;

  constructor(request: WriteRequest, source: WriteSource, done: WriteDone) {
    this.request = request;
    this.#done = done;
    this.#source = source;
    this.isUrgent = request.ops.every(isUrgent);
    this.isAlone = request.atomic;
    this.bytes = request.ops.reduce((bytes, op) => bytes + opBytes(op), 0);
  }

  get deadlineMs(): number {
    return this.request.deadlineMs;
  }

  get isSettled(): boolean {
    return this.#isSettled;
  }

  end(code: EndCode, cause?: unknown): void {
    if (this.#isSettled) return;
    const { batch } = this;
    const unknown = batch?.mayBeApplied ?? false;
    const refusal = batch === null ? (this.refusal ?? this.#source.refusal) : batch.lastRefusal;
    if (code === 'TIMEOUT' && !unknown && refusal !== null) {
      // The servers did respond in time but kept rejecting the call, so their error is more useful than a timeout.
      const { message, retryable } = refusal;
      this.settle({
        ok: false,
        error: new KvraftError(refusal.code, message, { retryable, cause: refusal }),
      });
    } else {
      this.settle({ ok: false, error: endError(code, unknown, cause ?? refusal ?? undefined) });
    }
    this.#source.dropped(this);
  }

  settle(outcome: CallOutcome<readonly OpResult[]>): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    if (this.batch !== null) this.batch.openCalls--;
    this.#done(outcome);
  }
}

/** The calls that share one sequence number. The content sent under a number never changes. */
export class WriteBatch {
  readonly window: SessionWindow;
  readonly number: number;
  readonly calls: readonly WriteCall[];
  readonly ops: readonly Op[];
  readonly atomic: boolean;
  readonly fence: Fence | null;
  readonly bringsBack: boolean | undefined;
  readonly bytes: number;
  /** The connection on which the last attempt is still in flight. */
  link: Link | null = null;
  retryTimer: Timer | null = null;
  /** The number of attempts that may have been applied. */
  unsureSends = 0;
  /** The number of calls that are not settled yet. */
  openCalls: number;
  refusals = 0;
  /** The last retryable error for this batch. */
  lastRefusal: KvraftError | null = null;

  /** `calls` must be compatible with each other. See `WriteQueue.take`. */
  constructor(window: SessionWindow, calls: readonly WriteCall[]) {
    this.window = window;
    this.calls = calls;
    this.ops =
      calls.length === 1 ? (calls[0]?.request.ops ?? []) : calls.flatMap(({ request }) => request.ops);
    this.bytes = calls.reduce((sum, call) => sum + call.bytes, 0);
    this.atomic = calls[0]?.request.atomic ?? false;
    this.fence = calls[0]?.request.fence ?? null;
    this.bringsBack = calls[0]?.request.bringsBack;
    this.openCalls = calls.length;
    this.number = window.add(this);
    for (const call of calls) call.batch = this;
  }

  get mayBeApplied(): boolean {
    return this.unsureSends > 0;
  }
}

/** The maximum span of sequence numbers in flight, far below the number of replies that the servers keep. */
const DISTANCE_MAX = 1_024;
const OPS_MAX = 64 * 1024;
const BYTES_MAX = 8 * 1024 * 1024;

/** The content of one sequence number. */
interface Numbered {
  readonly number: number;
  readonly ops: readonly unknown[];
  readonly bytes: number;
}

/** A session in the replicated state, and its sequence numbers in flight. */
export class SessionWindow {
  readonly id: number;
  /** How long the servers keep an idle session, in log time. */
  readonly ttlMs: number;
  /** The sequence numbers in flight, in ascending order. */
  readonly #numbers = new Set<number>();
  #nextNumber = 1;
  /** The last `lowest` that was sent, and the highest number whose reply should be acknowledged promptly. */
  #acknowledged = 1;
  #awaited = 0;
  #ops = 0;
  #bytes = 0;

  constructor(id: number, ttlMs: number) {
    this.id = id;
    this.ttlMs = ttlMs;
  }

  get isEmpty(): boolean {
    return this.#numbers.size === 0;
  }

  get hasCapacity(): boolean {
    if (this.isEmpty) return true;
    return this.#nextNumber < this.lowest + DISTANCE_MAX && this.#ops < OPS_MAX && this.#bytes < BYTES_MAX;
  }

  /** The lowest number in flight, or the next number if none is in flight. */
  get lowest(): number {
    const [first = this.#nextNumber] = this.#numbers;
    return first;
  }

  /** True if sending `lowest` now would let the servers drop a reply that was passed to `awaitAcknowledgment`. */
  get needsAcknowledgment(): boolean {
    return this.#acknowledged <= this.#awaited && this.#acknowledged < this.lowest;
  }

  awaitAcknowledgment(number: number): void {
    this.#awaited = Math.max(this.#awaited, number);
  }

  /** Returns `lowest` for a request that is about to be sent. */
  acknowledge(): number {
    return (this.#acknowledged = this.lowest);
  }

  /** Assigns the next sequence number to a batch. */
  add({ ops, bytes }: Omit<Numbered, 'number'>): number {
    const number = this.#nextNumber++;
    this.#numbers.add(number);
    this.#ops += ops.length;
    this.#bytes += bytes;
    return number;
  }

  /** Removes a batch that has completed or been abandoned. */
  remove({ number, ops, bytes }: Numbered): void {
    if (!this.#numbers.delete(number)) return;
    this.#ops -= ops.length;
    this.#bytes -= bytes;
  }
}
