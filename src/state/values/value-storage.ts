import { isDamage } from '../../common/damage.ts';
import type { StateFiles } from '../../common/state-files.ts';
import type { RangeOptions, StateKey, StateStorage } from '../../storage/store/store.ts';
import { Buffers } from '../format/entry-log.ts';
import type { Share } from '../format/history-shares.ts';
import { entryBytes } from '../format/keyed-entry.ts';
import { prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import {
  chooseGarbage,
  copiedBytes,
  DENSE_SHARES,
  withinSpace,
  type Defragmentation,
  type Thoroughness,
} from './garbage.ts';
import {
  damagedFile,
  decodeReference,
  encodeReference,
  fileName,
  isReference,
  isValueFile,
  LOCATION_BYTES,
  type Reference,
} from '../format/reference.ts';
import { RecentValues } from './recent-values.ts';
import { RetainedValues } from './retained-values.ts';
import { getSaved, NO_VALUES, putSaved, type SavedValues } from './saved-values.ts';
import { StandIn, type ValueReader } from '../format/stand-in.ts';
import { type SavedFile, ValueFile } from './value-file.ts';
import { VerifiedParts } from './verified-parts.ts';

/**
 * Each open file needs a descriptor, so new files get larger once there are more than this many, up to a multiple of the
 * minimum size. With the default of 8 MiB, 12 GB take about 170 files.
 */
const SMALL_FILES_MAX = 32;
const FILE_GROWTH_MAX = 32;
/** A file takes at most this share of the disk, so that the reserve has space for the copies that free it. */
const FILE_DISK_SHARE = 1 / 64;
/** About half of the reserve. */
const HEADROOM_FILES = 4;
const HEADROOM_BYTES_MAX = 64 * 1024 * 1024;
/** On a full disk, copies leave this much of the spare files to the changes of the next checkpoint, or else take at most this share. */
const SPARE_HEADROOM_BYTES = 4 * 1024 * 1024;
const COPIED_SPARE_SHARE = 7 / 8;

/** Work is measured in bytes copied. These are the equivalents of a key lookup, a retained reference and a scanned byte. */
const LOOKUP_COST = 256;
const SLOT_COST = 32;
const SCAN_COST = 1 / 4;
/**
 * Garbage collection delays a checkpoint, so its work is limited to a few files plus a multiple of what the previous
 * checkpoint wrote. Collecting files that are half empty costs about twice what was written.
 */
const BUDGET_FILES = 4;
const BUDGET_PER_WRITTEN = 3;
/** Each step of collection grows with the values that have arrived since the last one, so that it ends under any load. */
const STEP_PER_WRITTEN = 4;

/** Reads that return a `StandIn` instead of reading a file. Records are read this way. */
export type LazyValues = Pick<ValueStorage, 'lazyGet' | 'lazyRange'>;

type ValueOptions = Pick<KvOptions, 'separatedBytesMin' | 'valueFileBytesMin' | 'recentValueBytesMax'>;

/**
 * A storage that keeps large values in append-only files, and only references to them in the storage below. Callers
 * see the values, so nothing that they compute depends on where a value is (docs/adr/0034-value-files.md).
 *
 * A value stays in the storage below until the next checkpoint begins. `separate` then moves it to a file, and collects
 * garbage. `save` completes the checkpoint's metadata, so references, counters and files become durable together.
 */
export class ValueStorage implements StateStorage {
  /** Called while a key still has its old value; `value` is null for a deletion. Only a `ChangeFeed` sets this. */
  beforeWrite: ((key: StateKey, value: Uint8Array | null) => void) | null = null;
  /** True if garbage has stayed since `defragment`, because there was no space to copy the values beside it. */
  hasLeftGarbage = false;
  /** The files of other components. */
  readonly files: StateFiles;
  readonly #storage: StateStorage;
  readonly #options: ValueOptions;
  readonly #buffers = new Buffers();
  readonly #parts = new VerifiedParts();
  #recent: RecentValues;
  readonly #files = new Map<number, ValueFile>();
  /** The file that takes new values. */
  #active: ValueFile | null = null;
  #nextFile = NO_VALUES.nextFile;
  /** 1 at the character code of each namespace that can contain references. The others skip all bookkeeping. */
  readonly #hasReferences = new Uint8Array(256);
  #retained: Readonly<Record<Share, RetainedValues>>;
  /** The keys that were given a large value since the last checkpoint. */
  readonly #pending = new Set<StateKey>();
  /** Caches the reference of the last key used, so that a read followed by a write takes one lookup. */
  #lastKey: StateKey | null = null;
  #lastReference: Reference | null = null;
  /** The collection in progress, which may span checkpoints. Each step yields its cost. */
  #collection: Iterator<number> | null = null;
  /** The collection work that the next checkpoint may still do, and the bytes separated for that checkpoint. */
  #budget = 0;
  #separatedBytes = 0;
  /** Collected files that the last checkpoint still refers to. */
  #collected: ValueFile[] = [];
  /** The space that collections have taken since the last checkpoint that interrupted none. */
  #copiedBytes = 0;
  #defragmentation: Defragmentation | null = null;
  #fileBytesMax = Infinity;

  constructor(storage: StateStorage, options: ValueOptions) {
    this.#storage = storage;
    this.#options = options;
    this.#recent = new RecentValues(options.recentValueBytesMax);
    this.#retained = queuesOf(storage, NO_VALUES);
    this.files = {
      names: () => storage.files.names().filter((name) => !isValueFile(name)),
      open: (...file) => storage.files.open(...file),
      remove: (name) => storage.files.remove(name),
      reportDamage: (error) => storage.files.reportDamage?.(error),
    };
  }

  get(key: StateKey, forUpdate?: boolean): Uint8Array | undefined {
    const stored = this.#storage.get(key, forUpdate);
    if (!this.#mayRefer(key)) return stored;
    const reference = this.#remember(key, stored);
    return reference === null ? stored : this.#read(reference);
  }

  /** Like `get`, but returns a stand-in for a value in a file. */
  lazyGet(key: StateKey, forUpdate?: boolean): Uint8Array | undefined {
    const stored = this.#storage.get(key, forUpdate);
    const reference = this.#mayRefer(key) ? this.#remember(key, stored) : null;
    if (stored === undefined || reference === null) return stored;
    return new StandIn(reference, stored, LOCATION_BYTES, this.#read);
  }

  /** See `StateFile.expect`. */
  expect({ reference }: StandIn): void {
    if (this.#recent.get(reference) === undefined) this.#fileOf(reference).expect(reference);
  }

  get cachedBytes(): number {
    return this.#recent.bytes;
  }

  put(key: StateKey, value: Uint8Array): void {
    this.beforeWrite?.(key, value);
    // A value that looks like a reference must not stay in the storage below, even briefly.
    if (isReference(value)) return this.#putInFile(key, value);
    if (this.#mayRefer(key)) this.#replaceReference(key, null);
    if (value.length >= this.#options.separatedBytesMin) this.#pending.add(key);
    this.#storage.put(key, value);
  }

  /** Like `put`, but a large value goes to a file at once instead of staying in memory until the next checkpoint. */
  putCold(key: StateKey, value: Uint8Array): void {
    if (value.length < this.#options.separatedBytesMin) return this.put(key, value);
    this.beforeWrite?.(key, value);
    this.#separatedBytes += value.length;
    this.#putInFile(key, value);
  }

  delete(key: StateKey): void {
    this.beforeWrite?.(key, null);
    if (this.#mayRefer(key)) this.#replaceReference(key, null);
    // A key that is created and deleted between two checkpoints leaves nothing in the storage below, so no limit would count it.
    if (this.#pending.size > 0) this.#pending.delete(key);
    this.#storage.delete(key);
  }

  range(options: RangeOptions): IterableIterator<[StateKey, Uint8Array]> {
    return this.#files.size === 0 ? this.#storage.range(options) : this.#resolved(options, false);
  }

  /** Like `range`, with a stand-in for each value in a file. */
  lazyRange(options: RangeOptions): IterableIterator<[StateKey, Uint8Array]> {
    return this.#files.size === 0 ? this.#storage.range(options) : this.#resolved(options, true);
  }

  prepareScan(namespace: StateKey): void {
    this.#storage.prepareScan?.(namespace);
  }

  get isPrepared(): boolean {
    return this.#storage.isPrepared !== false;
  }

  sortSome(namespace: StateKey): boolean {
    return this.#storage.sortSome?.(namespace) ?? true;
  }

  sampleKeys(range: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[] {
    return this.#storage.sampleKeys?.(range, count) ?? [];
  }

  /** Keeps a value readable for the history entry at `position`, and returns an id for `recall`. */
  retain({ reference }: StandIn, position: number, share: Share = 'main'): number {
    this.#fileOf(reference).usedBytes += reference.bytes;
    return this.#retained[share].push(position, reference);
  }

  /** Returns a retained value, or a stand-in for it if the caller has kept its head. Throws `STORE_DAMAGED`. */
  recall(id: number, head: Uint8Array | null, share: Share = 'main'): Uint8Array {
    const reference = this.#retained[share].get(id);
    return head === null ? this.#read(reference) : new StandIn(reference, head, 0, this.#read);
  }

  /** The total length of the values in files that keys, or history entries from these positions on, refer to. */
  bytesInUse(mainStart: number, redisStart = 0): number {
    let bytes = 0;
    for (const { usedBytes } of this.#files.values()) bytes += usedBytes;
    return (
      bytes - bytesBefore(this.#retained.main, mainStart) - bytesBefore(this.#retained.redis, redisStart)
    );
  }

  /** Measures the disk. See `StateFiles.isFull`. */
  isDiskFull(): boolean {
    const { files } = this.#storage;
    if (files.isFull === undefined) return false;
    files.freeBytes?.();
    return files.isFull;
  }

  /** See `SpaceUser.hasSpares`. */
  get hasSpares(): boolean {
    const bytes = this.#spareBytes([]) - SPARE_HEADROOM_BYTES;
    return bytes >= 0 && this.#files.values().every((file) => copiedBytes(file) <= bytes);
  }

  /** See `SpaceUser.fitTo`. */
  fitTo(usableBytes: number): void {
    this.#fileBytesMax = FILE_DISK_SHARE * usableBytes;
  }

  /** Makes the next checkpoints rewrite all existing files that contain garbage. It never weakens a defragmentation in progress. */
  defragment(thoroughness: Thoroughness = 'normal'): void {
    const denseShare = Math.max(DENSE_SHARES[thoroughness], this.#defragmentation?.denseShare ?? 0);
    if (this.#files.size > 0) this.#defragmentation = { below: this.#nextFile, denseShare };
    this.hasLeftGarbage = false;
  }

  get isDefragmenting(): boolean {
    return this.#defragmentation !== null;
  }

  /**
   * Prepares a checkpoint with about `bytesMax` of work, and returns false if more remains. It moves new large values to
   * files, releases the values that were retained for history entries before the start of each log, and collects garbage.
   */
  separate(bytesMax: number, mainStart: number, redisStart = 0): boolean {
    let done = 0;
    for (const key of this.#pending) {
      if (done >= bytesMax) return false;
      done += this.#separateValue(key);
    }
    let left = bytesMax + STEP_PER_WRITTEN * done;
    const { main, redis } = this.#retained;
    for (const step of [
      () => this.#release(main, mainStart) + this.#release(redis, redisStart),
      () => this.#collect(),
    ]) {
      for (let cost = -1; cost !== 0 && this.#budget > 0;) {
        if (left <= 0) return false;
        cost = step();
        left -= cost;
        this.#budget -= cost;
      }
    }
    return true;
  }

  /** Writes the metadata. Nothing else may be written between this call and the checkpoint. */
  save(): void {
    // These values were saved after `separate`. They change with every checkpoint, so they stay where they are.
    this.#pending.clear();
    if (this.#nextFile === NO_VALUES.nextFile) return;
    const { main, redis } = this.#retained;
    putSaved(this.#storage, {
      namespaces: this.#namespaces.join(''),
      nextFile: this.#nextFile,
      files: [...this.#files.values()].map((file) => file.save()),
      retained: { first: main.first, next: main.next },
      ...(redis.next > 0 && { redisRetained: { first: redis.first, next: redis.next } }),
    });
    this.#finishAfterCheckpoint(this.#collected.splice(0), this.#budget <= 0);
    this.#renewBudget();
  }

  /** Opens the files that were saved with the storage, without changing anything else. Throws `STORE_DAMAGED`. */
  open(): void {
    const saved = getSaved(this.#storage);
    this.#files.clear();
    // Another state has other values at the same offsets.
    this.#recent = new RecentValues(this.#options.recentValueBytesMax);
    this.#active = null;
    for (const file of saved.files) this.#active = this.#openFile(file);
    this.#nextFile = saved.nextFile;
    this.#hasReferences.fill(0);
    for (const namespace of saved.namespaces) this.#hasReferences[namespace.charCodeAt(0)] = 1;
    this.#retained = queuesOf(this.#storage, saved);
    this.#pending.clear();
    this.#lastKey = null;
    this.#collection = null;
    this.#collected = [];
    this.#defragmentation = null;
    this.#renewBudget();
  }

  /** Like `open`, and removes the files that a crash or a snapshot left behind. */
  load(): void {
    this.open();
    const { files } = this.#storage;
    const own = new Set([...this.#files.keys()].map(fileName));
    for (const name of files.names()) if (isValueFile(name) && !own.has(name)) files.remove(name);
  }

  /** Verifies the files, the retained values and the counters of a saved state. Throws `STORE_DAMAGED`. */
  check(): void {
    const used = new Map<ValueFile, number>();
    const count = (reference: Reference): Uint8Array => {
      const file = this.#fileOf(reference);
      used.set(file, (used.get(file) ?? 0) + reference.bytes);
      return file.read(reference);
    };
    for (const namespace of this.#namespaces) {
      for (const [, stored] of this.#storage.range(prefixRange(namespace)))
        if (isReference(stored)) {
          const reference = decodeReference(stored);
          if (Buffer.compare(stored, encodeReference(reference, count(reference))) !== 0)
            throw damagedFile(reference.file, `differs from its reference at byte ${reference.offset}`);
        }
    }
    for (const queue of Object.values(this.#retained))
      for (const { reference } of queue.all()) count(reference);
    for (const file of this.#files.values()) {
      file.check();
      const bytes = used.get(file) ?? 0;
      if (bytes !== file.usedBytes)
        throw damagedFile(file.number, `has ${bytes} bytes in use, but ${file.usedBytes} are recorded`);
    }
  }

  get #namespaces(): StateKey[] {
    return [...this.#hasReferences].flatMap((has, code) => (has === 1 ? [String.fromCharCode(code)] : []));
  }

  #mayRefer(key: StateKey): boolean {
    return this.#hasReferences[key.charCodeAt(0)] === 1;
  }

  *#resolved(options: RangeOptions, isLazy: boolean): Generator<[StateKey, Uint8Array], undefined> {
    for (const entry of this.#storage.range(options)) {
      const [key, stored] = entry;
      if (!isReference(stored) || !this.#mayRefer(key)) yield entry;
      else if (isLazy) yield [key, new StandIn(decodeReference(stored), stored, LOCATION_BYTES, this.#read)];
      else yield [key, this.#read(decodeReference(stored))];
    }
    return undefined;
  }

  readonly #read: ValueReader = (reference, part) => {
    try {
      const file = this.#fileOf(reference);
      if (part === undefined) return this.#recent.read(reference, file);
      return this.#recent.get(reference)?.subarray(...part) ?? this.#parts.read(file, reference, ...part);
    } catch (error) {
      if (isDamage(error)) this.files.reportDamage?.(error);
      throw error;
    }
  };

  #fileOf(reference: Reference): ValueFile {
    const file = this.#files.get(reference.file);
    if (file === undefined) throw damagedFile(reference.file, 'is missing');
    return file;
  }

  #remember(key: StateKey, stored: Uint8Array | undefined): Reference | null {
    this.#lastKey = key;
    this.#lastReference = stored !== undefined && isReference(stored) ? decodeReference(stored) : null;
    return this.#lastReference;
  }

  #referenceOf(key: StateKey): Reference | null {
    return key === this.#lastKey ? this.#lastReference : this.#remember(key, this.#storage.get(key, true));
  }

  /** Updates the counters for a write to a key that may have a reference. Call this right before the write. */
  #replaceReference(key: StateKey, next: Reference | null): void {
    const old = this.#referenceOf(key);
    if (old !== null) this.#fileOf(old).usedBytes -= old.bytes;
    this.#lastReference = next;
  }

  #putInFile(key: StateKey, value: Uint8Array): void {
    const reference = this.#append(key, value);
    this.#hasReferences[key.charCodeAt(0)] = 1;
    this.#replaceReference(key, reference);
    this.#storage.put(key, encodeReference(reference, value));
  }

  /** Writes a value for which the caller stores one reference. */
  #append(key: StateKey, value: Uint8Array): Reference {
    const file = this.#fileFor(entryBytes(key, value));
    file.usedBytes += value.length;
    return file.append(key, value);
  }

  /** On a full disk, values go to space that is already allocated, for as long as there is any. */
  #fileFor(bytes: number): ValueFile {
    const active = this.#active;
    const { files } = this.#storage;
    if (files.isFull === true) {
      if (active !== null && active.unusedBytes >= bytes) return active;
      if (files.spareSizes?.some((size) => size >= bytes) === true) return this.#beginFile(true);
    }
    return active === null || this.#isFull(active) ? this.#beginFile(false) : active;
  }

  #isFull({ bytes }: ValueFile): boolean {
    const excess = Math.max(1, this.#files.size / SMALL_FILES_MAX);
    const growth = Math.min(excess * excess, FILE_GROWTH_MAX);
    return bytes >= Math.min(growth * this.#options.valueFileBytesMin, this.#fileBytesMax);
  }

  #beginFile(usesSpare: boolean): ValueFile {
    this.#active?.seal();
    const empty = { number: this.#nextFile++, bytes: 0, checksum: 0, valueBytes: 0, usedBytes: 0 };
    this.#active = this.#openFile(empty, usesSpare);
    return this.#active;
  }

  #openFile(saved: SavedFile, usesSpare = false): ValueFile {
    const file = new ValueFile(this.#storage.files, this.#buffers, saved, usesSpare);
    this.#files.set(file.number, file);
    return file;
  }

  /** Moves a pending key's value to a file if it is still large. Returns the cost. */
  #separateValue(key: StateKey): number {
    this.#pending.delete(key);
    const value = this.#storage.get(key, true);
    if (value === undefined || value.length < this.#options.separatedBytesMin || isReference(value))
      return LOOKUP_COST;
    this.#separatedBytes += value.length;
    this.#putInFile(key, value);
    return value.length;
  }

  /** Releases some of the values that the history no longer needs. Returns the cost, or 0 if there are none. */
  #release(retained: RetainedValues, historyStart: number): number {
    let cost = 0;
    for (const { position, reference } of retained.from(retained.first)) {
      if (position >= historyStart) break;
      this.#fileOf(reference).usedBytes -= reference.bytes;
      retained.shift();
      cost += SLOT_COST;
    }
    return cost;
  }

  /** Does one step of garbage collection. Returns the cost, or 0 if there is nothing to collect. */
  #collect(): number {
    if (this.#collection === null) {
      const { valueFileBytesMin } = this.#options;
      const all = [...this.#files.values()];
      // Rewriting nearly full files is slow, so it ends as soon as it has refilled the spare files.
      if (this.#defragmentation?.denseShare === DENSE_SHARES.urgent && this.hasSpares)
        this.#defragmentation = { ...this.#defragmentation, denseShare: DENSE_SHARES.normal };
      // No checkpoint succeeds while it includes a stuck file, so the spare files are for its values first.
      const stuck = withinSpace(
        all.filter(({ isStuck }) => isStuck),
        COPIED_SPARE_SHARE * this.#spareBytes([]),
      );
      const garbage = stuck.length > 0 ? stuck : chooseGarbage(all, valueFileBytesMin, this.#defragmentation);
      const files = garbage.length === 0 || garbage === stuck ? garbage : this.#thoseThatFit(garbage);
      if (files.length === 0) {
        // If space is short, continue once this checkpoint is durable and has removed the collected files.
        if (garbage.length > 0 && this.#hasWork) this.#budget = 0;
        else {
          this.hasLeftGarbage ||= garbage.length > 0;
          this.#defragmentation = null;
        }
        return 0;
      }
      for (const file of files) this.#copiedBytes += copiedBytes(file);
      this.#collection = this.#evacuate(files);
    }
    const step = this.#collection.next();
    if (step.done !== true) return step.value;
    this.#collection = null;
    return LOOKUP_COST;
  }

  /**
   * Copies take at most half of the space that was free before them. Only a checkpoint can remove the originals, so a
   * disk that the copies filled would stay full. Commands run meanwhile, so the copies also leave headroom for their
   * changes, unless the checkpoint would then have nothing to do.
   */
  #thoseThatFit(garbage: readonly ValueFile[]): ValueFile[] {
    const freeBytes = (this.#storage.files.freeBytes?.() ?? Infinity) - this.#copiedBytes;
    const spareBytes = this.#spareBytes(garbage);
    const files = withinSpace(
      garbage,
      Math.max((freeBytes - this.#headroomBytes) / 2, spareBytes - SPARE_HEADROOM_BYTES),
    );
    if (files.length > 0 || this.#hasWork) return files;
    return withinSpace(garbage, Math.max(freeBytes / 2, COPIED_SPARE_SHARE * spareBytes));
  }

  /** The allocated space that a full disk has for values, while these files are collected. */
  #spareBytes(collected: readonly ValueFile[]): number {
    const { isFull = false, spareSizes = [] } = this.#storage.files;
    if (!isFull) return 0;
    const active = this.#active;
    const unusedBytes = active === null || collected.includes(active) ? 0 : active.unusedBytes;
    return spareSizes.reduce((sum, size) => sum + size, unusedBytes);
  }

  get #headroomBytes(): number {
    return this.#fileBytesMax < Infinity
      ? Math.min(HEADROOM_FILES * this.#fileBytesMax, HEADROOM_BYTES_MAX)
      : 0;
  }

  /** Whether the next checkpoint already writes values or removes files. */
  get #hasWork(): boolean {
    return this.#separatedBytes > 0 || this.#copiedBytes > 0 || this.#collected.length > 0;
  }

  /**
   * Moves the referenced values out of these files, and drops the files. Commands run between the steps, but they only
   * pass references from keys to the history. Keys therefore go first.
   *
   * A file is dropped only if two independent checks agree: no key in it refers to it, and its counter is 0.
   */
  *#evacuate(files: readonly ValueFile[]): Generator<number, undefined> {
    if (this.#active !== null && files.includes(this.#active)) {
      this.#active.seal();
      this.#active = null;
    }
    for (const file of files) yield* this.#moveCurrent(file);
    for (const queue of Object.values(this.#retained)) yield* this.#moveRetained(queue, files);
    for (const file of files) {
      if (file.usedBytes !== 0) throw damagedFile(file.number, 'does not list all of its values');
      this.#files.delete(file.number);
      const name = fileName(file.number);
      if (this.#storage.isUnsaved?.(name) === true) this.#storage.files.remove(name);
      else {
        this.#storage.files.drop?.(name);
        this.#collected.push(file);
      }
    }
    return undefined;
  }

  *#moveCurrent(file: ValueFile): Generator<number, undefined> {
    for (const { key, offset, scannedBytes } of file.scan()) {
      const reference = this.#mayRefer(key) ? this.#referenceOf(key) : null;
      const isCurrent = reference?.file === file.number && reference.offset === offset;
      if (isCurrent) this.#putInFile(key, file.read(reference));
      yield LOOKUP_COST + SCAN_COST * scannedBytes + (isCurrent ? reference.bytes : 0);
    }
    return undefined;
  }

  *#moveRetained(retained: RetainedValues, files: readonly ValueFile[]): Generator<number, undefined> {
    const numbers = new Set(files.map(({ number }) => number));
    for (let id = retained.first; id < retained.next && files.some(({ usedBytes }) => usedBytes > 0);) {
      const slots = retained.from(id);
      const slot = slots.find(({ reference }) => numbers.has(reference.file));
      if (slot !== undefined) {
        const file = this.#fileOf(slot.reference);
        retained.set({ ...slot, reference: this.#append('', file.read(slot.reference)) });
        file.usedBytes -= slot.reference.bytes;
      }
      yield SLOT_COST * slots.length + (slot?.reference.bytes ?? 0);
      id = Math.max(retained.first, slot === undefined ? id + slots.length : slot.id + 1);
    }
    return undefined;
  }

  /** Removes collected files once a crash can no longer bring back a state that refers to them. */
  #finishAfterCheckpoint(collected: readonly ValueFile[], hasMoreWork: boolean): void {
    const storage = this.#storage;
    const finish = (error: Error | null): void => {
      if (error !== null) return;
      for (const { number } of collected) storage.files.remove(fileName(number));
      if (hasMoreWork) storage.whenDurable?.(() => undefined);
    };
    if (storage.whenDurable === undefined) finish(null);
    else if (collected.length > 0 || hasMoreWork) storage.whenDurable(finish);
  }

  #renewBudget(): void {
    this.#budget = BUDGET_FILES * this.#options.valueFileBytesMin + BUDGET_PER_WRITTEN * this.#separatedBytes;
    this.#separatedBytes = 0;
    if (this.#collection === null) this.#copiedBytes = 0;
  }
}

const queuesOf = (storage: StateStorage, saved: SavedValues): Record<Share, RetainedValues> => ({
  main: new RetainedValues(storage, 'main', saved.retained),
  redis: new RetainedValues(storage, 'redis', saved.redisRetained ?? NO_VALUES.retained),
});

/** The total length of the values that are retained for history entries before a position. */
function bytesBefore(retained: RetainedValues, end: number): number {
  let bytes = 0;
  for (const { position, reference } of retained.all()) {
    if (position >= end) break;
    bytes += reference.bytes;
  }
  return bytes;
}
