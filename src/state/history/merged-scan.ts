import { entryType, takesVersion } from '../format/entry-log.ts';
import type { HistoryLog } from './history-log.ts';
import type { MutableMoment } from './moment.ts';
import type { HistoryEntry } from './segment.ts';

/** The last change that a scan has passed. */
export type ScanCursor = Pick<MutableMoment, 'version' | 'transaction' | 'stampMs'>;

export const cursorAt = (version: number): ScanCursor => ({ version, transaction: 0, stampMs: 0 });

/** Stands for the compacted changes of Redis keys up to the cursor's version. It reads as an announcement of no keys. */
export const GAP: HistoryEntry = { type: entryType.announcement, key: '', value: new Uint8Array(0) };

/** After this many pages without a change, a scan uses the index to pass the rest. A deleted collection can leave any number. */
const SCANNED_PAGES_MAX = 16;

/** Reads one entry ahead in a log, and skips its marks. */
class Reader {
  /** The moment after `entry`. */
  readonly moment: MutableMoment;
  entry: HistoryEntry | undefined;
  readonly #log: HistoryLog;
  #entries: Iterator<HistoryEntry, undefined>;

  constructor(log: HistoryLog, version: number) {
    this.#log = log;
    this.moment = { ...(version < log.firstChange ? log.first : log.after(version)) };
    this.#entries = log.scan(this.moment);
  }

  /** An entry that takes no version follows the change whose version its moment has. */
  get order(): number {
    return this.entry === undefined
      ? Infinity
      : this.moment.version + (takesVersion(this.entry.type) ? 0 : 0.5);
  }

  /** Passes most of the entries before the next change without reading them. */
  skip(): void {
    const moment = this.#log.indexedBefore(this.moment.version + 1);
    if (moment.position > this.moment.position)
      this.#entries = this.#log.scan(Object.assign(this.moment, moment));
  }

  advance(): void {
    do this.entry = this.#entries.next().value;
    while (this.entry?.type === entryType.mark || this.entry?.type === entryType.jump);
  }
}

/**
 * Yields the entries of the main log and the log of Redis keys, in order, from the cursor up to the version `last`. It leaves out
 * pages, and can leave out the purges among them.
 */
export function* mergeLogs(
  logs: readonly HistoryLog[],
  cursor: ScanCursor,
  last: number,
): Generator<HistoryEntry, undefined> {
  const readers = logs.map((log) => new Reader(log, cursor.version));
  const [main, redis = main] = readers as [Reader, Reader?];
  cursor.transaction = main.moment.transaction;
  for (const reader of readers) reader.advance();
  let pages = 0;
  for (;;) {
    const reader = redis.order < main.order ? redis : main;
    const { entry, moment } = reader;
    if (entry === undefined || takesVersion(entry.type)) {
      const gapEnd = entry === undefined ? last : moment.version - 1;
      while (cursor.version < gapEnd) {
        // A reader of whole transactions needs to see the end of the one that it is in.
        cursor.version = cursor.transaction > cursor.version ? Math.min(cursor.transaction, gapEnd) : gapEnd;
        yield GAP;
      }
      if (entry === undefined) return undefined;
      cursor.version = moment.version;
      cursor.transaction = moment.transaction;
      cursor.stampMs = moment.stampMs;
      pages = 0;
    }
    if (entry.type !== entryType.page) yield entry;
    else if (++pages === SCANNED_PAGES_MAX) reader.skip();
    reader.advance();
  }
}
