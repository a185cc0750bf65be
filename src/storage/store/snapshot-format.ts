import { crc32 } from 'node:zlib';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { readRecords, recordBytes, writeRecord } from './batch-format.ts';
import { POSITION_KEY } from './keys.ts';
import type { Position, StateKey } from './store.ts';

/*
 * The format of a snapshot sent to another server: a stream of frames, which may be split at any byte. A frame
 * is the payload length (u32), the CRC-32 of the payload (u32), and the payload, whose first byte is its kind:
 *
 *   1 header   magic "kvsn", format (u32), index, term, timestamp (f64 each); only as the first frame
 *   2 entries  as in batch-format.ts, with keys ascending across all frames
 *   3 end      number of entries (f64), CRC-32 of all preceding payloads (u32); only as the last frame
 *
 * Numbers are little-endian. A stream that does not finish with a matching end frame is rejected.
 */

const HEADER = 1;
const ENTRIES = 2;
const END = 3;

const MAGIC = 0x6e73_766b;
const FORMAT = 1;
const FRAME_HEADER_BYTES = 8;
const HEADER_PAYLOAD_BYTES = 33;
const END_PAYLOAD_BYTES = 13;

/** Encodes a state as a snapshot, one chunk per call. */
export class SnapshotEncoder {
  readonly #position: Position;
  readonly #entries: Iterator<[StateKey, Uint8Array]>;
  readonly #chunkBytes: number;
  #started = false;
  #ended = false;
  #count = 0;
  #crc = 0;
  /** The part of the current frame that has not been returned yet. */
  #rest: Uint8Array | null = null;

  constructor(position: Position, entries: Iterator<[StateKey, Uint8Array]>, chunkBytes: number) {
    this.#position = position;
    this.#entries = entries;
    this.#chunkBytes = chunkBytes;
  }

  /** Returns the next chunk of about `chunkBytes` (up to `limits.snapshotChunkBytesMax` for a large value), or null after the last. */
  next(): Uint8Array | null {
    const bytes = this.#rest ?? this.#nextFrame();
    const bytesMax = limits.snapshotChunkBytesMax;
    this.#rest = bytes !== null && bytes.length > bytesMax ? bytes.subarray(bytesMax) : null;
    return bytes?.subarray(0, bytesMax) ?? null;
  }

  #nextFrame(): Uint8Array | null {
    if (this.#ended) return null;
    if (!this.#started) {
      this.#started = true;
      return this.#header();
    }
    const records: [StateKey, Uint8Array][] = [];
    let bytes = 0;
    while (bytes < this.#chunkBytes) {
      const step = this.#entries.next();
      if (step.done === true) break;
      records.push(step.value);
      bytes += recordBytes(...step.value);
    }
    if (records.length === 0) return this.#end();
    this.#count += records.length;
    const frame = newFrame(ENTRIES, 1 + bytes);
    let offset = FRAME_HEADER_BYTES + 1;
    for (const [key, value] of records) offset = writeRecord(frame, offset, key, value);
    return this.#seal(frame);
  }

  #header(): Uint8Array {
    const frame = newFrame(HEADER, HEADER_PAYLOAD_BYTES);
    frame.writeUInt32LE(MAGIC, 9);
    frame.writeUInt32LE(FORMAT, 13);
    frame.writeDoubleLE(this.#position.index, 17);
    frame.writeDoubleLE(this.#position.term, 25);
    frame.writeDoubleLE(this.#position.stampMs, 33);
    return this.#seal(frame);
  }

  #end(): Uint8Array {
    this.#ended = true;
    const frame = newFrame(END, END_PAYLOAD_BYTES);
    frame.writeDoubleLE(this.#count, 9);
    frame.writeUInt32LE(this.#crc, 17);
    return this.#seal(frame);
  }

  #seal(frame: Buffer): Uint8Array {
    const payload = frame.subarray(FRAME_HEADER_BYTES);
    frame.writeUInt32LE(crc32(payload), 4);
    this.#crc = crc32(payload, this.#crc);
    return frame;
  }
}

function newFrame(kind: number, payloadBytes: number): Buffer {
  const frame = Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES + payloadBytes);
  frame.writeUInt32LE(payloadBytes, 0);
  frame[FRAME_HEADER_BYTES] = kind;
  return frame;
}

/** Decodes and validates a snapshot stream, which may be split at any byte. */
export class SnapshotDecoder {
  readonly #position: Position;
  readonly #frameHeader = Buffer.alloc(FRAME_HEADER_BYTES);
  #frameHeaderBytes = 0;
  /** The payload of the frame being received, in its own buffer. */
  #payload: Buffer<ArrayBuffer> | null = null;
  #payloadBytes = 0;
  #started = false;
  #complete = false;
  #count = 0;
  #crc = 0;
  #lastKey: StateKey = '';

  /** The snapshot must be for this position. */
  constructor(position: Position) {
    this.#position = position;
  }

  /** True once a valid end frame has arrived. */
  get complete(): boolean {
    return this.#complete;
  }

  /**
   * Returns the encoded entries (batch-format.ts) of the frames that these bytes complete, each in its own
   * buffer. Throws `PROTOCOL` if the bytes are not the next part of the snapshot.
   */
  push(chunk: Uint8Array): Uint8Array<ArrayBuffer>[] {
    const ready: Uint8Array<ArrayBuffer>[] = [];
    let offset = 0;
    while (offset < chunk.length) {
      if (this.#complete) throw damaged('unexpected bytes after the end frame');
      if (this.#payload === null) offset += this.#takeFrameHeader(chunk.subarray(offset));
      else offset += this.#takePayload(this.#payload, chunk.subarray(offset));
      if (this.#payload === null || this.#payloadBytes < this.#payload.length) continue;
      const entries = this.#takeFrame(this.#payload);
      if (entries !== null) ready.push(entries);
      this.#payload = null;
      this.#frameHeaderBytes = 0;
    }
    return ready;
  }

  #takeFrameHeader(bytes: Uint8Array): number {
    const taken = Math.min(bytes.length, FRAME_HEADER_BYTES - this.#frameHeaderBytes);
    this.#frameHeader.set(bytes.subarray(0, taken), this.#frameHeaderBytes);
    this.#frameHeaderBytes += taken;
    if (this.#frameHeaderBytes < FRAME_HEADER_BYTES) return taken;
    const length = this.#frameHeader.readUInt32LE(0);
    if (length === 0 || length > limits.snapshotFrameBytesMax)
      throw damaged(`invalid frame of ${length} bytes`);
    this.#payload = Buffer.from(new ArrayBuffer(length));
    this.#payloadBytes = 0;
    return taken;
  }

  #takePayload(payload: Buffer, bytes: Uint8Array): number {
    const taken = Math.min(bytes.length, payload.length - this.#payloadBytes);
    payload.set(bytes.subarray(0, taken), this.#payloadBytes);
    this.#payloadBytes += taken;
    return taken;
  }

  #takeFrame(payload: Buffer<ArrayBuffer>): Uint8Array<ArrayBuffer> | null {
    if (crc32(payload) !== this.#frameHeader.readUInt32LE(4)) throw damaged('checksum mismatch');
    const kind = payload[0];
    if (kind === HEADER) this.#takeHeader(payload);
    else if (!this.#started) throw damaged('missing header');
    else if (kind === END) this.#takeEnd(payload);
    else if (kind === ENTRIES) this.#checkEntries(payload.subarray(1));
    else throw damaged(`unknown frame kind ${kind}`);
    this.#crc = crc32(payload, this.#crc);
    return kind === ENTRIES ? payload.subarray(1) : null;
  }

  #takeHeader(payload: Buffer): void {
    if (this.#started) throw damaged('duplicate header');
    if (payload.length !== HEADER_PAYLOAD_BYTES || payload.readUInt32LE(1) !== MAGIC)
      throw damaged('invalid header');
    const format = payload.readUInt32LE(5);
    if (format !== FORMAT)
      throw damaged(`it has format ${format}, but this version of kvraft reads ${FORMAT}`);
    const { index, term, stampMs } = this.#position;
    const fits =
      payload.readDoubleLE(9) === index &&
      payload.readDoubleLE(17) === term &&
      payload.readDoubleLE(25) === stampMs;
    if (!fits) throw damaged('its position differs from the announced one');
    this.#started = true;
  }

  #checkEntries(records: Uint8Array): void {
    readRecords(records, (key, value) => {
      if (value === null || key <= this.#lastKey || key === POSITION_KEY)
        throw damaged('invalid or unsorted entries');
      this.#lastKey = key;
      this.#count++;
    });
  }

  #takeEnd(payload: Buffer): void {
    const fits =
      payload.length === END_PAYLOAD_BYTES &&
      payload.readDoubleLE(1) === this.#count &&
      payload.readUInt32LE(9) === this.#crc;
    if (!fits) throw damaged('the end frame does not match the preceding frames');
    this.#complete = true;
  }
}

const damaged = (what: string): KvraftError =>
  new KvraftError('PROTOCOL', `the snapshot is damaged: ${what}`, { retryable: true });
