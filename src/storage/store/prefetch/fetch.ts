import type { StateKey } from '../store.ts';

/** Data to bring into the page cache: the pages of one key in an LMDB data file, or a part of any file. */
export type Fetch =
  | { readonly path: string; readonly key: StateKey }
  | { readonly path: string; readonly offset: number; readonly length: number };

/** Carries out fetches away from the event loop. */
export interface Fetcher {
  /** Calls back later with the time that the disk took, or with 0 if the fetch failed. A disk that hangs never calls back. */
  fetch(fetch: Fetch, done: (waitMs: number) => void): void;
  /** Drops the fetches that have not started. */
  stop(): void;
}

/** Copying from the page cache is faster than this. */
const COPIED_BYTES_PER_MS = 1_000_000;

/** The part of a read's duration that its size does not explain. */
export const waitOf = (durationMs: number, bytes: number): number =>
  Math.max(0, durationMs - bytes / COPIED_BYTES_PER_MS);
