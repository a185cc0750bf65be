import { crc32 } from 'node:zlib';
import { assert } from '../base/assert.ts';
import { checksumOf, joinedChecksum } from '../base/checksum.ts';
import { pack } from './msgpack.ts';
import { protocolError } from './errors.ts';

/** A frame header holds the payload's length and CRC-32, as two little-endian 32-bit integers. */
export const FRAME_HEADER_BYTES = 8;

/** A frame without a payload, used as a heartbeat and as its reply. */
export const EMPTY_FRAME: Buffer = Buffer.alloc(FRAME_HEADER_BYTES);

/** The minimum buffer size for an incomplete frame. */
const PARTIAL_BYTES_MIN = 512;

/** Encodes `value` into one frame. */
export function packFrame(value: unknown): Buffer {
  const frame = pack(value, FRAME_HEADER_BYTES);
  sealFrame(frame);
  return frame;
}

/** The parts of a frame's payload that follow its head, with their total length and checksum. */
export class FrameTail {
  readonly parts: Buffer[] = [];
  bytes = 0;
  checksum = 0;

  /** Appends a part, which must not be modified afterwards. Pass its `checksum` if that is already known. */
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
 * Fills in the frame header at the start of `head`, and returns the payload length. The payload is the rest
 * of `head` followed by `tail`, which must be sent right after it.
 */
export function sealFrame(head: Buffer, tail = NO_TAIL): number {
  const bytes = head.length - FRAME_HEADER_BYTES + tail.bytes;
  const checksum = joinedChecksum(crc32(head.subarray(FRAME_HEADER_BYTES)), tail.checksum, tail.bytes);
  head.writeUInt32LE(bytes, 0);
  head.writeUInt32LE(checksum, 4);
  return bytes;
}

const NO_TAIL = new FrameTail();

/** Computes the authentication tag that follows every frame in one direction of a connection. */
export interface FrameSeal {
  readonly bytes: number;
  /** Returns the seal for the next outgoing frame, given in parts. */
  next(frame: readonly Buffer[]): Buffer;
  /** Whether `seal` is valid for the next incoming frame. */
  isNext(frame: Buffer, seal: Buffer): boolean;
}

/**
 * Splits a byte stream into frames. A frame that arrives in one chunk aliases that chunk. Any other frame is
 * assembled in its own buffer, which grows with the bytes received, not with the claimed length. Neither
 * buffer is reused, so callers may retain what they decode from a payload.
 */
export class FrameDecoder {
  /** The current payload size limit, in bytes. */
  frameBytesMax: number;
  /** If set, all further frames must carry a valid seal. */
  seal: FrameSeal | null = null;
  #chunk: Buffer = EMPTY_FRAME.subarray(0, 0);
  #at = 0;
  /** The start of an incomplete frame, including its header. The first `#filled` bytes are valid. */
  #partial: Buffer | null = null;
  #filled = 0;

  constructor(frameBytesMax: number) {
    this.frameBytesMax = frameBytesMax;
  }

  /** The full size of the incomplete frame, or 0 if there is none or its header has not fully arrived. */
  get announcedBytes(): number {
    if (this.#partial === null || this.#filled < FRAME_HEADER_BYTES) return 0;
    return FRAME_HEADER_BYTES + this.#partial.readUInt32LE(0);
  }

  /** The part of `announcedBytes` that has yet to arrive. */
  get missingBytes(): number {
    return Math.max(0, this.announcedBytes - this.#filled);
  }

  /** Takes ownership of the next chunk. Call this only after `next` has returned null. */
  push(chunk: Buffer): void {
    assert(this.#at === this.#chunk.length, 'the previous chunk is consumed');
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** Returns the payload of the next frame, or null if more bytes are needed. Throws `PROTOCOL` on an invalid frame. */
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
    if (!this.seal.isNext(frame, bytes.subarray(end))) throw protocolError('frame authentication failed');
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

  /** Grows the partial frame's buffer to hold `bytes`. Allocates four times that, but no more than the frame's size. */
  #reserve(bytes: number, frameBytes: number): Buffer {
    if (this.#partial !== null && this.#partial.length >= bytes) return this.#partial;
    const capacity = Math.max(bytes, Math.min(frameBytes, Math.max(4 * bytes, PARTIAL_BYTES_MIN)));
    const larger = Buffer.allocUnsafeSlow(capacity);
    this.#partial?.copy(larger, 0, 0, this.#filled);
    this.#partial = larger;
    return larger;
  }

  /**
   * The size of the frame that starts in `bytes`, including its seal, or the header size while the header is
   * incomplete.
   */
  #frameBytes(bytes: Buffer, length: number): number {
    if (length < FRAME_HEADER_BYTES) return FRAME_HEADER_BYTES;
    const payloadBytes = bytes.readUInt32LE(0);
    if (payloadBytes > this.frameBytesMax) {
      throw protocolError(`a frame of ${payloadBytes} bytes exceeds the limit of ${this.frameBytesMax}`);
    }
    return FRAME_HEADER_BYTES + payloadBytes + (this.seal?.bytes ?? 0);
  }
}

function checked(frame: Buffer): Buffer {
  const payload = frame.subarray(FRAME_HEADER_BYTES);
  if (checksumOf(payload) !== frame.readUInt32LE(4)) throw protocolError('the frame has a wrong checksum');
  return payload;
}
