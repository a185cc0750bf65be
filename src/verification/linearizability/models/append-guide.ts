import { LinkedList } from '../linked-list.ts';
import { Epochs } from './append-epochs.ts';
import type { Candidate, Guide } from './model.ts';
import { isBeginning, type ValueNode } from './value-node.ts';

/**
 * Prunes the search with two rules. The shortest remaining read of the current epoch must start with the
 * current value. The read that returns first must start with the current value, or with the value of a put
 * that can precede its return.
 */
export class AppendGuide implements Guide<ValueNode> {
  readonly #candidates: readonly Candidate[];
  readonly #text: readonly (string | undefined)[];
  /** The reads, in order of return. */
  readonly #reads: readonly number[];
  /** The puts, in order of call. */
  readonly #puts: readonly number[];
  readonly #readList: LinkedList;
  readonly #putList: LinkedList;
  /** Each operation's 1-based position in the list of reads or puts. */
  readonly #position: Int32Array;
  readonly #epochs: Epochs;

  constructor(candidates: readonly Candidate[], text: readonly (string | undefined)[]) {
    this.#candidates = candidates;
    this.#text = text;
    const all = candidates.map((_, i) => i);
    this.#reads = all
      .filter((i) => this.#kind(i) === 'get')
      .sort((a, b) => this.#at(a).returnMs - this.#at(b).returnMs);
    this.#puts = all
      .filter((i) => this.#kind(i) === 'put')
      .sort((a, b) => this.#at(a).callMs - this.#at(b).callMs);
    this.#readList = new LinkedList(this.#reads.length);
    this.#putList = new LinkedList(this.#puts.length);
    this.#position = new Int32Array(candidates.length);
    for (const list of [this.#reads, this.#puts])
      for (const [position, i] of list.entries()) this.#position[i] = position + 1;
    this.#epochs = new Epochs(candidates, text);
  }

  take(i: number): void {
    switch (this.#kind(i)) {
      case 'get':
        this.#readList.lift(this.#position[i] as number);
        this.#epochs.take(i);
        return;
      case 'put':
        this.#putList.lift(this.#position[i] as number);
        this.#epochs.begin(i);
    }
  }

  untake(i: number): void {
    switch (this.#kind(i)) {
      case 'get':
        this.#readList.restore(this.#position[i] as number);
        this.#epochs.untake(i);
        return;
      case 'put':
        this.#putList.restore(this.#position[i] as number);
        this.#epochs.undoBegin(i);
    }
  }

  /** All states that no remaining read can observe are equivalent. */
  keyOf(state: ValueNode): number {
    return this.#epochs.presentMayHaveReads() ? state.id : -1;
  }

  isHopeless(state: ValueNode): boolean {
    if (this.#epochs.hasMissed()) return true;
    const shortest = this.#epochs.shortest();
    if (shortest !== undefined && !this.#canBecome(state, shortest)) return true;
    const first = this.#readList.first();
    return first !== 0 && !this.#canComeToBe(state, this.#reads[first - 1] as number);
  }

  /** An append is useful if the current epoch has reads left, and a put if its own epoch has. */
  isUseful(i: number): boolean {
    return this.#kind(i) === 'put' ? this.#epochs.mayHaveReads(i) : this.#epochs.presentMayHaveReads();
  }

  /** Whether appends can turn the state into the value that read `i` saw. */
  #canBecome(state: ValueNode, i: number): boolean {
    const text = this.#text[i];
    if (text === undefined || state.id === 0) return state.id === 0;
    return isBeginning(state, text);
  }

  /** Whether appends and puts can produce the value that read `i` saw before it returns. */
  #canComeToBe(state: ValueNode, i: number): boolean {
    if (this.#canBecome(state, i)) return true;
    const text = this.#text[i];
    if (text === undefined) return false;
    const { returnMs } = this.#at(i);
    for (let position = this.#putList.first(); position !== 0; position = this.#putList.next(position)) {
      const put = this.#puts[position - 1] as number;
      if (this.#at(put).callMs > returnMs) return false;
      if (text.startsWith(this.#text[put] as string)) return true;
    }
    return false;
  }

  #kind(i: number): string {
    return this.#at(i).operation.kind;
  }

  #at(i: number): Candidate {
    return this.#candidates[i] as Candidate;
  }
}
