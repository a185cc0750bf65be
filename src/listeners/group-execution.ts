import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { longAnswerBytes, type Admission } from './admission.ts';
import type { Principal } from '../service/access/principal.ts';
import {
  AUTHENTICATED,
  type KvService,
  type ReadOutcome,
  type ReadView,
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
  /** A request is answered with an error when it has waited for so long. */
  readonly requestTimeoutMs: number;
}

/** What the connection does for the execution of its requests. */
export interface GroupExecutionHost {
  /** Whether a reply of so many bytes may be made now; without a number, of any length. */
  hasCapacity(replyBytes?: number): boolean;
  /** Requests were answered in a callback of the service: the replies are to be sent, and `run` called. */
  progressed(): void;
  /** Nothing more is taken from the client. */
  closeInput(): void;
}

/**
 * Executes the requests of one connection group by group, one at a time: the order of their effects and of their
 * replies is the order in which they came.
 */
export class GroupExecution<Request> implements Planner<Request> {
  readonly #setup: GroupExecutionSetup;
  readonly #queue: RequestQueue<Request>;
  readonly #handler: RequestHandler<Request>;
  readonly #host: GroupExecutionHost;
  readonly #principal: Principal;
  #group: RequestGroup<Request> | null = null;
  /** Of the group. */
  #route: TextRoute | null = null;
  #waitsForRoute = false;
  /** How many operations are under way, and up to which request they are. */
  #writes = 0;
  #writesEnd = 0;
  /** The first request of the group that is not answered. */
  #next = 0;
  /** Reads of the group wait for room. */
  #readsWait = false;
  #hadCapacity = true;
  /**
   * Since when nothing but the cluster keeps what waits here: a request's timeout counts neither while its own client does not
   * read, nor while those before it are served.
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

  /** Everything that was received is answered. */
  get isIdle(): boolean {
    return this.#group === null && this.#queue.isEmpty;
  }

  /** What waited for room can go on: `run` is to be called. */
  get hasCapacityAgain(): boolean {
    return !this.#hadCapacity && (this.#readsWait ? this.#hasCapacityForRead() : this.#hasCapacityToBegin());
  }

  /** Nobody hears the replies: writes that were received are still executed, reads are not. */
  abandon(): void {
    this.#clientIsGone = true;
  }

  /** Goes on with what waits, if nothing is under way. */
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

  /** As far as that is known. */
  readonly readBackBytes = (key: string): number => this.#setup.service.valueBytes(key);

  /** For the answer to the next read: a short one may be made where long ones have to wait. */
  #hasCapacityForRead(): boolean {
    return this.#noted(
      this.#clientIsGone || this.#host.hasCapacity() || this.#host.hasCapacity(this.#nextBytes()),
    );
  }

  /** For writes, whose answers are short, and to find out what reads ask for. */
  #hasCapacityToBegin(): boolean {
    return this.#noted(this.#clientIsGone || this.#host.hasCapacity(0));
  }

  /** Of the value that the next request asks for; more where that is not known. */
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

  /** Whether a group can be taken now: where it is to be executed is known, or has not become known in time. */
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

  /** Executes the operations of the requests up to `end`, answers these, and goes on with the reads. */
  #write(ops: readonly WriteOp[], end: number): void {
    this.#writes = ops.length;
    this.#writesEnd = end;
    const deadlineMs = this.#deadlineMs(this.#current().receivedMs);
    this.#setup.service.write(ops, deadlineMs, this.#onWritten, this.#principal);
  }

  // One callback each for all requests: to make one for every request is a good part of what a short one costs.

  readonly #onWritten = (outcome: WriteOutcome): void => {
    const end = this.#writesEnd;
    assert(!outcome.ok || outcome.results.length === this.#writes, 'every write has a result of its own');
    if (outcome.ok) this.#served(end);
    if (this.#answerWrites(outcome, end)) this.#startReads();
    this.#host.progressed();
  };

  readonly #onBarrier = (outcome: ReadOutcome): void => {
    // If others have had a long answer in this turn, whoever wants one waits for his own.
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

  /** The cluster has served the requests up to `end`: what waits behind them waits for the cluster alone from now on. */
  #served(end: number): void {
    if (end < this.#current().requests.length || !this.#queue.isEmpty)
      this.#waitsSinceMs = this.#setup.clock.monotonicMs();
  }

  /** The requests up to `end`: writes, and others among them. Returns whether the connection goes on. */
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
    this.#setup.service.read(this.#principal, this.#deadlineMs(this.#current().receivedMs), this.#onBarrier);
  }

  /** As far as there is room: values may be large, and what a few bytes ask for may be many of them. */
  #answerReads(outcome: ReadOutcome): void {
    const { requests, plans } = this.#current();
    if (outcome.ok) this.#served(this.#next + 1);
    // Who is gone always has room: all that he asked for would be put together in one go, for nobody.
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

  /** The operations of the next reads that turn out to be none, in a row. */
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

  /** What the client sent after the request that was answered last is dropped. */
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

  /** Of requests that were received at `receivedMs`. */
  #deadlineMs(receivedMs: number): number {
    return Math.max(receivedMs, this.#waitsSinceMs) + this.#setup.requestTimeoutMs;
  }

  #current(): RequestGroup<Request> {
    assert(this.#group !== null, 'a group is under way');
    return this.#group;
  }
}
