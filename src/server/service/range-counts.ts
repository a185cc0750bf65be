import type { KeyRange } from '../../api/transaction.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

/** Smaller ranges are counted every time, which is exact even just after some of their keys have expired. */
const COUNT_MIN = 1_000;
const RANGES_MAX = 1_000;
/** The limit on changes examined in one event-loop iteration. */
const CHANGES_MAX = 10_000;
const WITHOUT_VALUES = { withPrevious: true, omits: 'all' } as const;

/**
 * Caches the key counts of large ranges. Every page of an etcd list reports how many keys remain, and
 * Kubernetes counts its objects constantly. Scanning for each count would cost more than the lists
 * themselves.
 */
export class RangeCounts {
  readonly #machine: KvStateMachine;
  /** Cached counts, least recently used first. */
  readonly #known = new Map<string, { readonly version: number; readonly count: number }>();

  /**
   * The last version seen with keys that had expired but were still stored. A scan omits those keys, and
   * their removal is a later change, so they would be subtracted twice.
   */
  #unsettled = -1;

  constructor(machine: KvStateMachine) {
    this.#machine = machine;
  }

  /** Returns the number of keys in the range at a version, or null if they must be counted. */
  find(range: KeyRange, at: number): number | null {
    if (this.#machine.readableCount === null) this.#unsettled = this.#machine.version;
    const known = this.#known.get(nameOf(range));
    if (known === undefined || known.version > at) return null;
    // With more changes than this, counting again is cheaper.
    if (at - known.version > Math.min(known.count / 4, CHANGES_MAX)) return null;
    const growth = this.#growth(range, known.version, at);
    if (growth === null) return null;
    const count = known.count + growth;
    this.#keep(range, at, count);
    return count;
  }

  /** Caches the result of a scan that started after `find` returned null. */
  learn(range: KeyRange, version: number, count: number): void {
    if (version > this.#unsettled) this.#keep(range, version, count);
  }

  #keep(range: KeyRange, version: number, count: number): void {
    const name = nameOf(range);
    this.#known.delete(name);
    if (count < COUNT_MIN) return;
    this.#known.set(name, { version, count });
    const [oldest] = this.#known.keys();
    if (this.#known.size > RANGES_MAX && oldest !== undefined) this.#known.delete(oldest);
  }

  /** The number of keys created minus those removed between two versions, or null if that is no longer known. */
  #growth({ start, end }: KeyRange, since: number, through: number): number | null {
    let growth = 0;
    for (let next = since + 1; next <= through;) {
      const changes = this.#machine.past.changes(next, through + 1 - next, Infinity, WITHOUT_VALUES);
      if (changes === 'compacted' || changes.length === 0) return null;
      for (const { type, key, previous, isAnnounced = false } of changes) {
        if (type === 'flush' || type === 'announcement') return null;
        if (isAnnounced || key < start || (end !== null && key >= end)) continue;
        if (type !== 'put') growth--;
        else if (previous === null) growth++;
      }
      next += changes.length;
    }
    return growth;
  }
}

const nameOf = ({ start, end }: KeyRange): string => JSON.stringify([start, end]);
