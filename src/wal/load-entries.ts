import { assert } from '../base/assert.ts';
import type { Entry } from '../raft/types.ts';
import { damaged } from './damage.ts';
import type { FoundEntry } from './scan.ts';
import type { Vfs } from './vfs.ts';

/** An entry and the path of the segment that holds its data. */
export interface LocatedEntry {
  readonly path: string;
  readonly entry: FoundEntry;
}

/** A byte range in a file. */
interface ByteRange {
  readonly start: number;
  end: number;
}

/**
 * Loads the data of entries, given in log order. Each segment takes one read, which includes the bytes between entries.
 */
export function loadEntries(vfs: Vfs, located: readonly LocatedEntry[]): Entry[] {
  const ranges = new Map<string, ByteRange>();
  for (const { path, entry } of located) {
    const range = ranges.get(path);
    if (range === undefined) ranges.set(path, { start: entry.dataStart, end: entry.dataEnd });
    else range.end = entry.dataEnd;
  }
  const loaded = new Map(
    Array.from(ranges, ([path, range]) => [path, { bytes: load(vfs, path, range), ...range }]),
  );
  return located.map(({ path, entry }) => {
    const { index, term, type, stampMs, dataStart, dataEnd } = entry;
    const from = loaded.get(path);
    assert(from !== undefined, 'each segment that has entries was read');
    const data = from.bytes.subarray(dataStart - from.start, dataEnd - from.start);
    return { index, term, type, stampMs, data };
  });
}

function load(vfs: Vfs, path: string, { start, end }: ByteRange): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(end - start);
  const reader = vfs.openReader(path);
  try {
    const count = reader.read(bytes, start);
    if (count < bytes.length)
      throw damaged(path, start + count, 'the file was truncated while it was being read');
    return bytes;
  } finally {
    reader.close();
  }
}
