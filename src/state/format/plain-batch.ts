/**
 * The encoding of most log entries: a batch of plain key operations, which are `set`, `cas`, `delete` and
 * `append` without unusual options. Encoding one takes 0.4 µs, compared with 2 µs for MessagePack. All other
 * batches are logged as MessagePack; see `commands.ts`.
 *
 *     0xc1, or 0xc2             the latter if `isServer`; neither starts a MessagePack array
 *     session     uint
 *     number      uint          at least 1
 *     back        uint          number − lowest; less than number
 *     operations  uint          the number of operations that follow
 *     user        uint          after the operations; user and version are both present or both absent
 *     version     uint          of users and roles, at least 1; nothing follows it
 *
 * Each operation is:
 *
 *     kind        u8            see `KIND`
 *     key         uint length (1 to `keyBytesCeiling`), then the bytes
 *     version     uint          only for `cas` and `delete`
 *     flags       uint          only for `set` and `cas`; below 2^32
 *     ttlMs       uint          only for `set` and `cas`
 *     value       uint length, then the bytes; absent for `delete`
 *
 * A uint is an integer below 2^53 in LEB128: groups of seven bits, lowest first, with the high bit set in all
 * but the last. It must use as few bytes as possible, so every batch has exactly one encoding.
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { limits } from '../../common/limits.ts';
import { isUint } from '../../api/fields.ts';
import type { BatchCommand, Op, When } from '../../api/ops.ts';

export const PLAIN_BATCH = 0xc1;
const PLAIN_SERVER_BATCH = 0xc2;

export const isPlainBatch = (bytes: Uint8Array): boolean =>
  bytes[0] === PLAIN_BATCH || bytes[0] === PLAIN_SERVER_BATCH;

/** These codes are stored in logs, so never reuse one. */
const KIND = { setAlways: 1, setAbsent: 2, setPresent: 3, cas: 4, delete: 5, append: 6 } as const;

const kindOfSet = { always: KIND.setAlways, absent: KIND.setAbsent, present: KIND.setPresent } as const;

const UINT_BYTES_MAX = 8;
/** Includes the two fields that follow the operations. */
const HEADER_BYTES_MAX = 1 + 6 * UINT_BYTES_MAX;
/** The maximum size of an operation without its key and value: the kind, two lengths, and the longest set of fields. */
const OP_BYTES_MAX = 1 + 5 * UINT_BYTES_MAX;
/** The minimum size of an operation: the kind, the key length, one key byte, and one more field. */
const OP_BYTES_MIN = 4;
const FLAGS_MAX = 0xffff_ffff;

/** Returns null if the batch is not plain. */
export function encodePlainBatch(batch: BatchCommand): Uint8Array | null {
  if (batch.atomic || batch.fence !== undefined) return null;
  let bytesMax = HEADER_BYTES_MAX;
  for (const op of batch.ops) {
    if (!isPlain(op)) return null;
    bytesMax += OP_BYTES_MAX + op.key.length + (op.op === 'delete' ? 0 : op.value.length);
  }
  const writer = new Writer(bytesMax);
  writer.byte(batch.isServer === true ? PLAIN_SERVER_BATCH : PLAIN_BATCH);
  writer.uint(batch.session);
  writer.uint(batch.number);
  writer.uint(batch.number - batch.lowest);
  writer.uint(batch.ops.length);
  for (const op of batch.ops) if (isPlain(op)) writeOp(writer, op);
  if (batch.access !== undefined) {
    writer.uint(batch.access.user);
    writer.uint(batch.access.version);
  }
  return writer.written();
}

/**
 * Decodes bytes that pass `isPlainBatch`, or returns null if they are malformed. The values are views of
 * the bytes.
 */
export function decodePlainBatch(bytes: Uint8Array): BatchCommand | null {
  const reader = new Reader(bytes, 1);
  const session = reader.uint();
  const number = reader.uint();
  const back = reader.uint();
  const count = reader.uint();
  if (reader.failed || back >= number || count * OP_BYTES_MIN > reader.left) return null;
  const ops: Op[] = [];
  for (let i = 0; i < count; i++) {
    const op = readOp(reader);
    if (op === null || reader.failed) return null;
    ops.push(op);
  }
  const lowest = number - back;
  const isServer = bytes[0] === PLAIN_SERVER_BATCH;
  const batch: BatchCommand = isServer
    ? { command: 'batch', session, number, lowest, atomic: false, ops, isServer }
    : { command: 'batch', session, number, lowest, atomic: false, ops };
  if (reader.left === 0) return batch;
  const access = { user: reader.uint(), version: reader.uint() };
  const isWhole = !reader.failed && reader.left === 0;
  return isWhole && access.version > 0 ? { ...batch, access } : null;
}

type PlainOp = Extract<Op, { op: 'set' | 'cas' | 'delete' | 'append' }>;

function isPlain(op: Op): op is PlainOp {
  switch (op.op) {
    case 'set':
      return isUint(op.ttlMs) && (op.lease ?? 0) === 0;
    case 'cas':
      return isUint(op.version) && isUint(op.ttlMs) && (op.lease ?? 0) === 0 && op.orOlder !== true;
    case 'delete':
      return isUint(op.version);
    case 'append':
      return op.when === 'always' && (op.version ?? 0) === 0;
    default:
      return false;
  }
}

function writeOp(writer: Writer, op: PlainOp): void {
  switch (op.op) {
    case 'set':
      writer.byte(kindOfSet[op.when]);
      writer.text(op.key);
      writer.uint(op.flags);
      writer.uint(op.ttlMs);
      return writer.bytes(op.value);
    case 'cas':
      writer.byte(KIND.cas);
      writer.text(op.key);
      writer.uint(op.version);
      writer.uint(op.flags);
      writer.uint(op.ttlMs);
      return writer.bytes(op.value);
    case 'delete':
      writer.byte(KIND.delete);
      writer.text(op.key);
      return writer.uint(op.version);
    case 'append':
      writer.byte(KIND.append);
      writer.text(op.key);
      return writer.bytes(op.value);
  }
}

/** Returns null for an unknown kind. The result is meaningless if the reader has failed. */
function readOp(reader: Reader): Op | null {
  const kind = reader.byte();
  const key = reader.key();
  switch (kind) {
    case KIND.setAlways:
      return readSet(reader, key, 'always');
    case KIND.setAbsent:
      return readSet(reader, key, 'absent');
    case KIND.setPresent:
      return readSet(reader, key, 'present');
    case KIND.cas: {
      const version = reader.uint();
      const flags = reader.flags();
      const ttlMs = reader.uint();
      return { op: 'cas', key, value: reader.bytes(), flags, ttlMs, version };
    }
    case KIND.delete:
      return { op: 'delete', key, version: reader.uint() };
    case KIND.append:
      return { op: 'append', key, value: reader.bytes(), when: 'always' };
    default:
      return null;
  }
}

function readSet(reader: Reader, key: string, when: When): Op {
  const flags = reader.flags();
  const ttlMs = reader.uint();
  return { op: 'set', key, value: reader.bytes(), flags, ttlMs, when };
}

class Writer {
  readonly #bytes: Buffer;
  #at = 0;

  /** The caller must not write more than `bytesMax` bytes. */
  constructor(bytesMax: number) {
    this.#bytes = Buffer.allocUnsafe(bytesMax);
  }

  written(): Uint8Array {
    return this.#bytes.subarray(0, this.#at);
  }

  byte(byte: number): void {
    this.#bytes[this.#at++] = byte;
  }

  uint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.#bytes[this.#at++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#bytes[this.#at++] = rest;
  }

  /** Writes a length-prefixed string with one byte per character. */
  text(text: string): void {
    const { length } = text;
    this.uint(length);
    for (let i = 0; i < length; i++) this.#bytes[this.#at + i] = text.charCodeAt(i);
    this.#at += length;
  }

  bytes(bytes: Uint8Array): void {
    this.uint(bytes.length);
    this.#bytes.set(bytes, this.#at);
    this.#at += bytes.length;
  }
}

/** Reads fields in sequence. An invalid field sets `failed` instead of throwing. */
class Reader {
  readonly #bytes: Buffer;
  #at: number;
  failed = false;

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bufferOf(bytes);
    this.#at = at;
  }

  /** The number of unread bytes. */
  get left(): number {
    return this.#bytes.length - this.#at;
  }

  byte(): number {
    if (this.#at < this.#bytes.length) return this.#bytes[this.#at++] ?? 0;
    this.failed = true;
    return 0;
  }

  uint(): number {
    const first = this.byte();
    if (first < 0x80) return first;
    let value = first & 0x7f;
    let unit = 0x80;
    for (let i = 1; i < UINT_BYTES_MAX; i++) {
      const byte = this.byte();
      value += (byte & 0x7f) * unit;
      unit *= 0x80;
      if (byte >= 0x80) continue;
      // A trailing zero group is not the shortest encoding.
      if (byte === 0 || value > Number.MAX_SAFE_INTEGER) break;
      return value;
    }
    this.failed = true;
    return 0;
  }

  flags(): number {
    const flags = this.uint();
    if (flags > FLAGS_MAX) this.failed = true;
    return flags;
  }

  key(): string {
    const length = this.uint();
    if (length === 0 || length > limits.keyBytesCeiling) this.failed = true;
    const start = this.#skip(length);
    return this.#bytes.toString('latin1', start, this.#at);
  }

  bytes(): Uint8Array {
    const start = this.#skip(this.uint());
    return this.#bytes.subarray(start, this.#at);
  }

  /** Skips `length` bytes and returns their start offset. Fails without skipping if there are too few. */
  #skip(length: number): number {
    const start = this.#at;
    if (this.failed || length > this.left) this.failed = true;
    else this.#at += length;
    return start;
  }
}
