import { assert } from '../../base/assert.ts';
import { leavesNothing, readsBack } from '../../api/operations.ts';
import { isKeyOp } from '../../api/ops.ts';
import type { WriteOp } from '../service/kv-service.ts';
import type { Plan } from './request-handler.ts';

/** The requests that one chunk of input completed. */
interface Batch<Request> {
  readonly requests: readonly Request[];
  /** The memory that the requests use. Their input buffer is freed as a whole. */
  readonly bytes: number;
  readonly receivedMs: number;
  /** The index of the first request that is not in a group yet. */
  next: number;
  /** The next batch in the queue. */
  following: Batch<Request> | null;
}

/**
 * Requests that execute together: writes followed by reads, with `other` requests anywhere among them. One
 * proposal and one read barrier serve the whole group, and each read sees the writes before it. A login forms
 * its own group.
 */
export interface RequestGroup<Request> {
  readonly requests: readonly Request[];
  /** The plan of each request. */
  readonly plans: readonly Plan[];
  /** The operations among the plans. */
  readonly ops: readonly WriteOp[];
  /** The index of the first read, or the number of requests if there is none. */
  readonly readsAt: number;
  /** When the first request was received. The others followed within `groupSpanMs`. */
  readonly receivedMs: number;
  /** The memory that is released once all requests are answered. */
  readonly bytes: number;
}

/** The size limits of a group. A single request always fits. */
const groupRequestsMax = 4_096;
const groupBytesMax = 1_024 * 1_024;
/**
 * An operation that reads back more than this starts a new group. It may have to wait for the next log entry,
 * and the results of earlier operations would be out of date by then.
 */
const readBackBytesMax = 64 * 1_024;

/** The requests of a group share a deadline, so they must arrive close together. */
const groupSpanMs = 1_000;

/** The protocol-specific information needed to build a group. */
export interface Planner<Request> {
  plan(request: Request): Plan;
  /** The size of the value that an operation on this key reads back. All replies of a group are built at once. */
  readBackBytes(key: string): number;
}

const NO_OPS: readonly WriteOp[] = [];

/** The pending requests of one connection, in order. */
export class RequestQueue<Request> {
  // A linked list, because there are thousands of connections and most have at most one batch.
  #first: Batch<Request> | null = null;
  #last: Batch<Request> | null = null;
  #bytes = 0;

  /** The memory used by unanswered requests, including those in a group. */
  get bytes(): number {
    return this.#bytes;
  }

  /** True if no request is waiting to join a group. */
  get isEmpty(): boolean {
    return this.#first === null;
  }

  /** When the oldest waiting request was received. */
  get oldestMs(): number {
    assert(this.#first !== null, 'the queue is not empty');
    return this.#first.receivedMs;
  }

  /** `requests` must not be empty. */
  push(requests: readonly Request[], bytes: number, receivedMs: number): void {
    const batch = { requests, bytes, receivedMs, next: 0, following: null };
    if (this.#last === null) this.#first = batch;
    else this.#last.following = batch;
    this.#last = batch;
    this.#bytes += bytes;
  }

  /** Takes the longest run of requests that can form one group. Returns null if the queue is empty. */
  takeGroup(planner: Planner<Request>): RequestGroup<Request> | null {
    const first = this.#first;
    if (first === null) return null;
    if (first === this.#last && first.requests.length === 1) return this.#takeOnly(first, planner);
    const group = new GroupBuilder(planner);
    let bytes = 0;
    for (let batch: Batch<Request> | null = first; batch !== null; batch = this.#first) {
      if (batch.receivedMs - first.receivedMs > groupSpanMs) break;
      batch.next = group.addFrom(batch.requests, batch.next);
      if (batch.next < batch.requests.length) break;
      bytes += batch.bytes;
      this.#drop(batch);
    }
    return group.finish(first.receivedMs, bytes);
  }

  /** The fast path for a single request, as sent by a client that does not pipeline. */
  #takeOnly(batch: Batch<Request>, planner: Planner<Request>): RequestGroup<Request> {
    this.#drop(batch);
    const { requests, bytes, receivedMs } = batch;
    const plan = planner.plan(requests[0] as Request);
    const ops = typeof plan === 'string' ? NO_OPS : [plan];
    return { requests, plans: [plan], ops, readsAt: plan === 'read' ? 0 : 1, receivedMs, bytes };
  }

  /** Releases the memory of a group whose requests have been answered. */
  release(group: RequestGroup<Request>): void {
    this.#bytes -= group.bytes;
  }

  /** Drops all waiting requests. */
  clear(): void {
    for (let batch = this.#first; batch !== null; batch = batch.following) this.#bytes -= batch.bytes;
    this.#first = null;
    this.#last = null;
  }

  /** Removes the first batch. */
  #drop({ following }: Batch<Request>): void {
    this.#first = following;
    if (following === null) this.#last = null;
  }
}

/** Operations that are submitted in one write. */
export class OpGroup {
  readonly ops: WriteOp[] = [];
  #bytes = 0;
  /** True if the operations in this group read values back. */
  #readsBack = false;
  /** True if no operation can follow the last one. */
  #isClosed = false;

  /** Adds an operation. Returns false if it must go in another group. */
  add(op: WriteOp, { readBackBytes }: Pick<Planner<never>, 'readBackBytes'>): boolean {
    const reads = readsBack(op);
    const value = 'value' in op ? op.value.length : 0;
    const bytes = reads && isKeyOp(op) ? readBackBytes(op.key) : value;
    if (this.ops.length > 0) {
      if (reads !== this.#readsBack || this.#isClosed) return false;
      if (this.#bytes + bytes > groupBytesMax || (reads && bytes > readBackBytesMax)) return false;
    }
    this.#readsBack = reads;
    this.#isClosed = reads && leavesNothing(op);
    this.#bytes += bytes;
    this.ops.push(op);
    return true;
  }
}

class GroupBuilder<Request> {
  readonly #planner: Planner<Request>;
  readonly #requests: Request[] = [];
  readonly #plans: Plan[] = [];
  readonly #writes = new OpGroup();
  #readsAt = -1;

  constructor(planner: Planner<Request>) {
    this.#planner = planner;
  }

  /** Adds requests from index `start` while they fit. Returns the index of the first one not added. */
  addFrom(requests: readonly Request[], start: number): number {
    for (let at = start; at < requests.length; at++) {
      const request = requests[at];
      if (request === undefined || !this.#add(request)) return at;
    }
    return requests.length;
  }

  finish(receivedMs: number, bytes: number): RequestGroup<Request> {
    const readsAt = this.#readsAt === -1 ? this.#requests.length : this.#readsAt;
    return {
      requests: this.#requests,
      plans: this.#plans,
      ops: this.#writes.ops,
      readsAt,
      receivedMs,
      bytes,
    };
  }

  #add(request: Request): boolean {
    if (this.#requests.length === groupRequestsMax) return false;
    // Requests after a login can have different permissions from those before it.
    if (this.#plans[0] === 'login') return false;
    const plan = this.#planner.plan(request);
    if (plan === 'login' && this.#plans.length > 0) return false;
    if (plan === 'read') {
      if (this.#readsAt === -1) this.#readsAt = this.#requests.length;
    } else if (typeof plan !== 'string') {
      if (this.#readsAt !== -1 || !this.#writes.add(plan, this.#planner)) return false;
    }
    this.#requests.push(request);
    this.#plans.push(plan);
    return true;
  }
}
