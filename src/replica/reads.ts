import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { Durations } from '../base/durations.ts';
import { KvraftError } from '../base/errors.ts';
import { Pace } from '../base/pace.ts';
import { RingQueue } from '../base/ring-queue.ts';
import type { ReadState } from '../raft/types.ts';
import type { ReadOutcome, ReadRefusal } from './replicator.ts';
import type { AnsweredReads, Traces } from './traces/traces.ts';

/**
 * To answer reads takes so many milliseconds of a turn at most, or as long as a few of them: hundreds of clients may have asked for a
 * megabyte each, and a leader that answered them all in one turn would miss its heartbeats.
 */
const TURN_MS_MAX = 5;
const READS_BETWEEN_LOOKS = 8;

interface Waiting {
  /** When it was added, on the monotonic clock, as all times here. */
  readonly sinceMs: number;
  readonly deadlineMs: number;
  readonly done: (outcome: ReadOutcome) => void;
  readonly refusal: ReadRefusal | undefined;
}

/** Reads that share one read index. */
interface Group {
  readonly context: number;
  /** When the question was put last. */
  askedMs: number;
  readonly reads: Waiting[];
}

interface Confirmed extends AnsweredReads {
  readonly index: number;
  readonly stampMs: number;
  readonly reads: Waiting[];
}

/**
 * Linearizable reads on their way: waiting to be asked for, asked for, confirmed but not applied yet. Reads of one
 * turn are asked for together. A read may be asked for any number of times: it has no effect.
 */
export class Reads {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #traces: Pick<Traces, 'read'> | null;
  #unasked: Waiting[] = [];
  readonly #asked = new Map<number, Group>();
  /** In the order of confirmation, in which indexes never fall under one leader. */
  readonly #confirmed = new RingQueue<Confirmed>();
  #nextContext: number;
  readonly #pace = new Pace();
  /** Of all that have no answer yet. */
  count = 0;
  #failed = 0;
  /** How long those took that were answered. */
  readonly durations: Durations = new Durations();

  /** `firstContext` is drawn at random at every start, so that an answer to an earlier life fits nothing. */
  constructor(
    firstContext: number,
    clock: Pick<Clock, 'monotonicMs'>,
    traces: Pick<Traces, 'read'> | null = null,
  ) {
    this.#clock = clock;
    this.#traces = traces;
    this.#nextContext = firstContext;
  }

  /** How many have failed. */
  get failed(): number {
    return this.#failed;
  }

  get hasUnasked(): boolean {
    return this.#unasked.length > 0;
  }

  /** Whether the leader was asked and has not answered yet. */
  get isInFlight(): boolean {
    return this.#asked.size > 0;
  }

  /** Milliseconds until the reads that wait are to be asked for, 0: now; Infinity when none waits. */
  askInMs(nowMs: number): number {
    return this.hasUnasked ? this.#pace.waitMs(this.isInFlight, nowMs) : Infinity;
  }

  add(deadlineMs: number, done: (outcome: ReadOutcome) => void, refusal?: ReadRefusal): void {
    this.count++;
    this.#unasked.push({ sinceMs: this.#clock.monotonicMs(), deadlineMs, done, refusal });
  }

  /** Makes the reads that wait one group and returns the context to ask with. */
  ask(nowMs: number): number {
    assert(this.hasUnasked, 'a group of reads is not empty');
    this.#pace.began(nowMs);
    const context = this.#nextContext++;
    this.#asked.set(context, { context, askedMs: nowMs, reads: this.#unasked });
    this.#unasked = [];
    return context;
  }

  /** The question could not be put: the group waits again. */
  takeBack(context: number): void {
    const group = this.#asked.get(context);
    if (group === undefined) return;
    this.#asked.delete(context);
    this.#unasked.push(...group.reads);
  }

  /** The question surely did not go out: it counts as late. */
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
   * Calls back every read that is safe now that `appliedIndex` is applied, whose entry has the given stamp. A state
   * that holds later entries than the read asked for is as of the last one's log time. Returns whether others are left for a later turn.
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
        if (answered > 0 && answered % READS_BETWEEN_LOOKS === 0 && this.#clock.monotonicMs() >= endMs) {
          this.#confirmed.unshift({ ...next, reads: next.reads.slice(at) });
          return true;
        }
        answered++;
        this.count--;
        this.durations.add(nowMs - read.sinceMs);
        const error = read.refusal?.() ?? null;
        read.done(error === null ? outcome : { ok: false, error });
        this.#traces?.read(read.sinceMs, next, nowMs);
      }
    }
    return false;
  }

  /**
   * The contexts of questions that were put before `beforeMs`: their answers may be lost, so they are to be put again. A late answer to
   * the first time is as good, and under load all of them may be late.
   */
  askedBefore(beforeMs: number, nowMs: number): number[] {
    const late = [...this.#asked.values()].filter(({ askedMs }) => askedMs < beforeMs);
    for (const group of late) group.askedMs = nowMs;
    return late.map(({ context }) => context);
  }

  /**
   * The leader changed: all are asked for anew. Confirmed ones, too, as their index may lie above what the new
   * leader's log has, and would hold up the reads behind them.
   */
  takeBackAll(): void {
    for (const context of this.#asked.keys()) this.takeBack(context);
    for (let next = this.#confirmed.shift(); next !== undefined; next = this.#confirmed.shift()) {
      this.#unasked.push(...next.reads);
    }
  }

  expire(nowMs: number): void {
    const message = 'no majority confirmed the read within the request timeout';
    const keep = this.#failing(
      ({ deadlineMs }) => deadlineMs <= nowMs,
      () => new KvraftError('TIMEOUT', message, { retryable: true }),
    );
    this.#unasked = keep(this.#unasked);
    for (const [context, group] of this.#asked) {
      const reads = keep(group.reads);
      if (reads.length === 0) this.#asked.delete(context);
      else this.#asked.set(context, { ...group, reads });
    }
    this.#replaceConfirmed(keep);
  }

  /** Fails those added before `beforeMs` that only wait until their index is applied here. */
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

  /** Fails those reads that are over, and gives back the others. */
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
      assert(confirmed !== undefined, 'the queue has as many as it counted');
      const reads = keep(confirmed.reads);
      if (reads.length > 0) this.#confirmed.push({ ...confirmed, reads });
    }
  }
}
