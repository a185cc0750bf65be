/**
 * Encodes and decodes Protocol Buffers with protobufjs (docs/adr/0033-protobufjs.md), from the definitions in
 * `message.ts`. This file converts between the library's values and ours (enums by name, 64-bit integers as numbers or
 * bigints, defaults filled in), and enforces the limits on a request.
 */
import protobuf from 'protobufjs/light.js';
import { bufferOf } from '../../../../base/buffer-of.ts';
import { bytesOf } from '../../../../base/byte-strings.ts';
import { limits } from '../../../../common/limits.ts';
import { isEnum, messageIn, saturated, type Draft, type Message, type MessageField } from './message.ts';

// The library counts the outermost message as level 0. The encoder needs no limit, because its input is bounded.
protobuf.Reader.recursionLimit = limits.protobufDepthMax - 1;
protobuf.util.recursionLimit = Infinity;
const DEPTH_ERROR = 'max depth exceeded';

/** proto3 as etcd decodes it: default values are not sent, and strings are not validated. */
const FEATURES = { field_presence: 'IMPLICIT', utf8_validation: 'NONE' };

const NOT_ASCII = /[\x80-\xff]/;

type Values = Record<string, unknown>;
type Convert = (value: never) => unknown;

interface Long {
  toNumber(): number;
  toBigInt(): bigint;
}

/** The library's type for a message, and the conversions of its fields. */
interface Codec {
  readonly message: Message;
  readonly type: protobuf.Type;
  /** Only the fields that need a conversion. */
  readonly decoders: Map<string, Convert>;
  readonly encoders: (readonly [name: string, convert: Convert])[];
}

const root = new protobuf.Root();
const codecs = new Map<Message, Codec>();

/** The nested messages, list items and unknown fields that the current call of `read` can still decode. */
let itemsLeft = 0;

function countItems(count: number): void {
  itemsLeft -= count;
  if (itemsLeft < 0) throw new RangeError('too many items');
}

/** Encodes a message, leaving `bytesInFront` bytes free before it for its frame prefix. */
export function encodeMessage<T>(message: Message<T>, value: Draft<T>, bytesInFront = 0): Buffer {
  const codec = codecOf(message);
  const writer = new Latin1Writer();
  for (let i = 0; i < bytesInFront; i++) writer.uint32(0);
  return bufferOf(codec.type.encode(toLibrary(codec, value as Values), writer).finish(true));
}

/** Returns null if the bytes are not a valid message. Byte fields in the result alias the input. */
export function decodeMessage<T>(message: Message<T>, bytes: Uint8Array): T | null {
  return new MessageReader(bufferOf(bytes), Number.MAX_SAFE_INTEGER).read(message);
}

/** Decodes one message. */
export class MessageReader {
  readonly #bytes: Buffer;
  readonly #itemsMax: number;
  /** The number of nested messages and list items that were decoded. */
  items = 0;
  /** Describes the limit that the message exceeds, if that is why it was not decoded. */
  excess: string | null = null;

  constructor(bytes: Buffer, itemsMax: number) {
    this.#bytes = bytes;
    this.#itemsMax = itemsMax;
  }

  /** Returns null if the bytes are not a valid message or exceed a limit. Byte fields in the result alias the input. */
  read<T>(message: Message<T>): T | null {
    const codec = codecOf(message);
    const reader = new CountingReader(this.#bytes);
    reader.discardUnknown = false;
    // The outermost message is not an item.
    itemsLeft = this.#itemsMax + 1;
    try {
      const value = fromLibrary(codec, codec.type.decode(reader));
      this.items = this.#itemsMax - itemsLeft;
      return value as T;
    } catch (error) {
      if (itemsLeft < 0)
        this.excess = `the request has too many messages and list items: the limit is ${this.#itemsMax}`;
      else if ((error as Error).message === DEPTH_ERROR)
        this.excess = `the request is nested too deeply: the limit is ${limits.protobufDepthMax} levels`;
      return null;
    }
  }
}

/** Takes a string in a field of bytes as Latin-1, where the library expects base64. This saves a buffer for each key. */
class Latin1Writer extends protobuf.BufferWriter {
  override bytes(value: Uint8Array | string): protobuf.Writer {
    if (typeof value !== 'string') return super.bytes(value);
    return NOT_ASCII.test(value) ? super.bytes(bytesOf(value)) : this.string(value);
  }
}

/** The library calls `raw` for each unknown field that it keeps. */
class CountingReader extends protobuf.BufferReader {
  override raw(start: number, end: number): Buffer {
    countItems(1);
    return super.raw(start, end) as Buffer;
  }
}

/** Defines a message on first use, together with those that it contains. */
function codecOf(message: Message): Codec {
  const known = codecs.get(message);
  if (known !== undefined) return known;
  const type = protobuf.Type.fromJSON(`${message.name}${codecs.size}`, {
    edition: '2023',
    options: { features: FEATURES },
    fields: {},
  });
  const codec: Codec = { message, type, decoders: new Map(), encoders: [] };
  codecs.set(message, codec);
  root.add(type);
  for (const field of message.fields) addField(codec, field);
  // Messages are counted as the library creates them, so that a request cannot fill the heap first.
  type.ctor = function Counted() {
    countItems(1);
  } as unknown as protobuf.Type['ctor'];
  return codec;
}

function addField({ type, decoders, encoders }: Codec, field: MessageField): void {
  const { name, number, isRepeated } = field;
  const [typeName, decode, encode] = mappingOf(field);
  type.add(new protobuf.Field(name, number, typeName, isRepeated ? 'repeated' : undefined));
  if (encode !== null)
    encoders.push([name, isRepeated ? (items: never[]) => items.map((item) => encode(item)) : encode]);
  if (isRepeated) {
    const isCounted = messageIn(field) !== null;
    decoders.set(name, (items: never[]) => {
      if (!isCounted) countItems(items.length);
      return decode === null ? items : items.map((item) => decode(item));
    });
  } else if (decode !== null) decoders.set(name, decode);
}

/** The library's name for the type of a field, and the conversions of one value. */
function mappingOf(field: MessageField): [type: string, decode: Convert | null, encode: Convert | null] {
  const { kind } = field;
  const message = messageIn(field);
  if (message !== null) {
    const codec = codecOf(message);
    return [
      codec.type.name,
      (value: Values) => fromLibrary(codec, value),
      (value: Values) => toLibrary(codec, value),
    ];
  }
  if (isEnum(kind)) {
    const nameOf = (index: number): string => {
      const name = kind.names[index];
      if (name === undefined) throw new RangeError('unknown enum value');
      return name;
    };
    return ['int32', nameOf, (name: string) => kind.names.indexOf(name)];
  }
  switch (kind) {
    case 'id':
      return ['int64', (long: Long) => long.toBigInt(), toLong];
    case 'int64':
      return ['int64', (long: Long) => saturated(long.toNumber()), null];
    case 'uint64':
    case 'uint32':
      return ['uint64', (long: Long) => long.toNumber(), null];
    default:
      return [kind as string, null, null];
  }
}

const toLong = (id: bigint): unknown =>
  id === 0n ? 0 : { low: Number(BigInt.asIntN(32, id)), high: Number(BigInt.asIntN(32, id >> 32n)) };

/** Copies the value only if a field changes. */
function toLibrary({ encoders }: Codec, value: Values): Values {
  let copy = value;
  for (const [name, encode] of encoders) {
    const field = value[name];
    const encoded = field === undefined ? field : encode(field as never);
    if (encoded === field) continue;
    if (copy === value) copy = { ...value };
    copy[name] = encoded;
  }
  return copy;
}

function fromLibrary({ message, type, decoders }: Codec, decoded: Values): Values {
  // The library takes a field with the wrong wire type for an unknown one. etcd rejects the message.
  for (const field of (decoded['$unknowns'] ?? []) as Uint8Array[])
    if (protobuf.Reader.create(field).uint32() >>> 3 in type.fieldsById)
      throw new TypeError('wrong wire type');
  const value = { ...message.empty };
  for (const name of Object.keys(decoded)) {
    const decode = decoders.get(name);
    value[name] = decode === undefined ? decoded[name] : decode(decoded[name] as never);
  }
  return value;
}
