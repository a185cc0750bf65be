/** Reads the keys with a prefix from the history, in the form in which a restore reads those of a backup. */
import { isHidden } from '../../api/export/own-keys.ts';
import type { KeyRange } from '../../api/transaction.ts';
import { PASSED_TTL_MS, sourceOf, type HistoryParts } from '../../api/transfer/history.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import type { Client, Entry } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { BATCH, type KeySource, type SavedKey, type Selection } from './saved-keys.ts';

/** What a collection counts towards the size of a batch, whose collections are copied at the same time. */
const COLLECTION_BYTES = 8 * 1_024;

export interface PastSelection extends Selection, Pick<HistoryParts, 'parts'> {
  readonly at: number;
  readonly signal: AbortSignal;
}

export class PastKeys implements KeySource {
  expired = 0;
  readonly #client: Client;
  readonly #selection: PastSelection;

  constructor(client: Client, selection: PastSelection) {
    this.#client = client;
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
  async #fill(batch: SavedKey[], { start, end }: KeyRange): Promise<string | null> {
    const { prefix, at, signal } = this.#selection;
    const bounds = { start: bytesOf(start), ...(end !== null && { end: bytesOf(end) }) };
    const openedMs = performance.now();
    let [keys, bytes] = [0, 0];
    for await (const entry of this.#client.range({ ...bounds, at, signal, limit: BATCH.keys })) {
      if ((entry.pastTtl ?? Infinity) <= PASSED_TTL_MS) this.expired++;
      else if (!isHidden(Buffer.from(entry.keyBytes).toString(), prefix))
        batch.push(this.#saved(entry, openedMs));
      bytes += entry.collection === undefined ? entry.value.length : COLLECTION_BYTES;
      if (++keys === BATCH.keys || bytes >= BATCH.bytes) return `${textOf(entry.keyBytes)}\0`;
    }
    return null;
  }

  #saved({ keyBytes, value, flags, pastTtl, collection }: Entry, openedMs: number): SavedKey {
    const { prefix, into = prefix, at, signal } = this.#selection;
    return {
      key: Buffer.concat([Buffer.from(into), keyBytes.subarray(Buffer.byteLength(prefix))]),
      value,
      flags,
      ttlMs: () =>
        pastTtl === undefined ? null : Math.max(1, Math.ceil(pastTtl - (performance.now() - openedMs))),
      collection: collection && sourceOf(keyStoreOf(this.#client, signal), textOf(keyBytes), collection, at),
    };
  }
}
