import { AnnouncedBytes } from '../../../../api/wire/announced-bytes.ts';

/** The prefix of each message: a compression flag and the length. */
export const PREFIX_BYTES = 5;

/** What etcd adds to its request limit to get the limit of a gRPC message, and of a watch fragment. */
export const MESSAGE_MARGIN_BYTES: number = 512 * 1024;

/** The reasons for which a message cannot be read. */
export type GrpcFault = 'too-large' | 'invalid-flag';

/** Splits a request body into gRPC messages. */
export class GrpcMessageReader {
  readonly #bytesMax: number;
  /** Collects a message that spans chunks. It is allocated on first use. */
  #begun: AnnouncedBytes | null = null;
  /** The number of bytes read of the current prefix. */
  #prefixBytes = 0;
  #flag = 0;
  /** The messages that had the compressed flag. It is allocated on first use. */
  #compressed: WeakSet<Buffer> | null = null;
  #length = 0;
  /** The full size of the incomplete message, or 0. */
  announcedBytes = 0;
  fault: GrpcFault | null = null;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** True if the input so far ends within a message. */
  get isInMessage(): boolean {
    return this.#prefixBytes > 0 || this.announcedBytes > 0;
  }

  /** The part of `announcedBytes` that has yet to arrive. */
  get missingBytes(): number {
    return this.#begun?.missingBytes ?? 0;
  }

  /** True if a message that `read` has returned is compressed. */
  isCompressed(message: Buffer): boolean {
    return this.#compressed?.has(message) === true;
  }

  /** Returns the messages that these bytes complete. They may alias the input. */
  read(bytes: Buffer): Buffer[] {
    const messages: Buffer[] = [];
    let at = 0;
    while (at < bytes.length && this.fault === null) {
      if (this.#begun !== null && this.announcedBytes > 0) {
        at = this.#begun.add(bytes, at);
        if (!this.#begun.isWhole) break;
        const whole = this.#begun.take();
        messages.push(this.#noted(Buffer.from(whole.buffer, whole.byteOffset, this.announcedBytes)));
        this.announcedBytes = 0;
        continue;
      }
      at = this.#readPrefix(bytes, at);
      if (this.#prefixBytes < PREFIX_BYTES) break;
      this.#prefixBytes = 0;
      const length = this.#length;
      if (this.#flag > 1) this.fault = 'invalid-flag';
      else if (length > this.#bytesMax) this.fault = 'too-large';
      else if (bytes.length - at >= length) {
        messages.push(this.#noted(bytes.subarray(at, at + length)));
        at += length;
      } else {
        this.announcedBytes = length;
        this.#begun ??= new AnnouncedBytes();
        this.#begun.expect(length);
      }
    }
    return messages;
  }

  #noted(message: Buffer): Buffer {
    if (this.#flag === 1) (this.#compressed ??= new WeakSet()).add(message);
    return message;
  }

  /** Returns the offset after the consumed bytes. */
  #readPrefix(bytes: Buffer, start: number): number {
    let at = start;
    for (; at < bytes.length && this.#prefixBytes < PREFIX_BYTES; at++) {
      const byte = bytes[at] ?? 0;
      if (this.#prefixBytes++ === 0) {
        this.#flag = byte;
        this.#length = 0;
      } else this.#length = this.#length * 256 + byte;
    }
    return at;
  }
}

/** Writes the prefix into the space reserved at the start of a message. */
export function writePrefix(framed: Buffer): void {
  framed[0] = 0;
  framed.writeUInt32BE(framed.length - PREFIX_BYTES, 1);
}

const unitsMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/** Parses the `grpc-timeout` header into milliseconds. Returns null if it is invalid. */
export function parseTimeout(field: string | undefined): number | null {
  if (field === undefined) return Infinity;
  const [, digits = '', unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(field) ?? [];
  return digits === '' ? null : Number(digits) * (unitsMs[unit] ?? 0);
}

/** An error may quote a long name from the request. A character takes up to nine bytes here, and the header fields must fit into one frame. */
const STATUS_CHARS_MAX = 1_500;

/** Percent-encodes a text for the `grpc-message` header, whose value must not start or end with a space. */
export const encodeStatusText = (text: string): string =>
  Array.from(Buffer.from(text.slice(0, STATUS_CHARS_MAX), 'utf8'), (byte) =>
    byte < 0x20 || byte > 0x7e || byte === 0x25
      ? `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
      : String.fromCharCode(byte),
  )
    .join('')
    .replace(/^ | $/g, '%20');
