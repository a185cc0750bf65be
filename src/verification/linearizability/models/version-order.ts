import { LinkedList } from '../linked-list.ts';
import { isOptional, type Candidate } from './model.ts';

/**
 * The remaining operations that see or create a version, sorted by version. Versions only increase, so only
 * the lowest matters.
 */
export class VersionOrder {
  readonly #list: LinkedList;
  /** The version at each 1-based list position. */
  readonly #versions: readonly number[];
  /** Each operation's position in the list, or 0 if it is not listed. */
  readonly #position: Int32Array;

  /** `versionOf` returns the lowest version that the operation requires to be current, or creates. */
  constructor(
    candidates: readonly Candidate[],
    versionOf: (candidate: Candidate, i: number) => number | undefined = leastVersion,
  ) {
    const known = candidates.flatMap((candidate, i) => {
      const version = isOptional(candidate) ? undefined : versionOf(candidate, i);
      return version === undefined ? [] : [{ i, version }];
    });
    known.sort((a, b) => a.version - b.version);
    this.#list = new LinkedList(known.length);
    this.#versions = [0, ...known.map(({ version }) => version)];
    this.#position = new Int32Array(candidates.length);
    for (const [position, { i }] of known.entries()) this.#position[i] = position + 1;
  }

  take(i: number): void {
    const position = this.#position[i] as number;
    if (position > 0) this.#list.lift(position);
  }

  /** Undoes the last `take`. */
  untake(i: number): void {
    const position = this.#position[i] as number;
    if (position > 0) this.#list.restore(position);
  }

  /** Whether a remaining operation needs a version below `floor`. */
  isPassed(floor: number): boolean {
    const first = this.#list.first();
    return first !== 0 && (this.#versions[first] as number) < floor;
  }
}

function leastVersion({ operation: { kind, version, result } }: Candidate): number | undefined {
  if (kind === 'cas' && result?.status === 'ok') return version;
  const versions = [result, ...(result?.results ?? [])].flatMap((each) => each?.version ?? []);
  return versions.length === 0 ? undefined : Math.min(...versions);
}
