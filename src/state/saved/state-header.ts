/** The storage key of the header, which holds the counters and hash sums of the whole state. */
import { crc32 } from 'node:zlib';
import { bytesOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { readUint32, readUint53, writeUint32, writeUint53 } from '../format/binary.ts';
import type { KeySpaceState } from '../keys/key-space.ts';
import { noMigration, type MigrationState } from '../keys/record-migration.ts';
import { namespaces } from '../format/namespaces.ts';
import type { RemovalState } from '../keys/removal.ts';

const HEADER_KEY: StateKey = `${namespaces.machine}header`;
/** The format of the machine's stored state. Format numbers increase when the meaning of stored bytes changes. */
const FORMAT = 5;
/** The format of release 1, of which only the header is read here. */
const FORMAT_1 = 4;

/**
 * The offsets of the header fields. The purge cursor follows, and then the migration cursor, which runs to the end. A header of
 * release 1 has its purge cursor in the place of `release`.
 */
const AT = {
  format: 0,
  version: 4,
  keyCount: 12,
  lastSession: 20,
  changesCompactedThrough: 28,
  flushedThrough: 36,
  flushedCount: 44,
  purgeDueMs: 52,
  lastLease: 60,
  sumA: 68,
  sumB: 72,
  flushAtMs: 76,
  goneThroughMs: 84,
  removalDueMs: 92,
  waitingSinceMs: 100,
  expiringWrites: 108,
  release: 116,
  migrationDueMs: 120,
  purgeCursorBytes: 128,
  historyFrom: 132,
  cursors: 140,
} as const;

export interface StateHeader extends KeySpaceState, RemovalState {
  readonly lastSession: number;
  readonly lastLease: number;
  /** The version of the last change dropped from the change log. */
  readonly changesCompactedThrough: number;
  /** The two sums of the state hash. */
  readonly sums: readonly [number, number];
  /** The cluster version. */
  readonly release: number;
  readonly migration: MigrationState;
  /** The history before this version has been compacted. */
  readonly historyFrom: number;
}

const emptyHeader: StateHeader = {
  version: 0,
  keyCount: 0,
  lastSession: 0,
  lastLease: 0,
  changesCompactedThrough: 0,
  flushedThrough: 0,
  flushedCount: 0,
  purgeCursor: '',
  goneThroughMs: 0,
  removalDueMs: 0,
  waitingSinceMs: 0,
  expiringWrites: 0,
  purgeDueMs: 0,
  flushAtMs: 0,
  sums: [0, 0],
  release: OLDEST_RELEASE,
  migration: noMigration,
  historyFrom: 0,
};

const counters = [
  'version',
  'keyCount',
  'lastSession',
  'changesCompactedThrough',
  'flushedThrough',
  'flushedCount',
  'purgeDueMs',
  'lastLease',
  'flushAtMs',
  'goneThroughMs',
  'removalDueMs',
  'waitingSinceMs',
  'expiringWrites',
] as const;

export function saveHeader(storage: StateStorage, header: StateHeader): void {
  const { migration, purgeCursor } = header;
  const fields = Buffer.alloc(AT.cursors);
  writeUint32(fields, AT.format, FORMAT);
  for (const name of counters) writeUint53(fields, AT[name], header[name]);
  writeUint32(fields, AT.sumA, header.sums[0]);
  writeUint32(fields, AT.sumB, header.sums[1]);
  writeUint32(fields, AT.release, header.release);
  writeUint53(fields, AT.migrationDueMs, migration.dueMs);
  writeUint32(fields, AT.purgeCursorBytes, purgeCursor.length);
  writeUint53(fields, AT.historyFrom, header.historyFrom);
  storage.put(HEADER_KEY, Buffer.concat([fields, Buffer.from(purgeCursor + migration.cursor, 'latin1')]));
}

export const deleteHeader = (storage: StateStorage): void => storage.delete(HEADER_KEY);

export const hasHeader = (storage: Pick<StateStorage, 'get'>): boolean =>
  storage.get(HEADER_KEY) !== undefined;

/** Returns the saved header, or that of an empty state if the storage was never saved. Throws `STORE_DAMAGED`. */
export function loadHeader(storage: Pick<StateStorage, 'get'>): StateHeader {
  const stored = storage.get(HEADER_KEY);
  if (stored === undefined) return emptyHeader;
  const bytes = Buffer.from(stored);
  const format = bytes.length < AT.version ? FORMAT : readUint32(bytes, AT.format);
  if (format !== FORMAT && format !== FORMAT_1) {
    const message =
      `the key-value state has format ${format}, but this version of kvraft reads formats ${FORMAT_1} and ${FORMAT}: ` +
      'start the version that wrote it, or rebuild this server from the others';
    throw new KvraftError('STORE_DAMAGED', message);
  }
  if (bytes.length < (format === FORMAT ? AT.cursors : AT.release)) {
    const message = 'the header of the key-value state is damaged: rebuild this server from the others';
    throw new KvraftError('STORE_DAMAGED', message);
  }
  return {
    version: readUint53(bytes, AT.version),
    keyCount: readUint53(bytes, AT.keyCount),
    lastSession: readUint53(bytes, AT.lastSession),
    changesCompactedThrough: readUint53(bytes, AT.changesCompactedThrough),
    flushedThrough: readUint53(bytes, AT.flushedThrough),
    flushedCount: readUint53(bytes, AT.flushedCount),
    lastLease: readUint53(bytes, AT.lastLease),
    goneThroughMs: readUint53(bytes, AT.goneThroughMs),
    removalDueMs: readUint53(bytes, AT.removalDueMs),
    waitingSinceMs: readUint53(bytes, AT.waitingSinceMs),
    expiringWrites: readUint53(bytes, AT.expiringWrites),
    purgeDueMs: readUint53(bytes, AT.purgeDueMs),
    flushAtMs: readUint53(bytes, AT.flushAtMs),
    sums: [readUint32(bytes, AT.sumA), readUint32(bytes, AT.sumB)],
    ...(format === FORMAT ? moreOf(bytes) : moreOfRelease1(bytes)),
  };
}

type More = Pick<StateHeader, 'purgeCursor' | 'release' | 'migration' | 'historyFrom'>;

const moreOfRelease1 = (bytes: Buffer): More => ({
  purgeCursor: bytes.toString('latin1', AT.release),
  release: 1,
  migration: noMigration,
  historyFrom: 0,
});

function moreOf(bytes: Buffer): More {
  const end = AT.cursors + readUint32(bytes, AT.purgeCursorBytes);
  return {
    purgeCursor: bytes.toString('latin1', AT.cursors, end),
    release: readUint32(bytes, AT.release),
    migration: { dueMs: readUint53(bytes, AT.migrationDueMs), cursor: bytes.toString('latin1', end) },
    historyFrom: readUint53(bytes, AT.historyFrom),
  };
}

/** Returns the header fields that the state hash covers, in hashing order. */
export const hashedCounters = (header: StateHeader): number[] => [
  ...counters.map((name) => header[name]),
  crc32(bytesOf(header.purgeCursor)),
  header.release,
  header.migration.dueMs,
  crc32(bytesOf(header.migration.cursor)),
  header.historyFrom,
];
