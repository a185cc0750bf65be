import type { StateMachine } from '../../../common/state-machine.ts';
import { assert } from '../../../base/assert.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { entryBytes, type Entry } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { LongWork } from '../stalls/long-work.ts';
import type { ReplicaOptions } from '../options.ts';
import type { SpaceReserve } from '../space/space-reserve.ts';

interface UnappliedParts {
  readonly node: Pick<CoreNode, 'applied' | 'entriesWithin'>;
  readonly store: Store;
  readonly machine: Pick<StateMachine, 'needsReload'>;
  readonly options: ReplicaOptions;
}

type ApplyLoop = Pick<LongWork, 'mustYield' | 'stampMs'>;

/** The limits of the entries that are read from the log at once. */
const BATCH_ENTRIES_MAX = 4_096;
const BATCH_BYTES_MAX = 1024 * 1024;

/**
 * Committed entries that are waiting to be applied, until the store has capacity for them. They stay in the log, which reads a long
 * backlog from the disk, as after a start.
 */
export class Unapplied {
  readonly #parts: UnappliedParts;
  readonly #execute: (entry: Entry) => void;
  #lastIndex = 0;

  /** `execute` applies one entry to the state machine. */
  constructor(parts: UnappliedParts, execute: (entry: Entry) => void) {
    this.#parts = parts;
    this.#execute = execute;
  }

  get isEmpty(): boolean {
    return this.#parts.store.position.index >= this.#lastIndex;
  }

  /** Notes the committed entries of a Ready. All entries before them are committed too. */
  add(entries: readonly Entry[]): void {
    const lastIndex = entries.at(-1)?.index ?? this.#lastIndex;
    assert(lastIndex >= this.#lastIndex, 'the commit index never decreases');
    this.#lastIndex = lastIndex;
  }

  /** Applies entries until the store reaches its limit of dirty bytes or the disk has to free space, or until the event loop has to run. */
  apply(loop: ApplyLoop, reserve: Pick<SpaceReserve, 'mustWait'>): void {
    const { node, store } = this.#parts;
    const before = store.position.index;
    let entries: readonly Entry[] | null = null;
    for (let at = 0; !this.isEmpty && !this.#mustPause(loop, reserve); at++) {
      const next = store.position.index + 1;
      if (entries === null || at === entries.length) {
        entries = node.entriesWithin(
          next,
          Math.min(this.#lastIndex + 1 - next, BATCH_ENTRIES_MAX),
          BATCH_BYTES_MAX,
        );
        at = 0;
      }
      const entry = entries[at];
      // The read has failed, and the log has reported that. The next turn tries again.
      if (entry === undefined) break;
      if (entry.index !== next) assert(false, `entry ${entry.index} follows the applied state`);
      assert(entry.term >= store.position.term, 'terms never decrease along the log');
      loop.stampMs = entry.stampMs;
      this.#execute(entry);
      store.advance({ index: entry.index, term: entry.term, stampMs: entry.stampMs });
    }
    if (store.position.index > before) node.applied(store.position.index);
  }

  #mustPause(loop: ApplyLoop, reserve: Pick<SpaceReserve, 'mustWait'>): boolean {
    const { store, machine, options } = this.#parts;
    const needsCheckpoint = store.dirtyBytes > options.dirtyBytesMax || machine.needsReload === true;
    return needsCheckpoint || loop.mustYield || reserve.mustWait;
  }
}

export interface StoreParts {
  readonly node: Pick<CoreNode, 'logBytes' | 'commitIndex' | 'firstIndex' | 'entries'>;
  readonly wal: Pick<Wal, 'entries'>;
  readonly store: Store;
  readonly machine: Pick<StateMachine, 'logBytesMax'>;
  readonly options: ReplicaOptions;
}

/** Whether the store is so far behind that no proposals are accepted until it catches up. */
export function isFull({ node, wal, store, machine, options }: StoreParts): boolean {
  // A restart replays all entries after the durable state.
  const logBytes = Math.max(node.logBytes, wal.entries.bytesAfter(store.durablePosition.index));
  return (
    store.dirtyBytes > options.dirtyBytesMax || logBytes > 4 * (machine.logBytesMax ?? options.logBytesMax)
  );
}

/** Whether the committed entries that wait to be applied take more than `bytesMax` of the log. */
export function hasBacklog({ node, store, wal }: StoreParts, bytesMax: number): boolean {
  if (bytesMax === Infinity) return false;
  let bytes = wal.entries.bytesBetween(store.position.index, node.commitIndex);
  // A follower that lags can receive many messages before the log starts to write the first.
  const unwritten = Math.max(node.firstIndex, store.position.index + 1, wal.entries.lastIndex + 1);
  if (unwritten <= node.commitIndex)
    for (const entry of node.entries(unwritten, node.commitIndex + 1)) bytes += entryBytes(entry);
  return bytes > bytesMax;
}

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
