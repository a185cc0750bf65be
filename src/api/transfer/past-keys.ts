/** Reads the keys with a prefix from the history, in the form in which a restore reads those of a backup. */
import { isHidden } from '../export/own-keys.ts';
import type { KeyRange } from '../transaction.ts';
import { PASSED_TTL_MS, sourceOf, type HistoryParts } from './history.ts';
import { BATCH, type KeySource, type SavedKey } from './key-source.ts';
import type { KeyStore, StoredKey } from './key-store.ts';

/** What a collection counts towards the size of a batch, whose collections are copied at the same time. */
const COLLECTION_BYTES = 8 * 1_024;

export interface PastSelection extends Pick<HistoryParts, 'parts'> {
  readonly prefix: string;
  /** Replaces `prefix` in the restored keys. */
  readonly into?: string | undefined;
  readonly at: number;
}

export class PastKeys implements KeySource {
  expired = 0;
  readonly #store: KeyStore;
  readonly #selection: PastSelection;

  constructor(store: KeyStore, selection: PastSelection) {
    this.#store = store;
    this.#selection = selection;
  }

  /** Each batch is a request of its own, because a server closes a range that waits for long. */
  async *batches(): AsyncGenerator<SavedKey[], undefined> {
    for (const { start, end } of this.#selection.parts)
      for (let next: string | null = start; next !== null;) {
        const batch: SavedKey[] = [];
        next = await this.#fill(batch, { start: next, end });
        if (batch.length > 0) yield batch;
      }
    return undefined;
  }

  /** Returns where the next batch starts, or null at the end of the range. */
  async #fill(batch: SavedKey[], bounds: KeyRange): Promise<string | null> {
    const { prefix, at } = this.#selection;
    let [keys, bytes] = [0, 0];
    for await (const stored of this.#store.range(bounds, at, BATCH.keys)) {
      const saved = this.#saved(stored);
      const { key, value, collection } = saved;
      if ((stored.ttlMs ?? Infinity) <= PASSED_TTL_MS) this.expired++;
      else if (!isHidden(stored.key, prefix)) batch.push(saved);
      if (collection !== undefined) bytes += COLLECTION_BYTES;
      else bytes += key.length + (typeof value === 'string' ? value : value.base64).length;
      if (++keys === BATCH.keys || bytes >= BATCH.bytes) return `${stored.key}\0`;
    }
    return null;
  }

  #saved({ key, value, flags, ttlMs, readAtMs, collection }: StoredKey): SavedKey {
    const store = this.#store;
    const { prefix, into = prefix, at } = this.#selection;
    return {
      key: into + key.slice(prefix.length),
      value,
      flags,
      ttlMs: () =>
        ttlMs === null ? null : Math.max(1, Math.ceil(ttlMs - (store.clock.monotonicMs() - readAtMs))),
      collection: collection && sourceOf(store, key, collection, at),
    };
  }
}
