import { RECORD_ALIGNMENT } from './format.ts';
import type { FileReader } from './vfs.ts';

/** The size of one read, small enough to stay in the CPU cache. */
const WINDOW_BYTES = 128 * 1024;

/**
 * Reads a segment file through a sliding window. A log has hundreds of megabytes, of which recovery keeps
 * few, and touching fresh memory is expensive.
 */
export class SegmentBytes {
  readonly size: number;
  readonly #reader: FileReader;
  /** The window grows when a larger view is requested. */
  #window = Buffer.allocUnsafeSlow(WINDOW_BYTES);
  /** The range of the file that the window holds, as byte offsets. */
  #start = 0;
  #end = 0;

  constructor(reader: FileReader) {
    this.#reader = reader;
    this.size = reader.size();
  }

  /**
   * Returns the bytes from `start` to `end`, or fewer at the end of the file. The view is valid until the next call.
   */
  view(start: number, end: number): Buffer {
    const stop = Math.min(end, this.size);
    if (start < this.#start || stop > this.#end) this.#moveTo(start, stop - start);
    return this.#window.subarray(start - this.#start, Math.min(stop, this.#end) - this.#start);
  }

  /**
   * Yields the file from `start` in overlapping chunks, so that any aligned range of up to `overlap` bytes is
   * whole in one of them. Both arguments must be multiples of the record alignment.
   */
  *chunks(start: number, overlap: number): Generator<{ readonly chunk: Buffer; readonly at: number }> {
    for (let at = start; at < this.size; at += WINDOW_BYTES - overlap + RECORD_ALIGNMENT) {
      const chunk = this.view(at, at + WINDOW_BYTES);
      yield { chunk, at };
      if (at + chunk.length === this.size) return;
    }
  }

  #moveTo(start: number, length: number): void {
    const before = this.#window;
    if (length > before.length) this.#window = Buffer.allocUnsafeSlow(2 * length);
    let known = 0;
    // Keep the bytes that are already in the window instead of reading them again.
    if (start >= this.#start && start < this.#end) {
      known = before.copy(this.#window, 0, start - this.#start, this.#end - this.#start);
    }
    this.#start = start;
    this.#end = start + known + this.#reader.read(this.#window.subarray(known), start + known);
  }
}
