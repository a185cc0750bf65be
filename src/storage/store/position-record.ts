import { crc32 } from 'node:zlib';
import { KvraftError } from '../../common/errors.ts';
import type { Position } from './store.ts';

/** Incremented when the on-disk layout changes in a way that older versions cannot read. */
export const STATE_FORMAT = 3;

/** The format of a record with a journal. It stops older versions from mistaking a partial state for a complete one. */
const JOURNAL_FORMAT = 4;

const RECORD_BYTES = 40;

/** The log position of the state on disk, written in the same transaction as the data. */
export interface PositionRecord {
  readonly position: Position;
  /** See `Store.installedIndex`. */
  readonly installedIndex: number;
  /** True if the state is incomplete without the newest entries in the journal (lmdb-journal.ts). */
  readonly hasJournal: boolean;
}

export const ZERO_POSITION: Position = { index: 0, term: 0, stampMs: 0 };

/** Returns the record that a checkpoint at `position` writes over `before`. */
export const nextRecord = (before: PositionRecord, position: Position): PositionRecord => ({
  position,
  installedIndex: position.index === before.installedIndex ? position.index : 0,
  hasJournal: false,
});

/**
 * Layout (little-endian): format (u32); index, term, timestamp, installed index (f64 each); CRC-32 of the
 * preceding bytes.
 */
export function encodePosition({
  position,
  installedIndex,
  hasJournal,
}: PositionRecord): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(RECORD_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, hasJournal ? JOURNAL_FORMAT : STATE_FORMAT, true);
  view.setFloat64(4, position.index, true);
  view.setFloat64(12, position.term, true);
  view.setFloat64(20, position.stampMs, true);
  view.setFloat64(28, installedIndex, true);
  view.setUint32(36, crc32(bytes.subarray(0, 36)), true);
  return bytes;
}

/** Throws `STORE_DAMAGED` if the bytes are not a valid position record. `where` names their location in the message. */
export function decodePosition(bytes: Uint8Array | undefined, where: string): PositionRecord {
  if (bytes === undefined) throw new KvraftError('STORE_DAMAGED', `${where} has no position record`);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const format = bytes.length < 4 ? 0 : view.getUint32(0, true);
  if (format > JOURNAL_FORMAT) throw foreignFormat(where, format);
  if (bytes.length !== RECORD_BYTES || view.getUint32(36, true) !== crc32(bytes.subarray(0, 36))) {
    throw new KvraftError('STORE_DAMAGED', `${where} has a damaged position record`);
  }
  return {
    position: {
      index: view.getFloat64(4, true),
      term: view.getFloat64(12, true),
      stampMs: view.getFloat64(20, true),
    },
    installedIndex: view.getFloat64(28, true),
    hasJournal: format === JOURNAL_FORMAT,
  };
}

export const foreignFormat = (where: string, format: number | string): KvraftError =>
  new KvraftError(
    'STORE_DAMAGED',
    `${where} has format ${format}, but this version of kvraft reads format ${STATE_FORMAT}: ` +
      `start the version that wrote it, or rebuild this server from the others`,
  );
