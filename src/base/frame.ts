import { crc32 } from 'node:zlib';
import { assert } from './assert.ts';
import { checksumOf, joinedChecksum } from './checksum.ts';
import { pack } from './msgpack.ts';
import { protocolError } from './protocol-error.ts';

/** Length of the payload and CRC-32 of the payload, four bytes each, little-endian. */
export const FRAME_HEADER_BYTES = 8;

/** The frame without a payload: asks for, and is, a sign of life. */
export const EMPTY_FRAME: Buffer = Buffer.alloc(FRAME_HEADER_BYTES);

/** What the first piece of an incomplete frame is given room for, at least. */
const PARTIAL_BYTES_MIN = 512;

/** Encodes `value` into one frame. */
export function packFrame(value: unknown): Buffer {
  const frame = pack(value, FRAME_HEADER_BYTES);
  sealFrame(frame);
  return frame;
}

/** What stands behind the head of frames, in parts. */
export class FrameTail {
  readonly parts: Buffer[] = [];
  bytes = 0;
  checksum = 0;

  /** The bytes are not changed any more. `checksum`: theirs, where it is known. */
  add(part: Buffer, checksum?: number): this {
    this.parts.push(part);
    this.bytes += part.length;
    this.checksum =
      checksum === undefined
        ? crc32(part, this.checksum)
        : joinedChecksum(this.checksum, checksum, part.length);
    return this;
  }
}

/**
 * Fills in the header that `head` begins with. The payload is the rest of `head` and the tail, which is to be sent right behind it. Returns how
 * long it is.
 */
export function sealFrame(head: Buffer, tail = NO_TAIL): number {
  const bytes = head.length - FRAME_HEADER_BYTES + tail.bytes;
  const checksum = joinedChecksum(crc32(head.subarray(FRAME_HEADER_BYTES)), tail.checksum, tail.bytes);
  head.writeUInt32LE(bytes, 0);
  head.writeUInt32LE(checksum, 4);
  return bytes;
}

const NO_TAIL = new FrameTail();

/** What stands behind every frame of one direction of a connection, and proves where it comes from. */
export interface FrameSeal {
  readonly bytes: number;
  /** Of the next frame that is sent, which is given in parts. */
  next(frame: readonly Buffer[]): Buffer;
  /** Whether this is that of the next frame that came. */
  isNext(frame: Buffer, seal: Buffer): boolean;
}

/**
 * Cuts a stream of bytes into frames. A frame that came in one piece aliases that piece; any other is put together
 * in a buffer of its own, which grows with the bytes that arrived, whatever length the frame claims. Neither is
 * ever written to again, so what is decoded from a payload may be kept as it is.
 */
export class FrameDecoder {
  /** Longest payload from now on, in bytes. */
  frameBytesMax: number;
  /** Set where all further frames are sealed. */
  seal: FrameSeal | null = null;
  #chunk: Buffer = EMPTY_FRAME.subarray(0, 0);
  #at = 0;
  /** The beginning of an incomplete frame, header included; its first `#filled` bytes count. */
  #partial: Buffer | null = null;
  #filled = 0;

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax;
  }

  /** What the frame takes that has begun and is not complete; 0 also as long as its header, which says it, is not. */
  get announcedBytes(): number {
    if (this.#partial === null || this.#filled < FRAME_HEADER_BYTES) return 0;
    return FRAME_HEADER_BYTES + this.#partial.readUInt32LE(0);
  }

  /** Takes the next bytes, which belong to the decoder from now on. Only when `next` has returned null. */
  push(chunk: Buffer): void {
    assert(this.#at === this.#chunk.length, 'the chunk before is used up');
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** The payload of the next frame, or null until more bytes come. Throws `PROTOCOL` when there is none to come. */
  next(): Buffer | null {
    if (this.#partial === null) {
      const rest = this.#chunk.subarray(this.#at);
      const frameBytes = this.#frameBytes(rest, rest.length);
      if (frameBytes <= rest.length) {
        this.#at += frameBytes;
        return this.#payloadOf(rest.subarray(0, frameBytes));
      }
      if (rest.length === 0) return null;
    }
    const frame = this.#fill();
    return frame === null ? null : this.#payloadOf(frame);
  }

  #payloadOf(bytes: Buffer): Buffer {
    if (this.seal === null) return checked(bytes);
    const end = bytes.length - this.seal.bytes;
    const frame = bytes.subarray(0, end);
    if (!this.seal.isNext(frame, bytes.subarray(end))) throw protocolError('a frame with a wrong seal');
    return frame.subarray(FRAME_HEADER_BYTES);
  }

  /** Moves bytes into the partial frame; returns it when it is complete. */
  #fill(): Buffer | null {
    for (;;) {
      const frameBytes = this.#frameBytes(this.#partial ?? EMPTY_FRAME, this.#filled);
      if (this.#filled === frameBytes) break;
      const available = this.#chunk.length - this.#at;
      if (available === 0) return null;
      const count = Math.min(frameBytes - this.#filled, available);
      const partial = this.#reserve(this.#filled + count, frameBytes);
      this.#chunk.copy(partial, this.#filled, this.#at, this.#at + count);
      this.#filled += count;
      this.#at += count;
    }
    const frame = this.#partial?.subarray(0, this.#filled) ?? null;
    this.#partial = null;
    this.#filled = 0;
    return frame;
  }

  /** The partial frame with room for `bytes`: four times as much as needed, never more than the frame. */
  #reserve(bytes: number, frameBytes: number): Buffer {
    if (this.#partial !== null && this.#partial.length >= bytes) return this.#partial;
    const room = Math.max(bytes, Math.min(frameBytes, Math.max(4 * bytes, PARTIAL_BYTES_MIN)));
    const larger = Buffer.allocUnsafeSlow(room);
    this.#partial?.copy(larger, 0, 0, this.#filled);
    this.#partial = larger;
    return larger;
  }

  /** Bytes of the frame that begins in `bytes`, with its seal, or of its header as long as that is not complete. */
  #frameBytes(bytes: Buffer, length: number): number {
    if (length < FRAME_HEADER_BYTES) return FRAME_HEADER_BYTES;
    const payloadBytes = bytes.readUInt32LE(0);
    if (payloadBytes > this.frameBytesMax) {
      throw protocolError(`a frame of ${payloadBytes} bytes, where ${this.frameBytesMax} are allowed`);
    }
    return FRAME_HEADER_BYTES + payloadBytes + (this.seal?.bytes ?? 0);
  }
}

function checked(frame: Buffer): Buffer {
  const payload = frame.subarray(FRAME_HEADER_BYTES);
  if (checksumOf(payload) !== frame.readUInt32LE(4)) throw protocolError('a frame with a wrong checksum');
  return payload;
}
