/** Reads exact byte counts from a stream of chunks. */
export class ByteSource {
  readonly #chunks: AsyncIterator<Buffer>;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #offset = 0;

  constructor(chunks: AsyncIterable<Buffer>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /** The number of bytes consumed. */
  get offset(): number {
    return this.#offset;
  }

  /** The number of bytes received. */
  get end(): number {
    return this.#offset + this.#waitingBytes;
  }

  /** The bytes that have been received but not consumed. */
  get rest(): Buffer {
    return Buffer.concat(this.#waiting);
  }

  /** Consumes the next `length` bytes. Returns null if the stream ends first. */
  async take(length: number): Promise<Buffer | null> {
    while (this.#waitingBytes < length) {
      const step = await this.#chunks.next();
      if (step.done === true) return null;
      this.#waiting.push(step.value);
      this.#waitingBytes += step.value.length;
    }
    const all = this.#waiting.length === 1 ? this.#waiting[0] : Buffer.concat(this.#waiting);
    const bytes = all ?? Buffer.alloc(0);
    this.#waiting = [bytes.subarray(length)];
    this.#waitingBytes -= length;
    this.#offset += length;
    return bytes.subarray(0, length);
  }
}
