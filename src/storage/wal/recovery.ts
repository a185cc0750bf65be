import type { KvraftError } from '../../common/errors.ts';
import { NO_MEMBER, type Entry, type HardState } from '../../common/log-records.ts';
import { damaged } from './damage.ts';
import { EntryIndex } from './entry-index.ts';
import {
  NOWHERE,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
  comparePositions,
  decodeSegmentHeader,
  type LogPosition,
  type SegmentHeader,
} from './format.ts';
import { SLOTS_FILE, readSlots, type Slot } from './hard-state-slots.ts';
import { LogState, NO_HARD_STATE } from './log-state.ts';
import { SegmentScan, type ScannedRecord } from './scan.ts';
import { SegmentBytes } from './segment-bytes.ts';
import { dropEntriesFrom, segmentName, sequenceOf } from './segment.ts';
import type { Vfs } from './vfs.ts';
import type { RecoveredLog } from './wal-types.ts';

/** A segment as recovery found it. */
export interface FoundSegment {
  readonly header: SegmentHeader;
  readonly path: string;
  /** True if the segment holds records. The last segment may be reserved and still empty. */
  readonly started: boolean;
  /** The offset after the last record, and that record's checksum. */
  readonly end: number;
  readonly lastCrc: number;
  /** The offset after the last intact header beyond `end`. The bytes from `end` to here are a torn tail. */
  readonly tailEnd: number;
  /** The highest index of a live entry in this segment, or 0 if there is none. */
  lastIndex: number;
}

/** Selects entries during recovery, so that finding them needs no second pass. `data` is valid only during the call. */
export type EntryFilter = (entry: Pick<Entry, 'type' | 'data'>) => boolean;

/** The contents of a log directory before any repair. */
export interface FoundLog {
  readonly recovered: RecoveredLog;
  readonly entries: EntryIndex;
  /** The indexes of the entries that the `EntryFilter` has selected, in order. Some may be compacted. */
  readonly selected: readonly number[];
  /** The state after the last record, with the recovered hard state. */
  readonly state: LogState;
  readonly segments: readonly FoundSegment[];
  readonly newestSlot: Slot | null;
  /** The furthest position known to have been durable. Later records may exist only in the page cache. */
  readonly knownDurable: LogPosition;
}

interface ScannedSegment extends Pick<SegmentScan, 'first' | 'last' | 'end' | 'problem'>, Tail {
  readonly header: SegmentHeader;
  readonly path: string;
}

/** What recovery needs of the intact headers that follow a segment's chain. */
interface Tail {
  /** See `FoundSegment`. */
  readonly tailEnd: number;
  /** The durable positions in those headers that can decide whether the log is damaged. */
  readonly strayClaims: readonly LogPosition[];
}

/**
 * Reads the log in a directory without changing it. Intact records and the hard-state slots each say how far
 * the log was durable. Anything missing or corrupt before the furthest such position throws `LOG_DAMAGED`.
 * Corruption after that position is a torn tail.
 */
export function readLog(vfs: Vfs, directory: string, selects?: EntryFilter): FoundLog {
  const newestSlot = readSlots(vfs, directory);
  const names = vfs.list(directory).filter((name) => sequenceOf(name) !== null);
  if (names.length > 0 && newestSlot === null) {
    throw damaged(`${directory}/${SLOTS_FILE}`, 0, 'the file is missing, but the directory contains a log');
  }
  checkSequence(directory, names);
  const replay = new Replay(vfs, directory, selects);
  const scans = names.map((name) => scan(vfs, directory, name, replay));
  const knownDurable = checkDurable(directory, scans, newestSlot);
  scans.forEach((segment, at) => checkSuccession(scans[at - 1], segment));
  return { ...replay.finish(scans, newestSlot), newestSlot, knownDurable };
}

function checkSequence(directory: string, names: readonly string[]): void {
  const first = sequenceOf(names[0] ?? '') ?? 0;
  names.forEach((name, at) => {
    const expected = segmentName(first + at);
    if (name !== expected) {
      throw damaged(`${directory}/${expected}`, 0, `the file is missing, but ${name} exists`);
    }
  });
}

function scan(vfs: Vfs, directory: string, name: string, replay: Replay): ScannedSegment {
  const path = `${directory}/${name}`;
  const reader = vfs.openReader(path);
  try {
    const bytes = new SegmentBytes(reader);
    const header = readHeader(bytes, path, name);
    const segment = new SegmentScan(bytes, header.id);
    replay.add(header, path, bytes, segment.records());
    const { first, last, end, problem } = segment;
    return { first, last, end, problem, header, path, ...readTail(segment, header.sequence) };
  } finally {
    reader.close();
  }
}

/**
 * One damaged record can be followed by a million headers. Of their claims about their own segment, only two matter: the nearest one
 * beyond the chain, which an error names, and the furthest. Only the segment's first write refers to another segment.
 */
function readTail(scan: SegmentScan, sequence: number): Tail {
  let tailEnd = scan.end;
  let nearest = Infinity;
  let furthest = -Infinity;
  const others: LogPosition[] = [];
  for (const { offset, durable } of scan.strays()) {
    tailEnd = offset + RECORD_HEADER_BYTES;
    if (durable.segment === sequence) {
      if (durable.offset > scan.end) nearest = Math.min(nearest, durable.offset);
      furthest = Math.max(furthest, durable.offset);
    } else if (!others.some((other) => comparePositions(other, durable) === 0)) others.push(durable);
  }
  const own = [nearest, furthest].filter(Number.isFinite).map((offset) => ({ segment: sequence, offset }));
  return { tailEnd, strayClaims: [...others, ...own] };
}

/**
 * Returns the durable positions that the segment records. Its last record gives the furthest one in this
 * segment, its first record gives the end of the previous segment, and stray headers give more.
 */
const durableClaims = ({ first, last, strayClaims }: ScannedSegment): LogPosition[] => [
  ...[first, last].flatMap((record) => record?.durable ?? []),
  ...strayClaims,
];

/** Reads a segment's header, and checks it against the name and size of the file. Throws `LOG_DAMAGED`. */
export function readHeader(bytes: SegmentBytes, path: string, name: string): SegmentHeader {
  const header = decodeSegmentHeader(bytes.view(0, SEGMENT_HEADER_BYTES));
  if (typeof header === 'string') throw damaged(path, 0, header);
  if (header.sequence !== sequenceOf(name)) {
    throw damaged(path, 0, `the file was created as ${segmentName(header.sequence)} and has been renamed`);
  }
  if (bytes.size !== header.size) {
    const offset = Math.min(bytes.size, header.size);
    throw damaged(path, offset, `the file has ${bytes.size} bytes but was created with ${header.size}`);
  }
  return header;
}

/** Checks that every position recorded as durable is within the intact records. Returns the furthest one. */
function checkDurable(
  directory: string,
  scans: readonly ScannedSegment[],
  newestSlot: Slot | null,
): LogPosition {
  const claims = scans.flatMap((segment) =>
    durableClaims(segment).map((position) => ({ position, by: `a later record in ${segment.path}` })),
  );
  if (newestSlot !== null) claims.push({ position: newestSlot.durable, by: `${directory}/${SLOTS_FILE}` });
  claims.sort((a, b) => comparePositions(a.position, b.position));
  for (const { position, by } of claims) {
    if (position.segment === 0) continue;
    const segment = scans.find(({ header }) => header.sequence === position.segment);
    const newest = scans.at(-1)?.header.sequence ?? 0;
    if (segment === undefined && position.segment > newest) {
      const path = `${directory}/${segmentName(position.segment)}`;
      throw damaged(
        path,
        0,
        `the file is missing: ${by} says that it was durable up to byte ${position.offset}`,
      );
    }
    if (segment !== undefined && segment.end < position.offset) {
      throw damaged(
        segment.path,
        segment.end,
        `${segment.problem}, and ${by} says that the log was durable up to byte ${position.offset}`,
      );
    }
  }
  return claims.at(-1)?.position ?? NOWHERE;
}

/** Checks that a segment starts with a base record that links to the end of the previous segment. */
function checkSuccession(previous: ScannedSegment | undefined, segment: ScannedSegment): void {
  if (previous !== undefined && previous.first === undefined) {
    const why = `the segment has no records, but ${segment.path} exists, which is created only after the first record`;
    throw damaged(previous.path, SEGMENT_HEADER_BYTES, why);
  }
  const opening = segment.first;
  if (opening === undefined) return;
  if (opening.record.type !== 'base') {
    throw damaged(
      segment.path,
      opening.offset,
      `the segment starts with a record of type ${opening.record.type} instead of a base record`,
    );
  }
  if (previous === undefined) return;
  const { durable, previousCrc } = opening;
  const linked =
    durable.segment === previous.header.sequence &&
    durable.offset === previous.end &&
    previousCrc === previous.last?.crc;
  if (!linked) {
    throw damaged(
      segment.path,
      opening.offset,
      `the segment does not continue from the end of ${previous.path}`,
    );
  }
}

type ReplayedSegment = Pick<FoundSegment, 'header' | 'path' | 'lastIndex'>;

/**
 * Replays the records of all segments. A contradiction between records is reported only at the end, because
 * the segment checks may give a more precise error.
 */
class Replay {
  readonly #directory: string;
  readonly #state = new LogState();
  readonly #segments: ReplayedSegment[] = [];
  readonly #entries: EntryIndex;
  /** The index before the first of `#entries`. Entries up to it were in segments that have been removed. */
  #goneIndex = 0;
  #contradiction: KvraftError | null = null;
  readonly #selects: EntryFilter | undefined;
  readonly #selected: number[] = [];

  constructor(vfs: Vfs, directory: string, selects: EntryFilter | undefined) {
    this.#selects = selects;
    this.#entries = new EntryIndex(vfs);
    this.#directory = directory;
  }

  add(header: SegmentHeader, path: string, bytes: SegmentBytes, records: Iterable<ScannedRecord>): void {
    const segment = { header, path, lastIndex: 0 };
    this.#segments.push(segment);
    let previousEnd = SEGMENT_HEADER_BYTES;
    for (const record of records) {
      if (this.#segments.length === 1 && previousEnd === SEGMENT_HEADER_BYTES) {
        this.#state.apply(record.record);
        this.#goneIndex = this.#state.lastIndex;
      }
      this.#entries.addGap(record.offset - previousEnd);
      this.#record(segment, bytes, record);
      previousEnd = record.end;
    }
  }

  finish(
    scans: readonly ScannedSegment[],
    newestSlot: Slot | null,
  ): Omit<FoundLog, 'newestSlot' | 'knownDurable'> {
    if (this.#contradiction !== null) throw this.#contradiction;
    const state = this.#state;
    const { baseIndex, baseTerm, lastIndex } = state;
    if (this.#goneIndex > baseIndex) {
      const missing = segmentName((this.#segments[0]?.header.sequence ?? 0) - 1);
      const range = `${baseIndex + 1} to ${this.#goneIndex}`;
      throw damaged(
        `${this.#directory}/${missing}`,
        0,
        `the file is missing: entries ${range} were in this or an earlier segment`,
      );
    }
    this.#entries.compact(baseIndex);
    this.#checkSlot(newestSlot?.hardState ?? NO_HARD_STATE);
    const commitIndex = Math.max(baseIndex, Math.min(lastIndex, state.hardState.commitIndex));
    state.hardState = { ...state.hardState, commitIndex };
    const recovered = { hardState: state.hardState, baseIndex, baseTerm, lastIndex };
    let lastCrc = 0;
    const segments = scans.map(({ header, path, last, end, tailEnd }, at): FoundSegment => {
      lastCrc = last?.crc ?? lastCrc;
      const started = last !== undefined;
      return { header, path, started, end, lastCrc, tailEnd, lastIndex: this.#segments[at]?.lastIndex ?? 0 };
    });
    return { recovered, entries: this.#entries, selected: this.#selected, state, segments };
  }

  #record(segment: ReplayedSegment, bytes: SegmentBytes, { record, offset, end }: ScannedRecord): void {
    if (this.#contradiction !== null) return;
    const contradiction = this.#state.contradiction(record);
    if (contradiction !== null) {
      this.#contradiction = damaged(segment.path, offset, `inconsistent records: ${contradiction}`);
      return;
    }
    const { lastIndex } = this.#state;
    this.#state.apply(record);
    if (record.type === 'reset') {
      dropEntriesFrom(this.#segments, 1);
      this.#entries.truncateFrom(1);
      this.#selected.length = 0;
      this.#goneIndex = record.index;
    }
    if (record.type !== 'entry') return;
    const { index, type, dataStart, dataEnd } = record.entry;
    while ((this.#selected.at(-1) ?? 0) >= index) this.#selected.pop();
    if (this.#selects?.({ type, data: bytes.view(dataStart, dataEnd) }) === true) this.#selected.push(index);
    if (index <= lastIndex) dropEntriesFrom(this.#segments, index);
    segment.lastIndex = index;
    this.#goneIndex = Math.min(this.#goneIndex, index - 1);
    this.#entries.add(record.entry, { path: segment.path, id: segment.header.id }, offset, end);
  }

  /** A slot is written only after the log is synced, so it can never be ahead of the log. */
  #checkSlot(slot: HardState): void {
    const { term, votedFor } = this.#state.hardState;
    const path = `${this.#directory}/${SLOTS_FILE}`;
    if (slot.term > term) {
      throw damaged(
        path,
        0,
        `the file has term ${slot.term}, but the log has term ${term}: a segment is missing, or they do not belong together`,
      );
    }
    if (slot.term === term && slot.votedFor !== NO_MEMBER && slot.votedFor !== votedFor) {
      const votes = `${slot.votedFor} here and ${votedFor} in the log`;
      throw damaged(path, 0, `two votes in term ${term}: ${votes}: they do not belong together`);
    }
  }
}

/** Returns the end of the log, where the next record goes unless it needs a new segment. */
export function endOfLog(segments: readonly FoundSegment[]): LogPosition {
  const last = segments.findLast(({ started }) => started);
  return last === undefined ? NOWHERE : { segment: last.header.sequence, offset: last.end };
}
