import { assert } from '../base/assert.ts';
import type { Prng } from '../base/prng.ts';
import type { CoreNode } from '../raft/core-node.ts';
import type { Store } from '../store/store.ts';
import type { Wal } from '../wal/wal-types.ts';
import { planCompaction } from './compaction.ts';
import type { ReplicaOptions } from './options.ts';

/** The part of a core that holds the log. */
export type LogNode = Pick<
  CoreNode,
  'id' | 'logBytes' | 'firstIndex' | 'commitIndex' | 'indexFromEnd' | 'termAt' | 'compact' | 'progress'
>;

interface CompactionParts {
  readonly node: LogNode;
  readonly store: Store;
  readonly wal: Wal;
  readonly prng: Prng;
  readonly options: ReplicaOptions;
}

/** The log is cut when it takes at least this share of the bytes that it may, and up to all of them. */
const CUT_SHARE_MIN = 0.75;
/** What is left of it; but never more than half. */
const KEPT_SHARE = 0.125;
/**
 * At rest, when the state on disk holds everything or nearly so, memory is worth more than a log that saves little of a snapshot: it is cut at a
 * share of what the state takes. Also of a large state it keeps no more than a share of what it may, and of a small one it keeps some minutes for
 * servers that restart.
 */
const STATE_SHARE_AT_REST = 1 / 8;
const CUT_SHARE_AT_REST = 0.25;
const CUT_BYTES_AT_REST_MIN = 4 * 1024 * 1024;
/** A cluster that always has a little to do counts as at rest where a checkpoint leaves no more than this share of the log to be written. */
const REST_SHARE_MAX = 1 / 256;

/** Has the store checkpoint what is too much for memory, and cuts a log that has grown too long. */
export class LogCompaction {
  readonly #parts: CompactionParts;
  /** A log that takes no more is never cut. */
  readonly bytesMin: number;
  /**
   * The share of its bytes at which the log is cut: another one each time, and on every server. Servers with the same log
   * would otherwise checkpoint their states for it at the same moment, and none of them be quick then; so a majority is.
   */
  #cutShare: number;
  /** What the state takes on disk, and up to which index: it grows with checkpoints alone. */
  #state = { index: -1, bytes: 0 };
  /** Of the last checkpoint that it has seen. */
  #seenIndex = -1;

  constructor(parts: CompactionParts) {
    this.#parts = parts;
    this.bytesMin = Math.min(CUT_BYTES_AT_REST_MIN, CUT_SHARE_AT_REST * parts.options.logBytesMax);
    this.#cutShare = drawCutShare(parts.prng);
  }

  /** `heldIndex` is what snapshots under way need. */
  run(heldIndex: number): void {
    const { node, store, wal, prng, options } = this.#parts;
    // By itself the store may be content to hold more than what the replica stops at.
    if (store.dirtyBytes > options.dirtyBytesMax) store.checkpoint();
    const cutAboveBytes = this.#isIdle() ? this.#cutAboveAtRest : this.#cutShare * options.logBytesMax;
    if (node.logBytes <= cutAboveBytes) return;
    let neededIndex = Infinity;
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
    assert(term !== undefined, 'the log holds the entry that it is cut behind');
    node.compact(plan.index);
    wal.compact(plan.index, term);
    this.#cutShare = drawCutShare(prng);
  }

  #isIdle(): boolean {
    const { node, store, options } = this.#parts;
    const { index } = store.durablePosition;
    if (index === store.position.index) return true;
    // Once for each checkpoint: it is a walk over entries.
    if (index === this.#seenIndex) return false;
    this.#seenIndex = index;
    return node.indexFromEnd(REST_SHARE_MAX * options.logBytesMax) <= index + 1;
  }

  get #cutAboveAtRest(): number {
    const { store, options } = this.#parts;
    const { index } = store.durablePosition;
    if (index !== this.#state.index) this.#state = { index, bytes: store.bytesOnDisk };
    return Math.min(
      Math.max(STATE_SHARE_AT_REST * this.#state.bytes, CUT_BYTES_AT_REST_MIN),
      CUT_SHARE_AT_REST * options.logBytesMax,
    );
  }
}

const drawCutShare = (prng: Prng): number => CUT_SHARE_MIN + (1 - CUT_SHARE_MIN) * prng.float();
