/**
 * Holds a stream until its last row. Commands cannot make a deleted entry pending, so it needs a placeholder among the entries, but RDB
 * data has the pending entries last. The entries of a large stream wait in a temporary file.
 */
import { closeSync, readSync, appendFileSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { encodePayload } from '../../api/redis/rdb/payload.ts';
import { inParts, rowBytes, withPlaceholders, type Part, type Row } from '../../api/collections/read.ts';
import { failTemporaryWrite, openTemporaryFile } from '../../common/own-directories.ts';

/** Restoring a larger stream at once would delay the other clients of the store. */
const PAYLOAD_BYTES_MAX = 4 * 1024 * 1024;

export class HeldStream implements Disposable {
  readonly #entries: Row[] = [];
  #counters: Row = ['stream', '0-0', '0', '0-0'];
  readonly #groups: Row[] = [];
  #bytes = 0;
  #file: number | null = null;
  /** The size of each chunk of entries in the file. */
  readonly #chunks: number[] = [];

  add(rows: readonly Row[]): void {
    for (const row of rows) {
      if (row[0] === 'stream') this.#counters = row;
      else (row[0] === 'entry' ? this.#entries : this.#groups).push(row);
      this.#bytes += rowBytes(row);
    }
    if (this.isLarge && this.#entries.length > 0) this.#spill();
  }

  get isLarge(): boolean {
    return this.#bytes > PAYLOAD_BYTES_MAX;
  }

  /** The argument of RESTORE, for a stream that is not large. */
  payload(): string {
    const outline = {
      type: 'stream',
      length: this.#entries.length,
      bytes: this.#bytes,
      version: VERSION.activeTimes,
    } as const;
    return encodePayload(outline, [...this.#entries, this.#counters, ...this.#groups]);
  }

  /** The parts for a `CollectionWriter`. No command sets the times of a consumer, so they lack those. */
  parts(): AsyncIterable<Part> {
    const groups = this.#groups.map((row) => (row[0] === 'consumer' ? row.slice(0, 3) : row));
    return inParts(withPlaceholders(this.#pages(), groups, () => this.#counters));
  }

  [Symbol.dispose](): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }

  #spill(): void {
    this.#file ??= openTemporaryFile();
    const chunk = serialize(this.#entries.splice(0));
    try {
      appendFileSync(this.#file, chunk);
    } catch (error) {
      failTemporaryWrite(error);
    }
    this.#chunks.push(chunk.length);
  }

  *#pages(): Generator<readonly Row[], void> {
    let position = 0;
    for (const length of this.#chunks) {
      const chunk = Buffer.allocUnsafe(length);
      position += readSync(this.#file as number, chunk, { position });
      yield deserialize(chunk) as Row[];
    }
    yield this.#entries;
  }
}
