import type { HistoryHeader, ModelName, Operation } from '../history.ts';
import type { Interval } from '../linked-list.ts';

/**
 * An operation with the interval in which it can take effect, which may be narrower than call to return. If
 * the operation may never have taken effect, the interval ends at Infinity.
 */
export interface Candidate extends Interval {
  readonly operation: Operation;
  /** The operation's index in the history. */
  readonly index: number;
}

/** Whether the operation may be omitted, because nothing shows that it took effect. */
export function isOptional(candidate: Interval): boolean {
  return candidate.returnMs === Infinity;
}

/** A sequential specification: how an object responds to operations that run one at a time. */
export interface Model {
  readonly name: ModelName;
  /**
   * Narrows the intervals of one key's candidates as far as is cheap, without changing the set of legal
   * orders. An optional candidate whose effect was observed becomes mandatory. Returns undefined if no legal
   * order can exist.
   */
  narrow(candidates: readonly Candidate[]): readonly Candidate[] | undefined;
  /** Specializes the model for one key's operations, which are then identified by their index in `candidates`. */
  prepare(candidates: readonly Candidate[], header: HistoryHeader): PreparedModel<unknown>;
}

export interface PreparedModel<State> {
  readonly initial: State;
  /**
   * Returns the state after the operation, or undefined if its result is impossible in this state. An
   * observer that adds no information returns the same state object.
   */
  step(state: State, i: number): State | undefined;
  /**
   * Whether the operation, given its result, never changes the state. If such a step is possible and adds no
   * information, the search takes it at once and tries no alternative: in any legal order with the current
   * prefix, the observer can be moved up to this point.
   */
  isObserver(i: number): boolean;
  /**
   * Returns an ID that is equal for non-observers with the same effect on every state, or undefined if the
   * operation is unique.
   */
  effectOf(i: number): number | string | undefined;
  /** The approximate cost of a step from this state, in plain steps. Default: 1. */
  weightOf?(state: State): number;
  /** Creates a guide that tracks the remaining operations, initially all of them. */
  guide(): Guide<State>;
  /** Describes the state on one readable line. */
  describe(state: State): string;
  /** Explains why `step` rejects the operation in this state. */
  whyNot(state: State, i: number): string;
}

/**
 * Looks ahead to prune the search. A guide may rule out only impossible or redundant branches, so it never
 * changes a verdict.
 */
export interface Guide<State> {
  /** Records that the operation was linearized. */
  take(i: number): void;
  /** Undoes the most recent `take`. */
  untake(i: number): void;
  /** Returns a key that differs for any two states that the remaining operations can distinguish. */
  keyOf(state: State): number | string;
  /** Returns true only if the remaining operations have no legal order from this state. */
  isHopeless(state: State): boolean;
  /**
   * Returns false only if every legal order from this state that starts with this optional operation stays
   * legal without it. Called before `take`.
   */
  isUseful(i: number, state: State): boolean;
}
