import { countChunk } from '../../common/long-work.ts';

/** This many chunks are merged into one: a client may send a body byte by byte, and each chunk costs far more than a byte. */
const MERGED_CHUNKS = 64;

function joined(chunks: readonly Buffer[]): Buffer {
  const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
  countChunk({ length });
  return Buffer.concat(chunks, length);
}

/** Collects a body of unknown length. Each byte is copied at most twice. */
export class BodyBuffer {
  #chunks: Buffer[] = [];
  #unmerged = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  append(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    if (++this.#unmerged < MERGED_CHUNKS) return;
    this.#chunks.push(joined(this.#chunks.splice(-MERGED_CHUNKS)));
    this.#unmerged = 0;
  }

  /** Returns a copy of the body, and empties the buffer. */
  take(): Buffer {
    const body = joined(this.#chunks);
    this.#chunks = [];
    this.#unmerged = 0;
    this.#length = 0;
    return body;
  }
}
