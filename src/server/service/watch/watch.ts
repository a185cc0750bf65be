import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { KeyRange } from '../../../api/access-change.ts';
import type { ReadOutcome } from '../../../replication/replica/replicator.ts';
import type { Principal } from '../access/principal.ts';
import type { AccessRequest } from '../requests.ts';
import type { Watcher, WatchHub } from './hub.ts';
import type { Cursor, Page, PageReader } from './pages.ts';
import { prefixesOf } from './prefix-index.ts';
import { ALL_KEYS, ReadScope } from './read-scope.ts';

/** After this time without a quorum, a watch that needs a read barrier fails with a retryable error. */
const BARRIER_TIMEOUT_MS = 5_000;

/** The service's policy and read barrier. */
export interface WatchPolicy {
  check(principal: Principal, request: AccessRequest): KvraftError | null;
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
}

export interface WatchRequest {
  readonly principal: Principal;
  /** Each counts as one watch toward the limit. */
  readonly ranges: readonly KeyRange[];
  /** The version of the first change; 0: the next change that this server applies. */
  readonly from: number;
  /** The number of the read scope, from a client that resumes. */
  readonly scope?: number | undefined;
  /** The protocol continues a watch that was admitted before, so it is neither audited nor counted against a rate quota again. */
  readonly isResumed?: boolean;
  /** The `since` of the watch that this one continues. */
  readonly since?: number | undefined;
  /** Requires permission to read all keys of the ranges, and decides without a read barrier. Otherwise unreadable keys are left out. */
  readonly needsFullAccess?: boolean;
  readonly withPrevious?: boolean;
  /** Starts with the whole transaction that contains `from`, which can be any future version. Needs `withPrevious`. */
  readonly byTransaction?: boolean;
  readonly wantsProgress: boolean;
}

/** The protocol's side of a watch. No method is called inside `open` or `resume`, except `waiting`. */
export interface WatchSink<P extends Page> {
  readonly read: PageReader<P>;
  /** Whether the client can take a page now. If not, `blocked` is called, and the watch pauses until `resume`. */
  hasCapacity(): boolean;
  blocked(): void;
  /** Delivers a page, and pauses the watch until `resume`. An empty page is a progress notification. */
  deliver(page: P): void;
  /** Reports the error that closed the watch. */
  fail(error: KvraftError): void;
  /** Called when the watch starts waiting for changes again, at which point its `progress` may be known. */
  waiting?(): void;
}

/** One watch of any protocol. It pulls a page from the history when its client has capacity, so a slow client costs no memory. */
export class Watch<P extends Page = Page> implements Watcher, Cursor {
  readonly hub: WatchHub;
  readonly ranges: readonly KeyRange[];
  readonly prefixes: readonly string[];
  readonly scope: ReadScope;
  readonly withPrevious: boolean;
  /** The version that the client asked to start from. */
  readonly start: number;
  readonly since: number;
  next: number;
  resumeFrom: number;
  isAdmitted: boolean;
  readonly #policy: WatchPolicy;
  readonly #clock: Clock;
  readonly #request: WatchRequest;
  readonly #sink: WatchSink<P>;
  #isClosed = false;
  /** True until a watch by transaction has found the first change of the transaction at its start. */
  #isSeeking: boolean;

  constructor(hub: WatchHub, policy: WatchPolicy, clock: Clock, request: WatchRequest, sink: WatchSink<P>) {
    const { principal, ranges, from, needsFullAccess = false } = request;
    this.hub = hub;
    this.#policy = policy;
    this.#clock = clock;
    this.#request = request;
    this.#sink = sink;
    this.ranges = ranges;
    this.prefixes = ranges.flatMap(prefixesOf);
    this.scope = new ReadScope(principal, ranges, needsFullAccess ? ALL_KEYS : request.scope);
    this.withPrevious = request.withPrevious ?? false;
    this.start = from === 0 ? hub.machine.version + 1 : from;
    this.since = request.since ?? hub.machine.version;
    this.next = this.start;
    this.#isSeeking = request.byTransaction ?? false;
    this.resumeFrom = request.wantsProgress ? this.start : Infinity;
    this.isAdmitted = request.isResumed ?? false;
  }

  /** The version up to which the client has received everything; null while pages are pending, or before the start of the watch. */
  get progress(): number | null {
    return this.hub.isIdle(this) && !this.#isAhead ? this.hub.machine.version : null;
  }

  /** Starts the watch. Returns an error if it can be refused without a read barrier. */
  open(): KvraftError | null {
    const { needsFullAccess = false, byTransaction = false } = this.#request;
    const overloaded = this.hub.reserve(this.#request.principal, this.ranges.length);
    if (overloaded !== null) return overloaded;
    const canDecide = !this.isAdmitted && (needsFullAccess || this.scope.allowsAny);
    const refusal = (canDecide ? this.#admit() : null) ?? (byTransaction ? this.#seekTransaction() : null);
    if (refusal !== null) this.close();
    else if (!needsFullAccess && (this.scope.needsBarrier || this.scope.refusal() !== null)) this.#recheck();
    else this.resume();
    // Either this server lags, or the version is from another cluster, and the client would miss the changes below it.
    if (refusal === null && !byTransaction && this.#isAhead)
      this.#afterBarrier(() => this.#isAhead && this.#fail(ahead(this.start, this.hub.machine.version)));
    return refusal;
  }

  resume(): void {
    if (this.#isClosed) return;
    this.hub.add(this);
    this.#sink.waiting?.();
  }

  /** Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.hub.remove(this);
    this.hub.release(this.#request.principal, this.ranges.length);
  }

  covers(key: string): boolean {
    for (const { start, end } of this.ranges) if (key >= start && (end === null || key < end)) return true;
    return false;
  }

  run(): void {
    try {
      this.#run();
    } catch (error) {
      this.close();
      this.#request.principal.guard.fail(error);
    }
  }

  #run(): void {
    if (!this.#sink.hasCapacity()) return this.#sink.blocked();
    if (this.scope.refusal() !== null) return this.#recheck();
    // A watch that the hub has moved to its start or beyond has missed nothing.
    this.#isSeeking &&= this.next < this.start;
    const refusal = this.#isSeeking ? this.#seekTransaction() : null;
    if (refusal !== null) return this.#fail(refusal);
    const page = this.#sink.read(this);
    if (page === 'compacted') return this.#fail(compacted(this.next));
    if (page instanceof KvraftError) return this.#fail(page);
    const { next, isEmpty, isOpen = false } = page;
    this.next = next;
    if (isEmpty && (isOpen || next <= this.resumeFrom || this.resumeFrom >= this.hub.progressThreshold))
      return this.resume();
    if (this.#request.wantsProgress) this.resumeFrom = next;
    this.#sink.deliver(page);
  }

  get #isAhead(): boolean {
    return this.start > this.hub.machine.version + 1;
  }

  /** Moves to the first change of the transaction at `start`. Until that is applied, the watch waits at the end and seeks again. */
  #seekTransaction(): KvraftError | null {
    const { machine } = this.hub;
    const first = machine.revisions.firstChangeOf(this.ranges, this.start);
    if (first === 'compacted') return compacted(this.start);
    this.#isSeeking = first === 'future';
    this.next = first === 'future' ? machine.version + 1 : first;
    return null;
  }

  /**
   * Runs the access policy once for the watch: checks the permission, counts the rate quota and writes the audit log.
   */
  #admit(): KvraftError | null {
    if (this.isAdmitted) return null;
    const refusal = this.#check({ isPartial: this.#request.needsFullAccess !== true });
    this.isAdmitted = refusal === null;
    return refusal;
  }

  #check(options: { readonly isPartial: boolean } | { readonly isStep: true }): KvraftError | null {
    for (const range of this.ranges) {
      const refusal = this.#policy.check(this.#request.principal, {
        type: 'range',
        action: 'watch',
        range,
        ...options,
      });
      if (refusal !== null) return refusal;
    }
    return null;
  }

  /**
   * Continues or ends the watch according to the current permissions, which a lagging server may not have applied yet.
   */
  #recheck(): void {
    const decide = (): void => {
      const refusal = this.scope.refusal() ?? this.#admit();
      if (refusal === null) return this.resume();
      // Records the denial in the audit log.
      if (refusal.code === 'PERMISSION_DENIED' || refusal.code === 'UNAUTHENTICATED')
        this.#check({ isStep: true });
      this.#fail(refusal);
    };
    if (this.#request.needsFullAccess === true) decide();
    else this.#afterBarrier(decide);
  }

  #afterBarrier(done: () => unknown): void {
    this.#policy.readBarrier(this.#clock.monotonicMs() + BARRIER_TIMEOUT_MS, (outcome) => {
      if (this.#isClosed) return;
      this.#request.principal.guard.run(outcome.ok ? done : () => this.#fail(outcome.error));
    });
  }

  #fail(error: KvraftError): void {
    this.close();
    this.#sink.fail(error);
  }
}

const compacted = (from: number): KvraftError =>
  new KvraftError(
    'COMPACTED',
    `version ${from} has been compacted: read the keys again, and watch from there`,
  );

const ahead = (from: number, version: number): KvraftError =>
  new KvraftError(
    'COMPACTED',
    `version ${from} is above the cluster's version ${version}, perhaps because of a restore: read the keys again, and watch from there`,
  );
