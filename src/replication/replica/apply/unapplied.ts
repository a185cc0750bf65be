import type { StateMachine } from '../../../common/state-machine.ts';
import { assert } from '../../../base/assert.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Entry } from '../../raft/types.ts';
import type { Store } from '../../store/store.ts';
import type { Wal } from '../../wal/wal-types.ts';
import type { LongWork } from '../stalls/long-work.ts';
import type { ReplicaOptions } from '../options.ts';
import type { SpaceReserve } from '../space/space-reserve.ts';

interface UnappliedParts {
  readonly node: { applied(index: number): void };
  readonly store: Store;
  readonly options: ReplicaOptions;
}

/** Committed entries that are waiting to be applied, until the store has capacity for them. */
export class Unapplied {
  readonly #parts: UnappliedParts;
  readonly #execute: (entry: Entry) => void;
  #entries: Entry[] = [];

  /** `execute` applies one entry to the state machine. */
  constructor(parts: UnappliedParts, execute: (entry: Entry) => void) {
    this.#parts = parts;
    this.#execute = execute;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  add(entries: readonly Entry[]): void {
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Discards the entries, because a snapshot replaces them. */
  clear(): void {
    this.#entries = [];
  }

  /** Applies entries until the store reaches its limit of dirty bytes or the disk has to free space, or until the event loop has to run. */
  apply(loop: Pick<LongWork, 'mustYield' | 'stampMs'>, reserve: Pick<SpaceReserve, 'mustWait'>): void {
    const { node, store, options } = this.#parts;
    let count = 0;
    for (const entry of this.#entries) {
      if (store.dirtyBytes > options.dirtyBytesMax || loop.mustYield || reserve.mustWait) break;
      if (entry.index !== store.position.index + 1)
        assert(false, `entry ${entry.index} follows the applied state`);
      loop.stampMs = entry.stampMs;
      this.#execute(entry);
      store.advance({ index: entry.index, term: entry.term, stampMs: entry.stampMs });
      count++;
    }
    if (count === 0) return;
    this.#entries = count === this.#entries.length ? [] : this.#entries.slice(count);
    node.applied(store.position.index);
  }
}

export interface StoreParts {
  readonly node: Pick<CoreNode, 'logBytes' | 'commitIndex'>;
  readonly wal: Pick<Wal, 'entries'>;
  readonly store: Store;
  readonly machine: Pick<StateMachine, 'logBytesMax'>;
  readonly options: ReplicaOptions;
}

/** Whether the store is so far behind that no proposals are accepted until it catches up. */
export function isFull({ node, wal, store, machine, options }: StoreParts): boolean {
  // A restart loads all entries after the durable state.
  const logBytes = Math.max(node.logBytes, wal.entries.bytesAfter(store.durablePosition.index));
  return (
    store.dirtyBytes > options.dirtyBytesMax || logBytes > 4 * (machine.logBytesMax ?? options.logBytesMax)
  );
}

/** Whether the committed entries that wait to be applied take more than `bytesMax` of the log. */
export const hasBacklog = ({ node, store, wal }: StoreParts, bytesMax: number): boolean =>
  bytesMax < Infinity && wal.entries.bytesBetween(store.position.index, node.commitIndex) > bytesMax;

/** Whether the log must not grow until the store has caught up. */
export const isBehind = (parts: StoreParts, backlogBytesMax: number): boolean =>
  isFull(parts) || hasBacklog(parts, backlogBytesMax);

/**
 * Whether to ignore the leader's entries until the store has caught up. This applies only while committed
 * entries are not yet durable in the store; otherwise a long uncommitted tail would block the entry that
 * commits it.
 */
export function mustWaitForStore(parts: StoreParts, backlogBytesMax: number): boolean {
  return isBehind(parts, backlogBytesMax) && parts.store.durablePosition.index < parts.node.commitIndex;
}
