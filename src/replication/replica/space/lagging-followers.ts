import type { Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { SnapshotTraffic } from '../snapshots/snapshot-traffic.ts';
import { READER_RESERVE_SHARE } from './space-levels.ts';

/** A leader does not hold proposals for its followers longer than this at a time. */
const WAIT_MS_MAX = 20_000;
/** Writes can use this share of the reserve in the course of a snapshot transfer, so that a long one slows them instead of stopping them. */
const LENT_RESERVE_SHARE = 1 / 4;

interface LaggingParts {
  readonly node: Pick<CoreNode, 'id' | 'firstIndex' | 'progress'>;
  readonly store: Pick<Store, 'durablePosition' | 'bytesOnDisk' | 'freePageBytes'>;
  readonly wal: Pick<Wal, 'entries'>;
  readonly transport: Pick<Transport, 'connected'>;
  readonly snapshots: Pick<SnapshotTraffic, 'sentTo' | 'abandon'>;
  readonly compaction: { discardThrough(index: number): void };
}

/**
 * The followers for which a leader keeps a snapshot or a long log (docs/adr/0065-catch-up-from-disk.md). Every write adds to that space
 * until they have caught up, and neither garbage collection nor eviction can free it.
 */
export class LaggingFollowers {
  readonly #parts: LaggingParts;

  constructor(parts: LaggingParts) {
    this.#parts = parts;
  }

  /** The followers that take no part in commits at the moment, although their servers may be connected. */
  get absent(): MemberId[] {
    const { node } = this.#parts;
    return node
      .progress()
      .filter(
        ({ member, state, recentActive }) => member !== node.id && (state !== 'replicate' || !recentActive),
      )
      .map(({ member }) => member);
  }

  /** The part of the reserve that counts as free space. It grows with the slowest snapshot transfer. */
  lentBytes(reserveBytes: number): number {
    const { node, store, snapshots } = this.#parts;
    const sent = node.progress().flatMap(({ member }) => snapshots.sentTo(member)?.bytes ?? []);
    if (sent.length === 0) return 0;
    const stateBytes = Math.max(1, store.bytesOnDisk - store.freePageBytes);
    return LENT_RESERVE_SHARE * reserveBytes * Math.min(1, Math.min(...sent) / stateBytes);
  }

  /**
   * Call this while the disk is below its reserve, as it has been for `waitedMs`. Returns whether a follower still holds space. If waiting
   * for it is of no use, this releases that space, and the follower starts again with a new snapshot.
   */
  awaitOrAbandon(waitedMs: number, reserveBytes: number): boolean {
    const { store, transport, snapshots, compaction } = this.#parts;
    const members = this.#members(READER_RESERVE_SHARE * reserveBytes);
    for (const member of members) {
      if (!transport.connected(serverOf(member))) snapshots.abandon(member, 'the follower has disconnected');
      else if (waitedMs >= WAIT_MS_MAX)
        snapshots.abandon(
          member,
          "the leader's disk is below its reserve, and writes cannot wait any longer",
        );
    }
    if (waitedMs < WAIT_MS_MAX) return members.length > 0;
    if (members.length > 0) compaction.discardThrough(store.durablePosition.index);
    return false;
  }

  #members(logBytesMin: number): MemberId[] {
    const { node, store, wal, snapshots } = this.#parts;
    const { index } = store.durablePosition;
    const keepsLog = (matchIndex: number): boolean =>
      matchIndex < index &&
      matchIndex + 1 >= node.firstIndex &&
      wal.entries.bytesBetween(matchIndex, index) > logBytesMin;
    return node
      .progress()
      .filter(
        ({ member, matchIndex, recentActive }) =>
          member !== node.id &&
          (snapshots.sentTo(member) !== undefined || (recentActive && keepsLog(matchIndex))),
      )
      .map(({ member }) => member);
  }
}
