import { codeGroups, END_OF_TEXT, staticTable, type HeaderField } from './hpack-tables.ts';

/** The maximum size of the dynamic table, which is the HTTP/2 default. */
const TABLE_BYTES_MAX = 4_096;
const FIELD_OVERHEAD_BYTES = 32;

/** A decoding error. It ends the connection, because later header blocks depend on the decoder's state. */
export class HpackError extends Error {}

/** Decodes the header blocks of one direction of a connection (RFC 7541). */
export class HpackDecoder {
  /** The dynamic table, newest entry first. */
  #remembered: HeaderField[] = [];
  #rememberedBytes = 0;
  #bytesMax = TABLE_BYTES_MAX;
  /** The last block, if it left the table unchanged. Most clients send identical bytes with every request. */
  #last: { readonly block: Buffer; readonly fields: readonly HeaderField[] } | null = null;
  /** True if the current block has modified the table. */
  #hasChanged = false;

  /**
   * Throws `HpackError` if the block is malformed or its fields exceed `bytesMax`. A repeated block can return the
   * same array again.
   */
  decode(block: Buffer, bytesMax: number): readonly HeaderField[] {
    if (this.#last?.block.equals(block) === true) return this.#last.fields;
    const fields: HeaderField[] = [];
    this.#hasChanged = false;
    const input = new Input(block);
    let bytes = 0;
    while (!input.isAtEnd) {
      const field = this.#next(input);
      if (field === null) {
        if (fields.length > 0) throw new HpackError('a table size update must precede all header fields');
        continue;
      }
      bytes += sizeOf(field);
      if (bytes > bytesMax) throw new HpackError('the header fields are too large');
      fields.push(field);
    }
    this.#last = this.#hasChanged ? null : { block: Buffer.from(block), fields };
    return fields;
  }

  /** Decodes the next field. Returns null for a table size update. */
  #next(input: Input): HeaderField | null {
    const first = input.peek();
    if (first >= 0x80) return this.#at(input.integer(7));
    if (first >= 0x40) {
      const field = this.#literal(input, 6);
      this.#remember(field);
      return field;
    }
    if (first < 0x20) return this.#literal(input, 4);
    const bytesMax = input.integer(5);
    if (bytesMax > TABLE_BYTES_MAX) throw new HpackError('the dynamic header table is too large');
    this.#bytesMax = bytesMax;
    this.#hasChanged = true;
    this.#forget();
    return null;
  }

  #literal(input: Input, prefixBits: number): HeaderField {
    const index = input.integer(prefixBits);
    const name = index === 0 ? input.text() : this.#at(index).name;
    return { name, value: input.text() };
  }

  #at(index: number): HeaderField {
    const field = staticTable[index - 1] ?? this.#remembered[index - 1 - staticTable.length];
    if (field === undefined) throw new HpackError(`invalid header table index ${index}`);
    return field;
  }

  #remember(field: HeaderField): void {
    this.#hasChanged = true;
    this.#remembered.unshift(field);
    this.#rememberedBytes += sizeOf(field);
    this.#forget();
  }

  #forget(): void {
    while (this.#rememberedBytes > this.#bytesMax) {
      const oldest = this.#remembered.pop();
      if (oldest === undefined) return;
      this.#rememberedBytes -= sizeOf(oldest);
    }
  }
}

const sizeOf = ({ name, value }: HeaderField): number => name.length + value.length + FIELD_OVERHEAD_BYTES;

class Input {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  peek(): number {
    const byte = this.#bytes[this.#at];
    if (byte === undefined) throw new HpackError('the header block is truncated');
    return byte;
  }

  /** Decodes an integer that starts in the low `prefixBits` bits of the current byte. */
  integer(prefixBits: number): number {
    const full = 2 ** prefixBits - 1;
    let value = this.peek() & full;
    this.#at++;
    if (value < full) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.peek();
      this.#at++;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new HpackError('an integer in the header block is too large');
  }

  text(): string {
    const isPacked = this.peek() >= 0x80;
    const length = this.integer(7);
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#bytes.length) throw new HpackError('the header block is truncated');
    return isPacked ? unpack(this.#bytes, start, this.#at) : this.#bytes.toString('latin1', start, this.#at);
  }
}

/**
 * Decodes Huffman code bit by bit. That is fast enough, because most clients send a field once and then use its index.
 */
function unpack(bytes: Buffer, start: number, end: number): string {
  let text = '';
  let code = 0;
  let length = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at] ?? 0;
    for (let bit = 7; bit >= 0; bit--) {
      code = code * 2 + ((byte >> bit) & 1);
      length++;
      const group = codeGroups[length];
      if (group === undefined) throw new HpackError('invalid Huffman code in a header field');
      const symbol = group.symbols[code - group.firstCode];
      if (symbol === undefined) continue;
      if (symbol === END_OF_TEXT) throw new HpackError('a header field contains the end-of-string symbol');
      text += String.fromCharCode(symbol);
      code = 0;
      length = 0;
    }
  }
  // Padding must be a prefix of the end-of-string code, which is all ones.
  if (length > 7 || code !== 2 ** length - 1)
    throw new HpackError('invalid Huffman padding in a header field');
  return text;
}

/** A table size update to 0, sent at the start of a header block. Clients that reduce the table size wait for one. */
export const TABLE_IS_EMPTY: Buffer = Buffer.of(0x20);

/** Encodes headers without Huffman coding or the dynamic table. Their texts are bytes, one per character. */
export function encodeFields(fields: Readonly<Record<string, string>>): Buffer {
  const parts: Buffer[] = [];
  for (const [name, value] of Object.entries(fields)) {
    const known = 1 + staticTable.findIndex((field) => field.name === name && field.value === value);
    const knownName = 1 + staticTable.findIndex((field) => field.name === name);
    if (known !== 0) parts.push(Buffer.of(0x80 + known));
    else if (knownName !== 0) parts.push(encodeInteger(knownName, 0x0f), encodeText(value));
    else parts.push(Buffer.of(0), encodeText(name), encodeText(value));
  }
  return Buffer.concat(parts);
}

const encodeText = (text: string): Buffer =>
  Buffer.concat([encodeInteger(text.length, 0x7f), Buffer.from(text, 'latin1')]);

/** `full` is the bit mask of the integer's prefix in the first byte. */
function encodeInteger(value: number, full: number): Buffer {
  if (value < full) return Buffer.of(value);
  const bytes = [full];
  let rest = value - full;
  for (; rest >= 0x80; rest >>= 7) bytes.push((rest & 0x7f) | 0x80);
  return Buffer.from([...bytes, rest]);
}
