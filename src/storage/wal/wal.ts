import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';
import { DiskWal, SEGMENT_OVERHEAD_BYTES } from './disk-wal.ts';
import { SEGMENT_HEADER_BYTES, type LogPosition } from './format.ts';
import { HardStateSlots } from './hard-state-slots.ts';
import { endOfLog, readLog, type EntryFilter, type FoundLog, type FoundSegment } from './recovery.ts';
import { SPARE_SUFFIX, UNFINISHED_SUFFIX, type Spare } from './segment-reserver.ts';
import type { OpenSegment } from './segment.ts';
import type { Vfs } from './vfs.ts';
import type { Wal, WalEvents } from './wal-types.ts';

export interface WalOptions {
  /** The largest size of a segment. */
  readonly segmentBytes: number;
  /** Generates segment ids. */
  readonly prng: Prng;
  readonly clock: Clock;
  readonly selects?: EntryFilter;
}

const SEGMENT_BYTES_MAX = 2 ** 32 - 1;
const ZEROES = new Uint8Array(64 * 1024);

/**
 * Opens the log in its own directory, blocking. It reads the log, discards a torn tail, and makes everything
 * that it found durable before the caller acts on it. Throws `LOG_DAMAGED`, without changing anything, if
 * durable data is missing or corrupt.
 */
export function openWal(
  vfs: Vfs,
  directory: string,
  options: WalOptions,
  events: WalEvents,
): Pick<FoundLog, 'recovered' | 'selected'> & { wal: Wal } {
  const { segmentBytes, prng, clock } = options;
  assert(
    segmentBytes > SEGMENT_OVERHEAD_BYTES && segmentBytes <= SEGMENT_BYTES_MAX,
    `segments of ${segmentBytes} bytes hold records and can be addressed`,
  );
  vfs.makeDirectory(directory);
  const found = readLog(vfs, directory, options.selects);
  const spares = tidy(vfs, directory);
  const { current, reserved } = repair(vfs, found);
  // The directory entries that recovery found may not be durable either.
  vfs.syncDirectory(directory);
  const slots = new HardStateSlots(vfs, directory, clock, found.newestSlot);
  const durable = endOfLog(found.segments);
  slots.saveNow(found.state.hardState, durable);
  const segments = found.segments
    .filter(({ started }) => started)
    .map(({ header, path, end, lastIndex }) => ({ ...header, path, end, lastIndex }));
  const { state, entries, recovered, selected } = found;
  while (segments.length > 1 && (segments[0]?.lastIndex ?? 0) <= state.baseIndex) {
    // The previous process exited after recording a compaction but before removing the files.
    vfs.remove(segments.shift()?.path ?? '');
    vfs.syncDirectory(directory);
  }
  if (current !== null) segments.splice(-1, 1, current);
  const wal = new DiskWal({
    vfs,
    directory,
    clock,
    prng,
    events,
    slots,
    segmentBytes,
    segments,
    current,
    reserved,
    spares,
    state,
    entries,
    durable,
  });
  return { wal, recovered, selected };
}

/** Removes unfinished files, and returns the spare ones. */
function tidy(vfs: Vfs, directory: string): Spare[] {
  const spares: Spare[] = [];
  for (const name of vfs.list(directory)) {
    const path = `${directory}/${name}`;
    if (name.endsWith(SPARE_SUFFIX)) spares.push({ path, size: sizeOf(vfs, path) });
    else if (name.endsWith(UNFINISHED_SUFFIX)) vfs.remove(path);
  }
  return spares;
}

function sizeOf(vfs: Vfs, path: string): number {
  const file = vfs.open(path, false);
  const size = file.size();
  file.close();
  return size;
}

/** Prepares the files that will be written: the last segment with records, and the reserved segment. */
function repair(
  vfs: Vfs,
  { segments, knownDurable }: FoundLog,
): { current: OpenSegment | null; reserved: OpenSegment | null } {
  const last = segments.findLast(({ started }) => started);
  const next = segments.at(-1);
  const current = last === undefined ? null : openRepaired(vfs, last, knownDurable);
  const waits = next !== undefined && next !== last;
  return { current, reserved: waits ? openRepaired(vfs, next, knownDurable) : null };
}

/**
 * Zeroes the bytes after the last record, so that a torn tail can never be mistaken for part of the log.
 * Records not known to be durable are rewritten before the sync: if a sync failed in the previous process,
 * the kernel considers their pages clean, and a sync alone would prove nothing.
 */
function openRepaired(vfs: Vfs, segment: FoundSegment, knownDurable: LogPosition): OpenSegment {
  const { header, path, end, lastCrc, tailEnd, lastIndex } = segment;
  const file = vfs.open(path, false);
  const from = knownDurable.segment === header.sequence ? knownDurable.offset : SEGMENT_HEADER_BYTES;
  if (from < end) file.writeSync([file.read(from, end - from)], from);
  for (let at = end; at < tailEnd; at += ZEROES.length) {
    file.writeSync([ZEROES.subarray(0, Math.min(ZEROES.length, tailEnd - at))], at);
  }
  file.syncSync();
  return { ...header, path, file, end, lastCrc, lastIndex };
}
