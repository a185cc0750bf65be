import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { Durations } from '../../../base/durations.ts';
import { KvraftError } from '../../../common/errors.ts';
import { Pace } from '../../../base/pace.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import type { ReadState } from '../../raft/types.ts';
import type { ReadOutcome, ReadRefusal, Sender } from '../replicator.ts';
import type { AnsweredReads, Traces } from '../traces/traces.ts';

/**
 * The time budget for answering reads in one turn. Hundreds of clients may each have
 * asked for a megabyte, and a leader that answered them all in one turn would miss its heartbeats.
 */
const TURN_MS_MAX = 5;

/**
 * Reads of different clients that arrive within this time have probably waited in their sockets together. It is faster to build all
 * their replies before the first is written, because a write evicts the server's code from the processor's caches.
 */
const CROWDED_MS = 0.1;

interface Waiting {
  /** When the read was added. All times here are on the monotonic clock. */
  readonly sinceMs: number;
  readonly deadlineMs: number;
  readonly done: (outcome: ReadOutcome) => void;
  readonly refusal: ReadRefusal | undefined;
  readonly sender: Sender | undefined;
}

/** Reads that share one read index. */
interface Group {
  readonly context: number;
  /** When the read index was last requested. */
  askedMs: number;
  readonly reads: Waiting[];
}

interface Confirmed extends AnsweredReads {
  readonly index: number;
  readonly stampMs: number;
  readonly reads: Waiting[];
}

/**
 * The linearizable reads in progress. Each is queued, then waits for a read index, then waits for that index
 * to be applied. Reads of one turn share one read index request, which has no side effects and can safely be
 * repeated.
 */
export class Reads {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #traces: Pick<Traces, 'read'> | null;
  #unasked: Waiting[] = [];
  readonly #asked = new Map<number, Group>();
  /** Confirmed groups in order of confirmation. Under one leader, their indexes never decrease. */
  readonly #confirmed = new RingQueue<Confirmed>();
  #nextContext: number;
  readonly #pace = new Pace();
  /** The number of unanswered reads. */
  count = 0;
  #failed = 0;
  /** The last call of `arrivesAlone`. */
  #lastSender: Sender | null = null;
  #lastArrivalMs = -Infinity;
  /** The latencies of the answered reads. */
  readonly durations: Durations = new Durations();

  /** `firstContext` must be random for each start, so that responses to an earlier process match no request. */
  constructor(
    firstContext: number,
    clock: Pick<Clock, 'monotonicMs'>,
    traces: Pick<Traces, 'read'> | null = null,
  ) {
    this.#clock = clock;
    this.#traces = traces;
    this.#nextContext = firstContext;
  }

  /** The number of failed reads. */
  get failed(): number {
    return this.#failed;
  }

  get hasUnasked(): boolean {
    return this.#unasked.length > 0;
  }

  /** Whether a read index request is awaiting the leader's response. */
  get isInFlight(): boolean {
    return this.#asked.size > 0;
  }

  /**
   * Milliseconds until a read index should be requested for the queued reads: 0 for now, or Infinity if the
   * queue is empty.
   */
  askInMs(nowMs: number): number {
    return this.hasUnasked ? this.#pace.waitMs(this.isInFlight, nowMs) : Infinity;
  }

  /** Notes the arrival of a read, and returns true if a batch would probably contain no other. */
  arrivesAlone(sender: Sender, nowMs: number): boolean {
    const isAlone = sender === this.#lastSender || nowMs - this.#lastArrivalMs >= CROWDED_MS;
    this.#lastSender = sender;
    this.#lastArrivalMs = nowMs;
    return isAlone && this.count === 0;
  }

  add(
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    refusal?: ReadRefusal,
    sender?: Sender,
  ): void {
    this.count++;
    this.#unasked.push({ sinceMs: this.#clock.monotonicMs(), deadlineMs, done, refusal, sender });
  }

  /** Groups the queued reads, and returns the context for their read index request. */
  ask(nowMs: number): number {
    assert(this.hasUnasked, 'a group of reads is not empty');
    assert(this.count >= this.#unasked.length, 'each read is answered once');
    this.#pace.began(nowMs, this.#unasked.length);
    const context = this.#nextContext++;
    this.#asked.set(context, { context, askedMs: nowMs, reads: this.#unasked });
    this.#unasked = [];
    return context;
  }

  /** Requeues a group whose read index could not be requested. */
  takeBack(context: number): void {
    const group = this.#asked.get(context);
    if (group === undefined) return;
    this.#asked.delete(context);
    this.#unasked.push(...group.reads);
  }

  /** Marks a request that certainly was not sent as overdue, so that it is repeated. */
  notAsked(context: number): void {
    const group = this.#asked.get(context);
    if (group !== undefined) group.askedMs = -Infinity;
  }

  confirm(state: ReadState, nowMs: number): void {
    const group = this.#asked.get(state.context);
    if (group === undefined) return;
    this.#asked.delete(state.context);
    const { context, askedMs, reads } = group;
    const { index, stampMs } = state;
    this.#confirmed.push({ context, askedMs, confirmedMs: nowMs, index, stampMs, reads });
  }

  /**
   * Answers the reads that are safe now that `appliedIndex` is applied. If the state is ahead of a read's
   * index, the read uses the log time of the last applied entry, `appliedStampMs`. Returns true if the time
   * budget ran out and reads are left for a later turn.
   */
  applied(appliedIndex: number, appliedStampMs: number): boolean {
    let endMs: number | null = null;
    let answered = 0;
    for (let next = this.#confirmed.peek(); next !== undefined; next = this.#confirmed.peek()) {
      if (next.index > appliedIndex) return false;
      this.#confirmed.shift();
      const outcome = { ok: true, stampMs: Math.max(next.stampMs, appliedStampMs) } as const;
      const nowMs = this.#clock.monotonicMs();
      endMs ??= nowMs + TURN_MS_MAX;
      for (const [at, read] of next.reads.entries()) {
        if (answered > 0 && this.#clock.monotonicMs() >= endMs) {
          this.#confirmed.unshift({ ...next, reads: next.reads.slice(at) });
          return true;
        }
        answered++;
        this.count--;
        this.durations.add(nowMs - read.sinceMs);
        const error = read.refusal?.() ?? null;
        read.done(error === null ? outcome : { ok: false, error });
        this.#traces?.read(read.sinceMs, next, nowMs, read.sender);
      }
    }
    return false;
  }

  /**
   * Returns the contexts of requests made before `beforeMs`, which must be repeated because their responses
   * may be lost. The context is reused: a late response to the first request is just as valid, and under load
   * all responses may be late.
   */
  askedBefore(beforeMs: number, nowMs: number): number[] {
    const late = [...this.#asked.values()].filter(({ askedMs }) => askedMs < beforeMs);
    for (const group of late) group.askedMs = nowMs;
    return late.map(({ context }) => context);
  }

  /**
   * Requeues all reads after a leader change. That includes confirmed reads, because their index may be
   * beyond the new leader's log and would block the reads behind them.
   */
  takeBackAll(): void {
    for (const context of this.#asked.keys()) this.takeBack(context);
    for (let next = this.#confirmed.shift(); next !== undefined; next = this.#confirmed.shift()) {
      this.#unasked.push(...next.reads);
    }
  }

  expire(nowMs: number): void {
    const expiring = (what: string) =>
      this.#failing(
        ({ deadlineMs }) => deadlineMs <= nowMs,
        () => new KvraftError('TIMEOUT', `${what} within the request timeout`, { retryable: true }),
      );
    const keep = expiring('a majority of the servers did not confirm the read');
    // The callback of a failed read can queue another one.
    const kept = keep(this.#unasked.splice(0));
    this.#unasked = kept.concat(this.#unasked);
    for (const [context, group] of this.#asked) {
      const reads = keep(group.reads);
      if (reads.length === 0) this.#asked.delete(context);
      else this.#asked.set(context, { ...group, reads });
    }
    this.#replaceConfirmed(expiring('this server did not catch up with the others'));
  }

  /** Fails the confirmed reads added before `beforeMs` that are still waiting for their index to be applied. */
  failUnapplied(beforeMs: number, error: KvraftError): void {
    this.#replaceConfirmed(
      this.#failing(
        ({ sinceMs }) => sinceMs < beforeMs,
        () => error,
      ),
    );
  }

  failAll(error: KvraftError): void {
    const fail = this.#failing(
      () => true,
      () => error,
    );
    this.#unasked = fail(this.#unasked);
    for (const group of this.#asked.values()) fail(group.reads);
    this.#asked.clear();
    this.#replaceConfirmed(fail);
  }

  /** Returns a filter that fails the reads matching `isOver` and returns the rest. */
  #failing(
    isOver: (read: Waiting) => boolean,
    errorOf: () => KvraftError,
  ): (reads: readonly Waiting[]) => Waiting[] {
    return (reads) =>
      reads.filter((read) => {
        if (!isOver(read)) return true;
        this.#failed++;
        this.count--;
        read.done({ ok: false, error: errorOf() });
        return false;
      });
  }

  #replaceConfirmed(keep: (reads: readonly Waiting[]) => Waiting[]): void {
    for (let count = this.#confirmed.length; count > 0; count--) {
      const confirmed = this.#confirmed.shift();
      assert(confirmed !== undefined, 'the queue holds as many groups as its length says');
      const reads = keep(confirmed.reads);
      if (reads.length > 0) this.#confirmed.push({ ...confirmed, reads });
    }
  }
}
