import type { VfsFile } from './vfs.ts';

const NAME = /^([0-9]{10})\.wal$/;

/** Returns the file name of the segment with this sequence number. */
export function segmentName(sequence: number): string {
  return `${String(sequence).padStart(10, '0')}.wal`;
}

/** Returns the sequence number in a segment's file name, or null for any other file. */
export function sequenceOf(name: string): number | null {
  const match = NAME.exec(name);
  return match?.[1] === undefined ? null : Number(match[1]);
}

/** What the running log needs to know about one of its files. */
export interface Segment {
  readonly sequence: number;
  readonly path: string;
  /** The size of the file in bytes. */
  readonly size: number;
  /** The offset after the last record. */
  end: number;
  /** The highest index of a live entry in this segment, or 0 if there is none. */
  lastIndex: number;
}

/** The segment that is being written, or the reserved one that follows it. */
export interface OpenSegment extends Segment {
  readonly id: number;
  readonly file: VfsFile;
  /** The checksum of the last record. */
  lastCrc: number;
}

/** Records in all segments that the entries from `index` onwards have been truncated. */
export function dropEntriesFrom(segments: readonly { lastIndex: number }[], index: number): void {
  for (const segment of segments) segment.lastIndex = Math.min(segment.lastIndex, index - 1);
}

let zeroes = new Uint8Array(0);

/**
 * Pads a write, which reaches from `position` to `end`, with zeroes to the end of its last block, if it starts that block. The unused
 * part of a segment soon leaves the page cache, and a commit would otherwise wait for the kernel to read the rest of the block.
 */
export function paddedToBlock(
  { file, end, size }: OpenSegment,
  position: number,
  buffers: readonly Uint8Array[],
): readonly Uint8Array[] {
  const { blockBytes = 1 } = file;
  const blockStart = end - (end % blockBytes);
  if (blockStart === end || blockStart < position) return buffers;
  if (zeroes.length < blockBytes) zeroes = new Uint8Array(blockBytes);
  return [...buffers, zeroes.subarray(0, Math.min(blockStart + blockBytes, size) - end)];
}
