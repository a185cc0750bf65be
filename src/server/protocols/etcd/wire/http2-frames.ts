/** HTTP/2 frames (RFC 9113, sections 4 and 6). */

export const PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');

export const FRAME_HEADER_BYTES = 9;
/** The maximum frame payload, unless the peer announces a larger one. */
export const FRAME_BYTES_MAX = 16_384;

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const frameFlag = {
  ack: 0x1,
  endStream: 0x1,
  endHeaders: 0x4,
  padded: 0x8,
  priority: 0x20,
} as const;

export const setting = {
  tableBytesMax: 1,
  enablePush: 2,
  streamsMax: 3,
  initialWindow: 4,
  frameBytesMax: 5,
  headerBytesMax: 6,
} as const;

export const errorCode = {
  none: 0,
  protocol: 1,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  calmDown: 11,
} as const;

export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** 0 refers to the connection itself. */
  readonly stream: number;
  /** Aliases the receive buffer. */
  readonly payload: Buffer;
}

/** A connection error. */
export class Http2Error extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

const nothing: Buffer = Buffer.alloc(0);

/** Splits input into frames. */
export class FrameReader {
  #bytes = nothing;
  /** The offset of the next frame. */
  #at = 0;

  push(chunk: Buffer): void {
    this.#bytes =
      this.#at === this.#bytes.length ? chunk : Buffer.concat([this.#bytes.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /** Returns the next frame, or null if more input is needed. Throws `Http2Error`. */
  next(): Frame | null {
    const bytes = this.#bytes;
    const head = this.#at;
    const start = head + FRAME_HEADER_BYTES;
    if (bytes.length < start) {
      // Release the buffer, so that an idle connection holds no memory.
      if (head === bytes.length) {
        this.#bytes = nothing;
        this.#at = 0;
      }
      return null;
    }
    const length = bytes.readUIntBE(head, 3);
    if (length > FRAME_BYTES_MAX) throw new Http2Error(errorCode.frameSize, 'the frame is too large');
    const end = start + length;
    if (bytes.length < end) return null;
    this.#at = end;
    return {
      type: bytes[head + 3] ?? 0,
      flags: bytes[head + 4] ?? 0,
      stream: bytes.readUInt32BE(head + 5) & 0x7fff_ffff,
      payload: bytes.subarray(start, end),
    };
  }
}

/** Returns a frame's payload without padding and priority fields. Throws `Http2Error`. */
export function contentOf({ type, flags, payload }: Frame): Buffer {
  const isPadded = (flags & frameFlag.padded) !== 0;
  const hasPriority = type === frameType.headers && (flags & frameFlag.priority) !== 0;
  if (!isPadded && !hasPriority) return payload;
  const start = (isPadded ? 1 : 0) + (hasPriority ? 5 : 0);
  const end = payload.length - (isPadded ? (payload[0] ?? 0) : 0);
  if (payload.length < start)
    throw new Http2Error(errorCode.frameSize, 'the frame is too short for its flags');
  if (end < start) throw new Http2Error(errorCode.protocol, 'the padding is longer than the frame');
  return payload.subarray(start, end);
}

/** Encodes a 32-bit field of a frame. */
export function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Encodes one entry of a SETTINGS frame. */
export const encodeSetting = (id: number, value: number): Buffer =>
  Buffer.concat([Buffer.of(id >> 8, id), uint32(value)]);

const FIRST_BYTES = 512;
/** Larger payloads are sent without copying. */
const COPIED_BYTES_MAX = 16 * 1024;

/** Batches the frames of one event-loop iteration. */
export class FrameWriter {
  #chunks: Buffer[] = [];
  #bytes = nothing;
  #length = 0;
  #chunkBytes = 0;

  /** The number of bytes that wait for `take`. */
  get length(): number {
    return this.#chunkBytes + this.#length;
  }

  /** Appends a frame whose payload is the concatenation of `parts`. They must not be modified until they are sent. */
  frame(type: number, flags: number, stream: number, ...parts: readonly Buffer[]): void {
    let length = 0;
    for (const part of parts) length += part.length;
    this.#evictIfFull(FRAME_HEADER_BYTES);
    const bytes = this.#bytes;
    let at = this.#length;
    bytes[at++] = length >>> 16;
    bytes[at++] = length >>> 8;
    bytes[at++] = length;
    bytes[at++] = type;
    bytes[at++] = flags;
    this.#length = bytes.writeUInt32BE(stream, at);
    for (const part of parts) this.#put(part);
  }

  /** Returns all buffered output, which the caller then owns. */
  take(): readonly Buffer[] {
    this.#cut();
    const chunks = this.#chunks;
    this.#chunks = [];
    this.#chunkBytes = 0;
    return chunks;
  }

  #put(part: Buffer): void {
    if (part.length > COPIED_BYTES_MAX) {
      this.#cut();
      this.#chunks.push(part);
      this.#chunkBytes += part.length;
      return;
    }
    this.#evictIfFull(part.length);
    this.#bytes.set(part, this.#length);
    this.#length += part.length;
  }

  #cut(): void {
    if (this.#length === 0) return;
    this.#chunks.push(this.#bytes.subarray(0, this.#length));
    this.#chunkBytes += this.#length;
    this.#bytes = nothing;
    this.#length = 0;
  }

  #evictIfFull(bytes: number): void {
    const needed = this.#length + bytes;
    if (needed <= this.#bytes.length) return;
    const longer = Buffer.allocUnsafe(Math.max(needed, this.#length * 2, FIRST_BYTES));
    this.#bytes.copy(longer, 0, 0, this.#length);
    this.#bytes = longer;
  }
}
