/**
 * The storage format of a key's record: a header, then the value. All numbers are little-endian. Most keys
 * have the short header:
 *
 *            short               long
 *     0      version             version            u64   (to 2^53 − 1)
 *     8      created             expiresAtMs        u56   0: never
 *    15                          time base          u8    of `expiresAtMs`: see `timeBase`
 *    16      changes             lease              u56   0: none
 *    23      marks               marks              u8    see `mark`; the highest two bits: see `FORM`
 *    24      flags               flags              u32
 *    28      value crc           value crc          u32   CRC-32 of the value
 *    32      value               created            u64
 *    40                          changes            u64
 *    48                          modified           u64
 *    56                          value
 *
 * `KeyHistory` defines `created`, `changes` and `modified`. A short record has no expiry and no lease, and is
 * the last change of its transaction. Release 1 has no history: its records use the long layout up to the
 * checksum, followed directly by the value. `Migration` adds their history.
 *
 * Three bits of the marks give the type of a Redis collection, whose value has a format of its own (`redis/collection.ts`).
 * They also mark a paged string, whose record only refers to its contents (`pages/string-pages.ts`), and a hash with expiring
 * fields (`field-times.ts`). The checksum of such a hash starts from 1, so that earlier releases refuse a backup that contains one.
 *
 * The checksum is in the header so that the state hash can subtract a record without reading its value.
 *
 * A record from the storage can be a `StandIn`, which holds little more than the header. Only the functions here read beyond that.
 */
import { crc32 } from 'node:zlib';
import { textOfPart } from '../../base/byte-strings.ts';
import type { CollectionType } from '../../api/collections/commands.ts';
import { KvraftError } from '../../common/errors.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { fromWords, readUint32, readUint53, writeUint32, writeUint53 } from './binary.ts';
import { namespaces } from './namespaces.ts';
import { startOf, wholeOf } from './stand-in.ts';
import { FIELD_TIMES_BYTES, readFieldTimes, writeFieldTimes, type FieldTimes } from './field-times.ts';
import {
  EXPIRING_HASH_MARKS,
  marksOfType,
  PAGED_STRING_MARKS,
  TYPE_BITS,
  typeOfMarks,
} from '../../api/type-marks.ts';
import { allocateLarge } from '../../common/long-work.ts';

const MARKS = 23;
const FLAGS = 24;
const VALUE_CRC = 28;
const SHORT_HEADER_BYTES = 32;
const LONG_HEADER_BYTES = 56;
const SHORT = { created: 8, changes: 16 } as const;
const LONG = { expiresAtMs: 8, timeBase: 15, lease: 16, created: 32, changes: 40, modified: 48 } as const;

/** The bits in the marks byte that give the header format. A release 1 record has neither. */
const FORM = { short: 0x40, long: 0x80 } as const;
const FORM_BITS = FORM.short | FORM.long;

export type { CollectionType };

export const PAGED_STRING = 'paged string';
export const EXPIRING_HASH = 'expiring hash';

export type StoredType = CollectionType | typeof PAGED_STRING | typeof EXPIRING_HASH;

/** The offsets of the fields with which the value of every collection starts. */
export const COLLECTION = { length: 0, bytes: 8, id: 16, headerBytes: 24 } as const;

/** Flag bits on a value. They are cleared when the value is replaced. */
export const mark = {
  /** The value is out of date, but may be served until it is recomputed. */
  stale: 1,
  /** A client has been elected to recompute the value. */
  won: 2,
} as const;

/** The clocks that an expiry time can refer to. See docs/adr/0041-one-clock.md. */
export const timeBase = {
  /** Log time, which stands still while the cluster is down. */
  log: 0,
  /** Log time plus all downtime. For the relative TTLs of Redis keys. */
  elapsed: 1,
  /** The cluster's wall clock. For the absolute expiry times of Redis keys. */
  wall: 2,
  /** The wall clock too, but decades behind while an import follows another Redis, so that only that Redis expires the keys. */
  imported: 3,
} as const;

export type TimeBase = (typeof timeBase)[keyof typeof timeBase];

/** How far each time base is ahead of log time. */
export type TimeOffsets = readonly [log: 0, elapsedMs: number, wallMs: number, importedMs: number];

export const NO_OFFSETS: TimeOffsets = [0, 0, 0, 0];

/** The offset for converting an expiry time. An import delays the expiry of its keys, but does not change their times. */
export const timeOffsetOf = (base: TimeBase, offsets: TimeOffsets): number =>
  offsets[base === timeBase.imported ? timeBase.wall : base];

/** The position of a record in the history of its key and of the store. */
export interface KeyHistory {
  /** The version of the transaction that created the key. */
  readonly created: number;
  /** The number of changes to the key, including its creation. */
  readonly changes: number;
  /** The version of the last change in the same atomic batch, or else the record's own version. */
  readonly modified: number;
}

/** A decoded record. */
export interface RecordView {
  readonly version: number;
  readonly flags: number;
  /** The time at which the key expires, or 0 for never. */
  readonly expiresAtMs: number;
  /** The clock of `expiresAtMs`. Absent for log time. */
  readonly timeBase?: TimeBase;
  /** The lease id, or 0 for none. */
  readonly lease: number;
  /** Bits of `mark`. Absent if none is set. */
  readonly marks?: number;
  /** See `recordValue`. It must not be modified. */
  readonly value: Uint8Array;
  /** Present if `value` is assembled from pages when it is first used. See `viewBytes`. */
  readonly lazyBytes?: number;
  /** Present if the key is a Redis collection. `encodeRecord` ignores it, so a record that is derived from one is a string. */
  readonly collection?: CollectionType;
  /** Present only if requested. */
  readonly history?: KeyHistory;
}

export const recordKey = (key: string): StateKey => namespaces.record + key;

export const keyOfRecord = (storageKey: StateKey): string => storageKey.slice(namespaces.record.length);

/** Records above this size are rare, and get their own allocation. */
const SHARED_BUFFER_BYTES = 64 * 1024;

/** Returns `length` uninitialized bytes for a record. */
export type RecordAllocator = (length: number) => Uint8Array;

/** Allocates bytes that are never reused. */
export const permanentRecord: RecordAllocator = (length) =>
  length > SHARED_BUFFER_BYTES ? allocateLarge(length) : Buffer.allocUnsafe(length);

/**
 * Returns an allocator that reuses one buffer, for records that are copied to the storage before the next one
 * is encoded. This spares the garbage collector tens of thousands of allocations per second.
 */
export function transientRecords(): RecordAllocator {
  const buffer = new Uint8Array(SHARED_BUFFER_BYTES);
  let record = buffer;
  return (length) => {
    if (length > SHARED_BUFFER_BYTES) return allocateLarge(length);
    if (record.length !== length) record = buffer.subarray(0, length);
    return record;
  };
}

/** Options for encoding a record. */
export interface RecordOptions {
  /** True if the record may be part of a larger transaction, whose last version `nameTransaction` fills in. */
  readonly isAtomic: boolean;
  readonly allocate: RecordAllocator;
}

const ALONE: RecordOptions = { isAtomic: false, allocate: permanentRecord };

/**
 * Encodes a record with a copy of the value. It replaces `old` and continues its history. If it has the same
 * version as `old`, it does not count as another change.
 */
export function encodeRecord(
  view: RecordView & { readonly type?: StoredType | undefined },
  old?: Uint8Array,
  recordOptions = ALONE,
): Uint8Array {
  const { value, type } = view;
  const marks = type === undefined ? 0 : marksOfStoredType(type);
  const record = makeRecord(view, value.length, checksumOf(value, marks), old, recordOptions);
  record.set(value, record.length - value.length);
  if (marks !== 0) addMarks(record, marks);
  return record;
}

function marksOfStoredType(type: StoredType): number {
  if (type === PAGED_STRING) return PAGED_STRING_MARKS;
  return type === EXPIRING_HASH ? EXPIRING_HASH_MARKS : marksOfType(type);
}

const checksumOf = (value: Uint8Array, marks: number): number =>
  marks === EXPIRING_HASH_MARKS ? crc32(value, 1) : crc32(value);

/** Returns a string's record with `tail` appended to its value. Only the version, value and marks change. */
export function appendToRecord(
  record: Uint8Array,
  version: number,
  tail: Uint8Array,
  recordOptions = ALONE,
): Uint8Array {
  const view = { ...decodeRecord(record), version, marks: 0 };
  const length = view.value.length + tail.length;
  const longer = makeRecord(view, length, crc32(tail, readUint32(record, VALUE_CRC)), record, recordOptions);
  longer.set(view.value, longer.length - length);
  longer.set(tail, longer.length - tail.length);
  return longer;
}

/** Returns the record with the same value and the given fields changed. A new `expiresAtMs` is in log time by default. */
export function changeRecord(
  record: Uint8Array,
  changes: Partial<Omit<RecordView, 'value'>>,
  recordOptions = ALONE,
): Uint8Array {
  const base = changes.expiresAtMs === undefined ? recordTimeBase(record) : timeBase.log;
  const view = { ...decodeRecord(record, true), timeBase: base, ...changes };
  const value = rawValue(record);
  const changed = makeRecord(view, value.length, readUint32(record, VALUE_CRC), record, recordOptions);
  changed.set(value, changed.length - value.length);
  addMarks(changed, typeMarks(record));
  const { readPages } = record as Partial<PagedRecord>;
  return readPages === undefined ? changed : withPages(new Uint8Array(changed), readPages);
}

function addMarks(record: Uint8Array, bits: number): void {
  record[MARKS] = (record[MARKS] ?? 0) | bits;
}

/** Allocates a record with space for its value, and writes the header. */
function makeRecord(
  { version, flags, expiresAtMs, timeBase: base = timeBase.log, lease, marks = 0 }: RecordView,
  length: number,
  valueCrc: number,
  old: Uint8Array | undefined,
  { isAtomic, allocate }: RecordOptions,
): Uint8Array {
  const isSameChange = old !== undefined && recordVersion(old) === version;
  const created = old === undefined ? version : createdBy(old);
  const changes = old === undefined ? 1 : changesOf(old) + (isSameChange ? 0 : 1);
  const modified = isSameChange ? modifiedBy(old) : version;
  const isShort = !isAtomic && expiresAtMs === 0 && lease === 0 && modified === version;
  const record = allocate((isShort ? SHORT_HEADER_BYTES : LONG_HEADER_BYTES) + length);
  writeUint53(record, 0, version);
  writeUint53(record, SHORT.created, isShort ? created : expiresAtMs);
  writeUint53(record, SHORT.changes, isShort ? changes : lease);
  record[MARKS] = marks | (isShort ? FORM.short : FORM.long);
  writeUint32(record, FLAGS, flags);
  writeUint32(record, VALUE_CRC, valueCrc);
  if (!isShort) {
    record[LONG.timeBase] = base;
    writeUint53(record, LONG.created, created);
    writeUint53(record, LONG.changes, changes);
    writeUint53(record, LONG.modified, modified);
  }
  return record;
}

/**
 * Writes the last `version` of a transaction into one of its records. `after` is the version before the transaction.
 */
export function nameTransaction(record: Uint8Array, after: number, version: number): void {
  if (formOf(record) !== FORM.long) return;
  writeUint53(record, LONG.modified, version);
  if (readUint53(record, LONG.created) > after) writeUint53(record, LONG.created, version);
}

/** Converts the expiry of a new record from log time to another time base, in place. */
export function rebaseExpiry(record: Uint8Array, base: TimeBase, offsets: TimeOffsets): void {
  const atMs = Math.min(storedExpiryMs(record) + timeOffsetOf(base, offsets), Number.MAX_SAFE_INTEGER);
  writeUint53(record, LONG.expiresAtMs, atMs);
  record[LONG.timeBase] = base;
}

const NO_VALUE = new Uint8Array(0);

/** With `keysOnly`, the value is empty and is not read. */
export function decodeRecord(record: Uint8Array, keysOnly = false): RecordView {
  if (!keysOnly && isPagedString(record)) return withLazyValue(decodeRecord(record, true), record);
  const view = {
    version: recordVersion(record),
    flags: recordFlags(record),
    expiresAtMs: storedExpiryMs(record),
    lease: recordLease(record),
    value: keysOnly ? NO_VALUE : recordValue(record),
  };
  return withMarks(view, record);
}

function withMarks(view: RecordView, record: Uint8Array): RecordView {
  const base = recordTimeBase(record);
  if (((record[MARKS] ?? 0) & ~FORM_BITS) === 0 && base === timeBase.log) return view;
  const marks = recordMarks(record);
  const collection = collectionType(record);
  return {
    ...view,
    ...(marks !== 0 && { marks }),
    ...(collection !== undefined && { collection }),
    ...(base !== timeBase.log && { timeBase: base }),
  };
}

export function decodeWithHistory(record: Uint8Array, keysOnly = false): RecordView {
  if (!keysOnly && isPagedString(record)) return withLazyValue(decodeWithHistory(record, true), record);
  // The fields are listed explicitly, because spreading the view is slower than building a new one.
  const { version, flags, expiresAtMs, lease, value } = decodeRecord(record, keysOnly);
  return withMarks({ version, flags, expiresAtMs, lease, value, history: historyOf(record) }, record);
}

/** Most readers of changes skip most keys, so the pages of a string are read only if its value is used. */
function withLazyValue(view: RecordView, record: Uint8Array): RecordView {
  let value: Uint8Array | undefined;
  return Object.defineProperties(view, {
    value: { get: () => (value ??= recordValue(record)) },
    lazyBytes: { value: valueBytes(record) },
  });
}

/** The size of a value, without reading it. */
export const viewBytes = (view: RecordView | undefined): number =>
  view === undefined ? 0 : (view.lazyBytes ?? view.value.length);

const formOf = (record: Uint8Array): number => (record[MARKS] ?? 0) & FORM_BITS;

export const headerBytes = (record: Uint8Array): number =>
  formOf(record) === FORM.long ? LONG_HEADER_BYTES : SHORT_HEADER_BYTES;

export const recordVersion = (record: Uint8Array): number => readUint53(record, 0);

/** The time at which the key expires, in the record's own time base, or 0 for never. */
export const storedExpiryMs = (record: Uint8Array): number =>
  formOf(record) === FORM.short ? 0 : readSevenBytes(record, LONG.expiresAtMs);

export const recordTimeBase = (record: Uint8Array): TimeBase =>
  formOf(record) === FORM.long ? (record[LONG.timeBase] as TimeBase) : timeBase.log;

/** Converts an expiry time to log time. A time before log time began becomes 1, because 0 means never. */
export const inLogTime = (atMs: number, base: TimeBase, offsets: TimeOffsets): number =>
  atMs === 0 ? 0 : Math.max(1, atMs - timeOffsetOf(base, offsets));

/** The log time at which the key expires, or 0 for never. */
export const recordExpiresAtMs = (record: Uint8Array, offsets: TimeOffsets): number =>
  inLogTime(storedExpiryMs(record), recordTimeBase(record), offsets);

/** True if the key's own TTL has ended by this log time, or those of all its fields have. */
export const isExpiredAt = (record: Uint8Array, stampMs: number, offsets: TimeOffsets): boolean =>
  isOwnTtlOver(record, stampMs, offsets) ||
  (hasExpiringFields(record) && fieldsEndAtMs(record, offsets) <= stampMs);

export function isOwnTtlOver(record: Uint8Array, stampMs: number, offsets: TimeOffsets): boolean {
  const atMs = storedExpiryMs(record);
  return atMs !== 0 && atMs <= stampMs + offsets[recordTimeBase(record)];
}

export const hasExpiringFields = (record: Uint8Array): boolean => typeMarks(record) === EXPIRING_HASH_MARKS;

const fieldTimesAt = (record: Uint8Array): number => headerBytes(record) + COLLECTION.headerBytes;

/** Null unless the record `hasExpiringFields`. */
export function fieldTimesOf(record: Uint8Array): FieldTimes<TimeBase> | null {
  if (!hasExpiringFields(record)) return null;
  const at = fieldTimesAt(record);
  return readFieldTimes(startOf(record, at + FIELD_TIMES_BYTES), at) as FieldTimes<TimeBase>;
}

/** False if the times of a record from outside the cluster cannot be indexed. They must be in log time. */
export function hasSoundFieldTimes(record: Uint8Array): boolean {
  if (record.length < fieldTimesAt(record) + FIELD_TIMES_BYTES) return false;
  const { base, shiftMs, firstMs, lastMs, count } = fieldTimesOf(record) as FieldTimes;
  return (
    base === timeBase.log &&
    [shiftMs, count].every(Number.isSafeInteger) &&
    [firstMs, lastMs].every(Number.isInteger)
  );
}

/** When the fields of a hash expire, in their time base. */
export interface FieldDeadlines {
  readonly base: TimeBase;
  readonly firstMs: number;
  /** The time from which no field is left, or Infinity. */
  readonly endMs: number;
}

export function fieldDeadlinesOf(record: Uint8Array): FieldDeadlines | null {
  const times = fieldTimesOf(record);
  if (times === null) return null;
  const inBase = (time: number): number =>
    Math.min(Math.max(1, time + times.shiftMs), Number.MAX_SAFE_INTEGER);
  const hasOthers = times.count < collectionField(record, COLLECTION.length);
  return {
    base: times.base,
    firstMs: inBase(times.firstMs),
    endMs: hasOthers ? Infinity : inBase(times.lastMs),
  };
}

/** The log time from which a hash has no field left, or Infinity. */
export function fieldsEndAtMs(record: Uint8Array, offsets: TimeOffsets): number {
  const deadlines = fieldDeadlinesOf(record);
  return deadlines === null ? Infinity : deadlines.endMs - offsets[deadlines.base];
}

/** Returns a copy of a record that `hasExpiringFields`, with a changed summary. */
export function withFieldTimes(record: Uint8Array, changes: Partial<FieldTimes<TimeBase>>): Uint8Array {
  const changed = Buffer.from(wholeOf(record));
  writeFieldTimes(changed, fieldTimesAt(changed), { ...(fieldTimesOf(changed) as FieldTimes), ...changes });
  writeUint32(changed, VALUE_CRC, checksumOf(rawValue(changed), EXPIRING_HASH_MARKS));
  return changed;
}

/** Converts the times of the fields to another time base, and delays them by `laterMs`. Any other record is returned as it is. */
export function rebaseFields(
  record: Uint8Array,
  base: TimeBase,
  offsets: TimeOffsets,
  laterMs = 0,
): Uint8Array {
  const times = fieldTimesOf(record);
  if (times === null) return record;
  const shiftMs = times.shiftMs - timeOffsetOf(times.base, offsets) + timeOffsetOf(base, offsets) + laterMs;
  return withFieldTimes(record, { base, shiftMs });
}

export const recordLease = (record: Uint8Array): number =>
  formOf(record) === FORM.short ? 0 : readSevenBytes(record, LONG.lease);

export const recordMarks = (record: Uint8Array): number => (record[MARKS] ?? 0) & ~(FORM_BITS | TYPE_BITS);

export const recordFlags = (record: Uint8Array): number => readUint32(record, FLAGS);

/** Returns a view of the stored value. */
export const rawValue = (record: Uint8Array): Uint8Array => wholeOf(record).subarray(headerBytes(record));

/** The stored value as a byte string. */
export const rawText = (record: Uint8Array): string =>
  textOfPart(wholeOf(record), headerBytes(record), record.length);

/** The bits of the marks that give the type; 0 for a string. */
export const typeMarks = (record: Uint8Array): number => (record[MARKS] ?? 0) & TYPE_BITS;

export const isPagedString = (record: Uint8Array): boolean => typeMarks(record) === PAGED_STRING_MARKS;

export const isCollection = (record: Uint8Array): boolean =>
  typeMarks(record) !== 0 && !isPagedString(record);

interface PagedRecord extends Uint8Array {
  readonly readPages: () => Uint8Array;
}

/** Gives the record of a paged string the function with which `recordValue` reads it. See `PagedValues`. */
export const withPages = (record: Uint8Array, readPages: () => Uint8Array): PagedRecord =>
  Object.assign(record, { readPages });

/** Converts the record of a paged string to one that contains its value. */
export function unpaged(record: Uint8Array): Uint8Array {
  if (!isPagedString(record)) return record;
  const value = recordValue(record);
  const plain = Buffer.concat([record.subarray(0, headerBytes(record)), value]);
  plain[MARKS] = (plain[MARKS] ?? 0) & ~TYPE_BITS;
  writeUint32(plain, VALUE_CRC, crc32(value));
  return plain;
}

/** The bytes that reading the record's value takes in addition to the record. */
export const pagedBytes = (record: Uint8Array): number => (isPagedString(record) ? contentBytes(record) : 0);

/** Undefined for a string. */
export const collectionType = (record: Uint8Array): CollectionType | undefined =>
  typeOfMarks(record[MARKS] ?? 0);

/** Reads one of the fields of `COLLECTION`. */
export function collectionField(record: Uint8Array, offset: number): number {
  const at = headerBytes(record);
  return readUint53(startOf(record, at + COLLECTION.headerBytes), at + offset);
}

/** The id of the record's pages, or 0 if it has none. */
export const collectionId = (record: Uint8Array): number =>
  typeMarks(record) === 0 ? 0 : collectionField(record, COLLECTION.id);

/** The size of the value or, for a collection, of all its elements. */
export const contentBytes = (record: Uint8Array): number =>
  typeMarks(record) === 0 ? record.length - headerBytes(record) : collectionField(record, COLLECTION.bytes);

/** The value as all protocols but Redis see it. For a collection, that is its type and length in JSON. */
export function recordValue(record: Uint8Array): Uint8Array {
  if (typeMarks(record) === 0) return rawValue(record);
  if (isPagedString(record)) return (record as PagedRecord).readPages();
  const length = collectionField(record, COLLECTION.length);
  return Buffer.from(`{"redis":"${collectionType(record)}","length":${length}}`);
}

/** The size of `recordValue`. */
export const valueBytes = (record: Uint8Array): number =>
  isCollection(record) ? recordValue(record).length : contentBytes(record);

export const hasHistory = (record: Uint8Array): boolean => formOf(record) !== 0;

/** Returns the record's history. For a release 1 record, it starts with the last change. */
export const historyOf = (record: Uint8Array): KeyHistory => ({
  created: createdBy(record),
  changes: changesOf(record),
  modified: modifiedBy(record),
});

function createdBy(record: Uint8Array): number {
  const form = formOf(record);
  if (form === FORM.short) return readUint53(record, SHORT.created);
  return form === FORM.long ? readUint53(record, LONG.created) : recordVersion(record);
}

function changesOf(record: Uint8Array): number {
  const form = formOf(record);
  if (form === FORM.short) return readSevenBytes(record, SHORT.changes);
  return form === FORM.long ? readUint53(record, LONG.changes) : 1;
}

const modifiedBy = (record: Uint8Array): number =>
  formOf(record) === FORM.long ? readUint53(record, LONG.modified) : recordVersion(record);

/** Reads a u56. The eighth byte belongs to another field. */
const readSevenBytes = (record: Uint8Array, at: number): number =>
  fromWords(readUint32(record, at), readUint32(record, at + 4) & 0xff_ffff);

/** True if the record is well-formed and its value matches the checksum. */
export const isWhole = (record: Uint8Array): boolean =>
  formOf(record) !== FORM_BITS &&
  record.length >= headerBytes(record) &&
  checksumOf(rawValue(record), typeMarks(record)) === readUint32(record, VALUE_CRC);

/** Throws `STORE_DAMAGED`, naming the key, if the record is corrupt. */
export function checkRecord(key: string, record: Uint8Array): void {
  if (isWhole(record)) return;
  const name = JSON.stringify(key);
  const message = `the stored record of key ${name} is damaged: rebuild this server from the others`;
  throw new KvraftError('STORE_DAMAGED', message);
}
