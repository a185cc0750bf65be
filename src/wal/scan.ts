import type { Entry } from '../raft/types.ts';
import {
  RECORD_ALIGNMENT,
  RECORD_ID_OFFSET,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
  decodeRecord,
  decodeRecordHeader,
  type LogRecord,
  type LogPosition,
  type RecordHeader,
} from './format.ts';
import type { SegmentBytes } from './segment-bytes.ts';

/** An entry whose data was found intact, and where that lies: bytes from the start of the segment's file. */
export interface FoundEntry extends Omit<Entry, 'data'> {
  readonly dataStart: number;
  readonly dataEnd: number;
}

export interface ScannedRecord extends RecordHeader {
  readonly record: LogRecord<FoundEntry>;
}

/** What one segment holds: intact records from its start, each of which names the one before; then a tail. */
export interface SegmentScan {
  readonly records: readonly ScannedRecord[];
  /** Where the first record ends that does not belong to them. */
  readonly end: number;
  /** Why they end there. */
  readonly problem: string;
  /** Headers from `end` on that are intact by themselves: records that are broken, or of which something before is missing. */
  readonly strays: readonly RecordHeader[];
}

/**
 * Reads a segment as far as its records are intact and linked, then looks at every place behind for further
 * headers: what those say of durability decides whether the end is a torn tail or damage.
 */
export function scanSegment(segment: SegmentBytes, segmentId: number): SegmentScan {
  const records: ScannedRecord[] = [];
  let end = SEGMENT_HEADER_BYTES;
  for (;;) {
    const next = readRecord(segment, end, segmentId, records.at(-1));
    if (typeof next === 'string') {
      return { records, end, problem: next, strays: findStrays(segment, segmentId, end) };
    }
    records.push(next);
    end = next.end;
  }
}

/** The record that follows on `previous`, or why there is none. */
function readRecord(
  segment: SegmentBytes,
  offset: number,
  segmentId: number,
  previous: RecordHeader | undefined,
): ScannedRecord | string {
  const header = decodeRecordHeader(segment.view(offset, offset + RECORD_HEADER_BYTES), 0, segmentId);
  if (header === null) return 'no record begins here';
  if (previous !== undefined && header.previousCrc !== previous.crc) {
    return 'the record does not follow the one before it';
  }
  const record = decodeRecord(segment.view(offset, offset + header.end), header);
  if (typeof record === 'string') return record;
  return { ...header, offset, end: offset + header.end, record: withoutData(record, offset) };
}

function withoutData(record: LogRecord, offset: number): LogRecord<FoundEntry> {
  if (record.type !== 'entry') return record;
  const { index, term, type, stampMs, data } = record.entry;
  const dataStart = offset + RECORD_HEADER_BYTES;
  return {
    type: 'entry',
    entry: { index, term, type, stampMs, dataStart, dataEnd: dataStart + data.length },
  };
}

/**
 * The places that the segment knew to be durable: from its last record the furthest in the segment itself, from
 * its first the end of the segment before, and whatever the strays say.
 */
export function durableClaims({ records, strays }: SegmentScan): LogPosition[] {
  return [...endsOf(records), ...strays].map(({ durable }) => durable);
}

/** The first record and the last one, which may be the same; none of none. */
export function endsOf(records: readonly ScannedRecord[]): ScannedRecord[] {
  return [...records.slice(0, 1), ...records.slice(-1)];
}

function findStrays(segment: SegmentBytes, segmentId: number, from: number): RecordHeader[] {
  const strays: RecordHeader[] = [];
  const id = Buffer.alloc(4);
  id.writeUInt32LE(segmentId);
  for (const { piece, at } of segment.pieces(from, RECORD_HEADER_BYTES)) {
    // The id first: it is the cheap test, and other data can only guess it.
    for (let found = piece.indexOf(id); found >= 0; found = piece.indexOf(id, found + 1)) {
      const offset = found - RECORD_ID_OFFSET;
      if (offset < 0 || offset % RECORD_ALIGNMENT !== 0) continue;
      const header = decodeRecordHeader(piece, offset, segmentId);
      if (header !== null) strays.push({ ...header, offset: at + offset, end: at + header.end });
    }
  }
  return strays;
}
