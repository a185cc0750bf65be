import type { KvReads } from '../../../service/kv-reader.ts';
import { PrefixIndex } from '../../../service/prefix-index.ts';

/** Tells of the next change below a prefix: who waits for a lock waits for the key of the one before him, and not for all. */
export class KeyChanges {
  readonly #reads: Pick<KvReads, 'version' | 'feed'>;
  readonly #waiting = new PrefixIndex<() => void>();
  /** The first change that nobody was told of. */
  #next = 0;
  #unsubscribe: (() => void) | null = null;

  constructor(reads: Pick<KvReads, 'version' | 'feed'>) {
    this.#reads = reads;
  }

  /**
   * Calls back once when a key has changed that begins so, perhaps sooner: whoever waits looks again. The returned function ends
   * it.
   */
  once(prefix: string, changed: () => void): () => void {
    if (this.#unsubscribe === null) {
      this.#next = this.#reads.version + 1;
      this.#unsubscribe = this.#reads.feed.subscribe(() => this.#look());
    }
    const end = (): void => {
      if (this.#waiting.delete(prefix, tell) && this.#waiting.size === 0) this.#rest();
    };
    const tell = (): void => {
      end();
      changed();
    };
    this.#waiting.add(prefix, tell);
    return end;
  }

  #look(): void {
    const keys = this.#reads.feed.changedKeys(this.#next);
    this.#next = this.#reads.version + 1;
    // A flush is about everybody.
    const concerned =
      keys === 'compacted' || keys.includes('')
        ? [...this.#waiting]
        : new Set(keys.flatMap((key) => this.#waiting.matching(key)));
    for (const tell of concerned) tell();
  }

  #rest(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = null;
  }
}
