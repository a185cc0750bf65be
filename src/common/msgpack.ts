import { RESERVE_START_SPACE } from 'msgpackr/pack';
import { messageOf, protocolError } from './errors.ts';
import { limits } from './limits.ts';
import { createPacker } from '../base/packer.ts';

const packr = createPacker({
  useRecords: false,
  variableMapSize: true,
  encodeUndefinedAsNil: true,
  int64AsType: 'number',
});

/** Encodes one value; the first `reservedBytes` (at most 255) of the result are left for the caller to fill. */
export function pack(value: unknown, reservedBytes: number): Buffer {
  return packr.pack(value, RESERVE_START_SPACE | reservedBytes);
}

/** Encodes an array of up to 14 items, with a header that counts one more. The caller appends the last item. */
export function packOpen(items: readonly unknown[], reservedBytes: number): Buffer {
  const bytes = pack(items, reservedBytes);
  // The low bits of a fixarray header hold the item count.
  bytes[reservedBytes] = 0x90 | (items.length + 1);
  return bytes;
}

/** Encodes an array header. The caller appends the items. */
export function arrayHead(items: number): Buffer {
  if (items < 16) return Buffer.of(0x90 | items);
  return items < 2 ** 16 ? head(0xdc, items, 2) : head(0xdd, items, 4);
}

/** Encodes the header of a byte string of at least 256 bytes. The caller appends the bytes. */
export const bytesHead = (length: number): Buffer =>
  length < 2 ** 16 ? head(0xc5, length, 2) : head(0xc6, length, 4);

function head(token: number, length: number, size: 2 | 4): Buffer {
  const bytes = Buffer.allocUnsafe(1 + size);
  bytes[0] = token;
  bytes.writeUIntBE(length, 1, size);
  return bytes;
}

/**
 * Decodes exactly one value made of nil, booleans, numbers, strings, bytes, arrays and maps. Throws
 * `PROTOCOL` on anything else. Byte strings in the result alias the input.
 */
export function unpack(bytes: Buffer): unknown {
  checkPlain(bytes, limits.msgpackDepthMax);
  try {
    return packr.unpack(bytes);
  } catch (cause) {
    throw protocolError(`invalid msgpack: ${messageOf(cause)}`, cause);
  }
}

/**
 * Validates a value without building it, so that the decoder sees only complete, plain data. Rejects
 * extension types (which create dates, regular expressions, errors and generated code), deep nesting, too
 * many values, truncation and trailing bytes.
 */
export function checkPlain(bytes: Buffer, depthMax: number): void {
  const { decodedValuesMax } = limits;
  /** The number of values still expected at each nesting level. */
  const pending = [1];
  let values = 1;
  let at = 0;
  while (pending.length > 0) {
    const level = pending.length - 1;
    const left = pending[level] ?? 0;
    if (left === 0) {
      pending.pop();
      continue;
    }
    pending[level] = left - 1;
    const items = itemsOf(bytes, at);
    at += sizeOf(bytes, at);
    if (at > bytes.length) throw protocolError('msgpack is truncated');
    if (items === 0) continue;
    values += items;
    if (values > decodedValuesMax)
      throw protocolError(`msgpack has too many values: the limit is ${decodedValuesMax}`);
    if (pending.length > depthMax)
      throw protocolError(`msgpack is nested too deeply: the limit is ${depthMax} levels`);
    pending.push(items);
  }
  if (at !== bytes.length) throw protocolError('msgpack has trailing bytes');
}

/**
 * The size of the value at `at`, excluding nested items. Bytes past the end read as zero; the caller detects
 * the overrun.
 */
function sizeOf(bytes: Buffer, at: number): number {
  const token = bytes[at] ?? 0;
  if (token <= 0x9f || token >= 0xe0) return 1; // fixint, fixmap and fixarray
  if (token <= 0xbf) return 1 + (token & 0x1f); // fixstr
  switch (token) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      return 1;
    case 0xc4: // bytes
    case 0xd9: // string
      return 2 + uint(bytes, at + 1, 1);
    case 0xc5:
    case 0xda:
      return 3 + uint(bytes, at + 1, 2);
    case 0xc6:
    case 0xdb:
      return 5 + uint(bytes, at + 1, 4);
    case 0xcc: // integers of 1, 2, 4 and 8 bytes
    case 0xd0:
      return 2;
    case 0xcd:
    case 0xd1:
      return 3;
    case 0xce:
    case 0xd2:
    case 0xca: // float
      return 5;
    case 0xcf:
    case 0xd3:
    case 0xcb:
      return 9;
    case 0xdc: // arrays and maps
    case 0xde:
      return 3;
    case 0xdd:
    case 0xdf:
      return 5;
    default:
      throw protocolError(`unsupported msgpack type (${token})`);
  }
}

/** The number of items in the array or map (two per pair) at `at`, or 0 for other values. */
function itemsOf(bytes: Buffer, at: number): number {
  const token = bytes[at] ?? 0;
  if (token < 0x80) return 0;
  if (token <= 0x8f) return 2 * (token & 0x0f);
  if (token <= 0x9f) return token & 0x0f;
  if (token === 0xdc) return uint(bytes, at + 1, 2);
  if (token === 0xdd) return uint(bytes, at + 1, 4);
  if (token === 0xde) return 2 * uint(bytes, at + 1, 2);
  if (token === 0xdf) return 2 * uint(bytes, at + 1, 4);
  return 0;
}

function uint(bytes: Buffer, at: number, size: 1 | 2 | 4): number {
  let value = 0;
  for (let i = at; i < at + size; i++) value = value * 256 + (bytes[i] ?? 0);
  return value;
}
