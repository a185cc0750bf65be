import { assert } from '../../../base/assert.ts';
import type { Prng } from '../../../base/prng.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { DiskSpace } from './disk-space.ts';
import type { ReplicaOptions } from '../options.ts';
import type { SnapshotTraffic } from '../snapshots/snapshot-traffic.ts';
import type { SlowestFollower } from './slowest-follower.ts';
import { READER_RESERVE_SHARE } from './space-levels.ts';
import type { SpaceReserve } from './space-reserve.ts';

/** The part of a replication core that log compaction uses. */
export type LogNode = Pick<CoreNode, 'id' | 'firstIndex' | 'evict' | 'termAt' | 'compact' | 'progress'>;

interface CompactionParts {
  readonly node: LogNode;
  readonly store: Store;
  readonly machine: Pick<StateMachine, 'replayMs' | 'archived' | 'logBytesMax' | 'space'>;
  readonly wal: Wal;
  readonly snapshots: Pick<SnapshotTraffic, 'sentTo'>;
  readonly slowest: Pick<SlowestFollower, 'keptAfter'>;
  readonly space: Pick<DiskSpace, 'refusal'>;
  readonly reserve: () => Pick<SpaceReserve, 'isConserving' | 'spareBytes' | 'usableBytes' | 'reserveBytes'>;
  readonly prng: Prng;
  readonly options: ReplicaOptions;
}

/** The applied entries that stay in memory, as a share of `logBytesMax` and at most. Older ones are read from the disk. */
const CACHED_SHARE = 1 / 8;
const CACHED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The log that is kept for a follower grows by this much per byte of its snapshot. A link that is faster than the writes carries
 * more snapshot than log in the same time. The rest allows for small entries, which count for more than their size on the link.
 */
const KEPT_PER_SNAPSHOT_BYTE = 4;

/** The part of a disk that the default of `logBytesMax` takes at most. */
const DISK_SHARE = 1 / 8;
/** Unless a reader needs more, the default log of a cache takes this share of the state's size, and at least these bytes. */
const CACHE_STATE_SHARE = 1 / 4;
const CACHE_BYTES_MIN = 16 * 1024 * 1024;

/** The compaction threshold is a random share of `logBytesMax`, between this value and 1. */
const CUT_SHARE_MIN = 0.75;
/** The share of `logBytesMax` that compaction keeps, up to half of the threshold. */
const KEPT_SHARE = 0.125;
/**
 * An idle server, whose durable state is nearly up to date, frees space rather than keep a log that would
 * save little over a snapshot. Its threshold is a share of the state's size, capped at a share of
 * `logBytesMax`. The minimum keeps a few minutes of log for servers that restart.
 */
const IDLE_STATE_SHARE = 1 / 8;
const IDLE_CUT_SHARE = 0.25;
const IDLE_CUT_BYTES_MIN = 4 * 1024 * 1024;
/**
 * A lightly loaded server counts as idle if the entries after its last checkpoint take at most this share of
 * `logBytesMax`.
 */
const IDLE_SHARE_MAX = 1 / 256;

/** A reader lags if the entries that it needs take more than this share of `logBytesMax`. */
const LAGGING_SHARE = 1 / 32;

/** Scripts can do much work and change little. A restart should not have to repeat more of it than this. */
const REPLAY_MS_MAX = 5_000;

/**
 * Decides how much log is kept in memory and on disk (docs/adr/0065-catch-up-from-disk.md). Checkpoints the store when it has too
 * many dirty bytes or too much to replay.
 */
export class LogCompaction {
  readonly #parts: CompactionParts;
  /**
   * The compaction threshold as a share of `logBytesMax`, redrawn at random after each compaction. Otherwise
   * all servers would checkpoint at the same moment and be slow together; this way a majority stays fast.
   */
  #cutShare: number;
  /** The cached size of the state on disk and the durable index at which it was read. Only checkpoints change it. */
  #state = { index: -1, bytes: 0 };
  /** The log up to this index is damaged, is fatal to a follower or takes too much space, so it is compacted even if a follower needs it. */
  #discardedIndex = 0;

  constructor(parts: CompactionParts) {
    this.#parts = parts;
    this.#cutShare = drawCutShare(parts.prng);
  }

  /** The size of all entries since the last compaction. */
  get logBytes(): number {
    const { node, wal } = this.#parts;
    return wal.entries.bytesAfter(node.firstIndex - 1);
  }

  /** Whether a follower or a continuous backup is well behind, and depends on how long the log lasts. */
  get hasLaggingReader(): boolean {
    return this.#parts.wal.entries.bytesAfter(this.#neededAfter()) > LAGGING_SHARE * this.bytesMax;
  }

  /** Frees the memory of old entries, and of a long backlog of committed ones. They stay on disk. */
  evict(): void {
    const { node, machine, options } = this.#parts;
    const cachedBytes = Math.min(
      CACHED_SHARE * (machine.logBytesMax ?? options.logBytesMax),
      CACHED_BYTES_MAX,
    );
    node.evict(cachedBytes, options.dirtyBytesMax);
  }

  /** Checkpoints and compacts as needed. */
  run(): void {
    const { store, machine, wal, options } = this.#parts;
    // The store's own checkpoint threshold may be above the limit at which the replica stops applying entries.
    if (store.dirtyBytes > options.dirtyBytesMax || (machine.replayMs ?? 0) > REPLAY_MS_MAX)
      store.checkpoint();
    this.#compact(this.#discardedIndex);
    const { wantedCut } = wal;
    if (wantedCut !== null) {
      const cut = Math.min(wantedCut, this.#neededAfter(), this.#keptForHandover());
      // Under steady writes, the cut can stay ahead of every checkpoint, so the durable part does not wait for the rest.
      this.#compact(Math.min(cut, store.durablePosition.index));
      this.#compact(cut);
    }
    if (this.logBytes > Math.min(IDLE_CUT_BYTES_MIN, IDLE_CUT_SHARE * this.bytesMax)) this.#limitSize();
  }

  /** Compacts all that the durable state covers, except what a follower or a continuous backup needs. */
  trim(): void {
    this.#compact(Math.min(this.#parts.store.durablePosition.index, this.#neededAfter()));
  }

  /** Gives up the entries up to `index`, so that a follower that needs them gets a snapshot instead. */
  discardThrough(index: number): void {
    this.#discardedIndex = Math.max(this.#discardedIndex, index);
  }

  /** `logBytesMax`, or less if that is a default and the disk is small. */
  get bytesMax(): number {
    const { machine, options, reserve } = this.#parts;
    const diskBytes = options.logFitsDisk === true ? DISK_SHARE * reserve().usableBytes : Infinity;
    return machine.logBytesMax ?? Math.min(options.logBytesMax, diskBytes);
  }

  /** The size that the log keeps to while no reader is behind. A cache soon writes more log than a snapshot of it would take. */
  get #usualBytesMax(): number {
    const { machine, options } = this.#parts;
    const isDefault = options.logFitsDisk === true && machine.logBytesMax === undefined;
    if (!isDefault || machine.space?.hasCache !== true) return this.bytesMax;
    return Math.min(this.bytesMax, Math.max(CACHE_BYTES_MIN, CACHE_STATE_SHARE * this.#stateBytes));
  }

  /** Compacts to well below the limit, so that compactions and the checkpoints that they need are rare. */
  #limitSize(): void {
    const { node, store, wal, prng } = this.#parts;
    const bytesMax = this.#usualBytesMax;
    const durableIndex = store.durablePosition.index;
    const bytesAfterCheckpoint = wal.entries.bytesAfter(durableIndex);
    const isIdle = durableIndex === store.position.index || bytesAfterCheckpoint <= IDLE_SHARE_MAX * bytesMax;
    const cutAboveBytes = isIdle ? this.#idleCutAboveBytes : this.#cutShare * bytesMax;
    if (this.logBytes <= cutAboveBytes) return;
    if (bytesAfterCheckpoint > cutAboveBytes) store.checkpoint();
    const wanted = wal.entries.indexBefore(Math.min(KEPT_SHARE * bytesMax, cutAboveBytes / 2));
    const index = Math.min(wanted, durableIndex, this.#neededAfter(), this.#keptForHandover());
    if (index < node.firstIndex) return;
    this.#compact(index);
    this.#cutShare = drawCutShare(prng);
  }

  /**
   * Returns the lowest index from which a follower or a continuous backup will continue, or Infinity. One that lags by more than
   * its allowance does not count.
   */
  #neededAfter(): number {
    const { node, wal, machine, snapshots } = this.#parts;
    const bytesMax = this.bytesMax;
    const within = (index: number, allowedBytes: number, isCatchingUp = false): number =>
      index + 1 >= node.firstIndex &&
      wal.entries.bytesAfter(index) <= Math.min(allowedBytes, this.#affordableBytes(isCatchingUp))
        ? index
        : Infinity;
    let lowest = within(machine.archived?.index ?? -1, bytesMax);
    for (const { member, matchIndex, recentActive } of node.progress()) {
      if (member === node.id) continue;
      const sent = snapshots.sentTo(member);
      const allowedBytes =
        sent === undefined
          ? (recentActive ? 2 : 1) * bytesMax
          : 3 * bytesMax + KEPT_PER_SNAPSHOT_BYTE * sent.bytes;
      lowest = Math.min(
        lowest,
        within(Math.max(matchIndex, sent?.index ?? 0), allowedBytes, recentActive || sent !== undefined),
      );
    }
    return lowest;
  }

  /** The index after which this server needs the log if it becomes the leader, or Infinity. */
  #keptForHandover(): number {
    const { slowest, space, reserve } = this.#parts;
    const { spareBytes, reserveBytes } = reserve();
    if (spareBytes <= 0 || space.refusal !== '') return Infinity;
    const marginBytes = Math.min(READER_RESERVE_SHARE * reserveBytes, this.#usualBytesMax / 4);
    return slowest.keptAfter(marginBytes, Math.min(2 * this.bytesMax, spareBytes));
  }

  /**
   * How much log the disk can keep for a reader. Only a follower that is catching up is worth space that is short: a snapshot
   * might not fit on its disk, and it cannot discard its state once the quorum needs it.
   */
  #affordableBytes(isCatchingUp: boolean): number {
    const { isConserving, reserveBytes } = this.#parts.reserve();
    if (!isConserving) return Infinity;
    const shareBytes = READER_RESERVE_SHARE * reserveBytes;
    if (this.#parts.space.refusal !== '') return isCatchingUp ? shareBytes : 0;
    return isCatchingUp ? Infinity : shareBytes;
  }

  /** Compacts the log up to `index`, or starts the checkpoint that must come first. */
  #compact(index: number): void {
    const { node, store, wal } = this.#parts;
    if (index < node.firstIndex || store.position.index < index) return;
    if (store.durablePosition.index < index) return store.checkpoint();
    const term = node.termAt(index);
    assert(term !== undefined, 'the log contains the entry up to which it is compacted');
    node.compact(index);
    wal.compact(index, term);
  }

  get #idleCutAboveBytes(): number {
    return Math.min(
      Math.max(IDLE_STATE_SHARE * this.#stateBytes, IDLE_CUT_BYTES_MIN),
      IDLE_CUT_SHARE * this.bytesMax,
    );
  }

  get #stateBytes(): number {
    const { store } = this.#parts;
    const { index } = store.durablePosition;
    if (index !== this.#state.index) this.#state = { index, bytes: store.bytesOnDisk };
    return this.#state.bytes;
  }
}

const drawCutShare = (prng: Prng): number => CUT_SHARE_MIN + (1 - CUT_SHARE_MIN) * prng.float();
