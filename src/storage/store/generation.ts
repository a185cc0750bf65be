import { Slabs } from '../../base/slabs.ts';
import { SortedKeys } from '../../base/sorted-keys.ts';
import { ByteMap, keyOf, valueOf, type Layered } from '../../common/byte-map.ts';
import { hashKey } from '../../base/key-hash.ts';
import { namespaces, type StateKey } from './store.ts';

/** The memory overhead of an entry's hash table slot. */
const SLOT_BYTES = 24;
/** The memory overhead of a key that is kept sorted: its string header and its slot in the sorted list. */
const ORDERED_KEY_BYTES = 48;

/**
 * Namespaces that are always kept sorted. They exist to be scanned, and the first scan may come when many
 * keys expire at once. Sorting them at that point would block the event loop.
 */
const INDEXES = [
  namespaces.expiry,
  namespaces.elapsedExpiry,
  namespaces.wallExpiry,
  namespaces.importedExpiry,
  namespaces.fieldExpiry,
  namespaces.leaseKey,
  namespaces.leaseExpiry,
];

/** The number of generations for which a namespace stays sorted after a scan. */
const KEPT_GENERATIONS = 8;

/** The keys that share a first character. */
interface Namespace {
  count: number;
  /** The sorted keys, or null until the namespace is scanned. */
  keys: SortedKeys | null;
  /** While `sortSome` is not done, the keys that `keys` may still lack. */
  unsorted?: Iterator<StateKey | null> | undefined;
  /** The number of generations, including this one, for which the keys stay sorted. */
  keptFor: number;
}

/**
 * An in-memory layer of writes that hides the layers below it. Values are copied on write, and returned
 * values never change unless they were read with `forUpdate`.
 *
 * Keys are sorted only in namespaces that are scanned. Otherwise a server that serves no range reads would
 * keep a string for every key, and those strings dominate the garbage collector's work.
 */
export class Generation {
  readonly #entries: ByteMap;
  /** Indexed by the character code of the namespace. */
  readonly #namespaces: (Namespace | undefined)[] = [];
  #orderedBytes = 0;

  /** Namespaces that were recently scanned in the previous generation, `before`, are kept sorted from the start. */
  constructor(before?: Generation) {
    // Generations are freed in order, so consecutive ones can share slabs.
    this.#entries = new ByteMap(before === undefined ? new Slabs() : before.#entries.slabs);
    for (const index of INDEXES) {
      this.#namespaces[index.charCodeAt(0)] = { count: 0, keys: new SortedKeys(), keptFor: 0 };
    }
    if (before === undefined) return;
    before.#namespaces.forEach((namespace, code) => {
      if (namespace === undefined || namespace.keptFor <= 1) return;
      this.#namespaces[code] = { count: 0, keys: new SortedKeys(), keptFor: namespace.keptFor - 1 };
    });
  }

  /** The approximate memory use of the live entries. Replaced entries may temporarily use as much again. */
  get bytes(): number {
    return this.#entries.liveBytes + this.#entries.size * SLOT_BYTES + this.#orderedBytes;
  }

  /** Bytes of all entries, including replaced entries that have not been freed yet. */
  get usedBytes(): number {
    return this.#entries.usedBytes;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /** The number of entries in a namespace, including tombstones. */
  countOf(namespace: StateKey): number {
    return this.#namespaces[namespace.charCodeAt(0)]?.count ?? 0;
  }

  /** Makes the next generations keep this namespace sorted from the start, as if it had been scanned. */
  keepInOrder(namespace: StateKey): void {
    const kept = this.#namespaces[namespace.charCodeAt(0)];
    if (kept !== undefined) kept.keptFor = KEPT_GENERATIONS;
  }

  /** Does a part of the sorting that a scan of this namespace needs, for up to `entriesMax` entries. Returns true if none is left. */
  sortSome(name: StateKey, entriesMax: number): boolean {
    const code = name.charCodeAt(0);
    const namespace = this.#namespaces[code];
    if (namespace === undefined) return true;
    this.keepInOrder(name);
    if (namespace.keys === null) {
      if (namespace.count <= entriesMax) return true;
      namespace.keys = new SortedKeys();
      namespace.unsorted = this.#entries.formerKeys(code);
    }
    for (let left = entriesMax; left > 0 && namespace.unsorted !== undefined; left--)
      this.#sortNext(namespace);
    return namespace.unsorted === undefined;
  }

  /** Returns undefined if this generation has no entry for the key. See `StateStorage.get` for `forUpdate`. */
  get(key: StateKey, hash = hashKey(key), forUpdate = false): Layered | undefined {
    return this.#entries.get(key, hash, forUpdate);
  }

  put(key: StateKey, value: Layered, hash = hashKey(key)): void {
    const entries = this.#entries;
    if (entries.put(key, hash, value)) this.#added(key);
    entries.tidy();
  }

  /** Removes the key's entry without leaving a tombstone, so that lower layers become visible again. */
  remove(key: StateKey, hash = hashKey(key)): void {
    if (!this.#entries.remove(key, hash)) return;
    const namespace = this.#namespaces[key.charCodeAt(0)] as Namespace;
    namespace.count--;
    if (namespace.keys?.remove(key) === true) this.#orderedBytes -= ORDERED_KEY_BYTES + key.length;
  }

  /** Yields the entries from `start` (inclusive) to `end` (exclusive). Nothing may be written during the scan. */
  *range(start: StateKey, end: StateKey, reverse: boolean): Generator<[StateKey, Layered], undefined> {
    if (start >= end) return undefined;
    const ordered = this.#inOrder(start.charCodeAt(0) || 0, lastNamespace(end));
    for (const keys of reverse ? ordered.reverse() : ordered) {
      for (const key of keys.scan(start, end, reverse)) {
        const value = this.get(key);
        if (value !== undefined) yield [key, value];
      }
    }
    return undefined;
  }

  /** Returns a generation with the same entries, which later writes do not change. */
  copy(): Generation {
    const copy = new Generation();
    copy.putAll(this);
    return copy;
  }

  putAll(newer: Generation): void {
    for (const entry of newer.#entries.all()) this.put(keyOf(entry), valueOf(entry), entry.hash);
  }

  /** All entries, unsorted. Callers must not modify the map. */
  get entries(): ByteMap {
    return this.#entries;
  }

  #added(key: StateKey): void {
    const code = key.charCodeAt(0);
    const namespace = (this.#namespaces[code] ??= { count: 0, keys: null, keptFor: 0 });
    namespace.count++;
    this.#addInOrder(namespace, key);
  }

  #addInOrder({ keys }: Namespace, key: StateKey): void {
    if (keys?.add(key) === true) this.#orderedBytes += ORDERED_KEY_BYTES + key.length;
  }

  #sortNext(namespace: Namespace): void {
    const step = namespace.unsorted?.next();
    if (step?.done !== false) namespace.unsorted = undefined;
    else if (step.value !== null && this.get(step.value, hashKey(step.value), true) !== undefined)
      this.#addInOrder(namespace, step.value);
  }

  /** Returns the sorted keys of each non-empty namespace from `first` to `last`. */
  #inOrder(first: number, last: number): SortedKeys[] {
    const scanned: [code: number, namespace: Namespace][] = [];
    for (let code = first; code <= last; code++) {
      const namespace = this.#namespaces[code];
      if (namespace === undefined || namespace.count === 0) continue;
      namespace.keptFor = KEPT_GENERATIONS;
      while (namespace.unsorted !== undefined) this.#sortNext(namespace);
      scanned.push([code, namespace]);
    }
    const missing = scanned.filter(([, { keys }]) => keys === null);
    if (missing.length > 0) this.#putInOrder(new Map(missing));
    return scanned.map(([, { keys }]) => keys as SortedKeys);
  }

  #putInOrder(namespaces: ReadonlyMap<number, Namespace>): void {
    const keysOf = new Map<number, StateKey[]>();
    for (const code of namespaces.keys()) keysOf.set(code, []);
    for (const key of this.#entries.keys(new Set(namespaces.keys()))) {
      keysOf.get(key.charCodeAt(0))?.push(key);
      this.#orderedBytes += ORDERED_KEY_BYTES + key.length;
    }
    for (const [code, namespace] of namespaces) namespace.keys = SortedKeys.of(keysOf.get(code) ?? []);
  }
}

/** Returns the highest first character code that a key below `end` can have. */
const lastNamespace = (end: StateKey): number =>
  Math.min(255, end.charCodeAt(0) - (end.length === 1 ? 1 : 0));
