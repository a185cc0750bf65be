import { assert } from '../../base/assert.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import type { Refusal } from './config.ts';
import type { CoreState, LogFault } from './core-state.ts';
import type { Ready } from './ready.ts';
import { hasAppends, sendAppends, sendCommitTo } from './replication.ts';
import type { ProgressState } from './tracker/progress.ts';
import {
  type ConfState,
  type Entry,
  type HardState,
  type InstallSnapshot,
  type MemberId,
  type Role,
  type SoftState,
} from './types.ts';

/** The leader's view of a follower, in either engine. */
export interface FollowerProgress {
  readonly member: MemberId;
  readonly state: ProgressState;
  readonly matchIndex: number;
  readonly recentActive: boolean;
}

/** A Ready that was returned to the caller and has not been reported as durable yet. */
interface Unpersisted {
  readonly seq: number;
  /** The index and term of the Ready's last entry or snapshot; 0 if it had neither. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly term: number;
  readonly votedFor: MemberId;
}

/**
 * The interface to the core of either engine. While `hasReady()` is true, the caller takes a `Ready`, carries
 * it out, and reports progress through `persisted` and `applied`.
 */
export abstract class CoreNode<M = unknown> {
  readonly #state: CoreState<M>;
  readonly #unpersisted = new RingQueue<Unpersisted>();
  #seq = 0;
  /** The last log index at the time of the latest Ready. */
  #writtenIndex: number;
  #softState: SoftState;
  #hardState: HardState;
  /** The last committed index that was returned to the caller to apply. */
  #handedOut: number;

  constructor(state: CoreState<M>) {
    this.#state = state;
    this.#writtenIndex = state.log.lastIndex;
    this.#softState = { role: state.role, leaderId: state.leaderId };
    this.#hardState = this.#currentHardState();
    this.#handedOut = Math.max(state.appliedIndex, state.log.evictedIndex);
  }

  /** Once this is set, the caller must stop using the node, and must not restart it with the same log. */
  get logFault(): LogFault | null {
    return this.#state.logFault;
  }
  get id(): MemberId {
    return this.#state.id;
  }
  get term(): number {
    return this.#state.term;
  }
  get role(): Role {
    return this.#state.role;
  }
  get leaderId(): MemberId {
    return this.#state.leaderId;
  }
  get commitIndex(): number {
    return this.#state.commitIndex;
  }
  get appliedIndex(): number {
    return this.#state.appliedIndex;
  }
  /** The last index that is durable in the local log. */
  get persistedIndex(): number {
    return this.#state.persistedIndex;
  }
  get firstIndex(): number {
    return this.#state.log.firstIndex;
  }
  get lastIndex(): number {
    return this.#state.log.lastIndex;
  }
  get lastTerm(): number {
    return this.#state.log.lastTerm;
  }
  get lastStampMs(): number {
    return this.#state.log.lastStampMs;
  }
  /** The size of the log entries in memory, in bytes. */
  get logBytes(): number {
    return this.#state.log.bytes;
  }
  get uncommittedBytes(): number {
    return this.#state.uncommittedBytes;
  }
  /** The index of the accepted snapshot that the next Ready will contain, or 0. */
  get pendingSnapshotIndex(): number {
    return this.#state.pendingSnapshot?.index ?? 0;
  }

  termAt(index: number): number | undefined {
    return this.#state.log.termAt(index);
  }

  /** Returns the entries in the index range [from, to). */
  entries(from: number, to: number): readonly Entry[] {
    return this.#state.log.slice(from, to);
  }

  /** Returns entries from `from` on within the limits, but at least one if any exists and can be read. */
  entriesWithin(from: number, countMax: number, bytesMax: number): readonly Entry[] {
    return this.#state.log.sliceWithin(from, countMax, bytesMax);
  }

  /** Returns the first index of the longest log suffix that fits in `bytes` of memory. */
  indexFromEnd(bytes: number): number {
    return this.#state.log.indexFromEnd(bytes);
  }

  // Implemented by each engine.

  /** True if a message from the leader arrived recently. */
  abstract readonly hearsLeader: boolean;
  /** How many ticks the caller can deliver at once while the node is idle. 1 means that every tick matters. */
  get restTicks(): number {
    return 1;
  }
  /** Returns the configuration at `index`, which must not be compacted. */
  abstract confStateAt(index: number): ConfState;
  /** The replication progress of the followers. Empty unless this node is the leader. */
  abstract progress(): readonly FollowerProgress[];
  abstract step(message: M | InstallSnapshot): void;
  /** Appends an entry on the leader. Returns the entry's index, or the reason why it was rejected. */
  abstract propose(data: Uint8Array, stampMs: number): number | Refusal;
  /**
   * Requests a read index for the member `from`; on the leader, the index is at least `minIndex`. Returns
   * false if no leader is known or too many reads are pending.
   */
  abstract readIndex(
    context: number,
    asker: {
      readonly from: MemberId;
      readonly minIndex: number;
      readonly stampMs: number;
      readonly leaseNowMs?: number | undefined;
    },
  ): boolean;
  /** Whether `commitIndex` is a valid read index right now, without `readIndex`. */
  confirmsAlone(_leaseNowMs?: number): boolean {
    return false;
  }
  /** Reports that the leader's process is known to have exited. */
  abstract forgetLeader(): void;

  // Reports from the caller about followers.

  reportUnreachable(to: MemberId): void {
    const peer = this.#state.peer(to);
    if (peer?.state === 'replicate') peer.becomeProbe();
  }

  /** Reports that a snapshot at `index` is being sent to the member. */
  snapshotStarted(to: MemberId, index: number): void {
    const peer = this.#state.peer(to);
    if (peer?.state === 'snapshot') peer.snapshotIndex = index;
  }

  /** Reports that the snapshot transfer failed. Replication resumes when the member next responds. */
  snapshotFailed(to: MemberId): void {
    const peer = this.#state.peer(to);
    if (peer?.state !== 'snapshot') return;
    peer.becomeProbe();
    peer.probeSent = true;
  }

  /**
   * Sends the commit index to a follower now, instead of with the next entries or heartbeat. Returns the
   * highest commit index sent to that follower, or Infinity if this node does not replicate to it.
   */
  sendCommit(to: MemberId): number {
    const peer = this.#state.role === 'leader' ? this.#state.peer(to) : undefined;
    if (peer === undefined) return Infinity;
    sendCommitTo(this.#state, peer);
    return peer.sentCommitIndex;
  }

  // Output of the core.

  hasReady(): boolean {
    const state = this.#state;
    return (
      state.messages.length > 0 ||
      state.messagesAfterAppend.length > 0 ||
      state.unstableIndex <= state.log.lastIndex ||
      state.pendingSnapshot !== null ||
      state.readStates.length > 0 ||
      state.snapshotsWanted.length > 0 ||
      this.#handedOut < state.commitIndex ||
      this.#softStateChanged() ||
      this.#hardStateChanged() ||
      (state.appendsDue && state.role === 'leader' && hasAppends(state))
    );
  }

  ready(): Ready<M> {
    const state = this.#state;
    if (state.appendsDue && state.role === 'leader') sendAppends(state);
    const { term, votedFor, log, unstableIndex, pendingSnapshot: snapshot } = state;
    const voteChanged = term !== this.#hardState.term || votedFor !== this.#hardState.votedFor;
    const hardState = this.#hardStateChanged() ? this.#currentHardState() : null;
    const softState = this.#softStateChanged() ? { role: state.role, leaderId: state.leaderId } : null;
    const entries = unstableIndex <= log.lastIndex ? log.slice(unstableIndex, log.lastIndex + 1) : [];
    if (snapshot !== null) this.#handedOut = snapshot.index;
    this.#overtake(snapshot === null ? unstableIndex : 1);
    const ready: Ready<M> = {
      seq: ++this.#seq,
      softState,
      hardState,
      snapshot,
      entries,
      mustSync: voteChanged || entries.length > 0 || snapshot !== null,
      messages: state.messages,
      messagesAfterAppend: state.messagesAfterAppend,
      committedEntries: this.#takeCommitted(),
      readStates: state.readStates,
      snapshotsWanted: state.snapshotsWanted,
    };
    // Track only Readys that need a sync. An idle cluster writes nothing for days, so the others would pile
    // up.
    if (ready.mustSync) {
      this.#unpersisted.push({
        seq: ready.seq,
        lastIndex: entries.at(-1)?.index ?? snapshot?.index ?? 0,
        lastTerm: entries.at(-1)?.term ?? snapshot?.term ?? 0,
        term,
        votedFor,
      });
    }
    state.messages = [];
    state.messagesAfterAppend = [];
    state.readStates = [];
    state.snapshotsWanted = [];
    state.pendingSnapshot = null;
    state.unstableIndex = log.lastIndex + 1;
    if (softState !== null) this.#softState = softState;
    if (hardState !== null) this.#hardState = hardState;
    return ready;
  }

  /**
   * Entries from `index` on (all entries, after a snapshot) are about to be rewritten, so pending writes no
   * longer count for those indexes. This holds even for identical entries, because a write in between may
   * contain different ones.
   */
  #overtake(index: number): void {
    const isReplaced = index <= this.#writtenIndex;
    this.#writtenIndex = this.#state.log.lastIndex;
    for (let left = isReplaced ? this.#unpersisted.length : 0; left > 0; left--) {
      const write = this.#unpersisted.shift();
      assert(write !== undefined, 'the queue holds as many pending writes as were counted');
      const lasts = write.lastIndex < index;
      const lastTerm = lasts ? write.lastTerm : (this.#state.log.termAt(index - 1) ?? 0);
      this.#unpersisted.push(lasts ? write : { ...write, lastIndex: index - 1, lastTerm });
    }
  }

  /** Reports that the Ready `seq` and all earlier ones are durable. */
  persisted(seq: number): void {
    const state = this.#state;
    for (
      let next = this.#unpersisted.peek();
      next !== undefined && next.seq <= seq;
      next = this.#unpersisted.peek()
    ) {
      this.#unpersisted.shift();
      state.durableVote = next;
      // Ignore entries that were replaced while they were being written.
      if (next.lastIndex > state.persistedIndex && state.log.termAt(next.lastIndex) === next.lastTerm) {
        state.persistedIndex = next.lastIndex;
      }
    }
  }

  /**
   * Reports that the state machine has applied all entries up to `index`. A late report for an index below an
   * installed snapshot is ignored.
   */
  applied(index: number): void {
    const state = this.#state;
    if (index > state.commitIndex) assert(false, `entry ${index} is committed`);
    state.appliedIndex = Math.max(state.appliedIndex, index);
  }

  /** Discards the log up to `index`. The state on disk must already include those entries. */
  compact(index: number): void {
    const { log, appliedIndex } = this.#state;
    assert(index <= appliedIndex, 'only applied entries are compacted');
    if (index >= log.firstIndex) log.compact(index);
  }

  /**
   * Frees entries that are applied and durable, until the rest fit in `bytesMax` of memory. Durable entries that a Ready has returned to
   * be applied follow, until the rest fit in `unappliedBytesMax`. Requires `InitialLog.stored`.
   */
  evict(bytesMax: number, unappliedBytesMax = Infinity): void {
    const { log, appliedIndex, persistedIndex } = this.#state;
    log.evict(Math.min(appliedIndex, persistedIndex), bytesMax);
    log.evict(Math.min(this.#handedOut, persistedIndex), unappliedBytesMax);
  }

  #takeCommitted(): Entry[] {
    const { log, commitIndex, config } = this.#state;
    if (this.#handedOut >= commitIndex) return [];
    const entries = log.sliceWithin(
      this.#handedOut + 1,
      commitIndex - this.#handedOut,
      config.committedBytesMax,
    );
    this.#handedOut += entries.length;
    return entries;
  }

  #softStateChanged(): boolean {
    return this.#softState.role !== this.#state.role || this.#softState.leaderId !== this.#state.leaderId;
  }

  #hardStateChanged(): boolean {
    const { term, votedFor, commitIndex } = this.#state;
    return (
      this.#hardState.term !== term ||
      this.#hardState.votedFor !== votedFor ||
      this.#hardState.commitIndex !== commitIndex
    );
  }

  #currentHardState(): HardState {
    const { term, votedFor, commitIndex } = this.#state;
    return { term, votedFor, commitIndex };
  }
}
