import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Scrub } from '../../common/damage.ts';
import { Durations } from '../../base/durations.ts';
import { InFlight } from '../../base/in-flight.ts';
import type { Prng } from '../../base/prng.ts';
import type { HardState } from '../../common/log-records.ts';
import type { EntryIndex } from './entry-index.ts';
import {
  BASE_RECORD_BYTES,
  RecordEncoder,
  SEGMENT_HEADER_BYTES,
  afterGap,
  comparePositions,
  recordBytes,
  type LogRecord,
  type LogPosition,
} from './format.ts';
import type { HardStateSlots } from './hard-state-slots.ts';
import type { LogState } from './log-state.ts';
import { scrubSegment, verifySlots } from './scrub.ts';
import { SegmentReserver, type Spare } from './segment-reserver.ts';
import { SegmentSizes } from './segment-sizes.ts';
import { dropEntriesFrom, paddedToBlock, type OpenSegment, type Segment } from './segment.ts';
import type { Done, Vfs, VfsDirectory, VfsFile } from './vfs.ts';
import type { Wal, WalBatch, WalEvents } from './wal-types.ts';
import { WriteOverlap } from './write-overlap.ts';
import { WriteQueue, type PendingWrite } from './write-queue.ts';

/**
 * The end of each segment is reserved for compaction records that free older segments. On a full disk, they
 * make space for the next segment.
 */
const COMPACTION_RESERVE_BYTES = 4 * BASE_RECORD_BYTES;
/** The space in a segment that entries cannot use: the header, the opening record and the compaction reserve. */
export const SEGMENT_OVERHEAD_BYTES = SEGMENT_HEADER_BYTES + BASE_RECORD_BYTES + COMPACTION_RESERVE_BYTES;

/**
 * The maximum size of one write, unless a single record is larger. The stall timeout applies per write, and a
 * slow disk would need seconds for everything that queues up under load.
 */
const WRITE_BYTES_MAX = 8 * 1024 * 1024;

/** The next segment is created once this share of the current one is written, so a small log needs only one file. */
const RESERVE_SHARE = 1 / 16;
/** While space is short, the log waits this long for an old segment that it can reuse. */
const LATE_RESERVE_SHARE = 3 / 4;

/** The delay before the durability marker is written. */
const MARK_DELAY_MS = 50;

export interface DiskWalParts {
  readonly vfs: Vfs;
  readonly directory: string;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly events: WalEvents;
  readonly slots: HardStateSlots;
  readonly segmentBytes: number;
  /** The segments that hold records, oldest first. The last one is `current`. */
  readonly segments: Segment[];
  readonly current: OpenSegment | null;
  /** The next segment, if a previous process has already reserved it. */
  readonly reserved: OpenSegment | null;
  /** Files that can be reused as segments. */
  readonly spares: readonly Spare[];
  readonly state: LogState;
  readonly entries: EntryIndex;
  /** The end of the log, all of which is durable. */
  readonly durable: LogPosition;
}

/** One write to one segment. */
interface Cycle {
  readonly segment: OpenSegment;
  readonly buffers: readonly Uint8Array[];
  readonly bytes: number;
  readonly mustSync: boolean;
  /** The calls that this write completes. */
  readonly finished: readonly PendingWrite[];
}

/** A cycle that has started, and the state of the log after it. */
interface Started extends Cycle {
  readonly file: VfsFile;
  readonly sinceMs: number;
  /** Whether another cycle was in flight at that time. */
  readonly isSecond: boolean;
  readonly end: number;
  readonly state: Wal['synced'];
  isSynced: boolean;
}

/**
 * The log of a running server. One write is in flight, or two on a slow disk, and they complete in order.
 * Appends that arrive meanwhile are queued and share the next write and sync (group commit). A segment is fully
 * synced before the next one gets its first record, so only the last segment with records can have a torn tail.
 */
export class DiskWal implements Wal {
  readonly #vfs: Vfs;
  readonly #directory: VfsDirectory;
  readonly #clock: Clock;
  readonly #events: WalEvents;
  readonly #slots: HardStateSlots;
  readonly #reserver: SegmentReserver;
  readonly #sizes: SegmentSizes;
  readonly segmentBytes: number;
  readonly #segments: Segment[];
  #current: OpenSegment | null;
  /** Segments that are no longer needed, to be removed one at a time. */
  readonly #obsolete: Segment[] = [];
  #removing = false;
  /** The segments from before `renewFiles`, whose files must not be reused. */
  readonly #renewed = new WeakSet<Segment>();
  /** The state after the last encoded record. */
  readonly #state: LogState;
  readonly entries: EntryIndex;
  readonly #queue = new WriteQueue();
  /** The last index after everything that is queued. */
  #queuedIndex: number;
  /** The latest requested compaction that has not been written yet. */
  #cut: { readonly index: number; readonly term: number } | null = null;
  #durable: LogPosition;
  #synced: { readonly hardState: HardState; readonly lastIndex: number };
  #durableIndex: number;
  /** Whether something was written since the last sync. */
  #unsynced = false;
  /** The cycles in flight, oldest first. */
  readonly #started: Started[] = [];
  readonly #overlap = new WriteOverlap();
  #allowsGaps = false;
  /** Another handle of the current segment. The kernel reports an error once per handle, so two writes must not share one. */
  #secondFile: VfsFile | null = null;
  readonly syncDurations: Durations = new Durations();
  lastSyncMs = 0;
  syncCount = 0;
  #markTimer: Timer | null = null;
  #failed: Error | null = null;
  /** The I/O operations in flight. After a failure, the files are closed once these have finished. */
  readonly #operations = new InFlight();
  #closing: Done | null = null;
  #closed = false;
  #isDiskFull = false;

  constructor(parts: DiskWalParts) {
    this.#vfs = parts.vfs;
    this.#directory = parts.vfs.openDirectory(parts.directory);
    this.#clock = parts.clock;
    this.#events = parts.events;
    this.#slots = parts.slots;
    this.segmentBytes = parts.segmentBytes;
    this.#segments = parts.segments;
    this.#current = parts.current;
    this.#state = parts.state;
    this.entries = parts.entries;
    this.#queuedIndex = parts.state.lastIndex;
    this.#durable = parts.durable;
    this.#synced = { hardState: parts.state.hardState, lastIndex: parts.state.lastIndex };
    this.#durableIndex = parts.state.lastIndex;
    this.#sizes = new SegmentSizes(parts.segmentBytes, parts.current?.size ?? 0, parts.clock.monotonicMs());
    const options = { ...parts, sizes: this.#sizes };
    this.#reserver = new SegmentReserver(parts.vfs, this.#directory, options, {
      onSettled: () => {
        this.#pump();
        this.#closeIfDone();
      },
      onSpace: (error) => this.#events.onSpace(error),
      onFatal: (error) => this.#fail(error),
    });
    if (parts.reserved !== null) this.#reserver.adopt(parts.reserved);
    this.#reserver.removeUnfitSpares();
    this.#reserveInTime();
  }

  get durableIndex(): number {
    return this.#durableIndex;
  }

  get synced(): { readonly hardState: HardState; readonly lastIndex: number } {
    return this.#synced;
  }

  get openings(): number {
    return this.#slots.last.openings;
  }

  get bytesOnDisk(): number {
    return [...this.#obsolete, ...this.#segments].reduce(
      (sum, { size }) => sum + size,
      this.#reserver.bytes + this.#slots.bytes,
    );
  }

  get unusedBytes(): number {
    const current = this.#current;
    return (current === null ? 0 : current.size - current.end) + this.#reserver.bytes;
  }

  get newSegmentBytes(): number {
    return this.#sizes.bytes;
  }

  get stalledMs(): number {
    const since = Math.min(this.#started[0]?.sinceMs ?? Infinity, this.#slots.busySinceMs ?? Infinity);
    return since === Infinity ? 0 : this.#clock.monotonicMs() - since;
  }

  append({ hardState, entries, mustSync }: WalBatch, done: () => void): void {
    const records: LogRecord[] = [];
    // Write the hard state first, so that recovery never finds an entry without the term in which it was accepted.
    if (hardState !== null) records.push({ type: 'hard-state', hardState });
    for (const entry of entries) {
      const record: LogRecord = { type: 'entry', entry };
      assert(
        recordBytes(record) + SEGMENT_OVERHEAD_BYTES <= this.segmentBytes,
        `entry ${entry.index} of ${entry.data.length} bytes fits into a segment`,
      );
      records.push(record);
    }
    const first = entries[0]?.index ?? Infinity;
    assert(
      first === Infinity || first <= this.#queuedIndex + 1,
      `entry ${first} follows ${this.#queuedIndex}`,
    );
    this.#queuedIndex = entries.at(-1)?.index ?? this.#queuedIndex;
    this.#enqueue({ records, mustSync, keepsIndex: first - 1, done });
  }

  allowGaps(isOn: boolean): void {
    this.#allowsGaps = isOn;
  }

  reset(index: number, term: number, hardState: HardState, done: () => void): void {
    this.#queuedIndex = index;
    this.#enqueue({
      records: [{ type: 'reset', index, term, hardState }],
      mustSync: true,
      keepsIndex: index,
      done,
    });
  }

  compact(index: number, term: number): void {
    if (this.#failed !== null || this.#closing !== null) return;
    if (index <= Math.max(this.#state.baseIndex, this.#cut?.index ?? 0)) return;
    this.#cut = { index, term };
    this.#pump();
  }

  get isCompacting(): boolean {
    const [oldest, next] = this.#segments;
    const isUnsynced = next !== undefined && (oldest?.lastIndex ?? Infinity) <= this.#state.baseIndex;
    return this.#cut !== null || isUnsynced || this.#obsolete.length > 0;
  }

  removeSpares(): void {
    if (this.#failed === null && this.#closing === null) this.#reserver.removeSpares();
  }

  renewFiles(): boolean {
    if (this.#failed !== null || this.#closing !== null || this.#reserver.busy || this.#removing)
      return false;
    for (const segment of this.#files) this.#renewed.add(segment);
    this.#reserver.removeAllSpares();
    this.#replaceUnfit();
    return true;
  }

  get hasOldFiles(): boolean {
    return this.#files.some((segment) => this.#renewed.has(segment));
  }

  get #files(): Segment[] {
    const { ready } = this.#reserver;
    return [...this.#obsolete, ...this.#segments, ...(ready === null ? [] : [ready])];
  }

  limitSegments(bytesMax: number): void {
    if (this.#failed !== null || this.#closing !== null) return;
    this.#isDiskFull = bytesMax <= 0;
    const before = this.#sizes.bytes;
    this.#sizes.limit(bytesMax);
    this.#sizes.wrote(0, this.#clock.monotonicMs());
    this.#reserver.removeUnfitSpares();
    if (this.#sizes.bytes < before) this.#reserver.tryAgain();
    this.#replaceUnfit();
  }

  #replaceUnfit(): void {
    const { ready } = this.#reserver;
    if (ready !== null && this.#isUnfit(ready) && this.#queue.length === 0)
      this.#reserver.replace(!this.#renewed.has(ready));
    this.#pump();
  }

  conserveSpace(isOn: boolean): void {
    if (this.#failed === null && this.#closing === null) this.#reserver.conserveSpace(isOn);
  }

  get wantedCut(): number | null {
    let index = 0;
    for (const segment of this.#segments) {
      if (segment !== this.#current && (this.#reserver.conservesSpace || this.#isUnfit(segment)))
        index = Math.max(index, segment.lastIndex);
    }
    return index > Math.max(this.#state.baseIndex, this.#cut?.index ?? 0) ? index : null;
  }

  *scrub(): Scrub {
    // A busy log overwrites both slots several times a second.
    if (this.#slots.busySinceMs === null) verifySlots(this.#vfs, this.#directory.path);
    const durable = this.#durable;
    for (const segment of this.#segments.filter(({ sequence }) => sequence <= durable.segment)) {
      if (!this.#segments.includes(segment)) continue;
      const end = segment.sequence === durable.segment ? durable.offset : segment.end;
      for (const bytes of scrubSegment(this.#vfs, segment, end)) {
        yield bytes;
        // The file of a compacted segment is reused or truncated.
        if (!this.#segments.includes(segment)) break;
      }
    }
  }

  close(done: Done): void {
    assert(this.#closing === null, 'the log is closed once');
    this.#closing = done;
    this.#markTimer?.cancel();
    this.#closeIfDone();
  }

  #enqueue(pending: PendingWrite): void {
    assert(this.#closing === null, 'nothing is appended to a log that is being closed');
    if (this.#failed !== null) return;
    this.#durableIndex = Math.min(this.#durableIndex, pending.keepsIndex);
    this.#queue.push(pending);
    this.#pump();
  }

  #isUnfit(segment: Segment | null): boolean {
    return segment !== null && (segment.size > this.#sizes.bytes || this.#renewed.has(segment));
  }

  /** A quiet log could take days to fill a segment that is too large or being renewed, so it leaves that one early. */
  get #endsEarly(): boolean {
    if (!this.#isUnfit(this.#current) || this.#isUnfit(this.#reserver.ready)) return false;
    return !this.#isDiskFull && this.#closing === null;
  }

  /** Starts the next write if records are queued, a segment has space for them, and the disk is free. */
  #pump(): void {
    if (this.#failed !== null) return;
    const [first] = this.#started;
    if (first !== undefined) return this.#startSecond(first);
    const current = this.#current;
    const cycle = current === null ? null : this.#gather(current);
    if (cycle !== null) {
      this.#start(cycle);
    } else if (this.#queue.length === 0 && !this.#endsEarly) {
      return;
    } else if (current !== null && this.#unsynced) {
      this.#start(syncOnly(current));
    } else if (this.#reserver.ready !== null) {
      const isEarly = this.#queue.length === 0;
      const next = this.#gather(this.#startSegment());
      assert(next !== null, 'the opening record fits in a new segment');
      // Only a sync lets the previous segment be removed, and no other may follow soon.
      this.#start(isEarly ? { ...next, mustSync: true } : next);
    } else {
      // A record may be too large for the rest of a segment that was only just started.
      this.#reserveNext();
    }
  }

  /**
   * Starts a write while `first` is in flight. It begins in the next block, because the kernel does not write one block
   * twice at the same time. It only extends the log, so it undoes nothing that `first` makes durable.
   */
  #startSecond(first: Started): void {
    const { segment } = first;
    const { next } = this.#queue;
    if (next === undefined || !this.#extendsLog(next) || !this.#canOverlap(first)) return;
    const position = afterGap(segment.end);
    if (position + recordBytes(next) > segment.size - COMPACTION_RESERVE_BYTES) return;
    const file = first.file === segment.file ? this.#openSecondFile(segment) : segment.file;
    if (file === null) return;
    this.entries.addGap(position - segment.end);
    this.#sizes.wrote(position - segment.end, this.#clock.monotonicMs());
    segment.end = position;
    const cycle = this.#gather(segment, this.#extendsLog);
    assert(cycle !== null, 'the next record fits after the gap');
    this.#start({ ...cycle, mustSync: true }, file);
  }

  readonly #extendsLog = (record: LogRecord): boolean =>
    record.type === 'entry' ? record.entry.index > this.#state.lastIndex : record.type === 'hard-state';

  #canOverlap({ mustSync }: Started): boolean {
    if (this.#started.length > 1 || !mustSync || this.#cut !== null) return false;
    const hasSpace = !this.#isDiskFull && !this.#reserver.conservesSpace;
    return this.#allowsGaps && hasSpace && this.#overlap.pays(this.#clock.monotonicMs());
  }

  /** Returns null if the file cannot be opened, for example for lack of file descriptors. The write then waits. */
  #openSecondFile({ path }: Segment): VfsFile | null {
    try {
      return (this.#secondFile ??= this.#vfs.open(path, false));
    } catch {
      return null;
    }
  }

  #closeSegment(): void {
    this.#current?.file.close();
    this.#secondFile?.close();
    this.#secondFile = null;
  }

  /** Encodes as many records as fit in one write and in the segment. Returns null if there are none. */
  #gather(segment: OpenSegment, accepts?: (record: LogRecord) => boolean): Cycle | null {
    const encoder = new RecordEncoder(segment.id, segment.lastCrc, this.#durable);
    const entryLimit = segment.size - COMPACTION_RESERVE_BYTES;
    const add = (record: LogRecord, limit: number): boolean => {
      const bytes = encoder.bytes + recordBytes(record);
      if (segment.end + bytes > limit || (encoder.bytes > 0 && bytes > WRITE_BYTES_MAX)) return false;
      this.#apply(segment, record, segment.end + encoder.bytes);
      encoder.add(record);
      return true;
    };
    if (segment.end === SEGMENT_HEADER_BYTES) encoder.add(this.#state.opening());
    const cutFrees = this.#gatherCut(segment, add);
    const { mustSync, finished } = this.#queue.take(
      (record) => accepts?.(record) !== false && add(record, entryLimit),
    );
    if (encoder.bytes === 0 && finished.length === 0) return null;
    encoder.finish();
    const { buffers, bytes, lastCrc } = encoder;
    segment.lastCrc = lastCrc;
    return { segment, buffers, bytes, mustSync: mustSync || cutFrees, finished };
  }

  /** Adds the pending compaction record ahead of the queue. Returns true if it frees a segment. */
  #gatherCut(segment: OpenSegment, add: (record: LogRecord, limit: number) => boolean): boolean {
    const { baseIndex, lastIndex, hardState } = this.#state;
    if (this.#cut === null || this.#cut.index > lastIndex) return false;
    const { index, term } = this.#cut;
    const oldest = this.#segments[0];
    const frees = oldest !== undefined && oldest !== segment && oldest.lastIndex <= index;
    const limit = frees ? segment.size : segment.size - COMPACTION_RESERVE_BYTES;
    const written = index > baseIndex && add({ type: 'base', index, term, lastIndex, hardState }, limit);
    if (written || index <= baseIndex) this.#cut = null;
    return written && frees;
  }

  #apply(segment: OpenSegment, record: LogRecord, offset: number): void {
    const contradiction = this.#state.contradiction(record);
    assert(contradiction === null, contradiction ?? '');
    if (record.type === 'base') {
      this.entries.compact(record.index);
    } else if (record.type === 'reset') {
      dropEntriesFrom(this.#segments, 1);
      this.entries.truncateFrom(1);
    } else if (record.type === 'entry') {
      const { index } = record.entry;
      if (index <= this.#state.lastIndex) dropEntriesFrom(this.#segments, index);
      segment.lastIndex = index;
      this.entries.add(record.entry, segment, offset, offset + recordBytes(record));
    }
    this.#state.apply(record);
  }

  #startSegment(): OpenSegment {
    const segment = this.#reserver.take();
    segment.lastCrc = this.#current?.lastCrc ?? 0;
    this.#closeSegment();
    this.#current = segment;
    this.#segments.push(segment);
    return segment;
  }

  /** Reserves the next segment early, so that a full disk is detected while the current segment still has space. */
  #reserveInTime(): void {
    const current = this.#current;
    const awaitsOld = this.#reserver.conservesSpace && this.#segments.length + this.#obsolete.length > 1;
    const share = awaitsOld ? LATE_RESERVE_SHARE : RESERVE_SHARE;
    if (current === null || current.end >= current.size * share) this.#reserveNext();
  }

  #reserveNext(): void {
    if (!this.#reserver.idle) return;
    const { next } = this.#queue;
    const bytesMin = next === undefined ? 0 : recordBytes(next) + SEGMENT_OVERHEAD_BYTES;
    this.#reserver.reserve((this.#current?.sequence ?? 0) + 1, bytesMin);
  }

  #start(cycle: Cycle, file = cycle.segment.file): void {
    const { segment, buffers, bytes, mustSync, finished } = cycle;
    const { hardState, lastIndex } = this.#state;
    const position = segment.end;
    segment.end += bytes;
    const started: Started = {
      segment,
      buffers,
      bytes,
      mustSync,
      finished,
      file,
      sinceMs: this.#clock.monotonicMs(),
      isSecond: this.#started.length > 0,
      end: segment.end,
      state: { hardState, lastIndex },
      isSynced: false,
    };
    this.#started.push(started);
    if (bytes > 0) {
      this.#sizes.wrote(bytes, started.sinceMs);
      this.#unsynced = true;
      file.write(
        paddedToBlock(segment, position, buffers),
        position,
        this.#unlessFailed(() => this.#written(started)),
      );
    } else if (mustSync && this.#unsynced) {
      this.#written(started);
    } else {
      this.#clock.defer(() => this.#failed === null && this.#complete(started));
    }
  }

  #written(cycle: Started): void {
    if (!cycle.mustSync) return this.#complete(cycle);
    cycle.file.sync(
      this.#unlessFailed(() => {
        const nowMs = this.#clock.monotonicMs();
        cycle.isSynced = true;
        this.#overlap.wrote(nowMs - cycle.sinceMs, cycle.isSecond, nowMs);
        if (cycle === this.#started[0]) this.#onDurable(cycle, nowMs);
      }),
    );
  }

  /** Called when a cycle and all earlier ones are synced. */
  #onDurable(cycle: Started, nowMs: number): void {
    const { sequence } = cycle.segment;
    const { lastIndex, hardState } = cycle.state;
    const { baseIndex } = this.#state;
    this.lastSyncMs = nowMs - cycle.sinceMs;
    this.syncCount++;
    this.syncDurations.add(this.lastSyncMs);
    this.#unsynced = this.#started.length > 1;
    this.#durable = { segment: sequence, offset: cycle.end };
    this.#synced = cycle.state;
    this.#durableIndex = Math.min(lastIndex, this.#queue.keepsIndex);
    // Find obsolete segments only here, where every truncation is durable. An unsynced one must not free a segment.
    while (this.#segments[0] !== cycle.segment && (this.#segments[0]?.lastIndex ?? Infinity) <= baseIndex) {
      this.#obsolete.push(...this.#segments.splice(0, 1));
    }
    this.#reserveInTime();
    if (this.#slots.last.durable.segment === sequence) this.#complete(cycle);
    else
      this.#slots.save(
        hardState,
        this.#durable,
        this.#unlessFailed(() => this.#complete(cycle)),
      );
  }

  #complete({ finished }: Started): void {
    this.#started.shift();
    const [second] = this.#started;
    if (second?.isSynced !== true) this.#pump();
    for (const { done } of finished) done();
    if (second?.isSynced === true && this.#failed === null)
      return this.#onDurable(second, this.#clock.monotonicMs());
    this.#removeObsolete();
    this.#mark();
    this.#closeIfDone();
  }

  /** Removes one segment at a time, each durably before the next, so that a gap in the sequence always means damage. */
  #removeObsolete(): void {
    const segment = this.#obsolete[0];
    if (segment === undefined || this.#removing || this.#failed !== null) return;
    this.#removing = true;
    let free: ReturnType<Vfs['detach']>;
    try {
      free = this.#renewed.has(segment) ? this.#vfs.detach(segment.path) : this.#reserver.retire(segment);
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(String(error)));
      return;
    }
    const removed = this.#unlessFailed(() => this.#removed());
    this.#directory.sync((error) => {
      if (error !== null) this.#fail(error);
      free(() => removed(null), this.#failed !== null);
    });
  }

  #removed(): void {
    this.#removing = false;
    this.#obsolete.shift();
    this.#reserver.tryAgain();
    this.#reserver.removeUnfitSpares();
    this.#removeObsolete();
    this.#closeIfDone();
  }

  /**
   * Schedules the durability marker, which lets recovery detect damage to the last batches. It is also
   * written under load, because damage to the end of the log can destroy several batches.
   */
  #mark(): void {
    const isMarked = comparePositions(this.#durable, this.#slots.last.durable) === 0;
    if (isMarked || this.#markTimer !== null || this.#closing !== null || this.#failed !== null) return;
    this.#markTimer = this.#clock.setTimer(MARK_DELAY_MS, () => {
      this.#markTimer = null;
      this.#saveMark();
    });
  }

  #saveMark(): void {
    this.#slots.save(
      this.#synced.hardState,
      this.#durable,
      this.#unlessFailed(() => this.#closeIfDone()),
    );
  }

  #closeIfDone(): void {
    const done = this.#closing;
    if (done === null) return;
    if (this.#failed !== null) {
      this.#finishClose(done);
      return;
    }
    const waitsForSegment = this.#queue.length > 0 && this.#reserver.busy;
    const busy = this.#started.length > 0 || this.#slots.busySinceMs !== null || this.#removing;
    if (busy || waitsForSegment) return;
    if (this.#current !== null && this.#unsynced) {
      this.#start(syncOnly(this.#current));
    } else if (comparePositions(this.#durable, this.#slots.last.durable) !== 0) {
      this.#saveMark();
    } else {
      this.#finishClose(done);
    }
  }

  #finishClose(done: Done): void {
    if (this.#closed) return;
    this.#closed = true;
    const closeFiles = (): void => {
      this.#closeSegment();
      this.#slots.close();
      this.#directory.close();
      this.#clock.defer(() => done(this.#failed));
    };
    if (this.#failed === null) this.#reserver.close(closeFiles);
    else this.#operations.whenIdle(closeFiles);
  }

  #fail(error: Error): void {
    if (this.#failed !== null) return;
    this.#failed = error;
    this.#queue.clear();
    this.#markTimer?.cancel();
    this.#operations.start();
    this.#reserver.close(this.#operations.finish);
    this.#events.onFatal(error);
    this.#closeIfDone();
  }

  /** Returns a callback that passes errors to `#fail`, and calls `next` only if nothing has failed. */
  #unlessFailed(next: () => void): Done {
    this.#operations.start();
    return (error) => {
      if (error !== null) this.#fail(error);
      else if (this.#failed === null) next();
      this.#operations.finish();
    };
  }
}

const syncOnly = (segment: OpenSegment): Cycle => ({
  segment,
  buffers: [],
  bytes: 0,
  mustSync: true,
  finished: [],
});
