/**
 * Encodes and decodes Protocol Buffers, driven by the definitions in `message.ts`. It is not left to a
 * library because it is on the path of every write, and lease ids need 64-bit integers while revisions must
 * not pay for them.
 */
import { bufferOf } from '../../../base/buffer-of.ts';
import { limits } from '../../../base/limits.ts';
import {
  isEnum,
  messageIn,
  saturated,
  type Draft,
  type Message,
  type MessageField,
  type Scalar,
} from './message.ts';

/** The wire types. A tag is the field number times eight, plus the wire type. */
const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

const FIRST_BYTES = 256;

type Values = Readonly<Record<string, unknown>>;

/** Encodes a message, leaving `bytesInFront` bytes free before it for its frame prefix. */
export function encodeMessage<T>(message: Message<T>, value: Draft<T>, bytesInFront = 0): Buffer {
  const writer = new Writer();
  writer.message(message, value as Values);
  return writer.written(bytesInFront);
}

/** Returns null if the bytes are not a valid message. Byte fields in the result alias the input. */
export function decodeMessage<T>(message: Message<T>, bytes: Uint8Array): T | null {
  return new MessageReader(bufferOf(bytes), Infinity).read(message);
}

/** Writes back to front, so that a nested message's length is known by the time its prefix is written. */
class Writer {
  #bytes = Buffer.allocUnsafe(FIRST_BYTES);
  #at = FIRST_BYTES;

  written(bytesInFront: number): Buffer {
    this.#evictIfFull(bytesInFront);
    return this.#bytes.subarray(this.#at - bytesInFront);
  }

  message({ fields }: Message, values: Values): void {
    for (let i = fields.length - 1; i >= 0; i--) {
      const field = fields[i] as MessageField;
      const value = values[field.name];
      if (value === undefined) continue;
      if (!field.isRepeated) this.#field(field, value, false);
      else for (const item of (value as readonly unknown[]).toReversed()) this.#field(field, item, true);
    }
  }

  /** `isItem` is true for an element of a repeated field, which is written even if it has the default value. */
  #field(field: MessageField, value: unknown, isItem: boolean): void {
    const { number, kind } = field;
    if (typeof kind === 'string') {
      if (!isItem && isUsual(kind, value)) return;
      return this.#scalar(number, kind, value);
    }
    if (isEnum(kind)) {
      const index = kind.names.indexOf(value as string);
      if (index <= 0 && !isItem) return;
      this.#uint(index);
      return this.#uint(number * 8 + WIRE.varint);
    }
    const end = this.#at - this.#bytes.length;
    this.message(messageIn(field) as Message, value as Values);
    this.#uint(end - (this.#at - this.#bytes.length));
    this.#uint(number * 8 + WIRE.bytes);
  }

  #scalar(number: number, kind: Scalar, value: unknown): void {
    switch (kind) {
      case 'bytes':
      case 'string': {
        const bytes = kind === 'bytes' ? (value as Uint8Array) : Buffer.from(value as string, 'utf8');
        this.#evictIfFull(bytes.length);
        this.#at -= bytes.length;
        this.#bytes.set(bytes, this.#at);
        this.#uint(bytes.length);
        return this.#uint(number * 8 + WIRE.bytes);
      }
      case 'bool':
        this.#uint(value === true ? 1 : 0);
        break;
      case 'id':
        this.#bigint(value as bigint);
        break;
      default:
        if ((value as number) < 0) this.#bigint(BigInt(value as number));
        else this.#uint(value as number);
    }
    this.#uint(number * 8 + WIRE.varint);
  }

  #uint(value: number): void {
    this.#evictIfFull(10);
    let size = 1;
    for (let rest = value; rest >= 0x80; rest /= 0x80) size++;
    this.#at -= size;
    let at = this.#at;
    let rest = value;
    while (rest >= 0x80) {
      this.#bytes[at++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#bytes[at] = rest;
  }

  #bigint(value: bigint): void {
    if (value >= 0n && value <= Number.MAX_SAFE_INTEGER) return this.#uint(Number(value));
    const groups: number[] = [];
    for (let rest = BigInt.asUintN(64, value); rest > 0n; rest >>= 7n) groups.push(Number(rest & 0x7fn));
    this.#evictIfFull(groups.length);
    this.#at -= groups.length;
    for (const [i, group] of groups.entries()) {
      this.#bytes[this.#at + i] = i === groups.length - 1 ? group : group | 0x80;
    }
  }

  #evictIfFull(bytes: number): void {
    if (bytes <= this.#at) return;
    const used = this.#bytes.length - this.#at;
    const longer = Buffer.allocUnsafe(Math.max(this.#bytes.length * 2, used + bytes));
    this.#bytes.copy(longer, longer.length - used, this.#at);
    this.#bytes = longer;
    this.#at = longer.length - used;
  }
}

const isUsual = (kind: Scalar, value: unknown): boolean =>
  kind === 'bytes' || kind === 'string'
    ? (value as { readonly length: number }).length === 0
    : value === 0 || value === false || value === 0n;

const fieldsByNumber = new WeakMap<Message, ReadonlyMap<number, MessageField>>();

function fieldsOf(message: Message): ReadonlyMap<number, MessageField> {
  let fields = fieldsByNumber.get(message);
  if (fields === undefined) {
    fields = new Map(message.fields.map((field) => [field.number, field]));
    fieldsByNumber.set(message, fields);
  }
  return fields;
}

/** Appends to a repeated field. The default empty array is shared, so the first item replaces it. */
function append(values: Record<string, unknown>, name: string, item: unknown): void {
  const items = values[name] as unknown[];
  if (items.length === 0) values[name] = [item];
  else items.push(item);
}

/** Decodes one message. */
export class MessageReader {
  readonly #bytes: Buffer;
  #at = 0;
  readonly #itemsMax: number;
  #hasFailed = false;
  /** Nested messages and list items decoded so far. */
  items = 0;
  /** Describes the limit that the message exceeds, if that is why it was not decoded. */
  excess: string | null = null;

  constructor(bytes: Buffer, itemsMax: number) {
    this.#bytes = bytes;
    this.#itemsMax = itemsMax;
  }

  /** Returns null if the bytes are not a valid message or exceed a limit. Byte fields in the result alias the input. */
  read<T>(message: Message<T>): T | null {
    const value = this.#message(message, this.#bytes.length, limits.protobufDepthMax);
    return this.#hasFailed ? null : (value as T);
  }

  #exceeds(excess: string): void {
    this.excess ??= excess;
    this.#hasFailed = true;
  }

  #message(message: Message, end: number, depth: number): Values {
    const values: Record<string, unknown> = { ...message.empty };
    const fields = fieldsOf(message);
    if (depth === 0)
      this.#exceeds(`the request is nested too deeply: the limit is ${limits.protobufDepthMax} levels`);
    while (this.#at < end && !this.#hasFailed) {
      const tag = this.#uint();
      const field = fields.get(Math.floor(tag / 8));
      if (field === undefined) this.#skip(tag % 8);
      else this.#field(field, tag % 8, values, depth);
    }
    if (this.#at !== end) this.#hasFailed = true;
    return values;
  }

  #field(field: MessageField, wire: number, values: Record<string, unknown>, depth: number): void {
    const { name, kind, isRepeated } = field;
    const isBytes = kind === 'bytes' || kind === 'string' || messageIn(field) !== null;
    if (isRepeated && !isBytes && wire === WIRE.bytes) {
      // A packed repeated field.
      const end = this.#end();
      while (this.#at < end && !this.#hasFailed) append(values, name, this.#value(field, end, depth));
      return;
    }
    if (wire !== (isBytes ? WIRE.bytes : WIRE.varint)) {
      this.#hasFailed = true;
      return;
    }
    const value = this.#value(field, isBytes ? this.#end() : 0, depth);
    if (isRepeated) append(values, name, value);
    else values[name] = value;
  }

  /** `end` is the end offset of a length-delimited value. */
  #value(field: MessageField, end: number, depth: number): unknown {
    const { kind } = field;
    if ((field.isRepeated || messageIn(field) !== null) && ++this.items > this.#itemsMax)
      this.#exceeds(`the request has too many messages and list items: the limit is ${this.#itemsMax}`);
    switch (kind) {
      case 'bytes':
      case 'string': {
        const start = this.#at;
        this.#at = end;
        return kind === 'bytes' ? this.#bytes.subarray(start, end) : this.#bytes.toString('utf8', start, end);
      }
      case 'bool':
        return this.#uint() !== 0;
      case 'id':
        return this.#bigint();
      case 'int64':
        return this.#int();
      case 'uint64':
      case 'uint32':
        return this.#uint();
      default:
    }
    if (!isEnum(kind)) return this.#message(messageIn(field) as Message, end, depth - 1);
    const name = kind.names[this.#uint()];
    if (name === undefined) this.#hasFailed = true;
    return name;
  }

  /** Reads a length prefix, and returns the end offset of its value. */
  #end(): number {
    const length = this.#uint();
    if (length <= this.#bytes.length - this.#at) return this.#at + length;
    this.#hasFailed = true;
    return this.#at;
  }

  #uint(): number {
    let value = 0;
    let unit = 1;
    for (let i = 0; i < 10; i++) {
      const byte = this.#bytes[this.#at++] ?? 0x80;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
      unit *= 0x80;
    }
    this.#hasFailed = true;
    return 0;
  }

  #int(): number {
    const start = this.#at;
    const value = this.#uint();
    if (value <= Number.MAX_SAFE_INTEGER) return value;
    // A value of 2^63 or more is negative.
    this.#at = start;
    return saturated(Number(this.#bigint()));
  }

  #bigint(): bigint {
    const start = this.#at;
    const value = this.#uint();
    if (value <= Number.MAX_SAFE_INTEGER) return BigInt(value);
    let exact = 0n;
    for (let at = this.#at - 1; at >= start; at--)
      exact = (exact << 7n) | BigInt((this.#bytes[at] ?? 0) & 0x7f);
    return BigInt.asIntN(64, exact);
  }

  #skip(wire: number): void {
    if (wire === WIRE.varint) this.#uint();
    else if (wire === WIRE.bytes) this.#at = this.#end();
    else if (wire === WIRE.fixed32) this.#at += 4;
    else if (wire === WIRE.fixed64) this.#at += 8;
    else this.#hasFailed = true;
  }
}
