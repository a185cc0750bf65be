/** Reads the checksummed blocks of which all backup files consist. `name` identifies the file in error messages. */
import { KvraftError, messageOf } from '../common/errors.ts';
import {
  BLOCK_HEADER_BYTES,
  checksumOf,
  CONTENT_BYTES_MAX,
  decodeBlockHeader,
  type BlockKind,
} from '../state/backup/format.ts';

interface Block {
  readonly kind: BlockKind;
  readonly content: Buffer;
}

export async function readBlock(source: ByteSource, name: string, number: number): Promise<Block> {
  const { offset } = source;
  const at = `block ${number}, byte ${offset}`;
  const header = await source.take(BLOCK_HEADER_BYTES);
  if (header === null) throw truncated(name, source.end);
  const { length, number: found, kind, checksum } = decodeBlockHeader(header);
  // Reject a corrupt length here, before buffering the rest of the file in search of the block's end.
  if (length > CONTENT_BYTES_MAX || kind === undefined) throw damaged(name, `${at}, has an invalid header`);
  const content = await source.take(length);
  if (content === null) throw truncated(name, source.end);
  if (checksumOf(header, content) !== checksum) throw damaged(name, `${at}, has a wrong checksum`);
  if (found !== number)
    throw damaged(name, `${at}, is block ${found}: part of the file is missing or duplicated`);
  return { kind, content };
}

export const parseJson = (content: Buffer, name: string): unknown => {
  try {
    return JSON.parse(content.toString('utf8'));
  } catch (cause) {
    throw damaged(name, messageOf(cause));
  }
};

export class DamagedBackup extends KvraftError {
  /** The message without its advice, which suits only a single backup file. */
  readonly fault: string;

  constructor(fault: string, options?: { readonly cause: unknown }) {
    super('STORE_DAMAGED', `${fault}; use another copy or another backup`, options);
    this.fault = fault;
  }
}

export const damaged = (name: string, what: string): KvraftError =>
  new DamagedBackup(`${name} is damaged: ${what}`);

export const truncated = (name: string, end: number): KvraftError =>
  new DamagedBackup(`${name} is truncated: it ends at byte ${end}, before its last block`);

/** Reads exact byte counts from a stream of chunks. */
export class ByteSource {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #offset = 0;

  constructor(chunks: AsyncIterable<Uint8Array>) {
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
      this.#waiting.push(Buffer.from(step.value.buffer, step.value.byteOffset, step.value.length));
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
