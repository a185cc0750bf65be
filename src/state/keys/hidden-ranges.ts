import { Gaps } from '../../base/gaps.ts';
import type { KeyRange } from '../../api/transaction.ts';

/** Sorts after every key. */
const END = '\u0100';

/** A key and its record, or null if the storage has deleted it. */
export type ScannedKey = [key: string, record: Uint8Array | null];

/**
 * The ranges without a visible key, so that scans of the current state skip the records that await removal. A flush or a range
 * tombstone gives such a range at once; the first scan finds those of expired keys. A hidden record never becomes visible again, so
 * only a write splits a range.
 *
 * This is a cache in the memory of one server: nothing replicated may depend on how many hidden records a scan passes.
 */
export class HiddenRanges {
  readonly #gaps = new Gaps();

  hide({ start, end }: KeyRange): void {
    if (start < (end ?? END)) this.#gaps.add(start, end ?? END);
  }

  written(key: string): void {
    if (!this.#gaps.isEmpty) this.#gaps.put(key);
  }

  clear(): void {
    this.#gaps.clear();
  }

  /** Yields what `scanPart` yields for the range, except for most of the keys that are known to be hidden. */
  scan(
    { start, end }: KeyRange,
    reverse: boolean,
    scanPart: (part: KeyRange) => Iterable<ScannedKey>,
    isVisible: (record: Uint8Array, key: string) => boolean,
  ): Iterable<ScannedKey> {
    return this.#gaps.scan(
      start,
      end ?? END,
      reverse,
      (from, to) => (from < to ? scanPart({ start: from, end: to === END ? null : to }) : []),
      isVisible,
    );
  }
}
