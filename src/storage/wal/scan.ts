import type { Entry } from '../../common/log-records.ts';
import {
  RECORD_ALIGNMENT,
  RECORD_ID_OFFSET,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
  afterGap,
  decodeRecord,
  decodeRecordHeader,
  type LogRecord,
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

/**
 * Reads a segment: a chain of intact records, each holding the previous one's checksum, and then a tail. A segment can have a million
 * records, so only the first and the last are kept.
 */
export class SegmentScan {
  /** The ends of the chain so far. They can be the same record. */
  first: ScannedRecord | undefined;
  last: ScannedRecord | undefined;
  /** The reason why the chain ends at `end`, once `records` has finished. */
  problem = '';
  readonly #segment: SegmentBytes;
  readonly #segmentId: number;

  constructor(segment: SegmentBytes, segmentId: number) {
    this.#segment = segment;
    this.#segmentId = segmentId;
  }

  /** The offset after the last record of the chain. */
  get end(): number {
    return this.last?.end ?? SEGMENT_HEADER_BYTES;
  }

  /** Yields the records while they are intact and chained. */
  *records(): Generator<ScannedRecord, void> {
    for (;;) {
      const next = readRecord(this.#segment, this.end, this.#segmentId, this.last);
      if (typeof next === 'string') {
        this.problem = next;
        return;
      }
      this.first ??= next;
      this.last = next;
      yield next;
    }
  }

  /**
   * After `records`, yields the intact headers at or after `end`. Their records are corrupt or follow a missing record, and their
   * durable positions decide whether the break is a torn tail or damage.
   */
  *strays(): Generator<RecordHeader, void> {
    const id = Buffer.alloc(4);
    id.writeUInt32LE(this.#segmentId);
    for (const { chunk, at } of this.#segment.chunks(this.end, RECORD_HEADER_BYTES)) {
      // Search for the segment id first: it is a cheap test, and other data can match it only by guessing.
      for (let found = chunk.indexOf(id); found >= 0; found = chunk.indexOf(id, found + 1)) {
        const offset = found - RECORD_ID_OFFSET;
        if (offset < 0 || offset % RECORD_ALIGNMENT !== 0) continue;
        const header = decodeRecordHeader(chunk, offset, this.#segmentId);
        if (header !== null) yield { ...header, offset: at + offset, end: at + header.end };
      }
    }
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
