import { assert } from '../../base/assert.ts';
import type { Layer } from '../../base/merge-layers.ts';
import type { StateKey, StateStorage } from '../../store/store.ts';
import { CheckedFile } from './checked-file.ts';
import { Buffers, entryType, type EntryType } from './entry-log.ts';
import { encodeMark, type Moment, MOMENT_BYTES, Moments, type MutableMoment, pass } from './moment.ts';
import { getSaved, nameOf, putSaved } from './saved-history.ts';
import { bytesOf, type HistoryEntry, type KeyEntry, Segment, type SegmentParts } from './segment.ts';

/** How much a leader has all servers keep. */
export interface HistoryLimits {
  /** On disk. */
  readonly bytesMax: number;
  /** What was replaced longer ago than this, in log time, is forgotten soon. */
  readonly msMax: number;
}

/** One of so many parts of the limit is dropped at a time. */
const SEGMENTS = 16;
const SEGMENT_BYTES_MAX = 32 * 1024 * 1024;
/** What is too old is forgotten by and by, at most so many times in `msMax`. */
const FORGET_TIMES = 8;
/** Of the limit, what may be kept for watches alone. */
const WATCHED_SHARE = 1 / 4;

const nowhere: Moment = {
  ...{ position: 0, version: 0, stampMs: 0, goneThroughMs: 0, flushedThrough: 0, transaction: 0 },
};

/**
 * What the store did, and what was there before: an earlier state is today's with all that followed taken back.
 *
 * Every change keeps the record that it replaced or removed, as one of a sequence of entries that grows at its end and is dropped from its
 * beginning. The value of a key at some moment is what stood there before its first entry from then on, and today's where there is none.
 * So a change costs a copy, and nothing is ever put in order again.
 *
 * Servers at the same place of the log know the same versions. How the entries are cut into files is each server's own.
 */
export class History {
  readonly #storage: StateStorage;
  readonly #limits: HistoryLimits;
  readonly #segmentBytes: number;
  readonly #watchedBytes: number;
  /** Oldest first; the last one grows. Empty as long as there is no history. */
  readonly #segments: Segment[] = [];
  /** Of the first segment's file. */
  #number = 1;
  /** Of all segments but the last. */
  #sealedBytes = 0;
  readonly #buffers = new Buffers();
  readonly #now: MutableMoment = { ...nowhere };
  /** What `after` found last: who follows the changes asks for the next moment. */
  #found: Moment = nowhere;
  /** The log time of the first change that may be forgotten, with the version before it. */
  #first = { version: -1, stampMs: 0 };
  /** What was before this version is forgotten; the state hash covers it. */
  compactedTo = 0;
  /** Counts how often another history took the place of this one: moments of before mean nothing then. */
  epoch = 0;
  /** Of the command that is being executed. */
  stampMs = 0;
  /** As in a `KeySpace`, from now on. */
  goneThroughMs = 0;
  /** The last version that is made together with others. */
  transaction = 0;

  /** The last changes are kept for watches, up to so many bytes, whatever is forgotten. */
  constructor(storage: StateStorage, limits: HistoryLimits, watchedBytes: number) {
    this.#storage = storage;
    this.#limits = limits;
    this.#segmentBytes = Math.min(SEGMENT_BYTES_MAX, limits.bytesMax / SEGMENTS);
    this.#watchedBytes = Math.min(watchedBytes, WATCHED_SHARE * limits.bytesMax);
  }

  /** What holds now, with the end of the history as its position. */
  get present(): Moment {
    const { stampMs, goneThroughMs, transaction } = this;
    return { ...this.#now, stampMs, goneThroughMs, transaction };
  }

  /** Whether changes are kept. */
  get isOn(): boolean {
    return this.#segments.length > 0;
  }

  /** The lowest version that can be told of: what it changed, and what it left. */
  get oldestVersion(): number {
    return Math.max(this.compactedTo, this.firstChange);
  }

  /** The version of the first change that watches can resume from. */
  get firstChange(): number {
    return this.#at(0).first.version + 1;
  }

  /** Changes of earlier versions are soon gone for watches, if there are many more. */
  get safeFrom(): number {
    const position = this.#now.position - this.#watchedBytes / 2;
    if (position <= this.#at(0).first.position) return this.firstChange;
    const at = this.#indexOf(position);
    // To look into a file that is full would read its index.
    const known = this.#segments[at + 1]?.first ?? this.#at(at).momentBefore('position', position);
    return known.version + 1;
  }

  /** What it takes on the disk. */
  get bytes(): number {
    return this.#sealedBytes + (this.#segments.at(-1)?.bytes ?? 0);
  }

  /** Begins anew: nothing is known of what was before. */
  begin(state: Pick<Moment, 'version' | 'goneThroughMs' | 'flushedThrough'>): void {
    this.compactedTo = state.version + 1;
    this.#restart(state);
  }

  /** Nothing is kept from now on. */
  end(): void {
    this.#segments.length = 0;
  }

  /** Something happens to a key of the storage, under which this stood. */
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
  }

  /** Forgets what was before this version, as far as it has come. */
  compact(version: number): void {
    if (!this.isOn || version <= this.compactedTo || version > this.#now.version) return;
    this.compactedTo = version;
    this.#dropForgotten();
  }

  /** The log time from which on something is to be forgotten, by these limits; null: there is nothing. */
  nextMs(): number | null {
    if (!this.isOn) return null;
    if (this.#isTooLong) return 0;
    const { oldestVersion } = this;
    if (this.#limits.msMax === Infinity || oldestVersion >= this.#now.version) return null;
    if (this.#first.version !== oldestVersion)
      this.#first = { version: oldestVersion, stampMs: this.after(oldestVersion + 1).stampMs };
    return this.#first.stampMs + this.#limits.msMax * (1 + 1 / FORGET_TIMES);
  }

  /** What is to be compacted to at log time `nowMs`; null: nothing is due. */
  dueVersion(nowMs: number): number | null {
    const next = this.nextMs();
    if (next === null || next > nowMs) return null;
    const byBytes = this.#isTooLong ? this.#at(1).first.version + 1 : 0;
    const byTime = this.#limits.msMax === Infinity ? 0 : (this.versionAt(nowMs - this.#limits.msMax) ?? 0);
    return Math.min(this.#now.version, Math.max(byBytes, byTime));
  }

  /** The moment right after the change of this version, which is not older than the one before the oldest. */
  after(version: number): Moment {
    const before = this.#segmentBefore('version', version).momentBefore('version', version);
    const isNearer = this.#found.version <= version && this.#found.position > before.position;
    const moment = { ...(isNearer ? this.#found : before) };
    const entries = this.walk(moment);
    while (moment.version < version)
      assert(entries.next().done !== true, 'the history has come to this version');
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

  /** The log time at which the change of this version was made; null: that is not known. */
  madeAtMs(version: number): number | null {
    if (!this.isOn || version < this.oldestVersion || version > this.#now.version) return null;
    const { stampMs } = this.after(version);
    return stampMs === 0 ? null : stampMs;
  }

  /** The last version that was there at log time `stampMs`; null: that is longer ago than the history. */
  versionAt(stampMs: number): number | null {
    const moment = { ...this.#segmentBefore('stampMs', stampMs + 1).momentBefore('stampMs', stampMs + 1) };
    let found: Moment = { ...moment };
    const entries = this.walk(moment);
    while (entries.next().done !== true && moment.stampMs <= stampMs) found = { ...moment };
    const isKnown = found.stampMs !== 0 && found.stampMs <= stampMs && found.version >= this.oldestVersion;
    return isKnown ? found.version : null;
  }

  /** What stood under a key of the storage at a moment, empty if nothing did; null: what stands there today. */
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

  /** The keys of a range that were removed since a moment, in layers to be merged. */
  removed(start: StateKey, end: StateKey, reverse: boolean, { position }: Moment): Layer<Uint8Array>[] {
    return this.#segments
      .slice(this.#indexOf(position))
      .flatMap((segment) => segment.removed(start, end, reverse, position));
  }

  /** All entries from a moment on, which passes each before it comes. */
  *walk(moment: MutableMoment): Generator<HistoryEntry, undefined> {
    for (let i = this.#indexOf(moment.position); i < this.#segments.length; i++)
      yield* this.#at(i).walk(moment);
    return undefined;
  }

  /** Puts what is in memory into the storage. */
  save(): void {
    const last = this.#segments.at(-1);
    if (last === undefined) return;
    last.save();
    putSaved(this.#storage, {
      number: this.#number,
      parts: this.#segments.flatMap(({ parts }) => parts ?? []),
      last: { ...last.first, bytes: last.bytes, sums: last.sums },
    });
  }

  /**
   * Takes over what was saved with this state. Of a file that is missing, or was dropped after that, nothing is known: the log says that again.
   * Throws `STORE_DAMAGED` where one is not as it was written.
   */
  load(state: Pick<Moment, 'version' | 'goneThroughMs' | 'flushedThrough'>, compactedTo: number): void {
    this.compactedTo = compactedTo;
    this.epoch++;
    this.#found = nowhere;
    this.#segments.length = 0;
    const saved = getSaved(this.#storage);
    if (saved === null) return this.#restart(state);
    const { number, parts, last } = saved;
    this.#number = number + parts.length;
    const file = this.#openFile(this.#number, last.bytes, last.sums);
    if (file === null) return this.#restart(state);
    const segment = new Segment(file, this.#buffers, last);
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
    return file === null || moment === null ? null : new Segment(file, this.#buffers, moment, parts);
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
    this.#found = nowhere;
    const { position } = this.#now;
    Object.assign(this.#now, { ...nowhere, position, version, goneThroughMs, flushedThrough });
    this.goneThroughMs = goneThroughMs;
    this.transaction = 0;
    this.#number += this.#segments.length;
    this.#segments.length = 0;
    this.#sealedBytes = 0;
    this.#removeOthers();
    this.#beginSegment();
  }

  /** What a crash or another state left. */
  #removeOthers(): void {
    const own = new Set(this.#segments.map((_segment, i) => nameOf(this.#number + i)));
    for (const name of this.#storage.files.names()) if (!own.has(name)) this.#storage.files.remove(name);
  }

  /** Whether there is too much, and something of it to forget. */
  get #isTooLong(): boolean {
    return (
      this.#segments.length > 1 &&
      this.bytes > this.#limits.bytesMax - this.#segmentBytes &&
      this.#at(1).first.version >= this.compactedTo
    );
  }

  /** Drops the files of what is forgotten, but for the last changes. */
  #dropForgotten(): void {
    while (this.#segments.length > 1) {
      const { version, position } = this.#at(1).first;
      if (version >= this.compactedTo || this.#now.position - position < this.#watchedBytes) return;
      this.#sealedBytes -= this.#segments.shift()?.bytes ?? 0;
      this.#storage.files.remove(nameOf(this.#number++));
    }
  }

  #append(type: number, key: StateKey, value: Uint8Array | null): void {
    let segment = this.#at(this.#segments.length - 1);
    if (segment.bytes >= this.#segmentBytes) {
      segment.seal();
      this.#sealedBytes += segment.bytes;
      segment = this.#beginSegment();
      this.#dropForgotten();
    }
    segment.append(type, key, value, this.#now);
    pass(this.#now, type, value ?? NOTHING, segment.end);
  }

  #beginSegment(): Segment {
    const file = this.#openFile(this.#number + this.#segments.length, 0);
    assert(file !== null, 'a new file is made');
    const segment = new Segment(file, this.#buffers, { ...this.#now });
    this.#segments.push(segment);
    return segment;
  }

  /** The last one that begins with less in this field; the first one if none does. */
  #segmentBefore(field: 'version' | 'stampMs', value: number): Segment {
    return this.#at(
      Math.max(
        0,
        this.#segments.findLastIndex(({ first }) => first[field] < value),
      ),
    );
  }

  /** Of the segment that holds this position. */
  #indexOf(position: number): number {
    return Math.max(
      0,
      this.#segments.findLastIndex(({ first }) => first.position <= position),
    );
  }

  #at(index: number): Segment {
    const segment = this.#segments[index];
    assert(segment !== undefined, 'there is such a segment');
    return segment;
  }
}

const sumOf = (segments: readonly Segment[]): number => segments.reduce((sum, { bytes }) => sum + bytes, 0);

const NOTHING = new Uint8Array(0);
