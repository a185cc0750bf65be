import { assert } from '../../base/assert.ts';
import type { Prng } from '../../base/prng.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import type { CoreNode } from '../raft/core-node.ts';
import type { Store } from '../store/store.ts';
import type { Wal } from '../wal/wal-types.ts';
import { planCompaction } from './compaction.ts';
import type { ReplicaOptions } from './options.ts';

/** The part of a replication core that log compaction uses. */
export type LogNode = Pick<
  CoreNode,
  'id' | 'logBytes' | 'firstIndex' | 'commitIndex' | 'indexFromEnd' | 'termAt' | 'compact' | 'progress'
>;

interface CompactionParts {
  readonly node: LogNode;
  readonly store: Store;
  readonly machine: Pick<StateMachine, 'replayMs' | 'archived'>;
  readonly wal: Wal;
  readonly prng: Prng;
  readonly options: ReplicaOptions;
}

/** The compaction threshold is a random share of `logBytesMax`, between this value and 1. */
const CUT_SHARE_MIN = 0.75;
/** The share of `logBytesMax` that compaction keeps, up to half of the threshold. */
const KEPT_SHARE = 0.125;
/**
 * An idle server, whose durable state is nearly up to date, frees memory rather than keep a log that would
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

/** Scripts can do much work and change little. A restart should not have to repeat more of it than this. */
const REPLAY_MS_MAX = 5_000;

/** Checkpoints the store when it has too many dirty bytes or too much to replay, and compacts the log when it is too large. */
export class LogCompaction {
  readonly #parts: CompactionParts;
  /** A log of up to this size is never compacted. */
  readonly #bytesMin: number;
  /**
   * The compaction threshold as a share of `logBytesMax`, redrawn at random after each compaction. Otherwise
   * all servers would checkpoint at the same moment and be slow together; this way a majority stays fast.
   */
  #cutShare: number;
  /** The cached size of the state on disk and the durable index at which it was read. Only checkpoints change it. */
  #state = { index: -1, bytes: 0 };
  /** The durable index of the last checkpoint that `#isIdle` has examined. */
  #seenIndex = -1;

  constructor(parts: CompactionParts) {
    this.#parts = parts;
    this.#bytesMin = Math.min(IDLE_CUT_BYTES_MIN, IDLE_CUT_SHARE * parts.options.logBytesMax);
    this.#cutShare = drawCutShare(parts.prng);
  }

  /** False if `run` would do nothing. */
  get isDue(): boolean {
    const { node, wal } = this.#parts;
    return node.logBytes > this.#bytesMin || this.#needsCheckpoint || wal.wantedCut !== null;
  }

  /** The store's own checkpoint threshold may be above the limit at which the replica stops applying entries. */
  get #needsCheckpoint(): boolean {
    const { store, machine, options } = this.#parts;
    return store.dirtyBytes > options.dirtyBytesMax || (machine.replayMs ?? 0) > REPLAY_MS_MAX;
  }

  /** Checkpoints and compacts as needed. `heldIndex` is the lowest index of a snapshot in transfer. */
  run(heldIndex: number): void {
    const { node, store, machine, wal, prng, options } = this.#parts;
    if (this.#needsCheckpoint) store.checkpoint();
    if (wal.wantedCut !== null) this.#freeSegments(wal.wantedCut);
    const cutAboveBytes = this.#isIdle() ? this.#idleCutAboveBytes : this.#cutShare * options.logBytesMax;
    if (node.logBytes <= cutAboveBytes) return;
    const unarchivedIndex = (machine.archived?.index ?? Infinity) + 1;
    if (unarchivedIndex === node.firstIndex && node.logBytes <= options.logBytesMax) return;
    let neededIndex = unarchivedIndex > node.firstIndex ? unarchivedIndex : Infinity;
    for (const peer of node.progress()) {
      if (peer.member !== node.id && peer.recentActive && peer.state === 'replicate') {
        neededIndex = Math.min(neededIndex, peer.matchIndex + 1);
      }
    }
    const plan = planCompaction(
      {
        logBytes: node.logBytes,
        logBytesMax: options.logBytesMax,
        cutAboveBytes,
        keptBytes: Math.min(KEPT_SHARE * options.logBytesMax, cutAboveBytes / 2),
        firstIndex: node.firstIndex,
        durableIndex: store.durablePosition.index,
        neededIndex,
        heldIndex,
      },
      (bytes) => node.indexFromEnd(bytes),
    );
    if (plan.step === 'checkpoint') store.checkpoint();
    if (plan.step !== 'cut') return;
    const term = node.termAt(plan.index);
    assert(term !== undefined, 'the log contains the entry up to which it is compacted');
    node.compact(plan.index);
    wal.compact(plan.index, term);
    this.#cutShare = drawCutShare(prng);
  }

  /** Frees the segments that the durable state covers, except those that a continuous backup would need after a restart. */
  trim(): void {
    const { node, store, machine } = this.#parts;
    const archivedIndex = machine.archived?.index ?? -1;
    const neededAfter = archivedIndex + 1 >= node.firstIndex ? archivedIndex : Infinity;
    this.#freeSegments(Math.min(store.durablePosition.index, neededAfter));
  }

  /** Compacts only the log on disk. The entries stay in memory, because a snapshot for a lagging follower would need far more space. */
  #freeSegments(index: number): void {
    const { node, store, wal } = this.#parts;
    if (store.position.index < index) return;
    if (store.durablePosition.index < index) return store.checkpoint();
    const term = node.termAt(index);
    // Otherwise a snapshot has replaced the log, which the disk is about to follow.
    if (term !== undefined) wal.compact(index, term);
  }

  #isIdle(): boolean {
    const { node, store, options } = this.#parts;
    const { index } = store.durablePosition;
    if (index === store.position.index) return true;
    // Check only once per checkpoint, because the check scans log entries.
    if (index === this.#seenIndex) return false;
    this.#seenIndex = index;
    return node.indexFromEnd(IDLE_SHARE_MAX * options.logBytesMax) <= index + 1;
  }

  get #idleCutAboveBytes(): number {
    const { store, options } = this.#parts;
    const { index } = store.durablePosition;
    if (index !== this.#state.index) this.#state = { index, bytes: store.bytesOnDisk };
    return Math.min(
      Math.max(IDLE_STATE_SHARE * this.#state.bytes, IDLE_CUT_BYTES_MIN),
      IDLE_CUT_SHARE * options.logBytesMax,
    );
  }
}

const drawCutShare = (prng: Prng): number => CUT_SHARE_MIN + (1 - CUT_SHARE_MIN) * prng.float();
