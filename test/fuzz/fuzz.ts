import { createPrng, type Prng } from '#dist/base/prng.js';

/** A protocol that can be fuzzed. */
export interface FuzzProtocol {
  readonly name: string;
  /** A human-readable description of what is checked. */
  readonly about: string;
  /** Generates one input, runs it, and throws if a check fails. All randomness must come from `prng`. */
  run(prng: Prng, seed: number): void | Promise<void>;
  /** True if `run` detects hangs itself, and may take minutes to report a failure. */
  readonly hasTimeouts?: boolean;
  /** Describes what the inputs so far have covered. */
  summary?(): string;
  /** Releases whatever `run` keeps between inputs. */
  close?(): Promise<void>;
}

export interface FuzzOptions {
  readonly inputs: number;
  /** The seed of the first input. Later inputs use consecutive seeds. */
  readonly seed: number;
  /** Called before each input. */
  readonly onInput?: (seed: number) => void;
}

export interface FuzzFailure {
  /** The seed that regenerates the failing input. */
  readonly seed: number;
  readonly error: unknown;
}

/** Runs inputs until one fails, and returns that failure or null. The same seed gives the same input. */
export async function fuzz(
  protocol: FuzzProtocol,
  { inputs, seed, onInput = () => undefined }: FuzzOptions,
): Promise<FuzzFailure | null> {
  try {
    for (let at = seed; at < seed + inputs; at++) {
      onInput(at);
      try {
        const played = protocol.run(createPrng(at), at);
        // Await only real promises, because an `await` costs more than most inputs.
        if (played !== undefined) await played;
      } catch (error) {
        return { seed: at, error };
      }
    }
    return null;
  } finally {
    await protocol.close?.();
  }
}
