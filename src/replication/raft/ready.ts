import type { Entry, HardState, MemberId, Message, ReadState, SnapshotMeta, SoftState } from './types.ts';

/**
 * The output of the core since the last `ready()`. Several Readys can be in flight at once. They are
 * persisted in `seq` order, and `RawNode.persisted(seq)` covers that Ready and all earlier ones.
 */
export interface Ready<M = Message> {
  /** The sequence number of this Ready, starting at 1. */
  readonly seq: number;
  /** Set when role or leader changed. */
  readonly softState: SoftState | null;
  /** Set when the term, vote or commit index changed. Persist it before sending `messagesAfterAppend`. */
  readonly hardState: HardState | null;
  /**
   * A staged snapshot that the core accepted. It replaces the state and the whole log, before `entries` are
   * appended.
   */
  readonly snapshot: SnapshotMeta | null;
  /** Entries to append to the log. If the first index is already in the log, they replace the log's tail. */
  readonly entries: readonly Entry[];
  /** True if the term, vote, entries or snapshot must be synced. A new commit index alone needs no sync. */
  readonly mustSync: boolean;
  /** Messages to send at once, in parallel with the disk write. */
  readonly messages: readonly M[];
  /**
   * Messages to send once this Ready and all earlier ones are durable: votes, vote requests and
   * acknowledgements.
   */
  readonly messagesAfterAppend: readonly M[];
  /** Entries to apply, in order. They are durable on a majority, but not necessarily on this server yet. */
  readonly committedEntries: readonly Entry[];
  /** Reads whose index a quorum has confirmed. */
  readonly readStates: readonly ReadState[];
  /** Followers that need a snapshot, because their next entry has been compacted. */
  readonly snapshotsWanted: readonly MemberId[];
}
