const nothing = new Uint8Array(0);

/**
 * The initial buffer size. The buffer grows as data arrives, so merely announcing a large length costs little memory.
 */
const firstBufferBytes = 64 * 1_024;

/**
 * Collects a known number of bytes from chunks. The buffer is at most twice the size of the data received, or
 * its initial size.
 */
export class AnnouncedBytes {
  #bytes = nothing;
  #length = 0;
  #announced = 0;

  /** Starts collecting `count` bytes, and drops any earlier ones. */
  expect(count: number): void {
    this.#bytes = nothing;
    this.#length = 0;
    this.#announced = count;
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** The bytes that have yet to arrive. */
  get missingBytes(): number {
    return this.#announced - this.#length;
  }

  get isWhole(): boolean {
    return this.#length === this.#announced;
  }

  /** Consumes the expected bytes from the chunk, starting at `at`. Returns the offset after them. */
  add(chunk: Uint8Array, at: number): number {
    const end = Math.min(chunk.length, at + this.#announced - this.#length);
    this.#evictIfFull(this.#length + end - at);
    this.#bytes.set(chunk.subarray(at, end), this.#length);
    this.#length += end - at;
    return end;
  }

  /** Returns the collected bytes, which the caller then owns. */
  take(): Uint8Array {
    const bytes = this.#bytes;
    this.expect(0);
    return bytes;
  }

  /** Grows by doubling, so that each byte is copied about twice regardless of the chunk size. */
  #evictIfFull(neededBytes: number): void {
    const room = this.#bytes.length;
    if (room >= neededBytes) return;
    const wanted = Math.max(neededBytes, room * 2, firstBufferBytes);
    const grown = new Uint8Array(Math.min(this.#announced, wanted));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}
