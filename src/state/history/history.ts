import { assert } from '../../base/assert.ts';
import type { Layer } from '../../base/merge-layers.ts';
import type { StateKey } from '../../replication/store/store.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import { CheckedFile } from './checked-file.ts';
import { Buffers, entryType, type EntryType, isAnnounced } from './entry-log.ts';
import { LateRemovals } from './late-removals.ts';
import { encodeMark, type Moment, MOMENT_BYTES, Moments, type MutableMoment, pass } from './moment.ts';
import { getSaved, nameOf, putSaved } from './saved-history.ts';
import {
  bytesOf,
  type HistoryEntry,
  type KeyEntry,
  Segment,
  type SegmentContext,
  type SegmentParts,
} from './segment.ts';

/** How much history to keep. The leader's limits apply to all servers. */
export interface HistoryLimits {
  /** The maximum size on disk. */
  readonly bytesMax: number;
  /** Records replaced longer ago than this, in log time, are compacted soon after. */
  readonly msMax: number;
}

/** The size limit is split into this many segments, which are dropped one at a time. */
const SEGMENTS = 16;
const SEGMENT_BYTES_MAX = 32 * 1024 * 1024;
/** Compaction by age runs at most this many times per `msMax`. */
const COMPACTIONS_PER_RETENTION = 8;
/** The share of the size limit that may be kept only for watches. */
const WATCHED_SHARE = 1 / 4;

const INITIAL_MOMENT: Moment = {
  ...{ position: 0, version: 0, stampMs: 0, goneThroughMs: 0, flushedThrough: 0, transaction: 0 },
};

/**
 * An undo log of the store: an earlier state is the current one with all later changes undone.
 *
 * Every change appends an entry with the record that it replaced or removed, and old entries are dropped from
 * the front. A key's value at some moment is the one saved by its first entry after that moment, or its
 * current value if there is no such entry. A change therefore costs at most one copy, and entries are
 * never reordered.
 *
 * Servers at the same log index have the same versions, but each splits the entries into files independently.
 */
export class History {
  readonly #storage: ValueStorage;
  readonly #limits: HistoryLimits;
  readonly #segmentBytes: number;
  readonly #watchedBytes: number;
  /** The segments, oldest first. Only the last one grows. Empty while there is no history. */
  readonly #segments: Segment[] = [];
  /** The file number of the first segment. */
  #number = 1;
  /** The total size of all segments except the last. */
  #sealedBytes = 0;
  readonly #context: SegmentContext;
  readonly #now: MutableMoment = { ...INITIAL_MOMENT };
  /** Caches the last result of `after`, because a watcher usually asks for the next moment. */
  #found: Moment = INITIAL_MOMENT;
  /** Caches the log time of the change that follows `version`, which determines the next compaction by age. */
  #first = { version: -1, stampMs: 0 };
  readonly #removals = new LateRemovals();
  /** The history before this version has been compacted. The state hash covers this number. */
  compactedTo = 0;
  /** Incremented whenever the history is replaced, which invalidates all earlier moments. */
  epoch = 0;
  /** The timestamp of the command being applied. */
  stampMs = 0;
  /** The current value of `KeySpace.goneThroughMs`. */
  goneThroughMs = 0;
  /** The last version of the latest transaction with several changes. */
  transaction = 0;

  /** Up to `watchedBytes` of the most recent changes are kept for watches, even after a compaction. */
  constructor(storage: ValueStorage, limits: HistoryLimits, watchedBytes: number) {
    this.#storage = storage;
    this.#context = { buffers: new Buffers(), values: storage };
    this.#limits = limits;
    this.#segmentBytes = Math.min(SEGMENT_BYTES_MAX, limits.bytesMax / SEGMENTS);
    this.#watchedBytes = Math.min(watchedBytes, WATCHED_SHARE * limits.bytesMax);
  }

  /** The current moment, positioned at the end of the history. */
  get present(): Moment {
    const { stampMs, goneThroughMs, transaction } = this;
    return { ...this.#now, stampMs, goneThroughMs, transaction };
  }

  /** True if changes are being recorded. */
  get isOn(): boolean {
    return this.#segments.length > 0;
  }

  /** The lowest version for which both the change and the resulting state can be read. */
  get oldestVersion(): number {
    return Math.max(this.compactedTo, this.firstChange);
  }

  /** The version of the first change that watches can resume from. */
  get firstChange(): number {
    return this.#at(0).first.version + 1;
  }

  /** Changes before this version will soon be unavailable to watches if many more arrive. */
  get safeFrom(): number {
    const position = this.#positionOfLast(this.#watchedBytes / 2);
    if (position <= this.start) return this.firstChange;
    const at = this.#indexOf(position);
    // Prefer the next segment's start, because a lookup in a sealed segment would load its index.
    const known = this.#segments[at + 1]?.first ?? this.#at(at).momentBefore('position', position);
    return known.version + 1;
  }

  /** The position of the oldest entry. It never decreases. */
  get start(): number {
    return this.#segments[0]?.first.position ?? 0;
  }

  /** The size of the history on disk, including its values in value files. */
  get bytes(): number {
    return this.#sealedBytes + (this.#segments.at(-1)?.bytes ?? 0);
  }

  /**
   * The position at which the uncompacted entries start, and their size without the values in value files. The `LateRemovals` of a
   * compacted deletion are left out; `removedValueBytes` is the size of their values in value files.
   */
  get uncompacted(): { position: number; bytes: number; removedValueBytes: number } {
    if (!this.isOn) return { position: 0, bytes: 0, removedValueBytes: 0 };
    const version = Math.min(this.compactedTo, this.#now.version);
    const position = version < this.firstChange ? this.start : this.after(version).position;
    const at = this.#indexOf(position);
    const skipped = position - this.#at(at).first.position;
    const bytes = this.#segments.slice(at).reduce((sum, { fileBytes }) => sum + fileBytes, -skipped);
    const { entryBytes, retainedBytes: removedValueBytes } = this.#removals.measure(position, version);
    // The files also hold indexes, in which the removals have about the same share.
    const share = entryBytes === 0 ? 0 : entryBytes / (this.#now.position - position);
    return { position, bytes: Math.round(bytes * (1 - share)), removedValueBytes };
  }

  /** Starts a new, empty history at this state. */
  begin(state: Pick<Moment, 'version' | 'goneThroughMs' | 'flushedThrough'>): void {
    this.compactedTo = state.version + 1;
    this.#restart(state);
  }

  /** Stops recording changes. */
  end(): void {
    this.#segments.length = 0;
  }

  /** Records an event on a storage key, with the value that the key had before. */
  append(type: EntryType, key: StateKey, before: Uint8Array | undefined): void {
    if (!this.isOn) return;
    const now = this.#now;
    if (
      now.stampMs !== this.stampMs ||
      now.goneThroughMs !== this.goneThroughMs ||
      now.transaction !== this.transaction
    )
      this.#append(entryType.mark, '', encodeMark(this));
    this.#append(entryType[type], key, before ?? null);
    if (type === 'flush' || (type === 'announcement' && before !== undefined))
      this.#removals.hiddenAt = now.version;
  }

  /** Discards the history before this version. A future version is ignored. */
  compact(version: number): void {
    if (!this.isOn || version <= this.compactedTo || version > this.#now.version) return;
    this.compactedTo = version;
    this.dropCompacted();
  }

  /** Removes the files of compacted segments, except those that hold the last `keptBytes` of changes, for watches. */
  dropCompacted(keptBytes = this.#watchedBytes): void {
    const kept = this.#positionOfLast(keptBytes);
    while (this.#segments.length > 1) {
      if (this.#firstSegmentEnd >= this.compactedTo || this.#at(1).first.position > kept) return;
      this.#sealedBytes -= this.#segments.shift()?.bytes ?? 0;
      this.#storage.files.remove(nameOf(this.#number++));
      this.#removals.dropBefore(this.start);
    }
  }

  /** The log time at which the limits next require a compaction, or null if they do not. */
  nextMs(): number | null {
    if (!this.isOn) return null;
    if (this.#isTooLong) return 0;
    const { oldestVersion } = this;
    if (this.#limits.msMax === Infinity || oldestVersion >= this.#now.version) return null;
    if (this.#first.version !== oldestVersion)
      this.#first = { version: oldestVersion, stampMs: this.after(oldestVersion + 1).stampMs };
    return this.#first.stampMs + this.#limits.msMax * (1 + 1 / COMPACTIONS_PER_RETENTION);
  }

  /** Returns the version to compact to at log time `nowMs`, or null if no compaction is due. */
  dueVersion(nowMs: number): number | null {
    const next = this.nextMs();
    if (next === null || next > nowMs) return null;
    const byBytes = this.#isTooLong ? this.#firstSegmentEnd + 1 : 0;
    const byTime = this.#limits.msMax === Infinity ? 0 : (this.versionAt(nowMs - this.#limits.msMax) ?? 0);
    return Math.min(this.#now.version, Math.max(byBytes, byTime));
  }

  /**
   * Returns the moment right after the change with this version, which must be at least the version before
   * the oldest change.
   */
  after(version: number): Moment {
    const before = this.#segmentBefore('version', version).momentBefore('version', version);
    const isNearer = this.#found.version <= version && this.#found.position > before.position;
    const moment = { ...(isNearer ? this.#found : before) };
    const entries = this.scan(moment);
    while (moment.version < version) assert(entries.next().done !== true, 'the history reaches this version');
    this.#found = { ...moment };
    return moment;
  }

  /** The first and last version of the transaction that made this change; `first` is null if it is no longer kept. */
  transactionOf(version: number): { readonly first: number | null; readonly last: number } {
    const last = this.after(version).transaction;
    if (last < version) return { first: version, last: version };
    if (this.#at(0).first.transaction === last) return { first: null, last };
    let low = this.firstChange;
    let high = version;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.after(middle).transaction === last) high = middle;
      else low = middle + 1;
    }
    return { first: high, last };
  }

  /** Whether this change can be read with the previous record. Compaction does not split a transaction. */
  hasPrevious(version: number): boolean {
    const { oldestVersion } = this;
    if (version >= oldestVersion) return true;
    return version >= this.firstChange && this.after(version).transaction >= oldestVersion;
  }

  /** Returns the log time of the change with this version, or null if it is unknown. */
  madeAtMs(version: number): number | null {
    if (!this.isOn || version < this.oldestVersion || version > this.#now.version) return null;
    const { stampMs } = this.after(version);
    return stampMs === 0 ? null : stampMs;
  }

  /** Returns the latest version at log time `stampMs`, or null if that time is older than the history. */
  versionAt(stampMs: number): number | null {
    const moment = { ...this.#segmentBefore('stampMs', stampMs + 1).momentBefore('stampMs', stampMs + 1) };
    let found: Moment = { ...moment };
    const entries = this.scan(moment);
    while (entries.next().done !== true && moment.stampMs <= stampMs) found = { ...moment };
    const isKnown = found.stampMs !== 0 && found.stampMs <= stampMs && found.version >= this.oldestVersion;
    return isKnown ? found.version : null;
  }

  /** Returns the value of a storage key at a moment (empty if it was absent), or null if it has not changed since. */
  find(key: StateKey, { position }: Moment): Uint8Array | null {
    for (let i = this.#indexOf(position); i < this.#segments.length; i++) {
      const found = this.#at(i).find(key, position);
      if (found !== null) return found;
    }
    return null;
  }

  /** The entries of a storage key up to a moment, newest first. */
  *entriesOf(key: StateKey, { position }: Moment): Generator<KeyEntry, undefined> {
    for (let i = this.#indexOf(position); i >= 0; i--) yield* this.#at(i).entriesOf(key, position);
    return undefined;
  }

  /** Returns the keys in a range that were removed after a moment, as layers to be merged. */
  removed(start: StateKey, end: StateKey, reverse: boolean, { position }: Moment): Layer<Uint8Array>[] {
    return this.#segments
      .slice(this.#indexOf(position))
      .flatMap((segment) => segment.removed(start, end, reverse, position));
  }

  /** Yields all entries after a moment, advancing the moment past each entry before yielding it. */
  *scan(moment: MutableMoment): Generator<HistoryEntry, undefined> {
    for (let i = this.#indexOf(moment.position); i < this.#segments.length; i++)
      yield* this.#at(i).scan(moment);
    return undefined;
  }

  /** Writes the buffered entries and the history's metadata to the storage. */
  save(): void {
    const last = this.#segments.at(-1);
    if (last === undefined) return;
    last.save();
    putSaved(this.#storage, {
      number: this.#number,
      parts: this.#segments.flatMap(({ parts }) => parts ?? []),
      last: { ...last.first, bytes: last.fileBytes, sums: last.sums },
    });
  }

  /**
   * Loads the history that was saved with this state. A file that is missing or was dropped after the save is
   * skipped, because replaying the log repeats that compaction. Throws `STORE_DAMAGED` if a file is corrupt.
   */
  load(state: Pick<Moment, 'version' | 'goneThroughMs' | 'flushedThrough'>, compactedTo: number): void {
    this.compactedTo = compactedTo;
    this.epoch++;
    this.#found = INITIAL_MOMENT;
    this.#segments.length = 0;
    this.#removals.reset(state.version);
    const saved = getSaved(this.#storage);
    if (saved === null) return this.#restart(state);
    const { number, parts, last } = saved;
    this.#number = number + parts.length;
    this.#now.position = last.position + last.bytes;
    const file = this.#openFile(this.#number, last.bytes, last.sums);
    if (file === null) return this.#restart(state);
    const segment = new Segment(file, this.#context, last);
    this.#segments.push(segment);
    segment.replay(Object.assign(this.#now, last));
    for (const each of parts.toReversed()) {
      const segment = this.#open(this.#number - 1, each);
      if (segment === null) break;
      this.#segments.unshift(segment);
      this.#number--;
    }
    this.#removeOthers();
    this.#sealedBytes = sumOf(this.#segments.slice(0, -1));
    this.goneThroughMs = state.goneThroughMs;
    this.transaction = this.#now.transaction;
  }

  #open(number: number, parts: SegmentParts): Segment | null {
    const bytes = bytesOf(parts);
    const file = this.#openFile(number, bytes, parts.sums);
    const [first] = file === null ? [] : [new Moments(file.read(bytes - parts.moments, MOMENT_BYTES))];
    const moment = first?.before('version', 0) ?? null;
    return file === null || moment === null ? null : new Segment(file, this.#context, moment, parts);
  }

  #openFile(number: number, bytes: number, sums?: string): CheckedFile | null {
    const name = nameOf(number);
    const file = this.#storage.files.open(name, bytes);
    return file === null ? null : new CheckedFile(name, file, sums);
  }

  #restart({
    version,
    goneThroughMs,
    flushedThrough,
  }: Omit<Moment, 'position' | 'stampMs' | 'transaction'>): void {
    this.epoch++;
    this.#found = INITIAL_MOMENT;
    const { position } = this.#now;
    Object.assign(this.#now, { ...INITIAL_MOMENT, position, version, goneThroughMs, flushedThrough });
    this.goneThroughMs = goneThroughMs;
    this.transaction = 0;
    this.#number += this.#segments.length;
    this.#segments.length = 0;
    this.#sealedBytes = 0;
    this.#removals.reset(version);
    this.#removeOthers();
    this.#beginSegment();
  }

  /** Removes files left by a crash or by another state. */
  #removeOthers(): void {
    const own = new Set(this.#segments.map((_segment, i) => nameOf(this.#number + i)));
    for (const name of this.#storage.files.names()) if (!own.has(name)) this.#storage.files.remove(name);
  }

  /** True if the history is near its size limit and its oldest segment has not been compacted yet. */
  get #isTooLong(): boolean {
    return (
      this.#segments.length > 1 &&
      this.bytes > this.#limits.bytesMax - this.#segmentBytes &&
      this.#firstSegmentEnd >= this.compactedTo &&
      this.#firstSegmentEnd < this.#now.version
    );
  }

  /** The last version of the last transaction that starts in the oldest segment, which must not be the only segment. */
  get #firstSegmentEnd(): number {
    const { version, transaction } = this.#at(1).first;
    return Math.max(version, transaction);
  }

  /**
   * Returns the position at which the last `bytes` of changes start, or -1 if there are fewer. Values in value files
   * count, and are assumed to be spread evenly over their segment.
   */
  #positionOfLast(bytes: number): number {
    let left = bytes;
    for (let i = this.#segments.length - 1; i >= 0; i--) {
      const { first, end, retainedBytes } = this.#at(i);
      const length = end - first.position;
      const size = length + retainedBytes;
      if (left <= size) return end - (retainedBytes === 0 ? left : (left * length) / size);
      left -= size;
    }
    return -1;
  }

  #append(type: number, key: StateKey, value: Uint8Array | null): void {
    let segment = this.#at(this.#segments.length - 1);
    if (segment.bytes >= this.#segmentBytes) {
      segment.seal();
      this.#sealedBytes += segment.bytes;
      segment = this.#beginSegment();
      this.dropCompacted();
    }
    const { position } = this.#now;
    const { retainedBytes } = segment;
    segment.append(type, key, value, this.#now);
    if (isAnnounced(type) || type === entryType.purge)
      this.#removals.add(position, segment.end - position, segment.retainedBytes - retainedBytes);
    pass(this.#now, type, value ?? NOTHING, segment.end);
  }

  #beginSegment(): Segment {
    const file = this.#openFile(this.#number + this.#segments.length, 0);
    assert(file !== null, 'opening a new file succeeds');
    const segment = new Segment(file, this.#context, { ...this.#now });
    this.#segments.push(segment);
    return segment;
  }

  /** Returns the last segment that starts below `value` in this field, or the first segment if none does. */
  #segmentBefore(field: 'version' | 'stampMs', value: number): Segment {
    return this.#at(
      Math.max(
        0,
        this.#segments.findLastIndex(({ first }) => first[field] < value),
      ),
    );
  }

  /** Returns the index of the segment that holds this position. */
  #indexOf(position: number): number {
    return Math.max(
      0,
      this.#segments.findLastIndex(({ first }) => first.position <= position),
    );
  }

  #at(index: number): Segment {
    const segment = this.#segments[index];
    assert(segment !== undefined, 'the segment exists');
    return segment;
  }
}

const sumOf = (segments: readonly Segment[]): number => segments.reduce((sum, { bytes }) => sum + bytes, 0);

const NOTHING = new Uint8Array(0);
