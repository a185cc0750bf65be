import type { History } from './history/history.ts';
import type { ValueStorage } from './values/value-storage.ts';

/** The disk space of the state machine's files. It differs between servers, and no command depends on it. */
export class FileSpace {
  readonly #values: ValueStorage;
  readonly #history: History;

  constructor(values: ValueStorage, history: History) {
    this.#values = values;
    this.#history = history;
  }

  /** The bytes of current values and of uncompacted history. The rest is freed as new changes arrive. */
  get bytesInUse(): number {
    const main = this.#history.main.uncompacted;
    const redis = this.#history.redis.uncompacted;
    const valueBytes = this.#values.bytesInUse(main.position, redis.position);
    return main.bytes + redis.bytes + valueBytes - main.removedValueBytes - redis.removedValueBytes;
  }

  /** Starts freeing unused space now. The work is done by checkpoints, until `isDefragmenting` becomes false. */
  defragment(): void {
    this.#history.dropCompacted(0);
    this.#values.defragment();
  }

  get isDefragmenting(): boolean {
    return this.#values.isDefragmenting;
  }
}
