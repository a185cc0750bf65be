/**
 * The RDB format of Redis and Valkey, which snapshots, replication and DUMP use.
 *
 *     file       "REDIS" and four digits, or "VALKEY" and three; records; `OPCODE.end`; a CRC-64, or 0 for none
 *     record     an opcode and its operands, or a type, a key and a value
 *     payload    a type, a value, the version (u16) and a CRC-64
 *     length     the highest two bits select 6 bits, 14 bits, a big-endian u32 or u64, or a special string
 *     string     a length and the bytes; or special: an integer of 1, 2 or 4 bytes, or two lengths and LZF data
 *
 * Other numbers are little-endian. Both projects share the versions up to 11, and have since given the same codes different meanings.
 */
import { KvraftError } from '../../../common/errors.ts';

/** The versions that introduced streams, their counters, functions, the active time of their consumers and Redis's expiry of hash fields, that of Redis 8.8 with its `ListpackForm`, and the limits of each project. */
export const VERSION = {
  checksums: 5,
  streams: 9,
  streamCounters: 10,
  functions: 10,
  activeTimes: 11,
  fieldTtls: 12,
  compactListpacks: 14,
  redisMax: 17,
  valkeyMin: 80,
  valkeyMax: 81,
} as const;

/** The versions that kvraft can write. */
export const WRITTEN_VERSIONS = ['9', '10', '11', '12', '80'] as const;

export const isValkey = (version: number): boolean => version >= VERSION.valkeyMin;

export const isKnownVersion = (version: number): boolean =>
  version <= (isValkey(version) ? VERSION.valkeyMax : VERSION.redisMax);

export const MAGIC_BYTES = 9;
export const CHECKSUM_BYTES = 8;

/** Returns null if a file with this beginning is not an RDB file. */
export function versionOfFile(start: string): number | null {
  const [, redis, valkey] = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/.exec(start) ?? [];
  return (redis ?? valkey) === undefined ? null : Number(redis ?? valkey);
}

export const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetText: 3,
  hash: 4,
  zset: 5,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  intset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  quicklist: 14,
  stream1: 15,
  hashListpack: 16,
  zsetListpack: 17,
  quicklist2: 18,
  stream2: 19,
  setListpack: 20,
  stream3: 21,
} as const;

export const REDIS_TYPE = {
  hashWithTtls: 24,
  hashListpackWithTtls: 25,
  stream4: 26,
  stream5: 27,
  array: 28,
  templateListpack: 29,
  templateListpackReference: 30,
  templateArray: 31,
  templateArrayReference: 32,
} as const;

export const VALKEY_TYPE = { hashWithTtls: 22 } as const;

export const OPCODE = {
  slotInfo: 244,
  functions: 245,
  moduleAux: 247,
  idle: 248,
  frequency: 249,
  aux: 250,
  resize: 251,
  expiryMs: 252,
  expirySeconds: 253,
  select: 254,
  end: 255,
} as const;

export const REDIS_OPCODE = { hashTemplate: 242, keyMetadata: 243 } as const;
export const VALKEY_OPCODE = { slotImport: 243 } as const;

/** The first byte of a length or a special string. */
export const PREFIX = {
  bits14: 0x40,
  bits32: 0x80,
  bits64: 0x81,
  int8: 0xc0,
  int32: 0xc2,
  lzf: 0xc3,
} as const;

/** The flags of a stream's entry. */
export const ENTRY_FLAG = { deleted: 1, sameFields: 2 } as const;

export class RdbError extends KvraftError {
  readonly fault: 'truncated' | 'damaged' | 'newer';
  readonly detail: string;

  constructor(fault: RdbError['fault'], detail: string) {
    super(
      'INVALID_ARGUMENT',
      `the RDB data is ${fault === 'newer' ? 'in an unsupported format' : fault}: ${detail}`,
    );
    this.fault = fault;
    this.detail = detail;
  }
}

export function damaged(detail: string): never {
  throw new RdbError('damaged', detail);
}
