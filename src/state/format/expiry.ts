import { lowerBound } from '../../base/sorted-keys.ts';
import type { StateKey, StateStorage, RangeOptions } from '../../storage/store/store.ts';
import { parseSortableNumber, sortableNumber } from './binary.ts';
import { namespaces, prefixRange } from './namespaces.ts';

/** The placeholder value of index entries. Some storages do not handle empty values well. */
const NOTHING = Uint8Array.of(0);
const TIME_BYTES = 8;

export interface Due {
  readonly atMs: number;
  readonly key: string;
}

/**
 * An index of when keys (or leases) expire, stored in one namespace and ordered by (time, key). The leader
 * asks for the next expiry time after every batch.
 *
 * Only log entries expire keys. A read never hides a key based on the log time at which the read was
 * confirmed. Suppose that a key expires at 99 and leader A confirms a read at log time 100. If that read hid
 * the key, a new leader B whose log time is still 95 would serve it again. So when something is due, the
 * leader appends an expire command before it confirms a read, and the read index includes that command. The
 * key is then gone at every later index and for every leader, whenever its record is actually removed. A
 * write may use its own timestamp, because timestamps never decrease along the log: a write that finds an
 * expired key removes it permanently in the same entry.
 */
export class ExpiryIndex {
  readonly #storage: StateStorage;
  readonly #namespace: StateKey;
  readonly #first: FirstEntries;
  /** Tracks the first entries that have not expired yet, while expired ones are still being removed. */
  readonly #coming: FirstEntries;

  constructor(storage: StateStorage, namespace: StateKey = namespaces.expiry) {
    this.#storage = storage;
    this.#namespace = namespace;
    const range = prefixRange(namespace);
    this.#first = new FirstEntries(storage, range);
    this.#coming = new FirstEntries(storage, range);
  }

  /** Clears the cached entries after the storage was changed externally. */
  reset(): void {
    this.#first.reset();
    this.#coming.reset();
  }

  add(atMs: number, key: string): void {
    const entry = expiryKey(atMs, key, this.#namespace);
    this.#storage.put(entry, NOTHING);
    this.#first.added(entry);
    this.#coming.added(entry);
  }

  remove(atMs: number, key: string): void {
    const entry = expiryKey(atMs, key, this.#namespace);
    this.#storage.delete(entry);
    this.#first.removed(entry);
    this.#coming.removed(entry);
  }

  /** The log time at which the first key expires, or null. */
  nextMs(): number | null {
    return this.#timeOf(this.#first.find(this.#namespace));
  }

  /** The earliest expiry time after `stampMs`, or null. `stampMs` must never decrease between calls. */
  nextAfterMs(stampMs: number): number | null {
    const nextMs = this.nextMs();
    if (nextMs === null || nextMs > stampMs) return nextMs;
    return this.#timeOf(this.#coming.find(expiryKey(stampMs + 1, '', this.#namespace)));
  }

  /** Returns up to `limit` keys that are due at log time `stampMs`, ordered by time and key. */
  due(stampMs: number, limit: number): Due[] {
    return this.#first.below(expiryKey(stampMs + 1, '', this.#namespace), limit).map(this.#parse);
  }

  /** Like `due`, but without the keys that were already due at `afterMs`, which must never decrease between calls. */
  dueAfter(afterMs: number, stampMs: number, limit: number): Due[] {
    const firstMs = this.nextAfterMs(afterMs) ?? Infinity;
    if (firstMs > stampMs) return [];
    if (firstMs === this.nextMs()) return this.due(stampMs, limit);
    const start = expiryKey(firstMs, '', this.#namespace);
    const entries = this.#storage.range({ start, end: expiryKey(stampMs + 1, '', this.#namespace), limit });
    return Array.from(entries, ([entry]) => this.#parse(entry));
  }

  readonly #parse = (entry: StateKey): Due => parseExpiryKey(entry, this.#namespace);

  #timeOf(entry: StateKey | null): number | null {
    return entry === null ? null : parseSortableNumber(entry, this.#namespace.length);
  }
}

export const expiryKey = (atMs: number, key: string, namespace: StateKey = namespaces.expiry): StateKey =>
  namespace + sortableNumber(atMs) + key;

export const parseExpiryKey = (entry: StateKey, { length }: StateKey = namespaces.expiry): Due => ({
  atMs: parseSortableNumber(entry, length),
  key: entry.slice(length + TIME_BYTES),
});

/**
 * Returns the seconds until a key expires, rounded up, for a read confirmed at `logTimeMs`, or 0 if it has no
 * TTL. The result is otherwise at least 1, because a key that is still visible has not expired.
 */
export function remainingSeconds(expiresAtMs: number, logTimeMs: number): number {
  return expiresAtMs === 0 ? 0 : Math.max(1, Math.ceil((expiresAtMs - logTimeMs) / 1_000));
}

/** When insertions grow the cache beyond this many entries, it is cut to half. */
const KNOWN_MAX = 1_000;

/**
 * Caches the first entries of an index, and the bound below which there are no others. Tombstones may remain
 * in the storage, and scanning a hundred thousand of them takes a large part of a second.
 */
export class FirstEntries {
  readonly #storage: StateStorage;
  readonly #range: RangeOptions;
  /** All entries below `#bound` that can still be requested, in order. */
  #known: StateKey[] = [];
  #bound: StateKey;

  constructor(storage: StateStorage, range: RangeOptions) {
    this.#storage = storage;
    this.#range = range;
    this.#bound = range.start;
  }

  /** Clears the cache after the storage was changed externally. */
  reset(): void {
    this.#known = [];
    this.#bound = this.#range.start;
  }

  added(entry: StateKey): void {
    if (entry >= this.#bound) return;
    const at = lowerBound(this.#known, entry);
    if (this.#known[at] === entry) return;
    this.#known.splice(at, 0, entry);
    if (this.#known.length <= KNOWN_MAX) return;
    const [bound = entry] = this.#known.splice(KNOWN_MAX / 2);
    this.#bound = bound;
  }

  removed(entry: StateKey): void {
    if (entry >= this.#bound) return;
    const at = lowerBound(this.#known, entry);
    if (this.#known[at] === entry) this.#known.splice(at, 1);
  }

  /** Returns the first entry at or after `from`, or null. `from` must never decrease between calls. */
  find(from: StateKey): StateKey | null {
    this.#known.splice(0, lowerBound(this.#known, from));
    if (from > this.#bound) this.#bound = from;
    if (this.#known.length === 0) this.#learn(this.#range.end, 1);
    return this.#known[0] ?? null;
  }

  /** Returns up to `limit` entries below `end`. */
  below(end: StateKey, limit: number): StateKey[] {
    if (this.#known.length < limit) this.#learn(end, limit - this.#known.length);
    return this.#known.slice(0, Math.min(limit, lowerBound(this.#known, end)));
  }

  /** Loads up to `limit` more entries below `end` into the cache. */
  #learn(end: StateKey, limit: number): void {
    if (this.#bound >= end) return;
    const entries = [...this.#storage.range({ start: this.#bound, end, limit })];
    for (const [entry] of entries) this.#known.push(entry);
    this.#bound = entries.length === limit ? `${this.#known.at(-1)}\0` : end;
  }
}
