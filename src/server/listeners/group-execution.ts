import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { longAnswerBytes, type Admission } from './admission.ts';
import type { Principal } from '../service/access/principal.ts';
import {
  AUTHENTICATED,
  type KvService,
  type ReadOutcome,
  type ReadView,
  type RequestSettings,
  type WriteOp,
  type WriteOutcome,
} from '../service/kv-service.ts';
import type { AfterAnswer, RequestHandler } from './request-handler.ts';
import { OpGroup, type Planner, type RequestGroup, type RequestQueue } from './request-queue.ts';
import type { TextRoute } from './redirects.ts';

const NO_OPS: readonly WriteOp[] = [];

export interface GroupExecutionSetup {
  readonly service: KvService;
  readonly clock: Clock;
  readonly admission: Admission;
  readonly settings: RequestSettings;
}

/** The connection's side of request execution. */
export interface GroupExecutionHost {
  /** True if a reply of `replyBytes` (by default, of any size) can be built now. */
  hasCapacity(replyBytes?: number): boolean;
  /** Called after requests were answered in a service callback. The host must send the replies and call `run`. */
  progressed(): void;
  /** Stops reading from the client. */
  closeInput(): void;
}

/**
 * Executes a connection's requests one group at a time, so that effects and replies follow the order of the requests.
 */
export class GroupExecution<Request> implements Planner<Request> {
  readonly #setup: GroupExecutionSetup;
  readonly #queue: RequestQueue<Request>;
  readonly #handler: RequestHandler<Request>;
  readonly #host: GroupExecutionHost;
  readonly #principal: Principal;
  #group: RequestGroup<Request> | null = null;
  /** The route of the current group. */
  #route: TextRoute | null = null;
  #waitsForRoute = false;
  /** The number of operations in flight, and the index after the last request that they cover. */
  #writes = 0;
  #writesEnd = 0;
  /** The index of the group's first unanswered request. */
  #next = 0;
  /** True if the group's reads are waiting for reply capacity. */
  #readsWait = false;
  #hadCapacity = true;
  /**
   * The earliest start of a request's timeout. The timeout covers only waiting for the cluster, not waiting
   * for the client to read or for earlier requests to complete.
   */
  #waitsSinceMs = 0;
  #clientIsGone = false;

  constructor(
    setup: GroupExecutionSetup,
    queue: RequestQueue<Request>,
    handler: RequestHandler<Request>,
    host: GroupExecutionHost,
    principal: Principal,
  ) {
    this.#setup = setup;
    this.#queue = queue;
    this.#handler = handler;
    this.#host = host;
    this.#principal = principal;
  }

  /** True if all received requests have been answered. */
  get isIdle(): boolean {
    return this.#group === null && this.#queue.isEmpty;
  }

  /** True if execution was blocked on capacity and can continue. The host must then call `run`. */
  get hasCapacityAgain(): boolean {
    return !this.#hadCapacity && (this.#readsWait ? this.#hasCapacityForRead() : this.#hasCapacityToBegin());
  }

  /** Called when the client has disconnected. Writes that were received still execute, but reads are dropped. */
  abandon(): void {
    this.#clientIsGone = true;
  }

  /** Fails the read that waits for capacity, if there is one, and drops all later requests. */
  refuseRest(error: KvraftError): void {
    this.#queue.clear();
    this.#host.closeInput();
    if (!this.#readsWait) return;
    this.#readsWait = false;
    if (this.#current().plans[this.#next] === 'read') this.#answerRead(this.#take(), { ok: false, error });
    this.#finish();
  }

  /** Starts the next pending work, unless a group is in flight. */
  run(): void {
    if (this.#readsWait && this.#hasCapacityForRead()) {
      this.#readsWait = false;
      this.#startReads();
    }
    while (this.#group === null && !this.#queue.isEmpty && this.#hasCapacityToBegin() && this.#findRoute()) {
      this.#group = this.#queue.takeGroup(this);
      this.#next = 0;
      this.#startGroup();
    }
  }

  plan(request: Request): ReturnType<RequestHandler<Request>['plan']> {
    return this.#handler.plan(request, this.#route);
  }

  /** The size of a key's value according to the local state. */
  readonly readBackBytes = (key: string): number => this.#setup.service.valueBytes(key);

  /** True if the next read's reply fits. A small reply can fit while large ones have to wait. */
  #hasCapacityForRead(): boolean {
    return this.#noted(
      this.#clientIsGone || this.#host.hasCapacity() || this.#host.hasCapacity(this.#nextBytes()),
    );
  }

  /** True if a group can start. Write replies are small, and reads are checked separately once their size is known. */
  #hasCapacityToBegin(): boolean {
    return this.#noted(this.#clientIsGone || this.#host.hasCapacity(0));
  }

  /** The size of the value that the next request reads, or Infinity if it is unknown. */
  #nextBytes(): number {
    const { requests, plans } = this.#current();
    const request = requests[this.#next];
    if (request === undefined || plans[this.#next] === 'other') return 0;
    const key = this.#handler.keyOf(request);
    return key === null ? Infinity : this.#setup.service.valueBytes(key);
  }

  #noted(hasCapacity: boolean): boolean {
    if (hasCapacity && !this.#hadCapacity) this.#waitsSinceMs = this.#setup.clock.monotonicMs();
    this.#hadCapacity = hasCapacity;
    return hasCapacity;
  }

  /** True if a group can start because its route is known or the wait for a route has timed out. */
  #findRoute(): boolean {
    if (this.#waitsForRoute) return false;
    const { redirects = null } = this.#handler;
    this.#route = redirects === null ? 'here' : redirects.route();
    if (redirects === null || this.#route !== null) return true;
    const deadlineMs = this.#deadlineMs(this.#queue.oldestMs);
    if (deadlineMs <= this.#setup.clock.monotonicMs()) return true;
    this.#waitsForRoute = true;
    redirects.whenRouted(deadlineMs, () => {
      this.#waitsForRoute = false;
      this.#principal.guard.run(() => this.#host.progressed());
    });
    return false;
  }

  #startGroup(): void {
    const { ops, readsAt, plans } = this.#current();
    if (plans[0] === 'login') this.#login();
    else if (ops.length > 0) this.#write(ops, readsAt);
    else if (this.#answerOthers(readsAt)) this.#startReads();
  }

  #login(): void {
    const { requests, receivedMs } = this.#current();
    const credentials = this.#handler.credentials(requests[0] as Request);
    this.#setup.service.gate.enter(this.#principal, credentials, this.#deadlineMs(receivedMs), (refusal) => {
      if (this.#handler.answerLogin(this.#take(), refusal) === 'go-on') this.#finish();
      else this.#end();
      this.#host.progressed();
    });
  }

  /** Executes the operations of the requests up to `end`, answers those requests, and continues with the reads. */
  #write(ops: readonly WriteOp[], end: number): void {
    this.#writes = ops.length;
    this.#writesEnd = end;
    const deadlineMs = this.#deadlineMs(this.#current().receivedMs);
    this.#setup.service.write(ops, deadlineMs, this.#onWritten, this.#principal);
  }

  // The callbacks are shared by all requests, because a closure per request is a significant part of a small
  // request's cost.

  readonly #onWritten = (outcome: WriteOutcome): void => {
    const end = this.#writesEnd;
    assert(!outcome.ok || outcome.results.length === this.#writes, 'every write has a result of its own');
    if (outcome.ok) this.#served(end);
    if (this.#answerWrites(outcome, end)) this.#startReads();
    this.#host.progressed();
  };

  readonly #onBarrier = (outcome: ReadOutcome): void => {
    // If a large reply was already built in this event-loop iteration, queue this one for a later iteration.
    const { longAnswers } = this.#setup.admission;
    if (!longAnswers.isBusy || !outcome.ok || this.#nextBytes() < longAnswerBytes) this.#onTurn(outcome);
    else
      longAnswers.add(() => {
        this.#principal.guard.run(() => this.#onTurn(outcome));
        return false;
      });
  };

  #onTurn(outcome: ReadOutcome): void {
    this.#answerReads(outcome);
    this.#host.progressed();
  }

  /** Restarts the timeout of the requests after `end`, now that the earlier ones have completed. */
  #served(end: number): void {
    if (end < this.#current().requests.length || !this.#queue.isEmpty)
      this.#waitsSinceMs = this.#setup.clock.monotonicMs();
  }

  /** Answers the writes, and `other` requests between them, up to `end`. Returns false if the connection is closing. */
  #answerWrites(outcome: WriteOutcome, end: number): boolean {
    const { plans } = this.#current();
    for (let write = 0; this.#next < end;) {
      if (plans[this.#next] === 'other') {
        if (!this.#answerOther()) return false;
        continue;
      }
      const result = outcome.ok ? (outcome.refusals?.get(write) ?? outcome.results[write]) : outcome.error;
      write++;
      assert(result !== undefined, 'there is a result for each operation');
      const stampMs = outcome.ok ? outcome.stampMs : 0;
      if (this.#handler.answerWrite(this.#take(), result, stampMs) === 'end') return this.#end();
    }
    return true;
  }

  #answerOthers(end: number): boolean {
    while (this.#next < end) if (!this.#answerOther()) return false;
    return true;
  }

  #answerOther(): boolean {
    const request = this.#take();
    const refusal = this.#handler.needsLogin(request)
      ? this.#setup.service.check(this.#principal, AUTHENTICATED)
      : null;
    const after =
      refusal === null
        ? this.#handler.answerOther(request, this.#route)
        : this.#handler.answerRefused(request, refusal);
    return after === 'go-on' || this.#end();
  }

  #startReads(): void {
    if (this.#next === this.#current().requests.length || this.#clientIsGone) return this.#finish();
    if (!this.#hasCapacityForRead()) {
      this.#readsWait = true;
      return;
    }
    const deadlineMs = this.#deadlineMs(this.#current().receivedMs);
    this.#setup.service.read(this.#principal, deadlineMs, this.#onBarrier, false, this.#plannedKeys);
  }

  readonly #plannedKeys = (): string[] => {
    const { requests, plans } = this.#current();
    return requests.flatMap((request, at) =>
      at >= this.#next && plans[at] === 'read' ? (this.#handler.keyOf(request) ?? []) : [],
    );
  };

  /** Answers reads while there is reply capacity. A few bytes of requests can ask for many large values. */
  #answerReads(outcome: ReadOutcome): void {
    const { requests, plans } = this.#current();
    if (outcome.ok) this.#served(this.#next + 1);
    // A closed connection always reports capacity, so without this check all its replies would be built at
    // once and discarded.
    while (this.#next < requests.length && !this.#clientIsGone && this.#hasCapacityForRead()) {
      if (plans[this.#next] === 'other') {
        if (!this.#answerOther()) return;
        continue;
      }
      const ops = outcome.ok ? this.#escalated(outcome) : NO_OPS;
      if (ops.length > 0) return this.#write(ops, this.#next + ops.length);
      const after = this.#answerRead(this.#take(), outcome);
      if (after === 'end') return void this.#end();
      if (after === 'again') {
        this.#served(--this.#next);
        break;
      }
    }
    this.#startReads();
  }

  /** Returns the operations of the next consecutive reads that turn out to require a write. */
  #escalated(view: ReadView): readonly WriteOp[] {
    const { requests, plans } = this.#current();
    let group: OpGroup | null = null;
    for (let at = this.#next; at < requests.length && plans[at] === 'read'; at++) {
      const op = this.#handler.escalate?.(requests[at] as Request, view) ?? null;
      if (op === null) break;
      group ??= new OpGroup();
      if (!group.add(op, this)) break;
    }
    return group?.ops ?? NO_OPS;
  }

  #answerRead(request: Request, outcome: ReadOutcome): AfterAnswer {
    try {
      return this.#handler.answerRead(request, outcome);
    } catch (error) {
      if (!(error instanceof KvraftError) || error.code === 'STORE_DAMAGED') throw error;
      return this.#handler.answerRead(request, { ok: false, error });
    }
  }

  #take(): Request {
    return this.#current().requests[this.#next++] as Request;
  }

  /** Drops all requests after the last answered one, and stops reading. */
  #end(): false {
    this.#queue.clear();
    this.#host.closeInput();
    this.#finish();
    return false;
  }

  #finish(): void {
    this.#queue.release(this.#current());
    this.#group = null;
  }

  /** The deadline of requests received at `receivedMs`. */
  #deadlineMs(receivedMs: number): number {
    return Math.max(receivedMs, this.#waitsSinceMs) + this.#setup.settings.requestTimeoutMs;
  }

  #current(): RequestGroup<Request> {
    assert(this.#group !== null, 'a group is in progress');
    return this.#group;
  }
}
