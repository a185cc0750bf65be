import { assert } from '../base/assert.ts';
import type { Entry } from '../raft/types.ts';
import { damaged } from './damage.ts';
import type { FoundEntry } from './scan.ts';
import type { Vfs } from './vfs.ts';

/** An entry and the path of the segment that holds its data. */
export interface PlacedEntry {
  readonly path: string;
  readonly entry: FoundEntry;
}

/** A byte range in a file. */
interface Stretch {
  readonly start: number;
  end: number;
}

/**
 * Loads the data of entries, given in log order. Each segment takes one read, which includes the bytes between entries.
 */
export function loadEntries(vfs: Vfs, placed: readonly PlacedEntry[]): Entry[] {
  const stretches = new Map<string, Stretch>();
  for (const { path, entry } of placed) {
    const stretch = stretches.get(path);
    if (stretch === undefined) stretches.set(path, { start: entry.dataStart, end: entry.dataEnd });
    else stretch.end = entry.dataEnd;
  }
  const loaded = new Map(
    Array.from(stretches, ([path, stretch]) => [path, { bytes: load(vfs, path, stretch), ...stretch }]),
  );
  return placed.map(({ path, entry }) => {
    const { index, term, type, stampMs, dataStart, dataEnd } = entry;
    const from = loaded.get(path);
    assert(from !== undefined, 'each segment that has entries was read');
    const data = from.bytes.subarray(dataStart - from.start, dataEnd - from.start);
    return { index, term, type, stampMs, data };
  });
}

function load(vfs: Vfs, path: string, { start, end }: Stretch): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(end - start);
  const reader = vfs.openReader(path);
  try {
    const count = reader.read(bytes, start);
    if (count < bytes.length) throw damaged(path, start + count, 'the file was truncated while it was being read');
    return bytes;
  } finally {
    reader.close();
  }
}
