import { assert } from '../base/assert.ts';
import type { Clock, Timer } from '../base/clock.ts';
import type { Prng } from '../base/prng.ts';
import { UNREAD, type BackendInstall, type BackendSnapshot, type StoreBackend } from './backend.ts';
import { EntryFiles, type StateFiles } from '../base/state-files.ts';
import { Checkpoint, checkpointCost } from './checkpoint.ts';
import { Gaps } from './gaps.ts';
import { keyOf, valueOf, type Entry, type Layered } from './byte-map.ts';
import { Generation } from './generation.ts';
import { hashKey } from '../base/key-hash.ts';
import { assertKey } from './keys.ts';
import { mergeLayers, withoutDeleted, type Layer } from '../base/merge-layers.ts';
import { ReadCache } from './read-cache.ts';
import { SnapshotInstall } from './snapshot-install.ts';
import { OpenSnapshots } from './snapshots.ts';
import type {
  HeldState,
  Position,
  RangeOptions,
  StateKey,
  Store,
  StoreInstall,
  StoreSnapshot,
} from './store.ts';
import { ScanDelay } from './scan-delay.ts';

const MIB = 1024 * 1024;
/**
 * Large and rare checkpoints write a key that changes often once for many changes, and a page once for many keys. What a restart replays
 * is bounded by the length of the log, too (`replica/log-compaction.ts`): under full load, that comes first.
 */
const CHECKPOINT_BYTES = 52 * MIB;
const CHECKPOINT_INTERVAL_MS = 60_000;
/**
 * State that is kept in memory is put here in pieces of this size, or of this share of a checkpoint, with a rest after
 * each; in larger ones where more than half as much is written meanwhile, so that it comes to an end.
 */
const SAVE_BYTES = MIB / 4;
const SAVE_SHARE = 1 / 8;
const SAVE_REST_MS = 1;
const SAVED_PER_WRITTEN = 2;
/**
 * So many entries in memory are put in order, and walked over where they are deletions, within some milliseconds. With half a million
 * it takes a second, in which a leader would lose its place.
 */
const WALKED_AT_ONCE_MAX = 10_000;
/** Longer than a sender waits for a follower that does not answer. */
const SNAPSHOT_IDLE_MS_MAX = 60_000;
/** Nothing applied for so long: a checkpoint disturbs few now, and a restart finds little to replay. */
const QUIET_MS = 1_000;

/**
 * A checkpoint comes when this share at least of the bytes or of the time for it is there: at another one each time, and on
 * every server. Servers that apply the same writes would otherwise all checkpoint at the same moment, and none of them be quick
 * then; so a majority is.
 */
const CHECKPOINT_SHARE_MIN = 0.6;

export interface StoreOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /**
   * Bytes in memory past which what was applied is frozen and written to disk, at the latest; the overlay holds about twice that
   * while a checkpoint runs.
   */
  readonly checkpointBytes?: number;
  /**
   * How long applied writes wait for a checkpoint at most, milliseconds; in quiet times they do not wait. Infinity: until
   * `checkpoint` is called, for a state that is kept in memory and written anew each time.
   */
  readonly checkpointIntervalMs?: number;
  /** Bytes of what was written to disk or read that are kept in memory; by default as many as `checkpointBytes`. */
  readonly cacheBytes?: number;
  /** How long a snapshot is held of which nothing is read. */
  readonly snapshotIdleMsMax?: number;
}

/**
 * State under a write overlay. Writes go into the active generation, in memory; when that is large enough it is
 * frozen, and a checkpoint writes it to disk while a new one takes the writes. A read looks in the active generation,
 * in the frozen one, in the cache of what the backend holds, then there.
 *
 * Values are copied on their way in. Those that `get` and `range` give out may be views of what the overlay holds: they
 * are not to be written to, and stay valid for as long as somebody keeps them (and keep a chunk of memory with them), unless they
 * were asked for as `isToGo`.
 */
export class OverlayStore implements Store {
  beforeFreeze: (bytesMax: number) => boolean = () => true;
  onCheckpoint: () => void = () => undefined;
  onGet: () => void = () => undefined;
  onFatal: (error: Error) => void = (error) => {
    throw error;
  };

  readonly #backend: StoreBackend;
  readonly #clock: Clock;
  readonly #checkpointBytes: number;
  readonly #checkpointIntervalMs: number;
  readonly #snapshots: OpenSnapshots;
  readonly #gaps = new Gaps();
  readonly #entryFiles = new EntryFiles(this);
  #position: Position;
  #durable: Position;
  /** The position up to which everything is frozen or on disk. */
  #frozenPosition: Position;
  #active = new Generation();
  #checkpoint: Checkpoint | null = null;
  /** State that is kept in memory is being put here, so that the generation can be frozen. */
  #isFreezing = false;
  #freezeTimer: Timer | null = null;
  /**
   * What a checkpoint brings to the backend is here before it is there: until then the checkpoint's generation hides it. So the
   * cache never has an older value than the backend.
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
  /** Counts the writes: a walk must not see any. */
  #writes = 0;
  /** Of the keys and values of all writes. */
  #writtenBytes = 0;
  #closing: ((error: Error | null) => void) | null = null;
  #isBackendClosed = false;

  constructor(backend: StoreBackend, options: StoreOptions) {
    this.#backend = backend;
    this.#clock = options.clock;
    this.#prng = options.prng;
    this.#scanDelay = new ScanDelay(options.clock);
    this.#checkpointShare = drawCheckpointShare(options.prng);
    this.#checkpointBytes = options.checkpointBytes ?? CHECKPOINT_BYTES;
    this.#checkpointIntervalMs = options.checkpointIntervalMs ?? CHECKPOINT_INTERVAL_MS;
    this.#snapshots = new OpenSnapshots(options.clock, options.snapshotIdleMsMax ?? SNAPSHOT_IDLE_MS_MAX);
    this.#cacheBytes = options.cacheBytes ?? this.#checkpointBytes;
    this.#cache = new ReadCache(this.#cacheBytes);
    this.#position = backend.position;
    this.#durable = backend.position;
    this.#frozenPosition = backend.position;
    backend.onFatal = (error) => this.#fail(error);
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

  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  get files(): StateFiles {
    return this.#backend.files ?? this.#entryFiles;
  }

  get bytesOnDisk(): number {
    return this.#backend.bytesOnDisk;
  }

  get checkpointError(): Error | null {
    return this.#checkpointError;
  }

  get(key: StateKey, isToGo = false): Uint8Array | undefined {
    this.onGet();
    const hash = hashKey(key);
    const active = this.#active.get(key, hash, isToGo);
    if (active !== undefined) return active ?? undefined;
    const frozen = this.#checkpoint?.generation.get(key, hash);
    if (frozen !== undefined) return frozen ?? undefined;
    const cached = this.#cache.get(key, hash);
    if (cached !== undefined) return cached ?? undefined;
    const value = this.#backend.get(key);
    if (value !== undefined && !isToGo) this.#cache.put(key, hash, value);
    return value;
  }

  put(key: StateKey, value: Uint8Array): void {
    assertKey(key);
    this.#writes++;
    this.#writtenBytes += key.length + value.length;
    this.#active.put(key, value, hashKey(key));
    if (!this.#gaps.isEmpty) this.#gaps.put(key);
  }

  delete(key: StateKey): void {
    assertKey(key);
    const hash = hashKey(key);
    const active = this.#active.get(key, hash);
    if (active === null) return;
    this.#writes++;
    this.#writtenBytes += key.length;
    // A key that came and went within one generation leaves no trace on disk; to know costs a look there.
    const hidden = active === undefined ? this.#mayLieBelow(key) : this.#liesBelow(key);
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
    for (const [key, found] of this.#gaps.walk(start, end, reverse, layers)) {
      if (found === null && !withDeleted) continue;
      const value = found === UNREAD && !isHidden(key) ? this.#unread(key) : found;
      yield [key, value ?? NOTHING];
      assert(this.#writes === writes, 'nothing is written while a range is being walked');
      if (++count >= limit) return undefined;
    }
    return undefined;
  }

  prepareWalk(namespace: StateKey): void {
    const frozen = this.#checkpoint?.generation.countOf(namespace) ?? 0;
    if (this.#active.countOf(namespace) + frozen <= WALKED_AT_ONCE_MAX) return;
    this.#active.keepInOrder(namespace);
    // With the entry that is being applied.
    this.#scanDelay.begin(this.#position.index + 1);
    this.#clock.defer(() => this.checkpoint());
  }

  get isPrepared(): boolean {
    // A full disk takes no checkpoint, and what is walked over may be what is to make room.
    return this.#scanDelay.isOver || this.#checkpointError !== null;
  }

  advance(position: Position): void {
    assert(position.index >= this.#position.index, `position ${position.index} does not go back`);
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
    if (this.#active.isEmpty && this.#position.index === this.#frozenPosition.index) return;
    this.#freezeSoon();
  }

  openSnapshot(): StoreSnapshot {
    return this.#snapshots.open(this.#openInBackend);
  }

  holdState(): HeldState {
    return this.#snapshots.hold(this.#openInBackend, () => this.bytesOnDisk);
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

  close(done: (error: Error | null) => void): void {
    assert(this.#closing === null, 'closed once');
    if (this.#isFreezing && this.#mayFreeze() && this.beforeFreeze(Infinity)) this.#freeze();
    this.#endFreezing();
    this.#checkpoint?.finish();
    this.#closing = done;
    this.#checkpointTimer?.cancel();
    this.#install?.abort();
    this.#snapshots.closeAll();
    if (this.#checkpoint?.isInFlight !== true) this.#closeBackend();
  }

  /** What all writes cost a checkpoint. */
  readonly #writtenCost = (): number => checkpointCost(this.#writes, this.#writtenBytes);

  readonly #openInBackend = (): BackendSnapshot => {
    const snapshot = this.#backend.openSnapshot();
    return snapshot.isWhole ? snapshot : this.#completed(snapshot);
  };

  /** What a walk over the backend left out. */
  #unread(key: StateKey): Uint8Array {
    const value = this.#backend.get(key);
    assert(value !== undefined, 'a key that a walk came to is there');
    return value;
  }

  #layers(start: StateKey, end: StateKey, reverse: boolean): Layer<Uint8Array>[] {
    const layers: Layer<Uint8Array>[] = [this.#active.range(start, end, reverse)];
    if (this.#checkpoint !== null) layers.push(this.#checkpoint.generation.range(start, end, reverse));
    layers.push(this.#backend.range({ start, end, reverse }));
    return layers;
  }

  /** With the write under way, of which the backend has a part only. */
  #completed(snapshot: BackendSnapshot): BackendSnapshot {
    const generation = this.#checkpoint?.generation;
    assert(generation !== undefined, 'a write that is under way is kept until all of it is there');
    return {
      position: snapshot.position,
      isWhole: true,
      get(key) {
        const written = generation.get(key);
        return written === undefined ? snapshot.get(key) : (written ?? undefined);
      },
      range: (options) =>
        withoutDeleted(
          mergeLayers([generation.range(options.start, options.end, false), snapshot.range(options)], false),
        ),
      close: () => snapshot.close(),
    };
  }

  #liesBelow(key: StateKey): boolean {
    const frozen: Layered | undefined = this.#checkpoint?.generation.get(key, hashKey(key));
    return frozen === undefined ? this.#backend.has(key) : frozen !== null;
  }

  #mayLieBelow(key: StateKey): boolean {
    return this.#checkpoint?.generation.get(key, hashKey(key)) !== null;
  }

  #encoded(entry: Entry): void {
    this.#cache.put(keyOf(entry), entry.hash, valueOf(entry));
  }

  #mayFreeze(): boolean {
    return this.#checkpoint === null && !this.#failed && this.#closing === null;
  }

  /** What is applied now goes to the disk when nothing comes after it, or when it has waited for long. */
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
    if (this.#active.bytes >= this.#checkpointShare * this.#checkpointBytes) this.#freezeSoon();
  }

  #freezeSoon(): void {
    if (this.#isFreezing) return;
    this.#isFreezing = true;
    this.#goOnFreezing(0);
  }

  /** So much was written since the last piece was saved. */
  #goOnFreezing(written: number): void {
    this.#isFreezing = this.#mayFreeze();
    if (!this.#isFreezing) return;
    const piece = Math.min(SAVE_BYTES, SAVE_SHARE * this.#checkpointBytes);
    if (this.beforeFreeze(Math.max(piece, SAVED_PER_WRITTEN * written))) return this.#freeze();
    const before = this.#writtenCost();
    this.#freezeTimer = this.#clock.setTimer(SAVE_REST_MS, () =>
      this.#goOnFreezing(this.#writtenCost() - before),
    );
  }

  #endFreezing(): void {
    this.#isFreezing = false;
    this.#freezeTimer?.cancel();
  }

  #freeze(): void {
    this.#endFreezing();
    const checkpoint = this.#checkpointOf(this.#active);
    this.#active = new Generation(this.#active);
    this.#frozenPosition = this.#position;
    this.#checkpointShare = drawCheckpointShare(this.#prng);
    this.#checkpoint = checkpoint;
    checkpoint.setLogDurable(this.#logDurableIndex);
  }

  /** Of a generation that ends at the current position. */
  #checkpointOf(generation: Generation): Checkpoint {
    const becomesCache = this.#cache.takesWhole(generation);
    const checkpoint = new Checkpoint({
      backend: this.#backend,
      clock: this.#clock,
      generation,
      writtenCost: this.#writtenCost,
      position: this.#position,
      onEntry: becomesCache ? () => undefined : (entry) => this.#encoded(entry),
      onCheckpoint: () => {
        if (becomesCache) this.#cache.takeWhole(generation);
        this.#checkpointed(checkpoint);
      },
      onFull: (error) => {
        this.#checkpointError = error;
        if (this.#closing !== null) this.#closeBackend();
      },
      onFatal: (error) => this.#fail(error),
    });
    return checkpoint;
  }

  #checkpointed(checkpoint: Checkpoint): void {
    assert(this.#checkpoint === checkpoint, 'one checkpoint at a time');
    this.#checkpoint = null;
    this.#checkpointError = null;
    this.#durable = this.#frozenPosition;
    this.#scanDelay.durable(this.#durable.index);
    this.onCheckpoint();
    if (this.#closing !== null) {
      this.#closeBackend();
      return;
    }
    if (this.#scanDelay.wantsCheckpoint) this.checkpoint();
    else this.#freezeWhenFull();
    if (!this.#active.isEmpty) this.#checkpointInTime();
  }

  /** Reported once. Nothing is written any more, and nothing is waited for. */
  #fail(error: Error): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#checkpoint?.cancel();
    this.onFatal(error);
    if (this.#closing !== null) this.#closeBackend();
  }

  /** A snapshot takes the place of everything, of what is in memory, too. */
  #switchTo(install: BackendInstall, position: Position): void {
    this.#checkpoint?.cancel();
    this.#checkpoint = null;
    this.#endFreezing();
    this.#checkpointError = null;
    this.#snapshots.closeAll();
    try {
      install.commit();
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(String(error)));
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
    // What the log held durably was another one: the new one begins behind the snapshot, and holds nothing yet.
    this.#logDurableIndex = position.index;
  }

  #closeBackend(): void {
    assert(this.#closing !== null, 'closing');
    if (this.#isBackendClosed) return;
    this.#isBackendClosed = true;
    this.#checkpoint?.cancel();
    this.#backend.close(this.#closing);
  }
}

const NOTHING = new Uint8Array(0);

const drawCheckpointShare = (prng: Prng): number =>
  CHECKPOINT_SHARE_MIN + (1 - CHECKPOINT_SHARE_MIN) * prng.float();
