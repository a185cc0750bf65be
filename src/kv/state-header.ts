/** The counters and sums of the whole state, as one entry of the storage. */
import { crc32 } from 'node:zlib';
import { KvraftError } from '../base/errors.ts';
import type { StateKey, StateStorage } from '../store/store.ts';
import { readUint32, readUint53, writeUint32, writeUint53 } from './binary.ts';
import type { ChangeLog } from './legacy/change-log.ts';
import type { KeySpaceState } from './key-space.ts';
import { noMigration, type MigrationState } from './legacy/migration.ts';
import { namespaces } from './namespaces.ts';
import type { RemovalState } from './removal.ts';

const HEADER_KEY: StateKey = `${namespaces.machine}header`;
/** Of everything that the machine stores, in a cluster of release 1. Counts up when the meaning of stored bytes changes. */
const FORMAT_1 = 4;
/** The same from release 2 on, when records get a history. */
const FORMAT = 5;

/**
 * Where the fields stand. Behind them all comes the purge cursor, to the end; from release 2 on the release (u32), the
 * time of the next migration (u64), the length of the purge cursor (u32), the version from which on there is a history (u64), the purge
 * cursor, and the migration's to the end.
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
  purgeCursor: 116,
} as const;

/** Where the fields stand that came with release 2, behind `AT.purgeCursor`. */
const MORE = { release: 0, migrationDueMs: 4, purgeCursorBytes: 12, historyFrom: 16, cursors: 24 } as const;

export interface StateHeader extends KeySpaceState, RemovalState {
  readonly lastSession: number;
  readonly lastLease: number;
  /** The version of the last change that the change log no longer has. */
  readonly changesCompactedThrough: number;
  /** Of the state hash. */
  readonly sums: readonly [number, number];
  /** At which the cluster stands. */
  readonly release: number;
  readonly migration: MigrationState;
  /** What was before this version is forgotten. */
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
  release: 1,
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
  const { release, migration, purgeCursor } = header;
  const fields = Buffer.alloc(AT.purgeCursor);
  writeUint32(fields, AT.format, release === 1 ? FORMAT_1 : FORMAT);
  for (const name of counters) writeUint53(fields, AT[name], header[name]);
  writeUint32(fields, AT.sumA, header.sums[0]);
  writeUint32(fields, AT.sumB, header.sums[1]);
  const cursors = Buffer.from(purgeCursor + migration.cursor, 'latin1');
  storage.put(HEADER_KEY, Buffer.concat([fields, ...(release === 1 ? [] : [moreFields(header)]), cursors]));
}

function moreFields({ release, migration, purgeCursor, historyFrom }: StateHeader): Buffer {
  const fields = Buffer.alloc(MORE.cursors);
  writeUint32(fields, MORE.release, release);
  writeUint53(fields, MORE.migrationDueMs, migration.dueMs);
  writeUint32(fields, MORE.purgeCursorBytes, purgeCursor.length);
  writeUint53(fields, MORE.historyFrom, historyFrom);
  return fields;
}

/** The saved header; of a storage that was never saved to, that of an empty state. Throws `STORE_DAMAGED`. */
export function loadHeader(storage: Pick<StateStorage, 'get'>): StateHeader {
  const stored = storage.get(HEADER_KEY);
  if (stored === undefined) return emptyHeader;
  const bytes = Buffer.from(stored);
  const format = bytes.length < AT.version ? FORMAT : readUint32(bytes, AT.format);
  if (format !== FORMAT && format !== FORMAT_1) {
    const message =
      `the key-value state is of format ${format}, this version of kvraft reads formats ${FORMAT_1} and ${FORMAT}: ` +
      'start the version that wrote it, or rebuild this server from the others';
    throw new KvraftError('STORE_DAMAGED', message);
  }
  if (bytes.length < AT.purgeCursor + (format === FORMAT ? MORE.cursors : 0)) {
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
    ...(format === FORMAT ? moreOf(bytes.subarray(AT.purgeCursor)) : moreOfRelease1(bytes)),
  };
}

type More = Pick<StateHeader, 'purgeCursor' | 'release' | 'migration' | 'historyFrom'>;

const moreOfRelease1 = (bytes: Buffer): More => ({
  purgeCursor: bytes.toString('latin1', AT.purgeCursor),
  release: 1,
  migration: noMigration,
  historyFrom: 0,
});

function moreOf(bytes: Buffer): More {
  const end = MORE.cursors + readUint32(bytes, MORE.purgeCursorBytes);
  return {
    purgeCursor: bytes.toString('latin1', MORE.cursors, end),
    release: readUint32(bytes, MORE.release),
    migration: { dueMs: readUint53(bytes, MORE.migrationDueMs), cursor: bytes.toString('latin1', end) },
    historyFrom: readUint53(bytes, MORE.historyFrom),
  };
}

/** Loads the change log that was saved with the state. From release 2 on, the history has all that came later. */
export const loadChanges = (
  changes: Pick<ChangeLog, 'load'>,
  { changesCompactedThrough, release, version }: StateHeader,
): void => changes.load(changesCompactedThrough, release === 1 ? version : null);

/** What the state hash covers of the header, in the order in which it does. */
export const hashedCounters = (header: StateHeader): number[] => [
  ...counters.map((name) => header[name]),
  textSum(header.purgeCursor),
  ...(header.release === 1 ? [] : hashedSinceRelease2(header)),
];

const hashedSinceRelease2 = ({ release, migration, historyFrom }: StateHeader): number[] => [
  ...[release, migration.dueMs, textSum(migration.cursor), historyFrom],
];

const textSum = (text: string): number => crc32(Buffer.from(text, 'latin1'));
