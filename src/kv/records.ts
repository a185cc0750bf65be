/**
 * A key's record as it stands in the storage: a header, then the value. All little-endian. Most keys have a short one:
 *
 *            short               long
 *     0      version             version            u64   (to 2^53 − 1)
 *     8      created             expiresAtMs        u64   log time, 0: never
 *    16      changes             lease              u56   0: none
 *    23      marks               marks              u8    see `mark`; the highest two bits: see `FORM`
 *    24      flags               flags              u32
 *    28      value crc           value crc          u32   CRC-32 of the value
 *    32      value               created            u64
 *    40                          changes            u64
 *    48                          modified           u64
 *    56                          value
 *
 * `KeyHistory` says what `created`, `changes` and `modified` are. A short record neither expires nor has a lease, and it is the
 * last change of its transaction. Release 1 knows no history: its records have the long form up to the checksum, and the value
 * behind it. `Migration` gives them a history.
 *
 * The checksum stands in the header so that the state hash can take a record out of its sum without reading the value.
 */
import { crc32 } from 'node:zlib';
import { KvraftError } from '../base/errors.ts';
import type { StateKey } from '../store/store.ts';
import { readUint32, readUint53, writeUint32, writeUint53 } from './binary.ts';
import { namespaces } from './namespaces.ts';

const MARKS = 23;
const FLAGS = 24;
const VALUE_CRC = 28;
const SHORT_HEADER_BYTES = 32;
const LONG_HEADER_BYTES = 56;
const SHORT = { created: 8, changes: 16 } as const;
const LONG = { expiresAtMs: 8, lease: 16, created: 32, changes: 40, modified: 48 } as const;

/** The bits of the marks that tell the form of a record; neither: it is of release 1. */
const FORM = { short: 0x40, long: 0x80 } as const;
const FORM_BITS = FORM.short | FORM.long;

/** What may be noted of a value, as bits, and is forgotten when it is replaced. */
export const mark = {
  /** It is out of date, and may be used until it is made anew. */
  stale: 1,
  /** Somebody has been told to make it anew. */
  won: 2,
} as const;

/** Where a record stands among the changes of its key, and of the store. */
export interface KeyHistory {
  /** The version of the transaction that made the key. */
  readonly created: number;
  /** How often the key was changed since, that one included. */
  readonly changes: number;
  /** The version of the last change that was made together with this one, by an atomic batch; else its own. */
  readonly modified: number;
}

/** A record, read. */
export interface RecordView {
  readonly version: number;
  readonly flags: number;
  /** Log time from which on the key is due to go; 0 if it does not expire. */
  readonly expiresAtMs: number;
  /** 0 if none. */
  readonly lease: number;
  /** Bits of `mark`; absent: none. */
  readonly marks?: number;
  /** Aliases the stored bytes: not to be written to. */
  readonly value: Uint8Array;
  /** Only where it was asked for. */
  readonly history?: KeyHistory;
}

export const recordKey = (key: string): StateKey => namespaces.record + key;

/** Records longer than this are rare, and get bytes of their own. */
const ROOM_BYTES = 64 * 1024;

/** Gives so many bytes, of any content, for a record. */
export type RecordAllocator = (length: number) => Uint8Array;

/** Bytes that stay as they are. */
export const lastingRecord: RecordAllocator = (length) => Buffer.allocUnsafe(length);

/**
 * Gives the same bytes again and again: for a record that is copied where it is to be kept, before the next one is made.
 * So tens of thousands of them a second are no work for the garbage collector.
 */
export function passingRecords(): RecordAllocator {
  const room = new Uint8Array(ROOM_BYTES);
  let record = room;
  return (length) => {
    if (length > ROOM_BYTES) return Buffer.allocUnsafe(length);
    if (record.length !== length) record = room.subarray(0, length);
    return record;
  };
}

/** How a record is made. */
export interface RecordMaking {
  /** Not where servers of release 1 must hold the same bytes. */
  readonly hasHistory: boolean;
  /** Other changes may be made together with this one: `nameTransaction` will tell the last of them. */
  readonly isAtomic: boolean;
  readonly allocate: RecordAllocator;
}

const ALONE: RecordMaking = { hasHistory: true, isAtomic: false, allocate: lastingRecord };

/**
 * Makes a record with a copy of the value. It takes the place of `old`, and continues its history; one with the same version
 * is still the same change.
 */
export function encodeRecord(view: RecordView, old?: Uint8Array, making = ALONE): Uint8Array {
  const { value } = view;
  const record = makeRecord(view, value.length, crc32(value), old, making);
  record.set(value, record.length - value.length);
  return record;
}

/** The record with `tail` behind its value; everything but version, value and marks stays. */
export function appendToRecord(
  record: Uint8Array,
  version: number,
  tail: Uint8Array,
  making = ALONE,
): Uint8Array {
  const view = { ...decodeRecord(record), version, marks: 0 };
  const length = view.value.length + tail.length;
  const longer = makeRecord(view, length, crc32(tail, readUint32(record, VALUE_CRC)), record, making);
  longer.set(view.value, longer.length - length);
  longer.set(tail, longer.length - tail.length);
  return longer;
}

/** The record with the same value, and what else is given. */
export function changeRecord(
  record: Uint8Array,
  changes: Partial<Omit<RecordView, 'value'>>,
  making = ALONE,
): Uint8Array {
  const view = { ...decodeRecord(record), ...changes };
  const { value } = view;
  const changed = makeRecord(view, value.length, readUint32(record, VALUE_CRC), record, making);
  changed.set(value, changed.length - value.length);
  return changed;
}

/** All but the value, for which there is room. */
function makeRecord(
  { version, flags, expiresAtMs, lease, marks = 0 }: RecordView,
  length: number,
  valueCrc: number,
  old: Uint8Array | undefined,
  { hasHistory, isAtomic, allocate }: RecordMaking,
): Uint8Array {
  const isSameChange = old !== undefined && recordVersion(old) === version;
  const created = old === undefined ? version : createdBy(old);
  const changes = old === undefined ? 1 : changesOf(old) + (isSameChange ? 0 : 1);
  const modified = isSameChange ? modifiedBy(old) : version;
  const isShort = hasHistory && !isAtomic && expiresAtMs === 0 && lease === 0 && modified === version;
  const isLong = hasHistory && !isShort;
  const record = allocate((isLong ? LONG_HEADER_BYTES : SHORT_HEADER_BYTES) + length);
  writeUint53(record, 0, version);
  writeUint53(record, SHORT.created, isShort ? created : expiresAtMs);
  writeUint53(record, SHORT.changes, isShort ? changes : lease);
  record[MARKS] = marks | (isShort ? FORM.short : isLong ? FORM.long : 0);
  writeUint32(record, FLAGS, flags);
  writeUint32(record, VALUE_CRC, valueCrc);
  if (isLong) {
    writeUint53(record, LONG.created, created);
    writeUint53(record, LONG.changes, changes);
    writeUint53(record, LONG.modified, modified);
  }
  return record;
}

/** Tells a record that was made together with others, behind version `after`, the version of the last one of them. */
export function nameTransaction(record: Uint8Array, after: number, version: number): void {
  if (formOf(record) !== FORM.long) return;
  writeUint53(record, LONG.modified, version);
  if (readUint53(record, LONG.created) > after) writeUint53(record, LONG.created, version);
}

export function decodeRecord(record: Uint8Array): RecordView {
  const marks = recordMarks(record);
  const view = {
    version: recordVersion(record),
    flags: recordFlags(record),
    expiresAtMs: recordExpiresAtMs(record),
    lease: recordLease(record),
    value: recordValue(record),
  };
  return marks === 0 ? view : { ...view, marks };
}

export function decodeWithHistory(record: Uint8Array): RecordView {
  // Spelled out: to spread a view takes longer than to make one.
  const { version, flags, expiresAtMs, lease, value, marks = 0 } = decodeRecord(record);
  const view = { version, flags, expiresAtMs, lease, value, history: historyOf(record) };
  return marks === 0 ? view : { ...view, marks };
}

const formOf = (record: Uint8Array): number => (record[MARKS] ?? 0) & FORM_BITS;

/** Bytes in front of the value. */
export const headerBytes = (record: Uint8Array): number =>
  formOf(record) === FORM.long ? LONG_HEADER_BYTES : SHORT_HEADER_BYTES;

export const recordVersion = (record: Uint8Array): number => readUint53(record, 0);

export const recordExpiresAtMs = (record: Uint8Array): number =>
  formOf(record) === FORM.short ? 0 : readUint53(record, LONG.expiresAtMs);

export const recordLease = (record: Uint8Array): number =>
  formOf(record) === FORM.short ? 0 : readSevenBytes(record, LONG.lease);

export const recordMarks = (record: Uint8Array): number => (record[MARKS] ?? 0) & ~FORM_BITS;

export const recordFlags = (record: Uint8Array): number => readUint32(record, FLAGS);

/** Aliases the record. */
export const recordValue = (record: Uint8Array): Uint8Array => record.subarray(headerBytes(record));

export const valueBytes = (record: Uint8Array): number => record.length - headerBytes(record);

export const hasHistory = (record: Uint8Array): boolean => formOf(record) !== 0;

/** What is known of a key whose record is of release 1 begins with the last change. */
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

/** The marks take the eighth. */
const readSevenBytes = (record: Uint8Array, at: number): number =>
  readUint32(record, at) + (readUint32(record, at + 4) & 0xff_ffff) * 2 ** 32;

/** Whether the record is one, and its value the one that was written. */
export const isWhole = (record: Uint8Array): boolean =>
  formOf(record) !== FORM_BITS &&
  record.length >= headerBytes(record) &&
  crc32(recordValue(record)) === readUint32(record, VALUE_CRC);

/** Throws `STORE_DAMAGED`, naming the key, if the record is not what was written. */
export function checkRecord(key: string, record: Uint8Array): void {
  if (isWhole(record)) return;
  const name = JSON.stringify(key);
  const message = `the stored record of key ${name} is damaged: restore this server from the others`;
  throw new KvraftError('STORE_DAMAGED', message);
}
