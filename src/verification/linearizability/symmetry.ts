import { LinkedList, type Interval } from './linked-list.ts';
import { isOptional } from './models/model.ts';

/** Equivalent operations, in order of call. The linked lists hold only the unplaced ones. */
interface Twins {
  readonly mandatory: readonly number[];
  readonly mandatoryList: LinkedList;
  readonly optional: readonly number[];
  readonly optionalList: LinkedList;
}

/**
 * Symmetry reduction. If several equivalent operations could come next, only the one that returns first needs
 * to be tried: in any legal order that starts with another, the two can be swapped.
 */
export class Symmetry {
  readonly #candidates: readonly Interval[];
  /** Each candidate's group of equivalent operations, if it has one. */
  readonly #twins: (Twins | undefined)[];
  /** Each candidate's 1-based position in its group's list. */
  readonly #position: Int32Array;

  /** `effectOf` returns equal IDs for equivalent candidates, and undefined for unique ones. */
  constructor(candidates: readonly Interval[], effectOf: (i: number) => string | number | undefined) {
    this.#candidates = candidates;
    this.#twins = new Array<Twins | undefined>(candidates.length).fill(undefined);
    this.#position = new Int32Array(candidates.length);
    const classes = new Map<string | number, number[]>();
    for (const i of candidates.keys()) {
      const effect = effectOf(i);
      if (effect === undefined) continue;
      const members = classes.get(effect);
      if (members === undefined) classes.set(effect, [i]);
      else members.push(i);
    }
    for (const members of classes.values()) if (members.length > 1) this.#makeTwins(members);
  }

  take(i: number): void {
    const twins = this.#twins[i];
    if (twins !== undefined) this.#listOf(twins, i).lift(this.#position[i] as number);
  }

  untake(i: number): void {
    const twins = this.#twins[i];
    if (twins !== undefined) this.#listOf(twins, i).restore(this.#position[i] as number);
  }

  /**
   * Whether an equivalent operation can be tried instead of candidate `i`. `deadlineMs()` is the time by
   * which the next operation must take effect.
   */
  isNeedless(i: number, deadlineMs: () => number): boolean {
    const twins = this.#twins[i];
    if (twins === undefined) return false;
    const { mandatory, mandatoryList, optionalList } = twins;
    const { returnMs } = this.#at(i);
    const deadline = deadlineMs();
    for (let position = mandatoryList.first(); position !== 0; position = mandatoryList.next(position)) {
      const other = mandatory[position - 1] as number;
      const { callMs, returnMs: otherReturnMs } = this.#at(other);
      if (callMs > deadline) break;
      if (other !== i && (otherReturnMs < returnMs || (otherReturnMs === returnMs && other < i))) return true;
    }
    return isOptional(this.#at(i)) && optionalList.first() !== this.#position[i];
  }

  #makeTwins(members: number[]): void {
    members.sort((a, b) => this.#at(a).callMs - this.#at(b).callMs || a - b);
    const mandatory = members.filter((i) => !isOptional(this.#at(i)));
    const optional = members.filter((i) => isOptional(this.#at(i)));
    const twins: Twins = {
      mandatory,
      mandatoryList: new LinkedList(mandatory.length),
      optional,
      optionalList: new LinkedList(optional.length),
    };
    for (const list of [mandatory, optional])
      for (const [position, i] of list.entries()) this.#position[i] = position + 1;
    for (const i of members) this.#twins[i] = twins;
  }

  #listOf(twins: Twins, i: number): LinkedList {
    return isOptional(this.#at(i)) ? twins.optionalList : twins.mandatoryList;
  }

  #at(i: number): Interval {
    return this.#candidates[i] as Interval;
  }
}
