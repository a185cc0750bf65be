import { copyOfValue } from '../../../common/long-work.ts';
import type { Change, ChangeEvent } from '../../../state/format/change-event.ts';
import { scopeOfKey } from '../../../state/format/history-shares.ts';
import type { RecordView } from '../../../state/format/records.ts';
import type { KeyRange } from '../../../api/transaction.ts';
import {
  bytesOf,
  hiddenRanges,
  unlessWithheld,
  type ChangePage,
  type Cursor,
  type NoPage,
  type PageLimits,
} from './pages.ts';

/** The approximate heap overhead of a change that is held back. */
const HELD_OVERHEAD_BYTES = 512;

export interface TransactionPage extends ChangePage {
  /** The last version of the page's last transaction. */
  readonly version: number;
  /** Set if the page holds only a part of one transaction. Only the last part can be without changes. */
  readonly fragment?: 'more' | 'last';
}

export interface TransactionOptions extends PageLimits {
  readonly wantsPuts: boolean;
  readonly wantsDeletes: boolean;
  readonly wantsPrevious: boolean;
  /** A transaction that needs more memory than this is delivered in fragments. */
  readonly heldBytesMax: number;
}

/**
 * Reads the changes of one watch in whole transactions, a bounded amount per call. A flush or an announcement becomes a delete of
 * each key that it hid, and the later removals of those keys are skipped. The watch needs `byTransaction`.
 */
export class TransactionReader {
  readonly #options: TransactionOptions;
  /** The last version of a transaction that takes several calls, or null between transactions. */
  #open: number | null = null;
  /** The changes of the open transaction that have not been delivered. */
  #held: ChangeEvent[] = [];
  #heldBytes = 0;
  #hub: Cursor['hub'] | null = null;
  #isFragmented = false;
  /** The ranges that remain to be searched for the keys that the change at the cursor hid. */
  #unsearched: KeyRange[] = [];

  constructor(options: TransactionOptions) {
    this.#options = options;
  }

  read(cursor: Cursor): TransactionPage | NoPage {
    return unlessWithheld(cursor, this.#read(cursor));
  }

  #read(cursor: Cursor): TransactionPage | 'compacted' {
    const open = this.#open;
    if (open === null) return this.#readWhole(cursor);
    const changes: ChangeEvent[] = [];
    const next =
      this.#unsearched.length > 0
        ? this.#search(cursor, open, changes)
        : this.#readPart(cursor, open, changes);
    if (next === 'compacted') return next;
    if (next <= open) return this.#hold(cursor, changes, next, open);
    const page = { changes: this.#held.concat(changes), next, version: open };
    const isFragmented = this.#isFragmented;
    this.close();
    return isFragmented
      ? { ...page, isEmpty: false, fragment: 'last' }
      : { ...page, isEmpty: page.changes.length === 0 };
  }

  /** Discards the open transaction. Must be called when the watch ends. */
  close(): void {
    this.#release();
    this.#open = null;
    this.#isFragmented = false;
  }

  /** Reads the transactions that end within one chunk. If the first one does not, it becomes the open one. */
  #readWhole(cursor: Cursor): TransactionPage | 'compacted' {
    const { changesMax, bytesMax } = this.#options;
    const chunk = cursor.hub.changes(
      cursor.next,
      this.#options.wantsPrevious || 'headers',
      cursor.ranges,
      bytesMax,
    );
    if (chunk === 'compacted') return chunk;
    const changes: ChangeEvent[] = [];
    let { next } = cursor;
    let count = 0;
    let bytes = 0;
    for (const change of chunk) {
      if (this.#rangesToSearch(cursor, change).length > 0) break;
      if (this.#isReported(cursor, change)) {
        changes.push(this.#withEarlierState(cursor, change));
        bytes += bytesOf(change);
      }
      if (change.transaction !== change.version) continue;
      next = change.version + 1;
      count = changes.length;
      if (count >= changesMax || bytes >= bytesMax) break;
    }
    const [first] = chunk;
    if (first !== undefined && next === cursor.next) {
      this.#open = first.transaction ?? first.version;
      return this.#read(cursor);
    }
    changes.length = count;
    return { changes, isEmpty: count === 0, next, version: next - 1 };
  }

  /** Reads a chunk of the open transaction, up to a change that needs a search. Returns the next version. */
  #readPart(cursor: Cursor, last: number, changes: ChangeEvent[]): number | 'compacted' {
    let { next } = cursor;
    // The hub may have moved the cursor past the rest of the transaction.
    const chunk =
      next > last ? [] : cursor.hub.changes(next, this.#options.wantsPrevious || 'headers', cursor.ranges);
    if (chunk === 'compacted') return chunk;
    for (const change of chunk) {
      if (change.version > last) break;
      this.#unsearched = [...this.#rangesToSearch(cursor, change)];
      if (this.#unsearched.length > 0) break;
      if (this.#isReported(cursor, change)) changes.push(this.#withEarlierState(cursor, change));
      next = change.version + 1;
    }
    return next;
  }

  /** Reads a page of the keys that the change at the cursor hid. Returns the next version. */
  #search(cursor: Cursor, transaction: number, changes: ChangeEvent[]): number | 'compacted' {
    const { hub, next: version } = cursor;
    const { changesMax: limit, bytesMax, wantsPrevious } = this.#options;
    const range = this.#unsearched.shift() as KeyRange;
    const page = hub.machine.past.hiddenBy(version, {
      ...range,
      limit,
      bytesMax,
      withHistory: true,
      keysOnly: !wantsPrevious,
    });
    if (page === 'compacted') return page;
    for (const { key, record: previous } of page.entries) {
      const change = { type: 'delete', key, version, record: null, previous, transaction } as const;
      changes.push(this.#withEarlierState(cursor, change));
    }
    if (page.next !== null) this.#unsearched.unshift({ start: page.next, end: range.end });
    return this.#unsearched.length > 0 ? version : version + 1;
  }

  /** Holds changes back until their transaction is complete, or delivers them as a fragment if there is no memory for that. */
  #hold({ hub }: Cursor, changes: readonly ChangeEvent[], next: number, version: number): TransactionPage {
    const { wantsPrevious } = this.#options;
    const heldBytesMax = Math.min(this.#options.heldBytesMax, hub.memory.shareOf('transaction'));
    const position = { next, version, isOpen: true };
    if (!this.#isFragmented) {
      const kept = changes.map((change) => copyOf(change, wantsPrevious));
      const bytes = kept.reduce((sum, change) => sum + bytesOf(change) + HELD_OVERHEAD_BYTES, 0);
      if (bytes === 0 || (this.#heldBytes + bytes <= heldBytesMax && hub.memory.fits(bytes))) {
        this.#held.push(...kept);
        this.#hub = hub;
        this.#heldBytes += bytes;
        hub.memory.charge(bytes);
        return { ...position, changes: [], isEmpty: true };
      }
    }
    this.#isFragmented = true;
    const all = this.#held.concat(changes);
    this.#release();
    return { ...position, changes: all, isEmpty: all.length === 0, fragment: 'more' };
  }

  #release(): void {
    this.#hub?.memory.charge(-this.#heldBytes);
    this.#heldBytes = 0;
    this.#held = [];
  }

  /** If the same transaction wrote the previous record, replaces it with the one from before the transaction. */
  #withEarlierState({ hub: { machine } }: Cursor, change: ChangeEvent): ChangeEvent {
    const { key, previous, version, transaction = version } = change;
    if (!this.#options.wantsPrevious || previous?.history?.modified !== transaction) return change;
    const at = machine.revisions.stateAt(transaction - 1, scopeOfKey(key));
    const earlier =
      typeof at === 'number' && at > 0 ? machine.get(key, { at, since: at, withHistory: true }) : null;
    return { ...change, previous: earlier ?? null };
  }

  #rangesToSearch(cursor: Cursor, change: Change): readonly KeyRange[] {
    return change.key === '' && this.#options.wantsDeletes ? hiddenRanges(cursor, change) : NO_RANGES;
  }

  #isReported(cursor: Cursor, change: Change): change is ChangeEvent {
    if (change.key === '' || change.isAnnounced === true || !cursor.covers(change.key)) return false;
    return change.type === 'put' ? this.#options.wantsPuts : this.#options.wantsDeletes;
  }
}

const NO_RANGES: readonly KeyRange[] = [];

/** Values belong to the store, and are valid only in the turn in which they were read. */
function copyOf(change: ChangeEvent, withPrevious: boolean): ChangeEvent {
  const copy = (record: RecordView | null = null): RecordView | null =>
    record && { ...record, value: copyOfValue(record.value) };
  return { ...change, record: copy(change.record), previous: withPrevious ? copy(change.previous) : null };
}
