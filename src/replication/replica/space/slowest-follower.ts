import type { Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';

/** The lag can grow by this factor until the next announcement. */
const LAG_GROWTH = 2;

interface SlowestParts {
  readonly node: Pick<CoreNode, 'id' | 'role' | 'firstIndex' | 'lastIndex' | 'progress'>;
  readonly wal: Pick<Wal, 'entries'>;
  readonly transport: Pick<Transport, 'connected'>;
}

/**
 * How far the slowest connected follower has got, as the leader last announced it. Any server can become the leader, and would have to
 * send that follower a snapshot if it had compacted its log further (docs/adr/0065-catch-up-from-disk.md).
 */
export class SlowestFollower {
  readonly #parts: SlowestParts;
  #index = Infinity;
  /** The size of the entries after `#index` at the time of the announcement. */
  #lagBytes = 0;

  constructor(parts: SlowestParts) {
    this.#parts = parts;
  }

  /** On the leader, returns the index to announce. A follower that needs a snapshot anyway does not count. */
  announce(): number {
    const { firstIndex, lastIndex } = this.#parts.node;
    const indexes = this.#connected().map((peer) => (isUnknown(peer) ? this.#index : peer.matchIndex));
    this.observe(Math.min(lastIndex, ...indexes.filter((index) => index + 1 >= firstIndex)));
    return this.#index;
  }

  /** Takes an announced index, and returns whether it has changed. */
  observe(index: number): boolean {
    const { node, wal } = this.#parts;
    const hasChanged = index !== this.#index;
    this.#index = index;
    this.#lagBytes = wal.entries.bytesAfter(Math.min(Math.max(index, node.firstIndex - 1), node.lastIndex));
    return hasChanged;
  }

  /**
   * The index after which the log is kept, or Infinity. The announcement ages under steady writes, so the log is kept only for the
   * lag that it showed and `marginBytes`. A leader goes by the progress of its followers as soon as it knows that.
   */
  keptAfter(marginBytes: number, bytesMax: number): number {
    const { node, wal } = this.#parts;
    if (this.#index === Infinity) return Infinity;
    if (node.role === 'leader' && !this.#connected().some(isUnknown)) return Infinity;
    const bytes = Math.min(LAG_GROWTH * this.#lagBytes + marginBytes, bytesMax);
    return Math.max(this.#index, wal.entries.indexBefore(bytes));
  }

  #connected(): Progress[] {
    const { node, transport } = this.#parts;
    return node
      .progress()
      .filter(({ member }) => member !== node.id && transport.connected(serverOf(member)));
  }
}

type Progress = ReturnType<CoreNode['progress']>[number];

/** Whether a new leader has yet to find out which entries this follower has. */
const isUnknown = ({ state, matchIndex }: Progress): boolean => state === 'probe' && matchIndex === 0;
