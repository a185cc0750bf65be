import type { Entry } from '../raft/types.ts';
import {
  RECORD_ALIGNMENT,
  RECORD_ID_OFFSET,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
  afterGap,
  decodeRecord,
  decodeRecordHeader,
  type LogRecord,
  type LogPosition,
  type RecordHeader,
} from './format.ts';
import type { SegmentBytes } from './segment-bytes.ts';

/** An entry whose data is intact, with the byte offsets of that data in the segment file. */
export interface FoundEntry extends Omit<Entry, 'data'> {
  readonly dataStart: number;
  readonly dataEnd: number;
}

export interface ScannedRecord extends RecordHeader {
  readonly record: LogRecord<FoundEntry>;
}

/** The contents of a segment: a chain of intact records, each holding the previous one's checksum, and then a tail. */
export interface SegmentScan {
  readonly records: readonly ScannedRecord[];
  /** The offset after the last record of the chain. */
  readonly end: number;
  /** The reason why the chain ends at `end`. */
  readonly problem: string;
  /** Intact headers at or after `end`. Their records are corrupt or follow a missing record. */
  readonly strays: readonly RecordHeader[];
}

/**
 * Reads a segment while its records are intact and chained, then searches the rest for further headers. Their
 * durable positions decide whether the break is a torn tail or damage.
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

/** Returns the record after `previous`, which ends at the offset `end`, or the reason why there is none. */
export function readRecord(
  segment: SegmentBytes,
  end: number,
  segmentId: number,
  previous: RecordHeader | undefined,
): ScannedRecord | string {
  const next = recordAt(segment, end, segmentId, previous);
  if (typeof next !== 'string' || previous === undefined) return next;
  // The chain distinguishes a gap from a lost record: only after a gap does the next one link to `previous`.
  const later = recordAt(segment, afterGap(end), segmentId, previous);
  return typeof later === 'string' ? next : later;
}

function recordAt(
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
 * Returns the durable positions that the segment records. Its last record gives the furthest one in this
 * segment, its first record gives the end of the previous segment, and each stray header gives one more.
 */
export function durableClaims({ records, strays }: SegmentScan): LogPosition[] {
  return [...endsOf(records), ...strays].map(({ durable }) => durable);
}

/** Returns the first and last record, which may be the same, or an empty array if there are none. */
export function endsOf(records: readonly ScannedRecord[]): ScannedRecord[] {
  return [...records.slice(0, 1), ...records.slice(-1)];
}

function findStrays(segment: SegmentBytes, segmentId: number, from: number): RecordHeader[] {
  const strays: RecordHeader[] = [];
  const id = Buffer.alloc(4);
  id.writeUInt32LE(segmentId);
  for (const { chunk, at } of segment.chunks(from, RECORD_HEADER_BYTES)) {
    // Search for the segment id first: it is a cheap test, and other data can match it only by guessing.
    for (let found = chunk.indexOf(id); found >= 0; found = chunk.indexOf(id, found + 1)) {
      const offset = found - RECORD_ID_OFFSET;
      if (offset < 0 || offset % RECORD_ALIGNMENT !== 0) continue;
      const header = decodeRecordHeader(chunk, offset, segmentId);
      if (header !== null) strays.push({ ...header, offset: at + offset, end: at + header.end });
    }
  }
  return strays;
}
