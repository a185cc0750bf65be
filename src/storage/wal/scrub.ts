/** Verifies the files of a running log, which otherwise are read only at the next start. */
import type { Scrub } from '../../common/damage.ts';
import { damaged } from './damage.ts';
import { SEGMENT_HEADER_BYTES, type RecordHeader } from './format.ts';
import { decodeSlots, SLOTS_FILE } from './hard-state-slots.ts';
import { readHeader } from './recovery.ts';
import { readRecord } from './scan.ts';
import { SegmentBytes } from './segment-bytes.ts';
import { segmentName, type Segment } from './segment.ts';
import type { Vfs } from './vfs.ts';

/** Verifies the records of a segment up to the offset `end`. */
export function* scrubSegment(vfs: Vfs, { path, sequence }: Segment, end: number): Scrub {
  const reader = vfs.openReader(path);
  try {
    const bytes = new SegmentBytes(reader);
    const { id } = readHeader(bytes, path, segmentName(sequence));
    let previous: RecordHeader | undefined;
    for (let offset = SEGMENT_HEADER_BYTES; offset < end;) {
      const record = readRecord(bytes, offset, id, previous);
      if (typeof record === 'string') throw damaged(path, offset, record);
      yield record.end - offset;
      previous = record;
      offset = record.end;
    }
  } finally {
    reader.close();
  }
}

/** Verifies both hard-state slots, of which neither may be being written. Opening the log has replaced a torn one. */
export function verifySlots(vfs: Vfs, directory: string): void {
  const path = `${directory}/${SLOTS_FILE}`;
  const problem = decodeSlots(vfs.readFile(path)).find((slot) => typeof slot === 'string');
  if (problem !== undefined) throw damaged(path, 0, `a hard-state slot is unreadable: ${problem}`);
}
