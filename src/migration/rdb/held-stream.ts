/**
 * Holds a stream until its last row. Commands cannot make a deleted entry pending, so it needs a placeholder among the entries, but RDB
 * data has the pending entries last. The rows of a large stream wait in a temporary file.
 */
import { VERSION } from '../../api/redis/rdb/format.ts';
import { encodePayload } from '../../api/redis/rdb/payload.ts';
import {
  idOf,
  inParts,
  rowBytes,
  withPlaceholders,
  type Part,
  type Row,
} from '../../api/collections/read.ts';
import { MergeSort } from './merge-sort.ts';
import { OverflowFile, OverflowList } from './overflow-file.ts';

/** Restoring a larger stream at once would delay the other clients of the store. */
const PAYLOAD_BYTES_MAX = 4 * 1024 * 1024;
/** A large stream keeps this many rows that delete placeholders in memory. */
const DELETED_ROWS_MAX = 1_000;

export class HeldStream implements Disposable {
  readonly #file = new OverflowFile();
  readonly #entries = new OverflowList<Row>(this.#file);
  #length = 0;
  #counters: Row = ['stream', '0-0', '0', '0-0'];
  readonly #groups = new OverflowList<Row>(this.#file);
  readonly #pendingIds = new MergeSort<bigint>(this.#file);
  #bytes = 0;

  add(rows: readonly Row[]): void {
    for (const row of rows) {
      if (row[0] === 'stream') this.#counters = row;
      else (row[0] === 'entry' ? this.#entries : this.#groups).push(row);
      if (row[0] === 'entry') this.#length++;
      this.#bytes += rowBytes(row);
    }
    this.#pendingIds.add(rows.filter(([kind]) => kind === 'delivered').map((row) => idOf(row[3] as string)));
    if (this.isLarge) for (const list of [this.#entries, this.#groups]) list.spill();
  }

  get isLarge(): boolean {
    return this.#bytes > PAYLOAD_BYTES_MAX;
  }

  /** The argument of RESTORE, for a stream that is not large. */
  payload(): string {
    const outline = {
      type: 'stream',
      length: this.#length,
      bytes: this.#bytes,
      version: VERSION.activeTimes,
    } as const;
    return encodePayload(outline, [...this.#entries, this.#counters, ...this.#groups]);
  }

  /** The parts for a `CollectionWriter`. No command sets the times of a consumer, so they lack those. */
  parts(): AsyncIterable<Part> {
    const deleted = new OverflowList<Row>(this.#file);
    return inParts(
      withPlaceholders({
        entries: [this.#entries],
        pendingIds: this.#pendingIds.take(),
        groups: Iterator.from(this.#groups).map((row) => (row[0] === 'consumer' ? row.slice(0, 3) : row)),
        deleted: {
          push: (row) => deleted.push(row) >= DELETED_ROWS_MAX && this.isLarge && deleted.spill(),
          [Symbol.iterator]: () => deleted[Symbol.iterator](),
        },
        countersOf: () => this.#counters,
      }),
    );
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
}
