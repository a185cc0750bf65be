import {
  decodeRecord,
  decodeWithHistory,
  historyOf,
  pagedBytes,
  valueBytes,
  type KeyHistory,
  type RecordView,
} from '../format/records.ts';

export interface ReadOptions {
  /** Read the keys as they were right after this version. If absent, read the current keys. */
  readonly at?: number;
  /** Also accept a compacted `at`, as long as the history still holds the changes after it. */
  readonly ignoresCompaction?: boolean;
  /** The version at which the request began, by default the current one. Values that were gone by then can be withheld. */
  readonly since?: number;
  /** Include the record's `history`. */
  readonly withHistory?: boolean;
  /** Return an empty value, without reading the stored one. */
  readonly keysOnly?: boolean;
}

export const KEYS_ONLY: ReadOptions = { keysOnly: true };

/** A key range and the limits for one page of it. */
export interface RangeQuery {
  /** First key, inclusive. */
  readonly start: string;
  /** End key, exclusive, or null for no upper bound. */
  readonly end: string | null;
  /** Return the keys in descending order. */
  readonly reverse?: boolean;
  /** The maximum number of entries, at least 1. */
  readonly limit: number;
  /** The maximum size of the keys and values. The last entry may exceed it. */
  readonly bytesMax: number;
  /** Return empty values, which do not count towards `bytesMax`. */
  readonly keysOnly?: boolean;
  /** Include the `facts` of each key. */
  readonly withFacts?: boolean;
  /** Include the `history` of each record. */
  readonly withHistory?: boolean;
}

/** Metadata about a key in addition to its record. */
export interface KeyFacts extends Pick<KeyHistory, 'created' | 'changes'> {
  /** The size of the value, even if the value is omitted. */
  readonly bytes: number;
}

export interface RangeEntry {
  readonly key: string;
  readonly record: RecordView;
  readonly facts?: KeyFacts;
}

export interface RangePage {
  readonly entries: readonly RangeEntry[];
  /** The `start` for the next page (its `end` in reverse), or null if this is the last page. */
  readonly next: string | null;
}

/** The maximum number of keys that one page examines, including expired and flushed keys that it does not return. */
const LOOKED_AT_MAX = 4_096;

/** The maximum bytes of records that one page reads without returning them, which excludes values in files. The last record may exceed it. */
const PASSED_BYTES_MAX = 4 * 1024 * 1024;

function factsOf(record: Uint8Array): KeyFacts {
  const { created, changes } = historyOf(record);
  return { created, changes, bytes: valueBytes(record) };
}

/**
 * Builds a page from a scan of records in query order, where null is a tombstone. Invisible records are
 * skipped, so a page may be empty without being the last.
 */
export function takePage(
  records: Iterable<[key: string, record: Uint8Array | null]>,
  { limit, bytesMax, reverse = false, keysOnly = false, withFacts = false, withHistory = false }: RangeQuery,
  isVisible: (record: Uint8Array, key: string) => boolean,
): RangePage {
  const entries: RangeEntry[] = [];
  let lookedAt = 0;
  let bytes = 0;
  let passedBytes = 0;
  let last = '';
  for (const entry of records) {
    const key = entry[0];
    const record = entry[1];
    const isFull = entries.length >= limit || bytes >= bytesMax;
    // Tombstones after a full page do not require another page, unless a scan limit is reached.
    const isLong = lookedAt >= LOOKED_AT_MAX || passedBytes >= PASSED_BYTES_MAX;
    if ((isFull && record !== null) || isLong) {
      return { entries, next: reverse ? last : `${last}\0` };
    }
    lookedAt++;
    last = key;
    if (record === null) continue;
    if (!isVisible(record, key)) {
      passedBytes += record.byteLength;
      continue;
    }
    const view = withHistory ? decodeWithHistory(record, keysOnly) : decodeRecord(record, keysOnly);
    bytes += key.length;
    if (keysOnly) passedBytes += record.byteLength;
    else bytes += record.length + pagedBytes(record);
    entries.push(withFacts ? { key, record: view, facts: factsOf(record) } : { key, record: view });
  }
  return { entries, next: null };
}
