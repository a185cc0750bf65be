import { assert } from '../base/assert.ts';
import { leavesNothing, readsBack } from '../kv/operations.ts';
import { isKeyOp } from '../kv/ops.ts';
import type { WriteOp } from '../service/kv-service.ts';
import type { Plan } from './request-handler.ts';

/** The requests that one piece of input completed. */
interface Batch<Request> {
  readonly requests: readonly Request[];
  /** Of memory that they hold: their input is freed as a whole. */
  readonly bytes: number;
  readonly receivedMs: number;
  /** The first request that no group has taken yet. */
  next: number;
  /** What came after it. */
  following: Batch<Request> | null;
}

/**
 * Requests that are answered together: writes, then reads, with what is neither in its place among them. So one
 * proposal and one read barrier do for all of them, and a read sees the writes before it. A login is a group by itself.
 */
export interface RequestGroup<Request> {
  readonly requests: readonly Request[];
  /** What becomes of each of them. */
  readonly plans: readonly Plan[];
  /** The operations among the plans. */
  readonly ops: readonly WriteOp[];
  /** How many requests, from the first one on, stand before the first read. */
  readonly readsAt: number;
  /** When the first of them was received; the others soon after. */
  readonly receivedMs: number;
  /** What is freed once all are answered. */
  readonly bytes: number;
}

/** A group ends where it would get larger; one request always fits. */
export const groupRequestsMax = 4_096;
const groupBytesMax = 1_024 * 1_024;
/**
 * An operation that reads more back begins another group: it may have to wait for the next log entry, and what those before it
 * have found would be out of date by then.
 */
const readBackBytesMax = 64 * 1_024;

/** The requests of a group share a deadline, and so must not be far apart. */
const groupSpanMs = 1_000;

/** What the group's builder asks of those who know the requests. */
export interface Planner<Request> {
  plan(request: Request): Plan;
  /** How long the value of the key is that an operation reads back: it is answered in one go. */
  readBackBytes(key: string): number;
}

const NO_OPS: readonly WriteOp[] = [];

/** The requests of one connection that wait for their turn, in their order. */
export class RequestQueue<Request> {
  // Linked: there are thousands of connections, and each mostly has nothing here or one batch.
  #first: Batch<Request> | null = null;
  #last: Batch<Request> | null = null;
  #bytes = 0;

  /** What the requests hold that are not answered, those in a group included. */
  get bytes(): number {
    return this.#bytes;
  }

  /** No request waits to be taken. */
  get isEmpty(): boolean {
    return this.#first === null;
  }

  /** When the oldest request that waits was received. */
  get oldestMs(): number {
    assert(this.#first !== null, 'a request waits');
    return this.#first.receivedMs;
  }

  /** At least one request. */
  push(requests: readonly Request[], bytes: number, receivedMs: number): void {
    const batch = { requests, bytes, receivedMs, next: 0, following: null };
    if (this.#last === null) this.#first = batch;
    else this.#last.following = batch;
    this.#last = batch;
    this.#bytes += bytes;
  }

  /** The longest run of requests that may be one group, each with its plan; null if none waits. */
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

  /** One request alone, as of a client that waits for each answer: there is nothing to gather. */
  #takeOnly(batch: Batch<Request>, planner: Planner<Request>): RequestGroup<Request> {
    this.#drop(batch);
    const { requests, bytes, receivedMs } = batch;
    const plan = planner.plan(requests[0] as Request);
    const ops = typeof plan === 'string' ? NO_OPS : [plan];
    return { requests, plans: [plan], ops, readsAt: plan === 'read' ? 0 : 1, receivedMs, bytes };
  }

  /** The requests of the group are answered. */
  release(group: RequestGroup<Request>): void {
    this.#bytes -= group.bytes;
  }

  /** Drops what waits. */
  clear(): void {
    for (let batch = this.#first; batch !== null; batch = batch.following) this.#bytes -= batch.bytes;
    this.#first = null;
    this.#last = null;
  }

  /** The first one. */
  #drop({ following }: Batch<Request>): void {
    this.#first = following;
    if (following === null) this.#last = null;
  }
}

/** Operations that are written in one go. */
export class OpGroup {
  readonly ops: WriteOp[] = [];
  #bytes = 0;
  /** What holds for the operations here. */
  #readsBack = false;
  /** Nothing may stand behind the last one. */
  #isClosed = false;

  /** Takes an operation, unless it must go in another group. */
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

  /** Takes the requests from `start` on as far as they fit, and returns where it stopped. */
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
    // What comes behind a login may do other things than what came before.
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
