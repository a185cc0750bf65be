/**
 * The encoding of most log entries: a batch of plain key operations, which are `set`, `cas`, `delete` and
 * `append` without unusual options, and from release 7 also of Redis requests. Encoding one takes a fifth of the
 * time that MessagePack takes. All other batches are logged as MessagePack; see `commands.ts`.
 *
 *     0xc1, or 0xc2             the latter if `isServer`; neither starts a MessagePack array
 *     session     uint
 *     number      uint          at least 1
 *     back        uint          number − lowest; less than number
 *     operations  uint          the number of operations that follow
 *     user        uint          after the operations; user and version are both present or both absent
 *     version     uint          of users and roles, at least 1; nothing follows it
 *
 * Each key operation is:
 *
 *     kind        u8            see `KIND`
 *     key         uint length (1 to `keyBytesCeiling`), then the bytes
 *     version     uint          only for `cas` and `delete`
 *     flags       uint          only for `set` and `cas`; below 2^32
 *     ttlMs       uint          only for `set` and `cas`
 *     value       uint length, then the bytes; absent for `delete`
 *
 * Each Redis request (`api/redis/request.ts`) is:
 *
 *     kind        u8            `redis`, or `redisNext` if it has the header of the previous request
 *     header      u32 length, then the bytes; only for `redis`
 *     body        u32 length, then the bytes
 *
 * A uint is an integer below 2^53 in LEB128: groups of seven bits, lowest first, with the high bit set in all
 * but the last. It must use as few bytes as possible.
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { textOfPart } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import { supports } from '../../common/releases.ts';
import { isUint } from '../../api/fields.ts';
import type { BatchCommand, Op, When } from '../../api/ops.ts';
import { Malformed, Reader as TextReader, SIZE_BYTES, Writer } from '../../api/redis/encoding.ts';
import {
  haveSameHeader,
  readBody,
  readHeader,
  requestBytes,
  writeBody,
  writeHeader,
} from '../../api/redis/request.ts';
import type { RedisRequest, RequestHeader } from '../../api/redis/request.ts';

export const PLAIN_BATCH = 0xc1;
const PLAIN_SERVER_BATCH = 0xc2;

export const isPlainBatch = (bytes: Uint8Array): boolean =>
  bytes[0] === PLAIN_BATCH || bytes[0] === PLAIN_SERVER_BATCH;

/** These codes are stored in logs, so never reuse one. */
const KIND = {
  setAlways: 1,
  setAbsent: 2,
  setPresent: 3,
  cas: 4,
  delete: 5,
  append: 6,
  redis: 7,
  redisNext: 8,
} as const;

const kindOfSet = { always: KIND.setAlways, absent: KIND.setAbsent, present: KIND.setPresent } as const;

const UINT_BYTES_MAX = 8;
/** Includes the two fields that follow the operations. */
const HEADER_BYTES_MAX = 1 + 6 * UINT_BYTES_MAX;
/** The maximum size of a key operation without its key and value, which also covers the lengths and a usual header of a Redis request. */
const OP_BYTES_MAX = 1 + 5 * UINT_BYTES_MAX;
const FLAGS_MAX = 0xffff_ffff;

/** Returns null if the batch is not plain at this cluster version. */
export function encodePlainBatch(batch: BatchCommand, release: number): Uint8Array | null {
  if (batch.atomic || batch.fence !== undefined) return null;
  let bytes = HEADER_BYTES_MAX + OP_BYTES_MAX * batch.ops.length;
  for (const op of batch.ops) {
    if (op.op === 'redis' && op.request !== null && supports(release, 'redisGroups'))
      bytes += requestBytes(op.request);
    else if (isPlain(op)) bytes += op.key.length + (op.op === 'delete' ? 0 : op.value.length);
    else return null;
  }
  const writer = new Writer(1, Buffer.allocUnsafe(bytes));
  writer.number(batch.session);
  writer.number(batch.number);
  writer.number(batch.number - batch.lowest);
  writer.number(batch.ops.length);
  let previous: RedisRequest | null = null;
  for (const op of batch.ops) {
    if (op.op !== 'redis') writeOp(writer, op as PlainOp);
    else {
      writeRequest(writer, op.request as RedisRequest, previous);
      previous = op.request;
    }
  }
  if (batch.access !== undefined) {
    writer.number(batch.access.user);
    writer.number(batch.access.version);
  }
  const written = writer.written();
  written[0] = batch.isServer === true ? PLAIN_SERVER_BATCH : PLAIN_BATCH;
  return written;
}

/**
 * Decodes bytes that pass `isPlainBatch`, or returns null if they are malformed at this cluster version. The values are views of
 * the bytes.
 */
export function decodePlainBatch(bytes: Uint8Array, release: number): BatchCommand | null {
  try {
    return readBatch(new Reader(bytes), release);
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

function readBatch(reader: Reader, release: number): BatchCommand {
  const isServer = reader.byte() === PLAIN_SERVER_BATCH;
  const session = reader.uint();
  const number = reader.uint();
  const lowest = number - reader.uint();
  if (lowest < 1) throw new Malformed();
  const ops: Op[] = [];
  let header: RequestHeader | null = null;
  for (let left = reader.uint(); left > 0; left--) {
    const kind = reader.byte();
    if (kind !== KIND.redis && kind !== KIND.redisNext) ops.push(readOp(reader, kind));
    else {
      if (kind === KIND.redis) header = readHeader(reader.sized());
      if (header === null || !supports(release, 'redisGroups')) throw new Malformed();
      ops.push({ op: 'redis', request: readBody(reader.sized(), header) });
    }
  }
  const batch: BatchCommand = isServer
    ? { command: 'batch', session, number, lowest, atomic: false, ops, isServer }
    : { command: 'batch', session, number, lowest, atomic: false, ops };
  if (reader.isAtEnd) return batch;
  const access = { user: reader.uint(), version: reader.uint() };
  if (!reader.isAtEnd || access.version === 0) throw new Malformed();
  return { ...batch, access };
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
      writer.number(kindOfSet[op.when]);
      writer.text(op.key);
      writer.number(op.flags);
      writer.number(op.ttlMs);
      return writeValue(writer, op.value);
    case 'cas':
      writer.number(KIND.cas);
      writer.text(op.key);
      writer.number(op.version);
      writer.number(op.flags);
      writer.number(op.ttlMs);
      return writeValue(writer, op.value);
    case 'delete':
      writer.number(KIND.delete);
      writer.text(op.key);
      return writer.number(op.version);
    case 'append':
      writer.number(KIND.append);
      writer.text(op.key);
      return writeValue(writer, op.value);
  }
}

function writeValue(writer: Writer, value: Uint8Array): void {
  writer.number(value.length);
  writer.bytes(value, 0, value.length);
}

function writeRequest(writer: Writer, request: RedisRequest, previous: RedisRequest | null): void {
  const isNext = previous !== null && haveSameHeader(request, previous);
  writer.number(isNext ? KIND.redisNext : KIND.redis);
  if (!isNext) writer.sized(writeHeader, request);
  writer.sized(writeBody, request);
}

function readOp(reader: Reader, kind: number): Op {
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
      throw new Malformed();
  }
}

function readSet(reader: Reader, key: string, when: When): Op {
  const flags = reader.flags();
  const ttlMs = reader.uint();
  return { op: 'set', key, value: reader.bytes(), flags, ttlMs, when };
}

/** Reads fields in sequence. Throws `Malformed` for an invalid one. */
class Reader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bufferOf(bytes);
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.#skip(1)] as number;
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
    throw new Malformed();
  }

  flags(): number {
    const flags = this.uint();
    if (flags > FLAGS_MAX) throw new Malformed();
    return flags;
  }

  key(): string {
    const length = this.uint();
    if (length === 0 || length > limits.keyBytesCeiling) throw new Malformed();
    return this.#text(length);
  }

  bytes(): Uint8Array {
    const start = this.#skip(this.uint());
    return this.#bytes.subarray(start, this.#at);
  }

  /** Reads what `Writer.sized` has written. Each part gets its own string, because an argument that is kept keeps that in memory. */
  sized(): TextReader {
    return new TextReader(this.#text(this.#bytes.readUInt32LE(this.#skip(SIZE_BYTES))));
  }

  #text(length: number): string {
    const start = this.#skip(length);
    return textOfPart(this.#bytes, start, this.#at);
  }

  /** Skips `length` bytes and returns their start offset. */
  #skip(length: number): number {
    const start = this.#at;
    if ((this.#at += length) > this.#bytes.length) throw new Malformed();
    return start;
  }
}
