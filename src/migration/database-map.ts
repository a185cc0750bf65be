import { KvraftError } from '../common/errors.ts';

/** Assigns a database of kvraft to each database of Redis. One that no pair names keeps its number. */
export class DatabaseMap {
  readonly #targets = new Map<number, number>();
  readonly #sources = new Map<number, number>();

  /** Throws if the pairs give a database two targets or two sources. */
  constructor(pairs: readonly (readonly [from: number, to: number])[] = []) {
    for (const [from, to] of pairs) {
      const [target, source] = [this.#targets.get(from) ?? to, this.#sources.get(to) ?? from];
      if (target !== to) throw invalid(`database ${from} cannot go to both ${target} and ${to}`);
      if (source !== from) throw invalid(`databases ${source} and ${from} cannot both go to database ${to}`);
      this.#targets.set(from, to);
      this.#sources.set(to, from);
    }
  }

  /** The databases of Redis that a pair names. */
  get sources(): number[] {
    return [...this.#targets.keys()];
  }

  targetOf(source: number): number {
    return this.#targets.get(source) ?? source;
  }

  /**
   * Returns null if no database goes to `target`. A pair takes precedence over a database that keeps its number, so callers must
   * refuse a used database for which `sourceOf(targetOf(database))` is another one.
   */
  sourceOf(target: number): number | null {
    return this.#sources.get(target) ?? (this.#targets.has(target) ? null : target);
  }

  get isIdentity(): boolean {
    return this.toString() === '';
  }

  /** The pairs that change a number, such as `0:2,1:3`. Equal maps have the same text. */
  toString(): string {
    return [...this.#targets]
      .filter(([from, to]) => from !== to)
      .sort(([a], [b]) => a - b)
      .map((pair) => pair.join(':'))
      .join(',');
  }
}

const invalid = (reason: string): KvraftError => new KvraftError('INVALID_ARGUMENT', `--map-db: ${reason}`);
