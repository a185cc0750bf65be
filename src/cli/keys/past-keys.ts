/** Reads the keys with a prefix from the history, in the form in which a restore reads those of a backup. */
import { isHidden } from '../../api/export/own-keys.ts';
import { includesRange, rangeOf, type KeyRange } from '../../api/transaction.ts';
import { BATCH, type KeySource, type SavedKey, type Selection } from '../../backup/restore/saved-keys.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import type { Client, Entry } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { PASSED_TTL_MS, sourceOf } from './past.ts';

/** What a collection counts towards the size of a batch, whose collections are copied at the same time. */
const COLLECTION_BYTES = 8 * 1_024;

interface HistoryParts {
  readonly parts: readonly KeyRange[];
  readonly skipped: readonly Uint8Array[];
}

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
      collection: collection && sourceOf(this.#client, keyBytes, collection, signal, at),
    };
  }
}

/** Divides the keys with the prefix into the ranges that have a history, and the prefixes between them that have none. */
export async function partsWithHistory(
  client: Client,
  prefix: string,
  signal: AbortSignal,
): Promise<HistoryParts> {
  const [parts, skipped]: [KeyRange[], Uint8Array[]] = [[], []];
  const whole = rangeOf(textOf(Buffer.from(prefix)));
  let rest = whole;
  // Quotas are listed in the order of their prefixes.
  for (const quota of await client.quotas.list({ signal })) {
    if (quota.history !== false) continue;
    const gap = rangeOf(textOf(Buffer.from(quota.prefix)));
    if (includesRange(gap, whole))
      throw new KvraftError(
        'COMPACTED',
        'these keys cannot be reverted, because a quota turns their history off',
      );
    if (!includesRange(rest, gap)) continue;
    parts.push({ start: rest.start, end: gap.start });
    skipped.push(bytesOf(gap.start));
    if (gap.end === rest.end) return { parts, skipped };
    rest = { start: gap.end as string, end: rest.end };
  }
  return { parts: [...parts, rest], skipped };
}
