/** Busy servers are never at the same index, so each keeps its hashes at the latest multiples of this index. */
const SAMPLE_EVERY = 512;
const SAMPLES_MAX = 64;

export interface HashSample {
  readonly index: number;
  readonly hash: string;
}

/** The recent state hashes of a replica. */
export class StateHashes {
  readonly #machine: { stateHash(): string };
  readonly #samples: HashSample[] = [];

  constructor(machine: { stateHash(): string }) {
    this.#machine = machine;
  }

  /** Call this after each entry. */
  applied(index: number): void {
    if (index % SAMPLE_EVERY !== 0) return;
    if (this.#samples.push({ index, hash: this.#machine.stateHash() }) > SAMPLES_MAX) this.#samples.shift();
  }

  /** The samples, oldest first, up to the state's current index. */
  upTo(index: number): HashSample[] {
    return [...this.#samples, { index, hash: this.#machine.stateHash() }];
  }
}

export interface HashVerdict {
  /** `disputed` means that servers differ, and that no hash has a majority. */
  readonly kind: 'confirmed' | 'outvoted' | 'disputed';
  readonly index: number;
}

/**
 * Compares a server's samples with those of the others, in a cluster of `servers`. The newest index at which a majority
 * agrees decides, unless there is a dispute after a confirmed one. Returns null if too few samples match to say anything.
 */
export function compareHashes(
  own: readonly HashSample[],
  others: readonly (readonly HashSample[])[],
  servers: number,
): HashVerdict | null {
  let dispute: HashVerdict | null = null;
  for (const { index, hash } of own.toReversed()) {
    const theirs = others.flatMap((samples) => samples.find((sample) => sample.index === index)?.hash ?? []);
    const hashes = [hash, ...theirs];
    const agreed = hashes.find((each) => 2 * hashes.filter((other) => other === each).length > servers);
    if (agreed === hash) return dispute ?? { kind: 'confirmed', index };
    if (agreed !== undefined) return { kind: 'outvoted', index };
    if (theirs.some((other) => other !== hash)) dispute ??= { kind: 'disputed', index };
  }
  return dispute;
}
