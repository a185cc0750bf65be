/**
 * The backup file format, which docs/internals/backup-format.md documents for other implementations.
 *
 *     0   "kvraft backup 1\n"  the format name and number, 16 bytes
 *
 * A sequence of blocks follows:
 *
 *     0   length     u32    of the content
 *     4   number     u32    starting at 0
 *     8   kind       u8     0 head, 1 entries, 2 end
 *     9   checksum   u32    CRC-32 of number, kind and content
 *     13  content           JSON for head and end; Brotli-compressed entries (kv/backup-block.ts) otherwise
 *
 * Numbers are little-endian. The first block is the head, and the last is the end.
 */

import type { Hash } from 'node:crypto';
import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, constants, crc32 } from 'node:zlib';
import { limits } from '../../common/limits.ts';
import type { BackupEntry } from './backup-block.ts';
import { namespaces } from '../format/namespaces.ts';

export const MAGIC = 'kvraft backup 1\n';
export const BLOCK_HEADER_BYTES = 13;

const CHECKED_FROM = 4;
const CHECKSUM_AT = 9;

/**
 * An optional trailer after the last block, which etcd clients expect in every snapshot that they save: zeros
 * up to the next multiple of 512 bytes, then the SHA-256 of everything before it.
 */
const UNIT_BYTES = 512;
const HASH_BYTES = 32;

export const SEAL_BYTES_MAX = UNIT_BYTES - 1 + HASH_BYTES;

export const kinds = ['head', 'entries', 'end'] as const;
export type BlockKind = (typeof kinds)[number];

/** The size limit of a block's content, compressed or not. It fits an entry of the maximum size along with others. */
export const CONTENT_BYTES_MAX = limits.frameBytesMax;

/** The metadata before the first entry of a backup. */
export interface BackupHead {
  /** A random id of 32 hexadecimal digits. */
  readonly id: string;
  readonly clusterId: string;
  /** The start time in ISO 8601. The backup contains every write acknowledged before it. */
  readonly takenAt: string;
  /** The version of the last change in the backup. */
  readonly version: number;
  /** The log time to which the expiry times of keys refer. */
  readonly logTimeMs: number;
  /** The cluster's wall-clock time at `logTimeMs`. Absent if its clock had not been set, as before release 4. */
  readonly wallTimeMs?: number | undefined;
  /** For a state of a continuous backup: the highest version of any state in it, which a restore must not assign again. */
  readonly highestVersion?: number;
  /** The kvraft version that wrote the backup. */
  readonly program: string;
}

/** The wall-clock time from which the TTLs of the backup's Redis keys continue to run. */
export const wallTimeOf = ({ wallTimeMs, takenAt }: BackupHead): number =>
  // oxlint-disable-next-line no-restricted-globals -- this parses a time, and reads no clock
  wallTimeMs ?? Date.parse(takenAt);

const compressed = promisify(brotliCompress);
const decompressed = promisify(brotliDecompress);

/** This level is fast and compresses as well as the fastest gzip level. Incompressible data costs almost nothing. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } };

export const compress = (entries: Uint8Array): Promise<Buffer> => compressed(entries, BROTLI);

export const decompress = (content: Uint8Array): Promise<Buffer> =>
  decompressed(content, { maxOutputLength: CONTENT_BYTES_MAX });

/** Encodes a block with its header. */
export function encodeBlock(number: number, kind: BlockKind, content: Uint8Array): Buffer {
  const block = Buffer.allocUnsafe(BLOCK_HEADER_BYTES + content.length);
  block.writeUInt32LE(content.length, 0);
  block.writeUInt32LE(number, 4);
  block.writeUInt8(kinds.indexOf(kind), 8);
  block.set(content, BLOCK_HEADER_BYTES);
  block.writeUInt32LE(checksumOf(block, content), CHECKSUM_AT);
  return block;
}

export interface BlockHeader {
  readonly length: number;
  readonly number: number;
  readonly kind: BlockKind | undefined;
  readonly checksum: number;
}

export const decodeBlockHeader = (header: Buffer): BlockHeader => ({
  length: header.readUInt32LE(0),
  number: header.readUInt32LE(4),
  kind: kinds[header.readUInt8(8)],
  checksum: header.readUInt32LE(CHECKSUM_AT),
});

export const checksumOf = (header: Buffer, content: Uint8Array): number =>
  crc32(content, crc32(header.subarray(CHECKED_FROM, CHECKSUM_AT)));

/** The totals after the last entry of a backup. */
export interface BackupTotals {
  readonly keys: number;
  readonly users: number;
  /** The uncompressed size of all entries. */
  readonly bytes: number;
}

export const NOTHING: BackupTotals = { keys: 0, users: 0, bytes: 0 };

/** The totals with these entries added. */
export function withEntries(totals: BackupTotals, entries: readonly BackupEntry[]): BackupTotals {
  let { keys, users, bytes } = totals;
  for (const [key, value] of entries) {
    if (key.startsWith(namespaces.record)) keys++;
    else if (key.startsWith(namespaces.user)) users++;
    bytes += key.length + value.length;
  }
  return { keys, users, bytes };
}

/** Returns the seal for a backup of `bytes` bytes, all of which were passed to `hash`. */
export function sealOf(bytes: number, hash: Hash): Buffer {
  const zeros = Buffer.alloc(-bytes & (UNIT_BYTES - 1));
  return Buffer.concat([zeros, hash.update(zeros).digest()]);
}

/** True if `rest` has the form of a seal for a backup of `bytes` bytes. The hash is not verified. */
export function isSeal(rest: Uint8Array, bytes: number): boolean {
  const zeros = -bytes & (UNIT_BYTES - 1);
  return rest.length === zeros + HASH_BYTES && rest.subarray(0, zeros).every((byte) => byte === 0);
}
