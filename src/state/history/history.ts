import { DEFAULT_DATABASES } from '../../api/redis/request.ts';
import type { ChosenSettings } from '../../api/settings.ts';
import type { Layer } from '../../base/merge-layers.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import { entryType, type EntryType, takesVersion } from '../format/entry-log.ts';
import { HistoryCache } from './cache.ts';
import { HistoryLog, type LogSizes, type StartState } from './history-log.ts';
import { cursorAt, GAP, mergeLogs, type ScanCursor } from './merged-scan.ts';
import type { Moment } from './moment.ts';
import type { HistoryEntry, KeyEntry } from './segment.ts';
import { LastingChanges } from './lasting-changes.ts';
import { QuietRanges } from './quiet-ranges.ts';
import { type HistoryScope, isInRedisShare, type Share } from '../format/history-shares.ts';

/** How much history to keep. The leader's limits apply to all servers. */
export interface HistoryLimits {
  /** The maximum size on disk. */
  readonly bytesMax: number;
  /** True if `bytesMax` is a default, which a small disk lowers. */
  readonly fitsDisk?: boolean;
  /** Records replaced longer ago than this, in log time, are compacted soon after. */
  readonly msMax: number;
  /** True if neither limit has been set, so that they do not apply to caches. */
  readonly isDefault?: boolean;
}

/** The versions to compact to: for all keys, and for Redis keys only. */
export interface Compaction {
  readonly oldest?: number;
  readonly oldestRedis?: number;
}

interface HistoryHost {
  readonly storage: ValueStorage;
  readonly hash: StateHash;
}

/** The part of a disk that the history takes at most, unless its size is configured. */
const DISK_SHARE = 1 / 8;
/** The size limit is split into this many segments, which are dropped one at a time. */
const SEGMENTS = 16;
const SEGMENT_BYTES_MAX = 32 * 1024 * 1024;
/** Compaction by age runs at most this many times per `msMax`. */
const COMPACTIONS_PER_RETENTION = 8;
/** The part of the size limit that each log may keep only for watches. */
const WATCHED_SHARE = 1 / 4;

/** While disk space is short, small segments let the history shrink to a few megabytes, or to this share of a tiny disk. */
const SMALL_SEGMENT_BYTES = 2 * 1024 * 1024;
const SMALL_SEGMENT_SHARE = 1 / 128;
/** Even then, open watches get this long to read a change. */
const KEPT_MS_MIN = 1_000;

/** The size of a log in which all changes are brief. It lets watches and long reads keep up. */
const BRIEF_BYTES_MAX = 16 * 1024 * 1024;

const EMPTY_STORE: StartState = { version: 0, goneThroughMs: 0, flushedThrough: 0 };

/**
 * An undo log of the store: an earlier state is the current one with all later changes undone.
 *
 * Every change appends an entry with the record that it replaced or removed, and old entries are dropped from
 * the front. A key's value at some moment is the one saved by its first entry after that moment, or its
 * current value if there is no such entry. A change therefore costs at most one copy, and entries are
 * never reordered.
 *
 * The entries of Redis keys have a log of their own. At the size limit, the larger log gives way, so a busy queue cannot take the
 * half that other keys are entitled to. The main log has the flushes and leases that both need, so Redis keys never reach back further.
 *
 * A change is brief if its key is in a cache or has no history. A log that has only such changes is kept short.
 *
 * Servers at the same log index have the same versions, but each splits the entries into files independently.
 */
export class History {
  readonly main: HistoryLog;
  readonly redis: HistoryLog;
  readonly quiet: QuietRanges;
  readonly #cache = new HistoryCache();
  readonly #configured: HistoryLimits;
  #limits: HistoryLimits;
  readonly #watchedBytes: number;
  #usableBytes = Infinity;
  #hasSmallFiles = false;
  /** True if this server, as the leader, compacts all that it can to free disk space. */
  #isShrinking = false;
  /** The history of Redis keys before this version has been compacted. */
  readonly #redisCompaction: MetadataEntry<number>;
  /** Caches the log time of the first change that is kept after `version`, which determines the next compaction by age. */
  #first = { version: -1, redisStart: 0, stampMs: 0 };
  readonly #lasting: LastingChanges;
  /** Whether every change of a share is brief by the current quotas, including the changes from before them. */
  hasOnlyBriefKeys: (share: Share) => boolean = () => false;
  /** Returns `RedisState.reservedDatabases`. It never decreases, so a key moves only from the main log to that of Redis keys. */
  reservedDatabases = (): number => DEFAULT_DATABASES;
  /** While this is set, changes are not recorded. If there were any, `begin` must follow. */
  isPaused = false;
  /** Incremented whenever the history is replaced, which invalidates all earlier moments. */
  epoch = 0;
  /** The version of the last change. */
  version = 0;
  /** The timestamp of the command being applied. */
  stampMs = 0;
  /** The current value of `KeySpace.goneThroughMs`. */
  goneThroughMs = 0;
  /** The last version of the latest transaction with several changes. */
  transaction = 0;

  /** Up to `watchedBytes` of the most recent changes are kept for watches, even after a compaction. */
  constructor({ storage, hash }: HistoryHost, limits: HistoryLimits, watchedBytes: number) {
    this.#limits = this.#configured = limits;
    this.#watchedBytes = watchedBytes;
    this.main = new HistoryLog(storage, this.#cache, 'main', this.#sizes);
    this.redis = new HistoryLog(storage, this.#cache, 'redis', this.#sizes);
    this.#redisCompaction = new MetadataEntry(storage, hash, 'redisCompaction');
    this.#lasting = new LastingChanges(storage);
    this.quiet = new QuietRanges(storage);
  }

  /** The history of all keys before this version has been compacted. The state hash covers this number. */
  get compactedTo(): number {
    return this.main.compactedTo;
  }

  set compactedTo(version: number) {
    this.main.compactedTo = version;
    this.redis.compactedTo = Math.max(version, this.#redisCompaction.value ?? 0);
  }

  /** The current moment, positioned at the end of the history. */
  get present(): Moment {
    const { version, stampMs, goneThroughMs, transaction } = this;
    const { position, flushedThrough } = this.main.now;
    const redisPosition = this.redis.now.position;
    return { position, redisPosition, version, stampMs, goneThroughMs, flushedThrough, transaction };
  }

  /** The memory of the cache, and of the indexes that are not in a file yet. */
  get memoryBytes(): number {
    return this.#cache.memoryBytes + this.main.memoryBytes + this.redis.memoryBytes;
  }

  get hasDefaultLimits(): boolean {
    return this.#limits.isDefault === true;
  }

  /** Whether a reader needs the log of Redis keys. */
  needsRedisLog(scope: HistoryScope): boolean {
    return scope === 'all' || (scope === 'numbered' && this.reservedDatabases() > DEFAULT_DATABASES);
  }

  /** The lowest version for which both the change and the resulting state can be read. */
  oldestVersion(scope: HistoryScope): number {
    return Math.max(
      (this.needsRedisLog(scope) ? this.redis : this.main).compactedTo,
      this.firstChange(scope),
    );
  }

  /** The version of the first change that watches can resume from. */
  firstChange(scope: HistoryScope): number {
    return Math.max(this.main.firstChange, this.needsRedisLog(scope) ? this.redis.firstChange : 0);
  }

  /** Changes before this version will soon be unavailable to watches if many more arrive. */
  get safeFrom(): number {
    return Math.max(this.main.safeFrom, this.redis.safeFrom);
  }

  /** Starts a new, empty history at this state. */
  begin(state: StartState): void {
    this.compactedTo = state.version + 1;
    this.quiet.restart(state.version);
    this.main.restart(state);
    if (this.redis.isOn) this.redis.restart(state);
    this.#continueAt(state);
  }

  /** Records an event on a storage key, with the value that the key had before. */
  append(name: EntryType, key: StateKey, before: Uint8Array | undefined, isBrief = false): void {
    if (this.isPaused) return;
    const type = entryType[name];
    const log = this.#isRedisKey(key) ? this.redis : this.main;
    if (!log.isOn) {
      // The main log has all earlier changes of Redis keys, so this one lacks none.
      log.restart(EMPTY_STORE);
      log.hide(this.version);
    }
    log.append(type, key, before, this);
    if (takesVersion(type)) this.version++;
    // A watch from any version of a transaction gets all its changes.
    const revision = Math.max(this.version, this.transaction);
    if (takesVersion(type) && log === this.main && key !== '')
      this.quiet.changed(key, revision, this.compactedTo);
    if (!isBrief && (takesVersion(type) || name === 'purge')) {
      // A flush or an announcement has no key, and can hide keys of both shares.
      if (log === this.main) this.#lasting.main = this.version;
      if (log === this.redis || key === '') this.#lasting.redis = this.version;
    }
    if (name === 'flush' || (name === 'announcement' && before !== undefined)) {
      for (const each of [this.main, this.redis]) each.hide(this.version);
      this.quiet.forgetBefore(revision + 1);
    }
  }

  /** With `hasSmallFiles`, this server keeps little that is compacted. With `isShrinking`, it compacts regardless of the limits if it leads. */
  conserveSpace(hasSmallFiles: boolean, isShrinking: boolean): void {
    this.#hasSmallFiles = hasSmallFiles;
    this.main.sizes = this.redis.sizes = this.#sizes;
    this.#isShrinking = isShrinking;
  }

  /** Replaces the configured limits with those that the cluster has set. */
  override({ historyBytesMax, historyMsMax }: ChosenSettings): void {
    const configured = this.#configured;
    const size = historyBytesMax === undefined ? configured : { bytesMax: historyBytesMax };
    const isDefault = configured.isDefault === true && (historyBytesMax ?? historyMsMax) === undefined;
    this.#limits = { ...size, msMax: historyMsMax ?? configured.msMax, isDefault };
    this.main.sizes = this.redis.sizes = this.#sizes;
  }

  /** See `SpaceUser.fitTo`. */
  fitTo(usableBytes: number): void {
    this.#usableBytes = usableBytes;
    this.main.sizes = this.redis.sizes = this.#sizes;
  }

  /** Removes all files, including those that are not compacted. Other servers keep theirs, which is safe because no command reads them. */
  dropAll(): void {
    this.main.dropAll();
    this.redis.dropAll();
  }

  /** Discards the history before this version. A version above `#cutMax` is ignored. */
  compact(version: number): void {
    if (version <= this.compactedTo || version > this.#cutMax) return;
    this.compactedTo = version;
    this.dropCompacted();
  }

  /** Like `compact`, for Redis keys only. */
  compactRedis(version: number): void {
    if (version <= this.redis.compactedTo || version > this.#cutMax) return;
    this.#redisCompaction.value = version;
    this.redis.compactedTo = version;
    this.redis.dropCompacted();
  }

  /** Removes the files of compacted segments, except those that hold the last `keptBytes` of each log, for watches. */
  dropCompacted(keptBytes?: number): void {
    this.main.dropCompacted(keptBytes);
    this.redis.dropCompacted(keptBytes);
  }

  /** The log time at which the limits next require a compaction, or null if they do not. */
  nextMs(): number | null {
    if (this.#sizeCut !== null) return 0;
    const shrunk = this.#shrunk;
    if (shrunk !== null) return shrunk.firstSegmentEndMs + KEPT_MS_MIN;
    const version = this.oldestVersion('main');
    if (this.#limits.msMax === Infinity || version >= this.version) return null;
    const redisStart = this.redis.start;
    if (this.#first.version !== version || this.#first.redisStart !== redisStart)
      this.#first = { version, redisStart, stampMs: this.#nextStampMs(version) };
    return this.#first.stampMs + this.#limits.msMax * (1 + 1 / COMPACTIONS_PER_RETENTION);
  }

  /** Returns the compaction that is due at log time `nowMs`. It is empty if none is. */
  dueCompaction(nowMs: number): Compaction {
    const next = this.nextMs();
    if (next === null || next > nowMs) return {};
    const log = this.#sizeCut === null ? this.#shrunk : this.#larger;
    const bySize = log?.nextCut ?? 0;
    const byTime = this.#limits.msMax === Infinity ? 0 : (this.versionAt(nowMs - this.#limits.msMax) ?? 0);
    if (log !== this.redis) return { oldest: Math.max(bySize, byTime) };
    return { ...(byTime !== 0 && { oldest: byTime }), oldestRedis: bySize };
  }

  /**
   * Returns the moment right after the change with this version, which must be at least the version before the oldest change of the
   * main log. If the log of Redis keys starts later, the moment is valid only for other keys.
   */
  after(version: number): Moment {
    const { redis } = this;
    const main = this.main.after(version);
    const other = redis.isOn && version >= redis.firstChange ? redis.after(version) : null;
    const latest = other !== null && other.version > main.version ? other : main;
    const { stampMs, goneThroughMs, transaction } = latest;
    const { position, flushedThrough } = main;
    const redisPosition = other?.position ?? redis.start;
    return { position, redisPosition, version, stampMs, goneThroughMs, flushedThrough, transaction };
  }

  /** The first and last version of the transaction that made this change; `first` is null if it is no longer kept. */
  transactionOf(version: number): { readonly first: number | null; readonly last: number } {
    const last = this.after(version).transaction;
    if (last < version) return { first: version, last: version };
    if (this.main.first.transaction === last) return { first: null, last };
    let low = this.main.firstChange;
    let high = version;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.after(middle).transaction === last) high = middle;
      else low = middle + 1;
    }
    return { first: high, last };
  }

  /** Whether this change can be read with the previous record. Compaction does not split a transaction. */
  hasPrevious(version: number, scope: HistoryScope): boolean {
    const oldest = this.oldestVersion(scope);
    if (version >= oldest) return true;
    return version >= this.firstChange(scope) && this.after(version).transaction >= oldest;
  }

  /** Returns the log time of the change with this version, or null if it is unknown. */
  madeAtMs(version: number): number | null {
    if (version < this.oldestVersion('main') || version > this.version) return null;
    const { stampMs } = this.after(version);
    return stampMs === 0 ? null : stampMs;
  }

  /**
   * Returns the latest version at log time `stampMs`, or null if that time is older than the history. If it is older than the history
   * of Redis keys, the result is a version at which all other keys were the same.
   */
  versionAt(stampMs: number): number | null {
    const { main, redis } = this;
    const oldest = this.oldestVersion('main');
    const found = Math.max(main.versionAt(stampMs) ?? -1, redis.versionAt(stampMs) ?? -1);
    if (found >= oldest) return found;
    const isSameAtOldest =
      found >= 0 && this.firstChange('all') > oldest && main.after(oldest).stampMs <= stampMs;
    return isSameAtOldest ? oldest : null;
  }

  /** Returns the value of a storage key at a moment (empty if it was absent), or null if it has not changed since. */
  find(key: StateKey, { position, redisPosition = 0 }: Moment): Uint8Array | null {
    return (
      this.main.find(key, position) ?? (this.#isRedisKey(key) ? this.redis.find(key, redisPosition) : null)
    );
  }

  /** The entries of a storage key up to a moment, newest first. */
  *entriesOf(key: StateKey, { position, redisPosition = 0 }: Moment): Generator<KeyEntry, undefined> {
    if (this.#isRedisKey(key)) yield* this.redis.entriesOf(key, redisPosition);
    yield* this.main.entriesOf(key, position);
    return undefined;
  }

  /** Returns the keys in a range that were removed after a moment, as layers to be merged. */
  removed(
    start: StateKey,
    end: StateKey,
    reverse: boolean,
    moment: Moment,
    scope: HistoryScope,
  ): Layer<Uint8Array>[] {
    const layers = this.main.removed(start, end, reverse, moment.position);
    return this.needsRedisLog(scope)
      ? [...layers, ...this.redis.removed(start, end, reverse, moment.redisPosition ?? 0)]
      : layers;
  }

  /** Yields the entries after the cursor's version in order, and advances the cursor past each before yielding it. See `mergeLogs`. */
  scan(cursor: ScanCursor): Iterable<HistoryEntry> {
    return mergeLogs(this.redis.isOn ? [this.main, this.redis] : [this.main], cursor, this.version);
  }

  /** Returns the entry of the change with this version, or `GAP` if that is a compacted change of a Redis key. */
  changeAt(version: number): HistoryEntry {
    for (const entry of this.scan(cursorAt(version - 1))) if (takesVersion(entry.type)) return entry;
    return GAP;
  }

  /** Writes the buffered entries and the history's metadata to the storage. */
  save(): void {
    this.main.save();
    this.redis.save();
    this.#lasting.save();
    this.quiet.save();
  }

  /** Loads the history that was saved with this state. See `HistoryLog.load`. */
  load(state: StartState, compactedTo: number): void {
    this.#redisCompaction.load();
    this.#lasting.load(state.version);
    this.quiet.load(state.version);
    this.compactedTo = compactedTo;
    this.main.load(state);
    this.redis.load(state);
    this.#continueAt(state);
  }

  #isRedisKey(key: StateKey): boolean {
    return isInRedisShare(key, this.reservedDatabases());
  }

  #continueAt({ version, goneThroughMs }: StartState): void {
    this.epoch++;
    this.version = version;
    this.goneThroughMs = goneThroughMs;
    this.transaction = Math.max(this.main.now.transaction, this.redis.isOn ? this.redis.now.transaction : 0);
  }

  /** The size limit on this server's disk. */
  get bytesMax(): number {
    const { bytesMax, fitsDisk = false } = this.#limits;
    return fitsDisk ? Math.min(bytesMax, DISK_SHARE * this.#usableBytes) : bytesMax;
  }

  get #sizes(): LogSizes {
    const segmentBytes = Math.min(SEGMENT_BYTES_MAX, this.bytesMax / SEGMENTS);
    const watchedBytes = Math.min(this.#watchedBytes, WATCHED_SHARE * this.bytesMax);
    if (!this.#hasSmallFiles) return { segmentBytes, watchedBytes };
    const small = Math.min(segmentBytes, SMALL_SEGMENT_BYTES, SMALL_SEGMENT_SHARE * this.#usableBytes);
    return { segmentBytes: small, watchedBytes: Math.min(watchedBytes, small / 2) };
  }

  /** The log time of the first change after a version that is still kept. */
  #nextStampMs(version: number): number {
    const cursor = cursorAt(version);
    for (const entry of this.scan(cursor)) if (takesVersion(entry.type) && entry !== GAP) break;
    return cursor.stampMs;
  }

  /** The last change can be compacted too, because it may hold all the space while no other write is accepted. */
  get #cutMax(): number {
    return this.version + 1;
  }

  /** The log that drops its oldest segment next although the limits allow more, if any. */
  get #shrunk(): HistoryLog | null {
    if (!this.#isShrinking && this.#larger.bytes <= BRIEF_BYTES_MAX) return null;
    const logs = [this.#larger, this.main, this.redis];
    const canShrink = (log: HistoryLog): boolean => (log.nextCut ?? Infinity) <= this.#cutMax;
    return logs.find((log) => (this.#isShrinking || this.#isTooLong(log)) && canShrink(log)) ?? null;
  }

  /** Compacting the main log also compacts that of Redis keys. */
  #isTooLong(log: HistoryLog): boolean {
    if (log.bytes <= BRIEF_BYTES_MAX) return false;
    return this.#isBrief('redis') && (log === this.redis || this.#isBrief('main'));
  }

  #isBrief(share: Share): boolean {
    const log = this[share];
    return !log.isOn || this.#lasting[share] < log.oldestVersion || this.hasOnlyBriefKeys(share);
  }

  get #larger(): HistoryLog {
    return this.redis.bytes > this.main.bytes ? this.redis : this.main;
  }

  /** If the history is near its size limit, the version to which the larger log must be compacted. */
  get #sizeCut(): number | null {
    if (this.main.bytes + this.redis.bytes <= this.bytesMax - this.main.sizes.segmentBytes) return null;
    const version = this.#larger.nextCut;
    // The pages of a deleted collection take no versions, so the last change alone can exceed the limit.
    const last = this.#larger === this.redis ? this.#cutMax : this.version;
    return version !== null && version <= last ? version : null;
  }
}
