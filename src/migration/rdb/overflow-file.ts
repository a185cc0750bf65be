import { appendFileSync, closeSync, fstatSync, readSync } from 'node:fs';
import { deserialize, serialize } from 'node:v8';
import { failTemporaryWrite, openTemporaryFile } from '../../common/own-directories.ts';

/** A temporary file for the items that do not fit in memory. The first write creates it. */
export class OverflowFile implements Disposable {
  #file: number | null = null;

  /** Stores bytes, and returns their position. */
  append(bytes: Uint8Array): number {
    const file = (this.#file ??= openTemporaryFile());
    try {
      appendFileSync(file, bytes);
    } catch (error) {
      failTemporaryWrite(error);
    }
    // An earlier write can have failed halfway.
    return fstatSync(file).size - bytes.length;
  }

  /** Fills the buffer with stored bytes. */
  read(buffer: Buffer, position: number): Buffer {
    readSync(this.#file as number, buffer, { position });
    return buffer;
  }

  /** Stores some items, and returns a function that reads them back. */
  write<T>(items: readonly T[]): () => T[] {
    const bytes = serialize(items);
    return readerOf(this, this.append(bytes), bytes.length);
  }

  [Symbol.dispose](): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }
}

const readerOf =
  <T>(file: OverflowFile, position: number, length: number) =>
  (): T[] =>
    deserialize(file.read(Buffer.allocUnsafe(length), position)) as T[];

/** A list whose start can be moved to a file. */
export class OverflowList<T> implements Iterable<T> {
  readonly #file: OverflowFile;
  readonly #chunks: (() => T[])[] = [];
  #tail: T[] = [];

  constructor(file: OverflowFile) {
    this.#file = file;
  }

  /** Returns the number of items that are in memory. */
  push(item: T): number {
    return this.#tail.push(item);
  }

  /** Moves the items that are in memory to the file, as one chunk. */
  spill(): void {
    if (this.#tail.length > 0) this.#chunks.push(this.#file.write(this.#tail));
    this.#tail = [];
  }

  *[Symbol.iterator](): Generator<T, void> {
    for (const read of this.#chunks) yield* read();
    yield* this.#tail;
  }
}
