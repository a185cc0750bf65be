/**
 * Writes a large hash whose fields can expire. Its fields arrive in the order of their hashes, which suits all its trees but the index
 * of expiry times. The keys of that index are sorted, and added last. As in `hash-order.ts`, the order is given up without a file.
 */
import { inParts, type Row } from '../../api/collections/read.ts';
import { messageOf } from '../../common/errors.ts';
import type { LargeWriter, SortProgress } from './hash-order.ts';
import { MergeSort } from './merge-sort.ts';
import { OverflowFile } from './overflow-file.ts';

/** A larger key has a page of its own, so it is written at once. */
const SORTED_KEY_BYTES_MAX = 4 * 1024;

export interface HashWriter extends Omit<LargeWriter, 'add'> {
  /** Resolves with the keys that `addTimes` must get before `finishAt`. */
  addFields(rows: readonly Row[]): Promise<string[]>;
  addTimes(keys: readonly string[]): Promise<void>;
}

export class TimeOrder implements LargeWriter {
  readonly #writer: HashWriter;
  readonly #progress: SortProgress;
  readonly #file = new OverflowFile();
  readonly #keys: MergeSort<string>;
  /** The size of the keys that the writer has yet to get. */
  #heldBytes = 0;

  constructor(writer: HashWriter, progress: SortProgress, runBytes?: number) {
    this.#writer = writer;
    this.#progress = progress;
    this.#keys = new MergeSort(this.#file, runBytes);
  }

  async add(rows: readonly Row[]): Promise<void> {
    // No other method is called after a failure.
    using onFailure = new DisposableStack();
    onFailure.use(this.#file);
    const keys = await this.#writer.addFields(rows);
    this.#hold(bytesOf(keys));
    const { small = [], large = [] } = Object.groupBy(keys, ({ length }) =>
      length > SORTED_KEY_BYTES_MAX ? 'large' : 'small',
    );
    await this.#write(large);
    if (!this.#collect(small)) await this.#write(this.#keys.take());
    onFailure.move();
  }

  async finishAt(expiresAtMs: number | null): Promise<void> {
    await this.#write(this.#keys.take()).finally(() => this.#file[Symbol.dispose]());
    await this.#writer.finishAt(expiresAtMs);
  }

  discard(): Promise<void> {
    this.#hold(-this.#heldBytes);
    this.#file[Symbol.dispose]();
    return this.#writer.discard();
  }

  /** Returns false if there is no temporary directory, or no space in it. */
  #collect(keys: readonly string[]): boolean {
    try {
      this.#keys.add(keys);
      return true;
    } catch (error) {
      this.#progress.cannotSort(messageOf(error));
      return false;
    }
  }

  async #write(keys: Iterable<string>): Promise<void> {
    for await (const { rows } of inParts([Iterator.from(keys).map((key) => [key])])) {
      const part = rows.flat();
      await this.#writer.addTimes(part);
      this.#hold(-bytesOf(part));
    }
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#progress.hold(bytes);
  }
}

const bytesOf = (keys: readonly string[]): number => keys.reduce((sum, { length }) => sum + length, 0);
