import { assert } from '../../../base/assert.ts';
import type { HardState } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal, WalBatch } from '../../../storage/wal/wal-types.ts';

/** Writes the core's entries and hard state to the log, and reports the log's durable index to the store. */
export class LogWriter {
  readonly #wal: Wal;
  readonly #store: Store;
  /** A hard state whose commit index has not been written yet. It goes with the next write. */
  #unwritten: HardState | null = null;
  /** The highest index that the log has had. */
  #highestIndex: number;

  constructor({ wal, store }: { readonly wal: Wal; readonly store: Store }) {
    this.#wal = wal;
    this.#store = store;
    this.#highestIndex = wal.durableIndex;
  }

  /**
   * Calls `done` once this batch and all earlier ones are durable. `isAwaited` is true if a message is
   * waiting for that.
   */
  write(batch: WalBatch, isAwaited: boolean, done: () => void): void {
    assert(batch.mustSync || batch.entries.length === 0, 'entries are always synced');
    let hardState = batch.hardState ?? this.#unwritten;
    if (!batch.mustSync && batch.entries.length === 0 && !isAwaited) {
      // A new commit index alone is not worth a write, because the server relearns it after a restart.
      this.#unwritten = hardState;
      return;
    }
    this.#unwritten = null;
    const first = batch.entries[0]?.index ?? Infinity;
    if (hardState !== null && hardState.commitIndex >= first && first <= this.#highestIndex) {
      // The hard state is written before the entries. After a torn write, this commit index would cover the
      // old entries that they replace. If they replace none, the next start limits it to the end of the log.
      this.#unwritten = hardState;
      hardState = { ...hardState, commitIndex: first - 1 };
    }
    this.#highestIndex = Math.max(this.#highestIndex, batch.entries.at(-1)?.index ?? 0);
    this.#wal.append({ hardState, entries: batch.entries, mustSync: batch.mustSync }, () => {
      this.#store.setLogDurable(this.#wal.durableIndex);
      done();
    });
    // A conflict truncates durable entries, and their replacements are not durable yet.
    this.#store.setLogDurable(this.#wal.durableIndex);
  }
}
