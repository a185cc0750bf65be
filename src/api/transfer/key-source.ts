/** The keys of an earlier state, which come from the history or from a backup. */
import type { JsonBytes } from '../collections/commands.ts';
import type { Source } from '../collections/read.ts';

export interface SavedKey {
  /** Its name in the cluster, with one byte per character. */
  readonly key: string;
  readonly value: JsonBytes;
  readonly flags: number;
  /** The TTL that it gets if it is written now, or null if it does not expire. */
  readonly ttlMs: () => number | null;
  /** Where its elements are read. If present, `value` is only a description. */
  readonly collection: Source | undefined;
}

/** One pass over the selected keys of an earlier state, in their order. */
export interface KeySource {
  /** The number of selected keys so far whose TTL has run out since. They are in no batch. */
  readonly expired: number;
  batches(): AsyncGenerator<SavedKey[], undefined>;
}

/** A batch ends at either limit. The bytes include the pages of collections. */
export const BATCH = { keys: 500, bytes: 1024 * 1024 } as const;
