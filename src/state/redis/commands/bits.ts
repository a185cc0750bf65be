/** Commands for the bits of strings. Bit 0 is the highest bit of the first byte. */
import { bytesOf, textOf } from '../../../base/byte-strings.ts';
import { writeChars } from '../../../api/redis/encoding.ts';
import { choice, fail, int64, integer, option, syntaxError, type Args } from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { keysAt, oneKey, type KeySpec } from '../key-spec.ts';
import { parseInteger } from '../../../api/redis/numbers.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { byteRange, overwritten, update } from './strings.ts';
import type { PagedString, StringView } from '../paged-string.ts';

const BITFIELD_KEY: KeySpec = {
  ...oneKey('RW access update'),
  useWith: (args) =>
    args.slice(2).some((arg) => /^(set|incrby)$/i.test(arg)) ? 'RW access update' : 'RO access',
};

export const bitCommands: readonly Command[] = [
  read('getbit', 3, 'fast', oneKey('RO access'), getbit),
  write('setbit', 4, 'slow', 'enforced', oneKey('RW access update'), setbit),
  read('bitcount', -2, 'slow', oneKey('RO access'), bitcount),
  read('bitpos', -3, 'slow', oneKey('RO access'), bitpos),
  write('bitop', -4, 'slow', 'enforced', keysAt(2, -1, 'OW update', 'RO access'), bitop),
  write('bitfield', -2, 'slow', 'enforced', BITFIELD_KEY, (db, args) => bitfield(db, args, false)),
  read('bitfield_ro', -2, 'fast', oneKey('RO access'), (db, args) => bitfield(db, args, true)),
];

/** With a `width`, `#n` means the nth field of that width. */
function bitOffset(text: string, width = 0): number {
  const isIndex = width > 0 && text.startsWith('#');
  const offset = (parseInteger(isIndex ? text.slice(1) : text) ?? -1) * (isIndex ? width : 1);
  return offset < 0 || offset >= 2 ** 32 ? fail('bit offset is not an integer or out of range') : offset;
}

const bitAt = (value: string, offset: number): number =>
  (value.charCodeAt(offset >>> 3) >> (7 - (offset & 7))) & 1;

const bitOf = (value: StringView, offset: number): number =>
  bitAt(value.slice(offset >>> 3, (offset >>> 3) + 1), offset & 7);

function getbit(db: Database, [, key, at]: Args): Reply {
  const offset = bitOffset(at);
  return bitOf(db.stringView(key), offset);
}

function setbit(db: Database, [, key, at, bit]: Args): Reply {
  const offset = bitOffset(at);
  if (bit !== '0' && bit !== '1') fail('bit is not an integer or out of range');
  const old = db.stringView(key);
  const previous = bitOf(old, offset);
  const value = withField(db, old, offset, 1, BigInt(bit));
  if (value !== null) update(db, key, value, 'setbit');
  return previous;
}

/** An inclusive range in bytes or bits. */
type Range = readonly [start: number, end: number, isBits: boolean];

/** Parses the range at index `at`, if there is one. */
function rangeAt(args: Args, at: number): Range {
  if (args.length > at + 3) syntaxError();
  const start = args.length > at ? integer(args[at]) : 0;
  const isBits = args.length === at + 3 && choice(args[at + 2], 'byte', 'bit') === 1;
  return [start, args.length > at + 1 ? integer(args[at + 1]) : -1, isBits];
}

/** Converts a range to a half-open range of bits. */
function bitRange([start, end, isBits]: Range, { length }: StringView): [from: number, to: number] {
  if (isBits) return byteRange(start, end, 8 * length);
  const [from, to] = byteRange(start, end, length);
  return [8 * from, 8 * to];
}

/** Loops over 32-bit words are several times faster than over characters. They convert a string in chunks of this size. */
const CHUNK_BYTES = 4 * 1024;
const chunkBytes = /* @__PURE__ */ Buffer.allocUnsafeSlow(CHUNK_BYTES);
const chunkWords = /* @__PURE__ */ new Int32Array(chunkBytes.buffer);

/** Copies the chunk at an offset of a text to `chunkWords`, and pads its last word with zeros. Returns the number of its words. */
function loadChunk(text: string, from: number): number {
  const chunk = text.slice(from, from + CHUNK_BYTES);
  const count = Math.ceil(chunk.length / 4);
  if (count > 0) chunkWords[count - 1] = 0;
  writeChars(chunkBytes, 0, chunk);
  return count;
}

/** The number of set bits in a word. */
function onesIn(word: number): number {
  const pairs = word - ((word >>> 1) & 0x5555_5555);
  const nibbles = (pairs & 0x3333_3333) + ((pairs >>> 2) & 0x3333_3333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}

function bitcount(db: Database, args: Args): Reply {
  const range = rangeAt(args, 2);
  const value = db.stringView(args[1]);
  if (db.typeOf(args[1]) === null) return 0;
  if (args.length > 3 && int64(args[2]) > int64(args[3]) && int64(args[2]) < 0n) return 0;
  const [from, to] = bitRange(range, value);
  db.work.charge((to - from) >>> 3);
  const part = value.slice(from >>> 3, Math.ceil(to / 8));
  let count = 0;
  for (let at = 0; at < part.length; at += CHUNK_BYTES) {
    const words = loadChunk(part, at);
    for (let index = 0; index < words; index++) count += onesIn(chunkWords[index] as number);
  }
  // The first and the last byte can have bits outside the range.
  if (from % 8 !== 0) count -= onesIn(part.charCodeAt(0) >>> (8 - (from % 8)));
  if (to % 8 !== 0) count -= onesIn(part.charCodeAt(part.length - 1) & (255 >>> (to % 8)));
  return count;
}

const SEARCH_STEP_BITS = 8 * 4_096;
/** For each bit, matches a byte that contains it. */
const BYTES_WITH_BIT = [/[^\xff]/g, /[^\0]/g] as const;

function bitpos(db: Database, args: Args): Reply {
  const bit = integer(args[2]);
  if (bit !== 0 && bit !== 1) fail('The bit argument must be 1 or 0.');
  const range = rangeAt(args, 3);
  const value = db.stringView(args[1]);
  if (db.typeOf(args[1]) === null) return bit === 1 ? -1 : 0;
  const [from, to] = bitRange(range, value);
  // A large string is read in steps, because the bit is often near the start.
  const stepBits = typeof value === 'string' ? Infinity : SEARCH_STEP_BITS;
  const candidates = BYTES_WITH_BIT[bit];
  for (let start = from; start < to; start += stepBits) {
    const end = Math.min(to, start + stepBits);
    db.work.charge((end - start) >>> 3);
    const part = value.slice(start >>> 3, Math.ceil(end / 8));
    const base = start & ~7;
    for (let offset = start - base; offset < end - base; offset++) {
      if (bitAt(part, offset) === bit) return base + offset;
      if (offset % 8 !== 7) continue;
      candidates.lastIndex = (offset + 1) / 8;
      if (!candidates.test(part)) break;
      offset = 8 * (candidates.lastIndex - 1) - 1;
    }
  }
  // Without an end, the string counts as followed by zeros.
  return bit === 0 && args.length <= 4 && from < to ? to : -1;
}

const BASIC_OPERATORS = ['and', 'or', 'xor', 'not'];
/** These compare the first source with the union of the others. */
const WITH_UNION = ['diff', 'diff1', 'andor'];
const OPERATORS = [...BASIC_OPERATORS, ...WITH_UNION, 'one'];

/** Replaces each word of `result` by its combination with that of another source, which counts as padded with zeros. */
function combine(result: Int32Array, other: string, operator: string): Int32Array {
  const operation = BASIC_OPERATORS.indexOf(operator);
  for (let from = 0; from < other.length; from += CHUNK_BYTES) {
    const words = loadChunk(other, from);
    for (let index = 0, at = from / 4; index < words; index++, at++) {
      const a = result[at] as number;
      const b = chunkWords[index] as number;
      result[at] = operation === 0 ? a & b : operation === 1 ? a | b : a ^ b;
    }
  }
  return operator === 'and' ? result.fill(0, Math.ceil(other.length / 4)) : result;
}

/** The bits that are set in exactly one source. */
function inOne(result: Int32Array, others: readonly string[]): Int32Array {
  const repeated = new Int32Array(result.length);
  for (const other of others)
    for (let from = 0; from < other.length; from += CHUNK_BYTES) {
      const words = loadChunk(other, from);
      for (let index = 0, at = from / 4; index < words; index++, at++) {
        const word = chunkWords[index] as number;
        const several = (repeated[at] as number) | ((result[at] as number) & word);
        repeated[at] = several;
        result[at] = ((result[at] as number) | word) & ~several;
      }
    }
  return result;
}

function resultOf(operator: string, first: string, others: readonly string[], length: number): Int32Array {
  // Small buffers come from a pool, which aligns them.
  const { buffer, byteOffset } = Buffer.allocUnsafe(4 * Math.ceil(length / 4));
  const result: Int32Array = new Int32Array(buffer, byteOffset, Math.ceil(length / 4)).fill(
    operator === 'not' ? -1 : 0,
  );
  if (!WITH_UNION.includes(operator)) {
    combine(result, first, 'xor');
    if (operator === 'one') return inOne(result, others);
    return others.reduce((words, other) => combine(words, other, operator), result);
  }
  const union = others.reduce((words, other) => combine(words, other, 'or'), result);
  if (operator === 'andor') return combine(union, first, 'and');
  if (operator === 'diff') return combine(combine(union, first, 'and'), first, 'xor');
  return combine(combine(union, first, 'or'), first, 'xor');
}

function bitop(db: Database, [, name, destination, ...keys]: Args): Reply {
  const operator = option(name);
  choice(operator, ...OPERATORS);
  if (operator === 'not' && keys.length > 1) fail('BITOP NOT must be called with a single source key.');
  if (WITH_UNION.includes(operator) && keys.length < 2)
    fail(`BITOP ${operator.toUpperCase()} must be called with at least two source keys.`);
  const [first = '', ...others] = keys.map((key) => db.string(key) ?? '');
  const length = others.reduce((longest, other) => Math.max(longest, other.length), first.length);
  db.work.charge(length * keys.length);
  db.work.memory.use(2 * length);
  const result = resultOf(operator, first, others, length);
  if (length === 0) db.delete(destination, 'del');
  else {
    db.set(destination, textOf(new Uint8Array(result.buffer, result.byteOffset, length)));
    db.notify('$', 'set', destination);
  }
  return length;
}

/** The bytes that contain a field, as a number, and the number of bits in them after the field. */
function around(
  value: StringView,
  offset: number,
  width: number,
): { bits: bigint; bytes: number; after: bigint } {
  const [first, end] = [Math.floor(offset / 8), Math.ceil((offset + width) / 8)];
  const hex = bytesOf(value.slice(first, end).padEnd(end - first, '\0')).toString('hex');
  return { bits: BigInt(`0x${hex}`), bytes: end - first, after: BigInt(8 * end - offset - width) };
}

/** Returns null if the string already has this field. */
function withField(
  db: Database,
  value: StringView,
  offset: number,
  width: number,
  field: bigint,
): string | PagedString | null {
  const { bits, bytes, after } = around(value, offset, width);
  const changed = (bits & ~(BigInt.asUintN(width, -1n) << after)) | (BigInt.asUintN(width, field) << after);
  const part = textOf(Buffer.from(changed.toString(16).padStart(2 * bytes, '0'), 'hex'));
  const at = Math.floor(offset / 8);
  if (changed !== bits || at + bytes > value.length) return overwritten(db, value, at, part);
  if (typeof value === 'string') db.checkSize(at + bytes);
  return null;
}

interface FieldOperation {
  readonly name: string;
  readonly isSigned: boolean;
  readonly width: number;
  readonly offset: number;
  readonly operand: bigint;
  readonly overflow: string;
}

function fieldOperations(args: Args): FieldOperation[] {
  const operations: FieldOperation[] = [];
  let overflow = 'wrap';
  for (let at = 2; at < args.length;) {
    const name = option(args[at]);
    const [type = '', position = '', operand] = args.slice(at + 1, at + 4);
    at += [4, 4, 3, 2][choice(name, 'set', 'incrby', 'get', 'overflow')] as number;
    if (at > args.length) syntaxError();
    if (name === 'overflow') {
      overflow = option(type);
      if (!['wrap', 'sat', 'fail'].includes(overflow)) fail('Invalid OVERFLOW type specified');
      continue;
    }
    const isSigned = type.startsWith('i');
    const width = /^[iu][1-9]\d?$/.test(type) ? Number(type.slice(1)) : Infinity;
    if (width > (isSigned ? 64 : 63))
      fail('Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.');
    const offset = bitOffset(position, width);
    operations.push({
      name,
      isSigned,
      width,
      offset,
      operand: name === 'get' ? 0n : int64(operand),
      overflow,
    });
  }
  return operations;
}

function bitfield(db: Database, args: Args, isReadOnly: boolean): Reply {
  const operations = fieldOperations(args);
  const writes = operations.filter(({ name }) => name !== 'get');
  if (isReadOnly && writes.length > 0) fail('BITFIELD_RO only supports the GET subcommand');
  const old = db.stringView(args[1]);
  const bytes = writes.reduce(
    (most, { offset, width }) => Math.max(most, Math.ceil((offset + width) / 8)),
    0,
  );
  let changed = bytes > old.length ? overwritten(db, old, bytes, '') : null;
  const replies = operations.map(({ name, isSigned, width, offset, operand, overflow }) => {
    const value = changed ?? old;
    db.work.charge(300 + (typeof value === 'string' ? value.length >>> 4 : 0));
    const wrapped = (field: bigint): bigint =>
      isSigned ? BigInt.asIntN(width, field) : BigInt.asUintN(width, field);
    const { bits, after } = around(value, offset, width);
    const current = wrapped(bits >> after);
    if (name === 'get') return current;
    const exact = name === 'incrby' ? current + operand : isSigned ? operand : BigInt.asUintN(64, operand);
    let next = wrapped(exact);
    if (next !== exact && overflow === 'fail') return null;
    const max = (1n << BigInt(isSigned ? width - 1 : width)) - 1n;
    if (next !== exact && overflow === 'sat') next = exact > max ? max : isSigned ? -max - 1n : 0n;
    changed = withField(db, value, offset, width, next) ?? changed;
    return name === 'set' ? current : next;
  });
  const hasWritten = operations.some(({ name }, at) => name !== 'get' && replies[at] !== null);
  // The string grows even if every write overflows, but that is no event.
  if (changed === null || (typeof changed === 'string' && changed === old)) return replies;
  db.set(args[1], changed, true);
  if (hasWritten) db.notify('$', 'setbit', args[1]);
  return replies;
}
