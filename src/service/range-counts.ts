import type { KeyRange } from '../kv/transactions/transaction.ts';
import type { KvStateMachine } from '../kv/machine.ts';

/** Shorter ranges are counted anew each time: that is exact also in the moment when time has just ended some of their keys. */
const COUNT_MIN = 1_000;
const RANGES_MAX = 1_000;
/** Changes that are looked at in one turn of the event loop. */
const CHANGES_MAX = 10_000;

/**
 * Remembers how many keys long ranges had. Every page of a list that a client of etcd reads tells how many keys are left, and Kubernetes
 * counts its objects all the time: to walk over all of them for that would take more than the lists themselves.
 */
export class RangeCounts {
  readonly #machine: KvStateMachine;
  /** The one that was asked for last is the last. */
  readonly #known = new Map<string, { readonly version: number; readonly count: number }>();

  /**
   * The last version that was seen with keys that time had ended, and that were still stored. A walk leaves them out, and their removal is
   * a change that comes later: it would be counted twice.
   */
  #unsettled = -1;

  constructor(machine: KvStateMachine) {
    this.#machine = machine;
  }

  /** How many keys the range had at this version; null: it is to be counted. */
  find(range: KeyRange, at: number): number | null {
    if (this.#machine.readableCount === null) this.#unsettled = this.#machine.version;
    const known = this.#known.get(nameOf(range));
    if (known === undefined || known.version > at) return null;
    // Where more was changed, it takes less to count.
    if (at - known.version > Math.min(known.count / 4, CHANGES_MAX)) return null;
    const growth = this.#growth(range, known.version, at);
    if (growth === null) return null;
    const count = known.count + growth;
    this.#keep(range, at, count);
    return count;
  }

  /** Takes note of what a walk has counted, which began with `find`. */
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

  /** How many keys have come since, less those that have gone; null: that is not known any more. */
  #growth({ start, end }: KeyRange, since: number, through: number): number | null {
    let growth = 0;
    for (let next = since + 1; next <= through;) {
      const changes = this.#machine.changes(next, through + 1 - next, Infinity, { withPrevious: true });
      if (changes === 'compacted' || changes.length === 0) return null;
      for (const { type, key, previous } of changes) {
        if (type === 'flush') return null;
        if (key < start || (end !== null && key >= end)) continue;
        if (type !== 'put') growth--;
        else if (previous === null) growth++;
      }
      next += changes.length;
    }
    return growth;
  }
}

const nameOf = ({ start, end }: KeyRange): string => JSON.stringify([start, end]);
