import { readsBack } from '../api/rpc/rpc-requests.ts';
import type { WriteCall } from './write-call.ts';

/** The limits of one batch. A single call is sent even if it exceeds them. */
const OPS_MAX = 1_024;
const BYTES_MAX = 1024 * 1024;
/** The maximum number of operations per batch that return a value. */
const VALUE_OPS_MAX = 8;

/** The unsent calls, in order: urgent calls first, then retries, then new calls. */
export class WriteQueue {
  readonly #urgent = new Set<WriteCall>();
  readonly #retries = new Set<WriteCall>();
  readonly #waiting = new Set<WriteCall>();
  /** The queues in priority order. */
  readonly #queues = [this.#urgent, this.#retries, this.#waiting];
  #bytes = 0;

  /** The total size of the queued calls. */
  get bytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#queues.every(({ size }) => size === 0);
  }

  /** True if urgent calls are queued, which must not wait for batches in flight. */
  get isUrgent(): boolean {
    return this.#urgent.size > 0;
  }

  /** True if retries are queued. */
  get hasRetries(): boolean {
    return this.#retries.size > 0;
  }

  push(call: WriteCall): void {
    this.#add(call, this.#waiting);
  }

  /** Requeues a call that was definitely not applied, unless it has been settled meanwhile. */
  putBack(call: WriteCall): void {
    call.batch = null;
    if (!call.isSettled) this.#add(call, this.#retries);
  }

  /** Removes a call from whichever queue it is in. */
  remove(call: WriteCall): void {
    if (this.#queues.some((queue) => queue.delete(call))) this.#bytes -= call.bytes;
  }

  /** Removes and returns the next calls that fit in one batch. Empty if nothing is queued. */
  take(): WriteCall[] {
    const calls: WriteCall[] = [];
    let ops = 0;
    let valueOps = 0;
    let bytes = 0;
    for (const queue of this.#queues) {
      for (const call of queue) {
        const { request } = call;
        ops += request.ops.length;
        valueOps += request.ops.filter(readsBack).length;
        bytes += call.bytes;
        if (calls.length > 0) {
          if (ops > OPS_MAX || bytes > BYTES_MAX || valueOps > VALUE_OPS_MAX) return calls;
          if (!goTogether(calls[0], call)) return calls;
        }
        queue.delete(call);
        this.#bytes -= call.bytes;
        calls.push(call);
      }
    }
    return calls;
  }

  #add(call: WriteCall, queue: Set<WriteCall>): void {
    (call.isUrgent ? this.#urgent : queue).add(call);
    this.#bytes += call.bytes;
  }
}

function goTogether(first: WriteCall | undefined, next: WriteCall): boolean {
  if (first === undefined || first.isAlone || next.isAlone) return false;
  if (first.isUrgent !== next.isUrgent) return false;
  if (first.request.bringsBack !== next.request.bringsBack) return false;
  const { fence: a } = first.request;
  const { fence: b } = next.request;
  return a === b || (a !== null && b !== null && a.lock === b.lock && a.token === b.token);
}
