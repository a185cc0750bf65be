/** A minimal protobuf codec, for two etcd requests and one response. */
const LENGTH_DELIMITED = 2;

/** Encodes a length-delimited field. Its number must be below 16. */
export function field(number: number, payload: Buffer): Buffer {
  const length: number[] = [];
  let rest = payload.length;
  for (; rest >= 128; rest >>>= 7) length.push((rest & 127) | 128);
  length.push(rest);
  return Buffer.concat([Buffer.from([(number << 3) | LENGTH_DELIMITED, ...length]), payload]);
}

/** Iterates over a message's fields without copying. `advance` sets `number`, `start` and `end`. */
export class FieldReader {
  #bytes: Buffer = Buffer.alloc(0);
  #end = 0;
  #next = 0;
  number = 0;
  /** The offsets of a length-delimited field's payload; both 0 for other fields. */
  start = 0;
  end = 0;

  reset(bytes: Buffer, start: number, end: number): void {
    this.#bytes = bytes;
    this.#next = start;
    this.#end = end;
  }

  /** Advances to the next field. Returns false at the end of the message. */
  advance(): boolean {
    if (this.#next >= this.#end) return false;
    const tag = this.#varint();
    this.number = tag >>> 3;
    this.start = 0;
    this.end = 0;
    if ((tag & 7) === LENGTH_DELIMITED) {
      const length = this.#varint();
      this.start = this.#next;
      this.end = this.#next + length;
      if (this.end > this.#end) throw new Error('a field is longer than its message');
      this.#next = this.end;
    } else if ((tag & 7) === 0) {
      this.#varint();
    } else {
      throw new Error(`unsupported wire type ${tag & 7}`);
    }
    return true;
  }

  /** Advances to the next field with this number. Returns false if there is none. */
  find(number: number): boolean {
    while (this.advance()) if (this.number === number) return true;
    return false;
  }

  /** Reads a varint. Values beyond 32 bits are skipped correctly but not decoded. */
  #varint(): number {
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.#bytes[this.#next++] ?? 0;
      if (shift < 28) value |= (byte & 127) << shift;
      if (byte < 128) return value;
    }
  }
}
