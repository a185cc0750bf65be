import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { decodeSegmentHeader, SEGMENT_HEADER_BYTES } from '#dist/storage/wal/format.js';
import { nodeVfs } from '#dist/storage/wal/node-vfs.js';
import { SegmentScan } from '#dist/storage/wal/scan.js';
import { SegmentBytes } from '#dist/storage/wal/segment-bytes.js';
import { sequenceOf } from '#dist/storage/wal/segment.js';

/** The indexes of the log entries of server 0 that follow a gap (docs/adr/0077-overlapping-writes.md). */
export function entriesAfterGaps(root: string): number[] {
  const directory = join(root, 'server-0', 'log');
  const segments = readdirSync(directory).filter((name) => sequenceOf(name) !== null);
  return segments.toSorted().flatMap((name) => {
    const reader = nodeVfs.openReader(join(directory, name));
    try {
      const bytes = new SegmentBytes(reader);
      const header = decodeSegmentHeader(bytes.view(0, SEGMENT_HEADER_BYTES));
      if (typeof header === 'string') throw new Error(`${name}: ${header}`);
      const records = [...new SegmentScan(bytes, header.id).records()];
      return records.flatMap(({ offset, record }, at) =>
        record.type === 'entry' && offset > (records[at - 1]?.end ?? offset) ? record.entry.index : [],
      );
    } finally {
      reader.close();
    }
  });
}
