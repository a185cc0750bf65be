import type { Clock } from '../../../base/clock.ts';
import type { Store } from '../../../storage/store/store.ts';

/**
 * How long a server waits for more space after the last gain: a fixed time, because the history and the database give way once a
 * second, and a multiple of what a checkpoint takes, because only checkpoints free space.
 */
const PATIENCE_MS = 1_500;
const PATIENCE_CHECKPOINTS = 3;

/**
 * The attempt of a server that has fallen below its reserve to get back above it. The pending changes, the log, the history and the
 * garbage all take space only for a while, so the disk counts as nearly full only once it has stopped gaining any.
 */
export class Freeing {
  /** Infinity until the changes that were pending at the start are on the disk. */
  #patienceMs = Infinity;
  #bestBytes = -Infinity;
  #gainedMs = 0;

  constructor(store: Pick<Store, 'whenDurable'>, clock: Pick<Clock, 'monotonicMs'>) {
    const startMs = clock.monotonicMs();
    store.whenDurable(() => {
      this.#patienceMs = PATIENCE_MS + PATIENCE_CHECKPOINTS * (clock.monotonicMs() - startMs);
    });
  }

  /** Takes a measurement of the free space. A rise of less than `gainBytesMin` is not worth waiting for. */
  hasFailed(nowMs: number, freeBytes: number, gainBytesMin: number): boolean {
    if (this.#patienceMs === Infinity) return false;
    if (freeBytes >= this.#bestBytes + gainBytesMin) {
      this.#bestBytes = freeBytes;
      this.#gainedMs = nowMs;
    }
    return nowMs - this.#gainedMs >= this.#patienceMs;
  }
}
