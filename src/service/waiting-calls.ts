import { KvraftError } from '../base/errors.ts';
import { RingQueue } from '../base/ring-queue.ts';
import { isKeyOp } from '../kv/ops.ts';
import { fail, type Call } from './calls.ts';
import type { WriteOp } from './requests.ts';

/**
 * Operations and bytes of one batch; a single write always fits. Several batches share an entry of the log: the C library has longer pieces of
 * memory come from the system, which takes longer than to fill them.
 */
const BATCH_OPS_MAX = 4_096;
const BATCH_BYTES_MAX = 128 * 1024;

/** Calls that go together. */
export interface Batch {
  readonly calls: readonly Call[];
  /** They change long values. */
  readonly isLong: boolean;
}

/**
 * The calls that wait for a batch. Those that change long values, of which a log entry does a few, have a queue of their
 * own, and go one batch after the other, beside all others. Which keys have such values is learned from what was deferred, as to look
 * at a long value takes time itself.
 */
export class WaitingCalls {
  readonly #short = new RingQueue<Call>();
  readonly #long = new RingQueue<Call>();
  readonly #longKeys = new Set<string>();
  /** A batch of long values is under way. */
  #isLongUnderWay = false;

  /** How many may go with any batch. */
  get shortCount(): number {
    return this.#short.length;
  }

  /** Those that may go next, the first one in front. The others could take all the room for ever, so long ones come first. */
  get #next(): RingQueue<Call> {
    return this.#long.length > 0 && !this.#isLongUnderWay ? this.#long : this.#short;
  }

  /** The first call that may go; undefined where none may. */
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
    this.#isLongUnderWay ||= isLong;
    return { calls, isLong };
  }

  /** The fate of a batch is known. */
  ended({ isLong }: Batch): void {
    if (isLong) this.#isLongUnderWay = false;
  }

  /** A batch that was not executed waits again. */
  takeBack({ calls, isLong }: Batch): void {
    for (const call of calls) (isLong ? this.#long : this.#short).push(call);
  }

  /** What the log entry had no room for goes on, before all that came later. */
  goOn(deferred: readonly Call[]): void {
    const [cause] = deferred[0]?.ops ?? [];
    if (cause !== undefined && isKeyOp(cause)) this.#longKeys.add(cause.key);
    for (const call of deferred.toReversed()) this.#queueOf(call.ops).unshift(call);
    if (this.#long.length === 0 && !this.#isLongUnderWay) this.#longKeys.clear();
  }

  /** Calls whose time ended while they waited were never sent. */
  expire(nowMs: number): void {
    for (const queue of [this.#short, this.#long]) {
      for (let call = queue.peek(); call !== undefined && call.deadlineMs <= nowMs; call = queue.peek()) {
        queue.shift();
        fail(call, new KvraftError('TIMEOUT', 'the request timeout has passed', { retryable: true }));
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
