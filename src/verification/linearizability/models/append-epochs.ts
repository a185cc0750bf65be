import { LinkedList } from '../linked-list.ts';
import type { Candidate } from './model.ts';

/** The epoch before the first put. */
const START = -1;
/** Marks a read whose value could come from more than one put. */
const SEVERAL = -2;

/** The reads of one epoch, shortest first. Linearized reads are removed from `list`. */
interface EpochReads {
  readonly reads: number[];
  list: LinkedList;
  left: number;
}

/**
 * An epoch lasts from one put to the next. A read whose value starts with the value of exactly one put
 * belongs to that put's epoch or precedes the first put. A read that matches no put precedes the first put.
 * So once an epoch has begun, all its reads must be linearized, shortest first, before the next epoch begins.
 */
export class Epochs {
  readonly #epochOf: Int32Array;
  readonly #epochs = new Map<number, EpochReads>();
  readonly #positionInEpoch: Int32Array;
  /** The epochs that have begun. The last one is the current epoch. */
  readonly #past: number[] = [];
  readonly #hasBegun = new Set<number>();
  /** The number of remaining reads in epochs that have begun. */
  #due = 0;
  /** The number of remaining reads, and how many of them could come from more than one put. */
  #left = 0;
  #severalLeft = 0;

  constructor(candidates: readonly Candidate[], text: readonly (string | undefined)[]) {
    this.#epochOf = Int32Array.from(epochsOf(candidates, text));
    this.#positionInEpoch = new Int32Array(candidates.length);
    for (const [i, { operation }] of candidates.entries()) {
      if (operation.kind === 'get') this.#addRead(i);
    }
    const lengthOf = (i: number): number => text[i]?.length ?? -1;
    for (const epoch of this.#epochs.values()) {
      epoch.reads.sort((a, b) => lengthOf(a) - lengthOf(b) || a - b);
      for (const [position, i] of epoch.reads.entries()) this.#positionInEpoch[i] = position + 1;
      epoch.list = new LinkedList(epoch.reads.length);
      epoch.left = epoch.reads.length;
    }
    this.begin(START);
  }

  /** Records that put `i` was linearized. */
  begin(i: number): void {
    this.#past.push(i);
    this.#hasBegun.add(i);
    this.#due += this.#epochs.get(i)?.left ?? 0;
  }

  /** Undoes the most recent `begin`, which was for put `i`. */
  undoBegin(i: number): void {
    this.#past.pop();
    this.#hasBegun.delete(i);
    this.#due -= this.#epochs.get(i)?.left ?? 0;
  }

  /** Records that read `i` was linearized. */
  take(i: number): void {
    this.#left--;
    const epoch = this.#epochOfRead(i);
    if (epoch === undefined) {
      this.#severalLeft--;
      return;
    }
    epoch.list.lift(this.#positionInEpoch[i] as number);
    epoch.left--;
    if (this.#hasBegun.has(this.#epochOf[i] as number)) this.#due--;
  }

  /** Undoes the most recent `take`, which was for read `i`. */
  untake(i: number): void {
    this.#left++;
    const epoch = this.#epochOfRead(i);
    if (epoch === undefined) {
      this.#severalLeft++;
      return;
    }
    epoch.list.restore(this.#positionInEpoch[i] as number);
    epoch.left++;
    if (this.#hasBegun.has(this.#epochOf[i] as number)) this.#due++;
  }

  /** Whether a read remains whose epoch has ended. */
  hasMissed(): boolean {
    return this.#due > (this.#present()?.left ?? 0);
  }

  /** Returns the shortest remaining read of the current epoch. */
  shortest(): number | undefined {
    const present = this.#present();
    return present === undefined ? undefined : present.reads[present.list.first() - 1];
  }

  /** Whether a remaining read could belong to the epoch of put `i`. */
  mayHaveReads(i: number): boolean {
    return this.#severalLeft > 0 || (this.#epochs.get(i)?.left ?? 0) > 0;
  }

  presentMayHaveReads(): boolean {
    const present = this.#past.at(-1) as number;
    // Appends to a missing key can produce a value that starts like a later put's value.
    return present === START ? this.#left > 0 : this.mayHaveReads(present);
  }

  #present(): EpochReads | undefined {
    return this.#epochs.get(this.#past.at(-1) as number);
  }

  #epochOfRead(i: number): EpochReads | undefined {
    return this.#epochs.get(this.#epochOf[i] as number);
  }

  #addRead(i: number): void {
    this.#left++;
    const name = this.#epochOf[i] as number;
    if (name === SEVERAL) {
      this.#severalLeft++;
      return;
    }
    const epoch = this.#epochs.get(name);
    if (epoch === undefined) this.#epochs.set(name, { reads: [i], list: new LinkedList(0), left: 0 });
    else epoch.reads.push(i);
  }
}

/** Maps each read to the only put that can begin its epoch, or to `START` or `SEVERAL`. Writes map to `SEVERAL`. */
function epochsOf(candidates: readonly Candidate[], text: readonly (string | undefined)[]): number[] {
  const putsByText = new Map<string, number[]>();
  for (const [i, { operation }] of candidates.entries()) {
    if (operation.kind !== 'put') continue;
    const puts = putsByText.get(text[i] as string);
    if (puts === undefined) putsByText.set(text[i] as string, [i]);
    else puts.push(i);
  }
  const lengths = [...new Set(Array.from(putsByText.keys(), (put) => put.length))];
  return candidates.map(({ operation, returnMs }, i) => {
    if (operation.kind !== 'get') return SEVERAL;
    const read = text[i];
    if (read === undefined) return START;
    const sources = lengths
      .filter((length) => length <= read.length)
      .flatMap((length) => putsByText.get(read.slice(0, length)) ?? [])
      .filter((put) => (candidates[put] as Candidate).callMs <= returnMs);
    return sources.length > 1 ? SEVERAL : (sources[0] ?? START);
  });
}
