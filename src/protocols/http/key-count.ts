import { KvraftError } from '../../base/errors.ts';
import type { KeyRange } from '../../kv/transactions/transaction.ts';
import type { Scan } from '../../service/kv-service.ts';

/** The number of keys counted per step. */
const COUNTED_MAX = 1_000;

/** Errors which mean that the version cannot stay pinned: there are too many pins, or the scan takes too long. */
const passing: ReadonlySet<string> = new Set(['OVERLOADED', 'SNAPSHOT_EXPIRED']);

/**
 * Counts the keys in a range at one version. If the server cannot keep that version pinned, keys that are
 * created or deleted during the count may or may not be included.
 */
export class KeyCount {
  readonly #scan: Scan;
  readonly #end: string | null;
  #state: 'new' | 'pinned' | 'unpinned' = 'new';
  #start: string;
  count = 0;

  constructor(scan: Scan, { start, end }: KeyRange) {
    this.#scan = scan;
    this.#start = start;
    this.#end = end;
  }

  /** Counts one batch. Returns true if there are more keys to count. */
  step(): boolean {
    try {
      return this.#state === 'new' ? this.#begin() : this.#countPage();
    } catch (error) {
      if (!(error instanceof KvraftError && passing.has(error.code))) throw error;
      this.#scan.unpin();
      this.#state = 'unpinned';
      return true;
    }
  }

  #begin(): boolean {
    const known = this.#scan.knownCount(this.#scan.version);
    this.count = known ?? 0;
    if (known !== null) return false;
    this.#scan.pin();
    this.#state = 'pinned';
    return true;
  }

  #countPage(): boolean {
    const query = {
      start: this.#start,
      end: this.#end,
      limit: COUNTED_MAX,
      bytesMax: Infinity,
      keysOnly: true,
    };
    const { entries, next } = this.#scan.page(query);
    this.count += entries.length;
    if (next !== null) this.#start = next;
    else if (this.#state === 'pinned') this.#scan.cacheCount(this.#scan.version, this.count);
    return next !== null;
  }
}
