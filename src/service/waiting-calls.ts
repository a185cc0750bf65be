import { KvraftError } from '../base/errors.ts';
import { RingQueue } from '../base/ring-queue.ts';
import { isKeyOp } from '../kv/ops.ts';
import { fail, type Call } from './calls.ts';
import type { WriteOp } from './requests.ts';

/**
 * The limits of one batch; a single write always fits. Several batches share a log entry. Batches stay small
 * because malloc gets larger buffers from the kernel, which takes longer than filling them.
 */
const BATCH_OPS_MAX = 4_096;
const BATCH_BYTES_MAX = 128 * 1024;

/** Calls that are proposed together. */
export interface Batch {
  readonly calls: readonly Call[];
  /** True if the calls modify large values. */
  readonly isLong: boolean;
}

/**
 * The calls that wait for a batch. A log entry can modify only a few large values, so calls on large values
 * have their own queue and are sent one batch at a time, alongside the others. Keys with large values are
 * identified by their deferred operations, because looking up a large value is slow too.
 */
export class WaitingCalls {
  readonly #short = new RingQueue<Call>();
  readonly #long = new RingQueue<Call>();
  readonly #longKeys = new Set<string>();
  /** True if a batch of large values is in flight. */
  #isLargeInFlight = false;

  /** The number of calls that can join an ordinary batch. */
  get shortCount(): number {
    return this.#short.length;
  }

  /** The queue to take from next. Large values go first, because the other calls could otherwise starve them. */
  get #next(): RingQueue<Call> {
    return this.#long.length > 0 && !this.#isLargeInFlight ? this.#long : this.#short;
  }

  /** The next call that can be sent, if any. */
  peek(): Call | undefined {
    return this.#next.peek();
  }

  get nextIsLong(): boolean {
    return this.#next === this.#long;
  }

  push(call: Call): void {
    this.#queueOf(call.ops).push(call);
  }

  takeBatch(): Batch {
    const isLong = this.nextIsLong;
    const queue = this.#next;
    const calls: Call[] = [];
    let ops = 0;
    let bytes = 0;
    for (let call = queue.peek(); call !== undefined; call = queue.peek()) {
      ops += call.ops.length;
      bytes += call.bytes;
      if (calls.length > 0 && (ops > BATCH_OPS_MAX || bytes > BATCH_BYTES_MAX)) break;
      if (calls[0] !== undefined && calls[0].readsBack !== call.readsBack) break;
      if (calls.length > 0 && call.terms !== undefined) break;
      queue.shift();
      calls.push(call);
      if (call.endsBatch || call.terms !== undefined) break;
    }
    this.#isLargeInFlight ||= isLong;
    return { calls, isLong };
  }

  /** Called when a batch has completed or failed. */
  ended({ isLong }: Batch): void {
    if (isLong) this.#isLargeInFlight = false;
  }

  /** Requeues a batch that was not executed. */
  takeBack({ calls, isLong }: Batch): void {
    for (const call of calls) (isLong ? this.#long : this.#short).push(call);
  }

  /** Requeues the operations that did not fit in their log entry, ahead of later calls. */
  proceed(deferred: readonly Call[]): void {
    const [cause] = deferred[0]?.ops ?? [];
    if (cause !== undefined && isKeyOp(cause)) this.#longKeys.add(cause.key);
    for (const call of deferred.toReversed()) this.#queueOf(call.ops).unshift(call);
    if (this.#long.length === 0 && !this.#isLargeInFlight) this.#longKeys.clear();
  }

  /** Fails the calls that timed out in the queue. They were never sent. */
  expire(nowMs: number): void {
    for (const queue of [this.#short, this.#long]) {
      for (let call = queue.peek(); call !== undefined && call.deadlineMs <= nowMs; call = queue.peek()) {
        queue.shift();
        fail(call, new KvraftError('TIMEOUT', 'the request timed out', { retryable: true }));
      }
    }
  }

  failAll(error: KvraftError): void {
    for (const queue of [this.#short, this.#long]) {
      for (let call = queue.shift(); call !== undefined; call = queue.shift()) fail(call, error);
    }
  }

  #queueOf(ops: readonly WriteOp[]): RingQueue<Call> {
    if (this.#longKeys.size === 0) return this.#short;
    const isLong = (op: WriteOp): boolean => isKeyOp(op) && this.#longKeys.has(op.key);
    return ops.some(isLong) ? this.#long : this.#short;
  }
}
