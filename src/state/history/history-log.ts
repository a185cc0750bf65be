import { assert } from '../../base/assert.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import type { Layer } from '../../base/merge-layers.ts';
import type { StateKey } from '../../storage/store/store.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import type { HistoryCache } from './cache.ts';
import { CheckedFile } from './checked-file.ts';
import { Buffers, entryType, isAnnounced } from '../format/entry-log.ts';
import { LateRemovals } from './late-removals.ts';
import {
  decodeMoment,
  encodeJump,
  encodeMark,
  type Marks,
  type Moment,
  MOMENT_BYTES,
  type MutableMoment,
  pass,
} from './moment.ts';
import { getSaved, nameOf, putSaved, shareOfFile } from './saved-history.ts';
import {
  bytesOf,
  type HistoryEntry,
  type KeyEntry,
  Segment,
  type SegmentContext,
  type SegmentParts,
} from './segment.ts';
import type { Share } from '../format/history-shares.ts';

export interface LogSizes {
  /** A segment is sealed at this size at the latest. */
  readonly segmentBytes: number;
  /** This many bytes of the most recent changes are kept for watches, even after a compaction. */
  readonly watchedBytes: number;
}

/** Only whole segments are dropped, so a short history has short ones: this share of the earlier ones, with a minimum. */
const SEGMENT_SHARE = 1 / 4;
const SEGMENT_BYTES_MIN = 4 * 1024 * 1024;
/** A segment is also sealed once its index has this size, which bounds the index's memory and the time to write it. */
const INDEX_BYTES_MAX = 4 * 1024 * 1024;

export type StartState = Pick<Moment, 'version' | 'goneThroughMs' | 'flushedThrough'>;

const INITIAL_MOMENT: Moment = {
  ...{ position: 0, version: 0, stampMs: 0, goneThroughMs: 0, flushedThrough: 0, transaction: 0 },
};

/** The entries of one share of the `History`, in segments that are dropped from the front. Its moments know only its own entries. */
export class HistoryLog {
  readonly #storage: ValueStorage;
  readonly #cache: HistoryCache;
  readonly #share: Share;
  sizes: LogSizes;
  /** The segments, oldest first. Only the last one grows. Empty unless `isOn`. */
  readonly #segments: Segment[] = [];
  /** The file number of the first segment. */
  #number = 1;
  /** The total size of all segments except the last. */
  #sealedBytes = 0;
  readonly #context: SegmentContext;
  readonly #now: MutableMoment = { ...INITIAL_MOMENT };
  /** Caches the last call of `after`, because a watcher usually asks for the next moment. */
  #found = { version: 0, moment: INITIAL_MOMENT };
  readonly #removals = new LateRemovals();
  /**
   * True if the last entry may have hidden keys that the next one announces. A segment must not start between the two, or between a
   * mark and its entry: once it is the oldest, its first moment is the state before its first change.
   */
  #mayHaveHiddenKeys = false;
  /** The history before this version has been compacted. */
  compactedTo = 0;

  constructor(storage: ValueStorage, cache: HistoryCache, share: Share, sizes: LogSizes) {
    this.#storage = storage;
    this.#cache = cache;
    this.#share = share;
    const values: SegmentContext['values'] = {
      retain: (value, position) => storage.retain(value, position, share),
      recall: (id, head) => storage.recall(id, head, share),
    };
    this.#context = { buffers: new Buffers(), values };
    this.sizes = sizes;
  }

  /** The moment after the last entry. It changes with the next one. */
  get now(): Moment {
    return this.#now;
  }

  /** The moment before the first entry. */
  get first(): Moment {
    return this.#segments[0]?.first ?? INITIAL_MOMENT;
  }

  /** False until `load`, and for the log of Redis keys, until its first entry. The log then answers like an empty one. */
  get isOn(): boolean {
    return this.#segments.length > 0;
  }

  /** The lowest version for which both the change and the resulting state can be read. */
  get oldestVersion(): number {
    return Math.max(this.compactedTo, this.firstChange);
  }

  /** The version of the first change that watches can resume from. */
  get firstChange(): number {
    return this.first.version + 1;
  }

  /** Changes before this version will soon be unavailable to watches if many more arrive. */
  get safeFrom(): number {
    const position = this.#positionOfLast(this.sizes.watchedBytes / 2);
    if (position <= this.start) return this.firstChange;
    const at = this.#indexOf(position);
    // Prefer the next segment's start, because a lookup in a sealed segment reads its file.
    const known = this.#segments[at + 1]?.first ?? this.#at(at).momentBefore('position', position);
    return known.version + 1;
  }

  /** The position of the oldest entry. It never decreases. */
  get start(): number {
    return this.first.position;
  }

  /** The size of the history on disk, including its values in value files. */
  get bytes(): number {
    return this.#sealedBytes + (this.#segments.at(-1)?.bytes ?? 0);
  }

  /** The memory of the last segment's index. */
  get memoryBytes(): number {
    return this.#segments.at(-1)?.memoryBytes ?? 0;
  }

  /** The part of `bytes` that is in value files. */
  get retainedBytes(): number {
    return this.#segments.reduce((sum, { retainedBytes }) => sum + retainedBytes, 0);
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

  /** Records an event on a storage key, with the value that the key had before. */
  append(type: number, key: StateKey, before: Uint8Array | undefined, marks: Marks): void {
    const now = this.#now;
    const canSeal = !this.#mayHaveHiddenKeys || now.stampMs !== marks.stampMs;
    const last = this.#at(this.#segments.length - 1);
    if (canSeal && (last.bytes >= this.#segmentBytes || last.memoryBytes >= INDEX_BYTES_MAX)) this.seal();
    this.#mayHaveHiddenKeys = type === entryType.note || type === entryType.lease;
    if (now.version !== marks.version) this.#append(entryType.jump, '', encodeJump(marks));
    else if (
      now.stampMs !== marks.stampMs ||
      now.goneThroughMs !== marks.goneThroughMs ||
      now.transaction !== marks.transaction
    )
      this.#append(entryType.mark, '', encodeMark(marks));
    this.#append(type, key, before ?? null);
  }

  /** Begins a new segment, unless the last one is empty. */
  seal(): void {
    const segment = this.#segments.at(-1);
    if (segment === undefined || segment.bytes === 0) return;
    segment.seal();
    this.#sealedBytes += segment.bytes;
    this.#beginSegment();
    this.dropCompacted();
  }

  /** Notes that the change with this version may have hidden records. */
  hide(version: number): void {
    this.#removals.hiddenAt = version;
  }

  /** Removes the files of compacted segments, except those that hold the last `keptBytes` of changes, for watches. */
  dropCompacted(keptBytes = this.sizes.watchedBytes): void {
    const kept = this.#positionOfLast(keptBytes);
    while (this.#segments.length > 1) {
      if (this.#firstSegmentEnd >= this.compactedTo || this.#at(1).first.position > kept) return;
      this.#dropFirst();
    }
  }

  /** See `History.dropAll`. */
  dropAll(): void {
    this.seal();
    while (this.#segments.length > 1) this.#dropFirst();
  }

  /** The version to which the log must be compacted to drop its oldest segment, or null if that needs no compaction. */
  get nextCut(): number | null {
    return this.#segments.length > 1 && this.#firstSegmentEnd >= this.compactedTo
      ? this.#firstSegmentEnd + 1
      : null;
  }

  /** The log time of the last entry in the oldest segment, which must not be the only segment. */
  get firstSegmentEndMs(): number {
    return this.#at(1).first.stampMs;
  }

  /**
   * Returns the moment right after the change with this version, which must be at least the version before the oldest change. If the
   * other log has that change, the moment is after the last entry that precedes it.
   */
  after(version: number): Moment {
    if (version > this.#now.version || !this.isOn) return { ...this.#now };
    const before = this.indexedBefore(version);
    const isNearer = this.#found.version <= version && this.#found.moment.position > before.position;
    const moment = { ...(isNearer ? this.#found.moment : before) };
    const entries = this.scan(moment);
    while (moment.version < version) {
      const { position, version: passed, stampMs, goneThroughMs, transaction } = moment;
      const { value: entry } = entries.next();
      assert(entry !== undefined, 'the history reaches this version');
      if (entry.type !== entryType.jump || moment.version < version) continue;
      Object.assign(moment, { position, version: passed, stampMs, goneThroughMs, transaction });
      break;
    }
    this.#found = { version, moment: { ...moment } };
    return moment;
  }

  /** Returns the last indexed moment before the change with this version. */
  indexedBefore(version: number): Moment {
    return this.#segmentBefore('version', version).momentBefore('version', version);
  }

  /** Returns the latest version that this log knows at log time `stampMs`, or null if that time is older than the log. */
  versionAt(stampMs: number): number | null {
    if (!this.isOn) return null;
    const moment = { ...this.#segmentBefore('stampMs', stampMs + 1).momentBefore('stampMs', stampMs + 1) };
    let found: Moment = { ...moment };
    const entries = this.scan(moment);
    while (entries.next().done !== true && moment.stampMs <= stampMs) found = { ...moment };
    return found.stampMs !== 0 && found.stampMs <= stampMs ? found.version : null;
  }

  /** Returns the value of a storage key at a moment (empty if it was absent), or null if it has not changed since. */
  find(key: StateKey, position: number): Uint8Array | null {
    for (let i = this.#indexOf(position); i < this.#segments.length; i++) {
      const found = this.#at(i).find(key, position);
      if (found !== null) return found;
    }
    return null;
  }

  /** The entries of a storage key up to a moment, newest first. */
  *entriesOf(key: StateKey, position: number): Generator<KeyEntry, undefined> {
    if (!this.isOn) return undefined;
    for (let i = this.#indexOf(position); i >= 0; i--) yield* this.#at(i).entriesOf(key, position);
    return undefined;
  }

  /** Returns the keys in a range that were removed after a moment, as layers to be merged. */
  removed(start: StateKey, end: StateKey, reverse: boolean, position: number): Layer<Uint8Array>[] {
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
    putSaved(this.#storage, this.#share, {
      number: this.#number,
      parts: this.#segments.flatMap(({ parts }) => parts ?? []),
      last: { ...last.first, bytes: last.fileBytes, sums: last.sums },
    });
  }

  /**
   * Loads the history that was saved with this state. A file that is missing or was dropped after the save is
   * skipped, because replaying the log repeats that compaction. Throws `STORE_DAMAGED` if a file is corrupt.
   */
  load(state: StartState): void {
    this.#found = { version: 0, moment: INITIAL_MOMENT };
    this.#segments.length = 0;
    this.#sealedBytes = 0;
    this.#removals.reset(state.version);
    const saved = getSaved(this.#storage, this.#share);
    // The log of Redis keys starts with its first entry.
    if (saved === null) return this.#share === 'main' ? this.restart(state) : this.#removeOthers();
    const { number, parts, last } = saved;
    this.#number = number + parts.length;
    this.#now.position = last.position + last.bytes;
    const file = this.#openFile(this.#number, last.bytes, last.sums);
    if (file === null) {
      // The saved state names the missing file until the next checkpoint, so its name must not be reused.
      this.#number++;
      return this.restart(state);
    }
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
  }

  get #segmentBytes(): number {
    return Math.min(this.sizes.segmentBytes, Math.max(SEGMENT_BYTES_MIN, SEGMENT_SHARE * this.#sealedBytes));
  }

  #dropFirst(): void {
    this.#sealedBytes -= this.#segments.shift()?.bytes ?? 0;
    this.#storage.files.remove(nameOf(this.#share, this.#number++));
    this.#removals.dropBefore(this.start);
  }

  #open(number: number, parts: SegmentParts): Segment | null {
    const bytes = bytesOf(parts);
    const file = this.#openFile(number, bytes, parts.sums);
    if (file === null) return null;
    const first = decodeMoment(bufferOf(file.read(bytes - parts.moments, MOMENT_BYTES)));
    return new Segment(file, this.#context, first, parts);
  }

  #openFile(number: number, bytes: number, sums?: string): CheckedFile | null {
    return CheckedFile.open(this.#storage.files, this.#cache, nameOf(this.#share, number), bytes, sums);
  }

  /** Starts again without entries, at this state. */
  restart({ version, goneThroughMs, flushedThrough }: StartState): void {
    this.#found = { version: 0, moment: INITIAL_MOMENT };
    const { position } = this.#now;
    Object.assign(this.#now, { ...INITIAL_MOMENT, position, version, goneThroughMs, flushedThrough });
    this.#number += this.#segments.length;
    this.#segments.length = 0;
    this.#sealedBytes = 0;
    this.#removals.reset(version);
    this.#removeOthers();
    this.#beginSegment();
  }

  /** Removes files left by a crash or by another state. */
  #removeOthers(): void {
    const own = new Set(this.#segments.map((_segment, i) => nameOf(this.#share, this.#number + i)));
    for (const name of this.#storage.files.names())
      if (shareOfFile(name) === this.#share && !own.has(name)) this.#storage.files.remove(name);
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
    const segment = this.#at(this.#segments.length - 1);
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
