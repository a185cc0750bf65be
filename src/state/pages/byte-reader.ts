import { Malformed } from '../../api/redis/encoding.ts';
import { textOfPart } from '../../base/byte-strings.ts';

/** Reads what `Reader` (`api/redis/encoding.ts`) does, from bytes that need not become a string. */
export class ByteReader {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  number(): number {
    const { bytes } = this;
    if (this.at >= bytes.length) throw new Malformed();
    const first = bytes[this.at++] as number;
    if (first < 128) return first;
    let value = first & 127;
    for (let scale = 128; this.at < bytes.length; scale *= 128) {
      const byte = bytes[this.at++] as number;
      value += (byte & 127) * scale;
      if (!(value <= Number.MAX_SAFE_INTEGER)) break;
      if (byte < 128) return value;
    }
    throw new Malformed();
  }

  /** Moves past a text, and returns its length. */
  skipText(): number {
    const length = this.number();
    if (length > this.bytes.length - this.at) throw new Malformed();
    this.at += length;
    return length;
  }

  text(): string {
    const length = this.skipText();
    return length === 0 ? '' : textOfPart(this.bytes, this.at - length, this.at);
  }
}
