import type { HistoryHeader } from './history.ts';
import { Bitset } from './bitset.ts';
import { ConfigurationSet } from './configurations.ts';
import { EventList, LinkedList, type Interval } from './linked-list.ts';
import { Symmetry } from './symmetry.ts';
import { isOptional, type Candidate, type Guide, type Model, type PreparedModel } from './models/model.ts';

/** The result after some steps. `open` means that the search has not finished. */
export type SearchVerdict = 'ok' | 'illegal' | 'open';

/** The classes of candidates, in the order in which they are tried in each configuration. */
type Phase = 'observers' | 'others' | 'optional';

/** The estimated memory for one state and its ID in a map. */
const STATE_BYTES = 200;

interface Frame<State> {
  readonly i: number;
  readonly before: State;
  readonly phase: Phase;
  /** True if backtracking need not try any alternative to this operation. */
  readonly isForced: boolean;
}

/**
 * Searches for a legal order of the operations on one object, using the algorithm of Wing and Gong ("Testing
 * and Verifying Concurrent Objects", 1993) as improved by Lowe ("Testing for linearizability", 2017). It is a
 * depth-first search over a linked list of calls and returns that places one operation at a time, backtracks,
 * and remembers visited configurations. Differences from the papers: observers are placed immediately and
 * without alternatives, optional operations are tried last, only one of several equivalent operations is
 * tried, and a guide prunes hopeless branches. The search runs in slices and uses no clock.
 */
export class Search<State> {
  readonly #model: PreparedModel<State>;
  readonly #guide: Guide<State>;
  readonly #symmetry: Symmetry;
  /** The indexes of the mandatory and the optional candidates, each in order of call. */
  readonly #mandatory: readonly number[];
  readonly #optional: readonly number[];
  readonly #candidates: readonly Interval[];
  readonly #events: EventList;
  readonly #optionalList: LinkedList;
  readonly #rank: Int32Array;
  readonly #placed: Bitset;
  readonly #optionalPlaced: Bitset;
  readonly #seen: ConfigurationSet;
  readonly #stateIds = new Map<number | string, number>();
  readonly #stack: Frame<State>[] = [];
  #state: State;
  #unplaced: number;
  #phase: Phase = 'observers';
  #cursor: number;
  #isExhausted = false;
  #stepsTaken = 0;

  /** `isContradictory` means that the caller already knows that there is no legal order. */
  constructor(model: PreparedModel<State>, candidates: readonly Interval[], isContradictory = false) {
    this.#model = model;
    this.#guide = model.guide();
    this.#symmetry = new Symmetry(candidates, (i) => model.effectOf(i));
    this.#candidates = candidates;
    const order = candidates.map((_, i) => i).sort((a, b) => this.#callMs(a) - this.#callMs(b) || a - b);
    this.#mandatory = order.filter((i) => !isOptional(candidates[i] as Interval));
    this.#optional = order.filter((i) => isOptional(candidates[i] as Interval));
    this.#rank = new Int32Array(candidates.length);
    for (const [rank, i] of this.#mandatory.entries()) this.#rank[i] = rank;
    for (const [rank, i] of this.#optional.entries()) this.#rank[i] = rank;
    this.#events = new EventList(this.#mandatory.map((i) => candidates[i] as Interval));
    this.#optionalList = new LinkedList(this.#optional.length);
    this.#placed = new Bitset(this.#mandatory.length);
    this.#optionalPlaced = new Bitset(this.#optional.length);
    this.#seen = new ConfigurationSet(this.#placed.encodedLengthMax + this.#optionalPlaced.encodedLengthMax);
    this.#state = model.initial;
    this.#unplaced = this.#mandatory.length;
    this.#cursor = this.#events.first();
    this.#isExhausted = isContradictory || this.#guide.isHopeless(model.initial);
  }

  get stepsTaken(): number {
    return this.#stepsTaken;
  }

  /** The approximate size of the data that grows during the search, in bytes. */
  get bytes(): number {
    return this.#seen.bytes + this.#stateIds.size * STATE_BYTES;
  }

  /** The candidates placed so far, in order. Once the verdict is `ok`, this includes every mandatory one. */
  get order(): number[] {
    return this.#stack.map(({ i }) => i);
  }

  /** Continues the search for at most `steps` steps. */
  run(steps: number): SearchVerdict {
    for (let left = steps; left > 0;) {
      if (this.#isExhausted) return 'illegal';
      if (this.#unplaced === 0) return 'ok';
      const weight = this.#model.weightOf?.(this.#state) ?? 1;
      this.#stepsTaken += weight;
      left -= weight;
      if (this.#phase === 'optional') this.#tryOptional();
      else this.#tryMandatory();
    }
    if (this.#isExhausted) return 'illegal';
    return this.#unplaced === 0 ? 'ok' : 'open';
  }

  #tryMandatory(): void {
    if (!this.#events.isCall(this.#cursor)) {
      // The next operation must precede this return, so there are no candidates beyond it.
      if (this.#phase === 'observers') this.#enter('others', this.#events.first());
      else this.#enter('optional', this.#optionalList.first());
      return;
    }
    const i = this.#mandatory[this.#events.operationOf(this.#cursor)] as number;
    if ((this.#phase === 'others' || this.#model.isObserver(i)) && this.#tryToPlace(i)) return;
    this.#cursor = this.#events.next(this.#cursor);
  }

  #tryOptional(): void {
    const i = this.#cursor === 0 ? undefined : this.#optional[this.#cursor - 1];
    if (i === undefined || this.#callMs(i) > this.#deadlineMs()) {
      this.#backtrack();
      return;
    }
    if (this.#guide.isUseful(i, this.#state) && this.#tryToPlace(i)) return;
    this.#cursor = this.#optionalList.next(this.#cursor);
  }

  /** The time by which the next operation must take effect: the earliest return of an unplaced one. */
  readonly #deadlineMs = (): number => {
    let element = this.#events.first();
    while (this.#events.isCall(element)) element = this.#events.next(element);
    const i = this.#mandatory[this.#events.operationOf(element)] as number;
    return (this.#candidates[i] as Interval).returnMs;
  };

  #tryToPlace(i: number): boolean {
    if (this.#symmetry.isNeedless(i, this.#deadlineMs)) return false;
    const state = this.#model.step(this.#state, i);
    if (state === undefined) return false;
    const isForced = state === this.#state && this.#model.isObserver(i);
    if (this.#phase === 'observers' && !isForced) return false;
    if (this.#phase === 'optional' && state === this.#state) return false;
    this.#place(i);
    this.#guide.take(i);
    if (this.#guide.isHopeless(state) || (!isForced && !this.#isNew(state))) {
      this.#guide.untake(i);
      this.#unplace(i);
      return false;
    }
    this.#stack.push({ i, before: this.#state, phase: this.#phase, isForced });
    this.#state = state;
    this.#enter('observers', this.#events.first());
    return true;
  }

  #backtrack(): void {
    for (;;) {
      const frame = this.#stack.pop();
      if (frame === undefined) {
        this.#isExhausted = true;
        return;
      }
      this.#guide.untake(frame.i);
      this.#unplace(frame.i);
      this.#state = frame.before;
      if (frame.isForced) continue;
      const rank = this.#rank[frame.i] as number;
      if (frame.phase === 'optional') this.#enter('optional', this.#optionalList.next(rank + 1));
      else this.#enter(frame.phase, this.#events.next(this.#events.callOf(rank)));
      return;
    }
  }

  #place(i: number): void {
    this.#symmetry.take(i);
    const rank = this.#rank[i] as number;
    if (isOptional(this.#candidates[i] as Interval)) {
      this.#optionalList.lift(rank + 1);
      this.#optionalPlaced.add(rank);
    } else {
      this.#events.lift(rank);
      this.#placed.add(rank);
      this.#unplaced--;
    }
  }

  #unplace(i: number): void {
    this.#symmetry.untake(i);
    const rank = this.#rank[i] as number;
    if (isOptional(this.#candidates[i] as Interval)) {
      this.#optionalList.restore(rank + 1);
      this.#optionalPlaced.remove(rank);
    } else {
      this.#events.restore(rank);
      this.#placed.remove(rank);
      this.#unplaced++;
    }
  }

  #isNew(state: State): boolean {
    const key = this.#guide.keyOf(state);
    let id = this.#stateIds.get(key);
    if (id === undefined) {
      id = this.#stateIds.size;
      this.#stateIds.set(key, id);
    }
    return this.#seen.add(this.#placed, this.#optionalPlaced, id);
  }

  #enter(phase: Phase, cursor: number): void {
    this.#phase = phase;
    this.#cursor = cursor;
  }

  #callMs(i: number): number {
    return (this.#candidates[i] as Interval).callMs;
  }
}

/** Narrows the intervals of one key's operations and starts a search over them. */
export function openSearch(
  model: Model,
  candidates: readonly Candidate[],
  header: HistoryHeader,
): Search<unknown> {
  const narrowed = model.narrow(candidates);
  const usable = narrowed ?? candidates;
  return new Search(model.prepare(usable, header), usable, narrowed === undefined);
}
