import type { KeyAccess } from '../../api/redis/request.ts';
import { isInRange, rangeOf, type KeyRange } from '../../api/transaction.ts';
import { collectionType } from '../format/records.ts';
import type { Context } from './context.ts';
import type { KnownSlots } from './known-slots.ts';
import type { KeyType, Slot } from './slot.ts';
import { COST, costOfSorting, type Work } from './work.ts';

/** A resumable local scan stops after this many hidden records, and any resumable scan after as many keys that no pattern matches. They take a few milliseconds. */
const HIDDEN_PER_SCAN_MAX = 4_096;

/** The part of a `Database` that scans need. */
interface ScannedDatabase {
  readonly context: Context;
  readonly work: Work;
  readonly index: number;
  readonly prefix: string;
  readonly slots: readonly Slot[];
  readonly accesses: KeyAccess[] | null;
  isFlushed(key: string): boolean;
}

/** Scans and counts the keys of a request's selected database: the stored ones, merged with the request's own changes. */
export class KeyScanner {
  readonly #db: ScannedDatabase;
  readonly #known: KnownSlots;
  /**
   * The sizes of the databases that the request has asked for, and the keys that it may have created. Both are kept up to date from their
   * first use, so that a loop of DBSIZE or SCAN does not examine all slots each time.
   */
  readonly #sizes = new Map<number, number>();
  #created: Set<Slot> | null = null;
  /** For each prefix that has been scanned, the highest key that has earned work. */
  readonly #scannedThrough = new Map<string, string>();

  constructor(db: ScannedDatabase, known: KnownSlots) {
    this.#db = db;
    this.#known = known;
  }

  /**
   * Visits the readable keys that have a prefix and are not below `from`, in order, until `visit` returns false. It must not use the
   * database. Keys that the user cannot read are never examined, so they do not show in a cursor or in the work, unless they share
   * the prefix of one of the user's patterns.
   *
   * With `onPause`, it can also stop among many such keys or hidden records, and then passes the key to resume at.
   */
  scan(
    prefix: string,
    from: string,
    visit: (key: string, type: KeyType) => boolean,
    onPause?: (key: string) => void,
  ): void {
    const own = this.#db.prefix;
    const range = { start: own + (from > prefix ? from : prefix), end: rangeOf(own + prefix).end };
    if (range.end !== null && range.start >= range.end) return;
    this.#db.work.charge(COST.page);
    this.#db.accesses?.push({ right: 'read', key: own + prefix, isPrefix: true, isAllowed: true });
    const scanned = own + prefix;
    let hiddenLeft =
      onPause !== undefined && this.#db.context.isLocal === true ? HIDDEN_PER_SCAN_MAX : Infinity;
    const continuesAfter = (key: string): boolean => {
      if (--hiddenLeft === 0) onPause?.(key.slice(own.length));
      return hiddenLeft > 0;
    };
    const { permissions } = this.#db.context;
    let unmatchedLeft = HIDDEN_PER_SCAN_MAX;
    for (const part of permissions?.usablePartsOf(range) ?? [range]) {
      if (hiddenLeft <= 0) return;
      for (const [key, type] of this.#keysIn(part, continuesAfter)) {
        if (key > (this.#scannedThrough.get(scanned) ?? '') && this.#isStored(key)) {
          this.#scannedThrough.set(scanned, key);
          this.#db.work.earnData(1, 0);
        }
        this.#db.work.charge(COST.key);
        if (permissions?.hasKeyPatterns === true && !permissions.mayUse('read', key)) {
          if (onPause !== undefined && --unmatchedLeft === 0) return onPause(key.slice(own.length));
        } else if (!visit(key.slice(own.length), type)) return;
      }
    }
  }

  /** See `Database.size`. */
  get size(): number {
    const known = this.#sizes.get(this.#db.index);
    this.#db.work.examineSlots(known === undefined ? this.#db.slots.length : 0);
    if (known !== undefined) return known;
    const isFlushed = this.#db.isFlushed(this.#db.prefix);
    let size = isFlushed ? 0 : this.#db.context.state.keyCount(this.#db.index);
    if (size === null) {
      size = 0;
      for (const _ of this.#stored(rangeOf(this.#db.prefix))) size++;
      this.#db.work.charge(COST.element * size);
    }
    for (const { key, record, type } of this.#db.slots)
      if (key.startsWith(this.#db.prefix))
        size += Number(type !== null) - Number(record !== undefined && !isFlushed);
    this.#sizes.set(this.#db.index, size);
    return size;
  }

  onCreated(slot: Slot): void {
    this.#resize(1);
    this.#created?.add(slot);
  }

  onDeleted(): void {
    this.#resize(-1);
  }

  onFlushed(): void {
    this.#sizes.delete(this.#db.index);
  }

  #resize(growth: number): void {
    const size = this.#sizes.get(this.#db.index);
    if (size !== undefined) this.#sizes.set(this.#db.index, size + growth);
  }

  /** Scans the stored keys of this database, until `continuesAfter` returns false for a hidden one. Those differ between servers, so they cost no work. */
  #stored(
    range: KeyRange,
    continuesAfter = (_hidden: string): boolean => true,
  ): Iterable<readonly [key: string, record: Uint8Array]> {
    if (this.#db.context.state.keyCount(this.#db.index) === 0) return [];
    return this.#db.context.scan(range, (_record, key) => continuesAfter(key));
  }

  *#keysIn(
    range: KeyRange,
    continuesAfter: (hidden: string) => boolean,
  ): Generator<readonly [string, KeyType], undefined> {
    const isFlushed = this.#db.isFlushed(range.start);
    const created: [string, KeyType][] = [];
    this.#created ??= new Set(this.#db.slots.filter(({ isChanged, type }) => isChanged && type !== null));
    for (const { key, record, type } of this.#created)
      if ((record === undefined || isFlushed) && type !== null && isInRange(range, key))
        created.push([key, type]);
    this.#db.work.examineSlots(this.#created.size);
    this.#db.work.charge(costOfSorting(created.length));
    created.sort(([a], [b]) => (a < b ? 1 : -1));
    for (const [key, record] of isFlushed ? [] : this.#stored(range, continuesAfter)) {
      while (created.length > 0 && (created.at(-1) as [string, KeyType])[0] < key)
        yield created.pop() as [string, KeyType];
      const slot = this.#known.get(this.#db.index, key.slice(this.#db.prefix.length));
      const type = slot?.usedBy === this.#db ? slot.type : (collectionType(record) ?? 'string');
      if (type !== null) yield [key, type];
      // Passing a key that the request has deleted takes as long as visiting one.
      else this.#db.work.charge(COST.key);
    }
    yield* created.reverse();
    return undefined;
  }

  /** Whether a key that a scan has found was there before the request. */
  #isStored(key: string): boolean {
    const slot = this.#known.get(this.#db.index, key.slice(this.#db.prefix.length));
    return slot?.usedBy !== this.#db || slot.record !== undefined;
  }
}
