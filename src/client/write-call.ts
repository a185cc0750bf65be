import type { Timer } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { OpResult } from '../protocols/rpc/wire/rpc-replies.ts';
import { isUrgent, type Fence, type Op } from '../protocols/rpc/wire/rpc-requests.ts';
import { endError, type CallOutcome, type EndCode, type PendingCall } from './pending-call.ts';
import type { Link } from './link.ts';

/** What a call wants written. Keys and values are the client's own: they are sent again as they are. */
export interface WriteRequest {
  readonly ops: readonly Op[];
  /** All operations or none. */
  readonly atomic: boolean;
  readonly fence: Fence | null;
  /** See `BatchRequest`. */
  readonly bringsBack?: boolean | undefined;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
}

/** Where a call waits. */
export interface WriteSource {
  /** Why calls wait that were not sent; null if for nothing in particular. */
  readonly refusal: KvraftError | null;
  /** The call ended before it was answered. */
  dropped(call: WriteCall): void;
}

/** What an operation takes in a frame beside its key and value, at most. */
const OP_BYTES = 64;

/** What an operation takes in a frame, at most. */
export const opBytes = (op: Op): number =>
  OP_BYTES + ('key' in op ? op.key.length : 0) + ('value' in op ? op.value.length : 0);

export type WriteDone = (outcome: CallOutcome<readonly OpResult[]>) => void;

/** A call that writes: in a queue, then in a batch, then settled. */
export class WriteCall implements PendingCall {
  readonly request: WriteRequest;
  readonly bytes: number;
  /** A lease ends if it is not kept alive in time, whatever else waits. */
  readonly isPressing: boolean;
  /** Shares its batch with no other call. */
  isAlone: boolean;
  /** The batch that it was sent in; null while it waits. */
  batch: WriteBatch | null = null;
  /** How often the servers wanted it later, as there were too many requests for its keys, and what they said. */
  refusals = 0;
  refusal: KvraftError | null = null;
  readonly #done: WriteDone;
  readonly #source: WriteSource;
  #isSettled = false;

  constructor(request: WriteRequest, source: WriteSource, done: WriteDone) {
    this.request = request;
    this.#done = done;
    this.#source = source;
    this.isPressing = request.ops.every(isUrgent);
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
      // It did get an answer in time, each time the same one: that says more.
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

/** Calls that share a number of a session. What is sent under the number never changes. */
export class WriteBatch {
  readonly window: SessionWindow;
  readonly number: number;
  readonly calls: readonly WriteCall[];
  readonly ops: readonly Op[];
  readonly atomic: boolean;
  readonly fence: Fence | null;
  readonly bringsBack: boolean | undefined;
  readonly bytes: number;
  /** The connection on which its last send is unanswered. */
  link: Link | null = null;
  retryTimer: Timer | null = null;
  /** Sends of which nobody has said that they surely were not executed. */
  unsureSends = 0;
  /** Calls that are not settled. */
  openCalls: number;
  refusals = 0;
  /** What the servers said when they last would not take it. */
  lastRefusal: KvraftError | null = null;

  /** `calls` go together: see `WriteQueue.take`. */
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

/** Numbers that may be under way at once: far below what the servers keep replies for. */
const DISTANCE_MAX = 1_024;
const OPS_MAX = 64 * 1024;
const BYTES_MAX = 8 * 1024 * 1024;

/** What is sent under a number. */
interface Numbered {
  readonly number: number;
  readonly ops: readonly unknown[];
  readonly bytes: number;
}

/** A session in the replicated state, and which of its numbers are under way. */
export class SessionWindow {
  readonly id: number;
  /** How long the servers keep the session without use, by the cluster's time. */
  readonly ttlMs: number;
  /** Ascending. */
  readonly #numbers = new Set<number>();
  #nextNumber = 1;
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

  /** The lowest number that is not answered, or the next one to be given. */
  get lowest(): number {
    const [first = this.#nextNumber] = this.#numbers;
    return first;
  }

  /** Gives the batch its number. */
  add({ ops, bytes }: Omit<Numbered, 'number'>): number {
    const number = this.#nextNumber++;
    this.#numbers.add(number);
    this.#ops += ops.length;
    this.#bytes += bytes;
    return number;
  }

  /** The batch is answered, or nobody waits for it any more. */
  remove({ number, ops, bytes }: Numbered): void {
    if (!this.#numbers.delete(number)) return;
    this.#ops -= ops.length;
    this.#bytes -= bytes;
  }
}
