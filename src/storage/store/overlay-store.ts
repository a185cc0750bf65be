import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { isDamage, type Scrub } from '../../common/damage.ts';
import { Durations } from '../../base/durations.ts';
import { limits } from '../../common/limits.ts';
import type { Prng } from '../../base/prng.ts';
import {
  isDiskFull,
  UNREAD,
  type BackendInstall,
  type BackendSnapshot,
  type Done,
  type StoreBackend,
} from './backend.ts';
import { EntryFiles, type StateFiles } from '../../common/state-files.ts';
import { Checkpoint, checkpointCost, CheckpointWaiters } from './checkpoint.ts';
import { Gaps } from '../../base/gaps.ts';
import { keyOf, valueOf, type Entry, type Layered } from '../../common/byte-map.ts';
import { Generation } from './generation.ts';
import { hashKey } from '../../base/key-hash.ts';
import { assertKey, KEY_BYTES_MAX } from './keys.ts';
import { mergeLayers, type Layer } from '../../base/merge-layers.ts';
import { ReadCache } from './read-cache.ts';
import { SnapshotInstall } from './snapshot-install.ts';
import { completed, OpenSnapshots } from './snapshots.ts';
import type {
  HeldState,
  PinnedSpace,
  Position,
  Prefetcher,
  RangeOptions,
  StateKey,
  Store,
  StoreInstall,
  StoreOptions,
  StoreSnapshot,
} from './store.ts';
import { ScanDelay } from './scan-delay.ts';

const MIB = 1024 * 1024;
const CHECKPOINT_INTERVAL_MS = 60_000;
/**
 * A generation is also full at this many entries. The time to replay it after a crash, to sort it and to collect its garbage depends on
 * their number, and its size limit would allow half a million small ones.
 */
const CHECKPOINT_ENTRIES = 200_000;
/**
 * In-memory state is saved in chunks of this size or this share of a checkpoint, with a pause after each.
 * Chunks grow to twice what was written during the pause, so that saving always finishes.
 */
const SAVE_BYTES = MIB / 4;
const SAVE_SHARE = 1 / 8;
const SAVE_PAUSE_MS = 1;
const SAVED_PER_WRITTEN = 2;
/**
 * Sorting this many in-memory entries, or skipping this many tombstones, takes a few milliseconds. Half a
 * million take a second, long enough to lose leadership.
 */
const SCANNED_AT_ONCE_MAX = 10_000;
const SORTED_PER_STEP = 4_096;
/** Longer than a snapshot sender waits for an unresponsive follower. */
const SNAPSHOT_IDLE_MS_MAX = 60_000;
/** A read cache that is much larger than the stored entries holds mostly deleted ones. */
const CACHED_PER_STORED = 4;
const CACHED_BYTES_MIN = 4 * MIB;
/** Checkpoint after this much idle time: it disturbs few requests and leaves little to replay. */
const QUIET_MS = 1_000;

/**
 * A checkpoint starts at a random fraction of its size or time limit, at least this one. Otherwise servers
 * that apply the same writes would all checkpoint at once. With jitter, a majority stays fast.
 */
const CHECKPOINT_SHARE_MIN = 0.6;

/**
 * The state under a write overlay. Writes go to the active generation in memory. When it is large enough, it
 * is frozen and a checkpoint writes it to disk while a new generation takes the writes. A read checks the
 * active generation, the frozen one, the read cache, and then the backend.
 *
 * Values are copied on write. `get` and `range` may return views of the overlay, which must not be modified.
 * A view stays valid, and pins its chunk of memory, for as long as it is held, unless it was read with
 * `forUpdate`.
 */
export class OverlayStore implements Store {
  readonly commitDurations = new Durations();
  checkpointFailures = 0;
  beforeFreeze: (bytesMax: number) => boolean = () => true;
  onCheckpoint: () => void = () => undefined;
  onAccess: () => void = () => undefined;
  onFatal: (error: Error) => void = (error) => {
    throw error;
  };

  readonly #backend: StoreBackend;
  readonly #clock: Clock;
  readonly #checkpointBytes: number;
  readonly #checkpointIntervalMs: number;
  readonly #snapshots: OpenSnapshots;
  readonly #waiters = new CheckpointWaiters();
  readonly #gaps = new Gaps();
  readonly #entryFiles = new EntryFiles(this, () => this.#backend.freeBytes?.() ?? Infinity);
  #position: Position;
  #durable: Position;
  /** The position up to which everything is frozen or on disk. */
  #frozenPosition: Position;
  #active = new Generation();
  #checkpoint: Checkpoint | null = null;
  /** True while in-memory state is being saved ahead of a freeze. */
  #isFreezing = false;
  #freezeTimer: Timer | null = null;
  /**
   * The read cache. A checkpoint updates it before the backend, and until the checkpoint completes, reads find its keys
   * in the frozen generation first. The cache therefore never has an older value than the backend.
   */
  #cache: ReadCache;
  readonly #cacheBytes: number;
  #checkpointTimer: Timer | null = null;
  readonly #prng: Prng;
  #checkpointShare: number;
  readonly #scanDelay: ScanDelay;
  #install: SnapshotInstall | null = null;
  #logDurableIndex = 0;
  #checkpointError: Error | null = null;
  #failed = false;
  /** Counts writes, to detect a write during a scan. */
  #writes = 0;
  /** The total size of all keys and values written. */
  #writtenBytes = 0;
  #closing: ((error: Error | null) => void) | null = null;
  /** True while closing has yet to start the last checkpoint. */
  #savesAtClose = false;
  #closeTimer: Timer | null = null;
  #isBackendClosed = false;
  /** A bulk load reads few of the entries that it writes, so it bypasses the read cache. */
  #isBulk = false;

  constructor(backend: StoreBackend, options: StoreOptions) {
    this.#backend = backend;
    this.#clock = options.clock;
    this.#prng = options.prng;
    this.#scanDelay = new ScanDelay(options.clock);
    this.#checkpointShare = drawCheckpointShare(options.prng);
    this.#checkpointBytes = options.checkpointBytes ?? limits.checkpointBytes;
    this.#checkpointIntervalMs = options.checkpointIntervalMs ?? CHECKPOINT_INTERVAL_MS;
    this.#snapshots = new OpenSnapshots(options.clock, options.snapshotIdleMsMax ?? SNAPSHOT_IDLE_MS_MAX);
    this.#cacheBytes = options.cacheBytes ?? this.#checkpointBytes;
    this.#cache = new ReadCache(this.#cacheBytes);
    this.#position = backend.position;
    this.#durable = backend.position;
    this.#frozenPosition = backend.position;
    backend.onFatal = (error) => this.fail(error);
    this.#snapshots.onDamage = backend.onFatal;
    const unwritten = backend.unwritten();
    if (unwritten !== null) this.#checkpoint = this.#checkpointOf(unwritten);
  }

  get position(): Position {
    return this.#position;
  }

  get durablePosition(): Position {
    return this.#durable;
  }

  get installedIndex(): number {
    return this.#backend.installedIndex;
  }

  get dirtyBytes(): number {
    const waitingBytes = this.#backend.files?.waitingBytes ?? 0;
    return this.#active.bytes + (this.#checkpoint?.generation.bytes ?? 0) + waitingBytes;
  }

  get checkpointLag(): number {
    return this.#checkpoint?.isInFlight === true ? this.#active.entries.size : 0;
  }

  get isClosing(): boolean {
    return this.#closing !== null;
  }

  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  get files(): StateFiles {
    return this.#backend.files ?? this.#entryFiles;
  }

  get prefetcher(): Prefetcher | undefined {
    return this.#backend.prefetcher;
  }

  get bytesOnDisk(): number {
    return this.#backend.bytesOnDisk;
  }

  get entryBytesOnDisk(): number {
    return this.#backend.entryBytesOnDisk;
  }

  get freePageBytes(): number {
    return this.#backend.freePageBytes ?? 0;
  }

  get mappedBytes(): number {
    return this.#backend.mappedBytes ?? this.entryBytesOnDisk;
  }

  get heldBytes(): number {
    return this.#backend.heldBytes ?? 0;
  }

  get holdsPages(): boolean {
    return this.#backend.holdsPages ?? false;
  }

  holdSpace(): void {
    if (!this.#failed && this.#closing === null) this.#backend.holdSpace?.();
  }

  get checkpointError(): Error | null {
    return this.#checkpointError;
  }

  get(key: StateKey, forUpdate = false): Uint8Array | undefined {
    this.onAccess();
    // A client's key can be looked up before its length is checked.
    if (key.length > KEY_BYTES_MAX) return undefined;
    const hash = hashKey(key);
    const active = this.#active.get(key, hash, forUpdate);
    if (active !== undefined) return active ?? undefined;
    const frozen = this.#checkpoint?.generation.get(key, hash);
    if (frozen !== undefined) return frozen ?? undefined;
    if (this.#isBulk) return this.#backend.get(key);
    const cached = this.#cache.get(key, hash);
    if (cached !== undefined) return cached ?? undefined;
    const value = this.#backend.get(key);
    this.#cache.missed(key, hash, value ?? null, forUpdate);
    return value;
  }

  put(key: StateKey, value: Uint8Array): void {
    assertKey(key);
    this.onAccess();
    this.#writes++;
    this.#writtenBytes += key.length + value.length;
    this.#active.put(key, value, hashKey(key));
    if (!this.#gaps.isEmpty) this.#gaps.put(key);
  }

  delete(key: StateKey): void {
    assertKey(key);
    this.onAccess();
    const hash = hashKey(key);
    const active = this.#active.get(key, hash);
    if (active === null) return;
    this.#writes++;
    this.#writtenBytes += key.length;
    // A key created and deleted within one generation needs no tombstone, but checking costs a disk lookup.
    const hidden = active === undefined ? this.#mayExistBelow(key) : this.#existsBelow(key);
    if (hidden) this.#active.put(key, null, hash);
    else this.#active.remove(key, hash);
  }

  *range({
    start,
    end,
    reverse = false,
    limit = Infinity,
    withDeleted = false,
    isHidden = () => false,
  }: RangeOptions): Generator<[StateKey, Uint8Array], undefined> {
    if (limit <= 0) return undefined;
    const writes = this.#writes;
    let count = 0;
    const layers = (from: StateKey, to: StateKey): Iterable<[StateKey, Layered]> =>
      mergeLayers(this.#layers(from, to, reverse), reverse);
    for (const entry of this.#gaps.scan(start, end, reverse, layers)) {
      this.onAccess();
      const key = entry[0];
      const found = entry[1];
      if (found === null && !withDeleted) continue;
      const value = found === UNREAD && !isHidden(key) ? this.#unread(key) : found;
      yield [key, value ?? NOTHING];
      assert(this.#writes === writes, 'nothing is written during a range scan');
      if (++count >= limit) return undefined;
    }
    return undefined;
  }

  prepareScan(namespace: StateKey): void {
    const frozen = this.#checkpoint?.generation.countOf(namespace) ?? 0;
    if (this.#active.countOf(namespace) + frozen <= SCANNED_AT_ONCE_MAX) return;
    this.#active.keepInOrder(namespace);
    // Wait for the next index, so that the checkpoint includes the entry that is being applied.
    this.#scanDelay.begin(this.#position.index + 1);
    this.#clock.defer(() => this.checkpoint());
  }

  get isPrepared(): boolean {
    // Do not wait if checkpoints are failing: the disk may be full, and the scan may be what frees space.
    return this.#scanDelay.isOver || this.#checkpointError !== null;
  }

  sortSome(namespace: StateKey): boolean {
    return (
      this.#active.sortSome(namespace, SORTED_PER_STEP) &&
      this.#checkpoint?.generation.sortSome(namespace, SORTED_PER_STEP) !== false
    );
  }

  sampleKeys(range: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[] {
    return this.#backend.sampleKeys?.(range, count) ?? [];
  }

  advance(position: Position): void {
    assert(position.index >= this.#position.index, `position ${position.index} does not move backwards`);
    const { index, term, stampMs } = position;
    this.#position = { index, term, stampMs };
    this.#freezeWhenFull();
    this.#checkpointInTime();
  }

  setLogDurable(index: number): void {
    this.#logDurableIndex = index;
    this.#checkpoint?.setLogDurable(index);
  }

  checkpoint(): void {
    if (this.#hasUnfrozenWrites) this.#freezeSoon();
  }

  whenDurable(done: Done): void {
    this.#waiters.add(done);
    this.#clock.defer(() => {
      if (this.#failed || this.#isBackendClosed) this.#waiters.cancel();
      else if (this.#waiters.wantsCheckpoint) this.#freezeSoon();
    });
  }

  beginBulk(): void {
    this.#isBulk = true;
    this.#backend.beginBulk?.();
  }

  endBulk(done: Done): void {
    // An earlier checkpoint must not end the load, because the later writes would then take the slow way.
    this.whenDurable((failure) => {
      if (failure !== null) return done(failure);
      this.#backend.endBulk?.();
      this.whenDurable((error) => {
        this.#isBulk = false;
        this.#cache = new ReadCache(this.#cacheBytes);
        done(error);
      });
    });
  }

  isUnsaved(file: string): boolean {
    return this.#checkpoint === null && this.#backend.files?.isNew(file) === true;
  }

  shrink(done: Done, spareBytes = 0, erases = false): void {
    this.#backend.shrink(done, spareBytes, erases);
  }

  get snapshotCount(): number {
    return this.#snapshots.count;
  }

  get pinned(): PinnedSpace | null {
    const ageMs = this.#snapshots.heldMs;
    if (ageMs === null) return null;
    return { ageMs: Math.round(ageMs), bytes: this.freePageBytes + (this.#backend.files?.pinnedBytes ?? 0) };
  }

  *scrubEntries(): Scrub {
    yield* this.#backend.scrubEntries?.() ?? [];
  }

  *scrubFiles(): Scrub {
    yield* this.#backend.scrubFiles?.() ?? [];
  }

  openSnapshot(): StoreSnapshot {
    return this.#snapshots.open(this.#openInBackend);
  }

  holdState(): HeldState {
    return this.#snapshots.hold(this.#openInBackend, () => this.bytesOnDisk);
  }

  holdAppliedState(): HeldState {
    return this.#snapshots.hold(this.#openApplied, () => this.bytesOnDisk);
  }

  beginInstall(position: Position): StoreInstall {
    assert(this.#install === null, 'one install at a time');
    const { index, term, stampMs } = position;
    const at = { index, term, stampMs };
    const install = new SnapshotInstall(this.#backend.beginInstall(at), at, this.#clock, {
      onCommit: (staged) => this.#switchTo(staged, at),
      onEnd: () => (this.#install = null),
    });
    this.#install = install;
    return install;
  }

  close(done: (error: Error | null) => void, savingMsMax?: number): void {
    assert(this.#closing === null, 'the store is closed only once');
    this.#backend.prefetcher?.close();
    this.#savesAtClose = this.#isFreezing || (savingMsMax !== undefined && this.#hasUnfrozenWrites);
    this.#endFreezing();
    this.#closing = done;
    this.#checkpointTimer?.cancel();
    this.#install?.abort();
    this.#snapshots.closeAll();
    if (savingMsMax !== undefined)
      this.#closeTimer = this.#clock.setTimer(savingMsMax, () => this.#closeBackend());
    this.#continueClosing();
  }

  get #hasUnfrozenWrites(): boolean {
    return !this.#active.isEmpty || this.#position.index !== this.#frozenPosition.index;
  }

  /** The cumulative checkpoint cost of all writes. */
  readonly #writtenCost = (): number => checkpointCost(this.#writes, this.#writtenBytes);

  readonly #openInBackend = (): BackendSnapshot => {
    const snapshot = this.#backend.openSnapshot();
    return snapshot.isWhole ? snapshot : completed(snapshot, this.#checkpoint?.generation);
  };

  readonly #openApplied = (): BackendSnapshot => {
    const isSaved = this.beforeFreeze(Infinity);
    assert(isSaved, 'an unlimited save completes');
    const durable = this.#backend.openSnapshot();
    const frozen = this.#checkpoint === null ? durable : completed(durable, this.#checkpoint.generation);
    return { ...completed(frozen, this.#active.copy()), position: this.#position };
  };

  /** Reads a value that a backend scan skipped. */
  #unread(key: StateKey): Uint8Array {
    const value = this.#backend.get(key);
    assert(value !== undefined, 'a key returned by a scan exists');
    return value;
  }

  #layers(start: StateKey, end: StateKey, reverse: boolean): Layer<Uint8Array>[] {
    const layers: Layer<Uint8Array>[] = [this.#active.range(start, end, reverse)];
    if (this.#checkpoint !== null) layers.push(this.#checkpoint.generation.range(start, end, reverse));
    layers.push(this.#backend.range({ start, end, reverse }));
    return layers;
  }

  #existsBelow(key: StateKey): boolean {
    const frozen: Layered | undefined = this.#checkpoint?.generation.get(key, hashKey(key));
    return frozen === undefined ? this.#backend.has(key) : frozen !== null;
  }

  #mayExistBelow(key: StateKey): boolean {
    return this.#checkpoint?.generation.get(key, hashKey(key)) !== null;
  }

  #encoded(entry: Entry): void {
    this.#cache.put(keyOf(entry), entry.hash, valueOf(entry));
  }

  #mayFreeze(): boolean {
    return this.#checkpoint === null && !this.#failed && this.#closing === null;
  }

  /** Schedules a checkpoint for when the store goes idle or `waitMs` has passed. */
  #checkpointInTime(waitMs = this.#checkpointShare * this.#checkpointIntervalMs): void {
    if (this.#checkpointTimer !== null || waitMs === Infinity) return;
    const stepMs = Math.min(waitMs, QUIET_MS);
    const writes = this.#writes;
    this.#checkpointTimer = this.#clock.setTimer(stepMs, () => {
      this.#checkpointTimer = null;
      if (writes === this.#writes && this.#checkpoint === null) this.checkpoint();
      else if (stepMs === waitMs) this.#freezeSoon();
      else this.#checkpointInTime(waitMs - stepMs);
    });
  }

  #freezeWhenFull(): void {
    const { bytes, entries } = this.#active;
    const share = Math.max(bytes / this.#checkpointBytes, entries.size / CHECKPOINT_ENTRIES);
    if (share >= this.#checkpointShare) this.#freezeSoon();
  }

  #freezeSoon(): void {
    if (this.#isFreezing) return;
    this.#isFreezing = true;
    this.#continueFreezing(0);
  }

  /** `written` is the cost of the writes since the previous chunk was saved. */
  #continueFreezing(written: number): void {
    this.#isFreezing = this.#mayFreeze();
    if (!this.#isFreezing) return;
    const chunk = Math.min(SAVE_BYTES, SAVE_SHARE * this.#checkpointBytes);
    if (this.beforeFreeze(Math.max(chunk, SAVED_PER_WRITTEN * written))) return this.#freeze();
    const before = this.#writtenCost();
    this.#freezeTimer = this.#clock.setTimer(SAVE_PAUSE_MS, () =>
      this.#continueFreezing(this.#writtenCost() - before),
    );
  }

  #endFreezing(): void {
    this.#isFreezing = false;
    this.#freezeTimer?.cancel();
  }

  #freeze(): void {
    this.#endFreezing();
    this.#backend.files?.noteFreeze();
    const checkpoint = this.#checkpointOf(this.#active);
    this.#active = new Generation(this.#active);
    this.#frozenPosition = this.#position;
    this.#checkpointShare = drawCheckpointShare(this.#prng);
    this.#checkpoint = checkpoint;
    this.#waiters.freeze();
    checkpoint.setLogDurable(this.#logDurableIndex);
  }

  /** Creates the checkpoint for a generation that ends at the current position. */
  #checkpointOf(generation: Generation): Checkpoint {
    const becomesCache = !this.#isBulk && this.#cache.takesWhole(generation);
    const checkpoint = new Checkpoint({
      backend: this.#backend,
      clock: this.#clock,
      generation,
      commitDurations: this.commitDurations,
      writtenCost: this.#writtenCost,
      position: this.#position,
      onEntry: becomesCache || this.#isBulk ? () => undefined : (entry) => this.#encoded(entry),
      onCheckpoint: () => {
        if (becomesCache) this.#cache.takeWhole(generation);
        this.#checkpointed(checkpoint);
      },
      onFull: (error) => {
        this.#checkpointError = error;
        this.checkpointFailures++;
        if (this.#closing !== null) return this.#closeBackend();
        // The log and the files that this checkpoint replaces can make space for the rest of it.
        if (this.#backend.isInterrupted === true) this.#becameDurable();
      },
      beforeRetry: () => this.#abandonIfOutdated(checkpoint),
      onFatal: (error) => this.fail(error),
    });
    return checkpoint;
  }

  /** Replaces a checkpoint that does not fit with one of the current state, from which data may have been removed since. */
  #abandonIfOutdated(checkpoint: Checkpoint): void {
    if (!isDiskFull(this.#checkpointError) || this.#backend.isInterrupted === true) return;
    if (this.#position.index === this.#frozenPosition.index && !this.#waiters.wantsCheckpoint) return;
    checkpoint.cancel();
    this.#checkpoint = null;
    this.#frozenPosition = this.#durable;
    // Copying the larger generation would block the event loop at every attempt, so it is reused unless a snapshot may read it.
    const merged = this.#snapshots.count === 0 ? checkpoint.generation : checkpoint.generation.copy();
    merged.putAll(this.#active);
    this.#active = merged;
    // The cache has values of the checkpoint that the backend never received.
    this.#cache = new ReadCache(this.#cacheBytes);
    this.#freezeSoon();
  }

  #becameDurable(): void {
    this.#durable = this.#frozenPosition;
    this.#scanDelay.durable(this.#durable.index);
    this.#waiters.durable();
    this.onCheckpoint();
  }

  #checkpointed(checkpoint: Checkpoint): void {
    assert(this.#checkpoint === checkpoint, 'one checkpoint at a time');
    this.#checkpoint = null;
    this.#checkpointError = null;
    this.checkpointFailures = 0;
    this.#cache.clearAbove(CACHED_PER_STORED * this.entryBytesOnDisk + CACHED_BYTES_MIN);
    this.#becameDurable();
    if (this.#closing !== null) return this.#continueClosing();
    if (this.#waiters.wantsCheckpoint) this.#freezeSoon();
    else if (this.#scanDelay.wantsCheckpoint) this.checkpoint();
    else this.#freezeWhenFull();
    if (!this.#active.isEmpty) this.#checkpointInTime();
  }

  /** Reports a fatal error once. After that, the store writes nothing and waits for nothing. */
  fail(error: Error): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#backend.prefetcher?.stop();
    this.#checkpoint?.cancel();
    this.#waiters.cancel();
    this.onFatal(error);
    if (this.#closing !== null) this.#closeBackend();
  }

  /** Replaces the whole state, including the overlay, with an installed snapshot. */
  #switchTo(install: BackendInstall, position: Position): void {
    this.#checkpoint?.cancel();
    this.#checkpoint = null;
    this.#waiters.cancel();
    this.#endFreezing();
    this.#checkpointError = null;
    this.checkpointFailures = 0;
    this.#snapshots.closeAll();
    try {
      install.commit();
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)));
      throw error;
    }
    this.#writes++;
    this.#active = new Generation();
    this.#cache = new ReadCache(this.#cacheBytes);
    this.#gaps.clear();
    this.#position = position;
    this.#durable = position;
    this.#scanDelay.durable(position.index);
    this.#frozenPosition = position;
    // The old log's durable index no longer applies: the new log starts empty after the snapshot.
    this.#logDurableIndex = position.index;
  }

  #continueClosing(): void {
    if (this.#savesAtClose && this.#checkpoint === null && !this.#failed) {
      this.#savesAtClose = false;
      try {
        if (this.beforeFreeze(Infinity)) this.#freeze();
      } catch (error) {
        if (!isDamage(error)) throw error;
        this.fail(error);
      }
    }
    this.#checkpoint?.finish();
    if (this.#checkpoint?.isInFlight !== true) this.#closeBackend();
  }

  #closeBackend(): void {
    assert(this.#closing !== null, 'closing');
    if (this.#isBackendClosed) return;
    this.#isBackendClosed = true;
    this.#closeTimer?.cancel();
    this.#checkpoint?.cancel();
    this.#waiters.cancel();
    this.#backend.close(this.#closing);
  }
}

const NOTHING = new Uint8Array(0);

const drawCheckpointShare = (prng: Prng): number =>
  CHECKPOINT_SHARE_MIN + (1 - CHECKPOINT_SHARE_MIN) * prng.float();
