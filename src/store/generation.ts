import { Slabs } from '../base/slabs.ts';
import { SortedKeys } from '../base/sorted-keys.ts';
import { ByteMap, type Layered } from './byte-map.ts';
import { hashKey } from '../base/key-hash.ts';
import { namespaces, type StateKey } from './store.ts';

/** What an entry costs beyond its bytes in the map: its slot there. */
const SLOT_BYTES = 24;
/** What a key costs that is kept in order, beside its characters: its string, its place among the others. */
const ORDERED_KEY_BYTES = 48;

/**
 * Kept in order from the start: they are there to be walked, perhaps for the first time when very many keys expire at one
 * moment, and to sort them then would hold up everything.
 */
const INDEXES = [namespaces.expiry, namespaces.leaseKey, namespaces.leaseExpiry];

/** How many further generations keep a namespace in order after one in which it was walked. */
const KEPT_GENERATIONS = 8;

/** The keys that begin with one character. */
interface Namespace {
  count: number;
  /** Null as long as nobody walks over them. */
  keys: SortedKeys | null;
  /** For so many generations, with this one, they are kept in order. */
  keptFor: number;
}

/**
 * Writes over whatever lies below. Values are copied on their way in, and those given out stay as they are, unless they are to go.
 *
 * Keys are put in order only in namespaces that are walked: a server whose records nobody ranges over would keep a
 * string of every key for nothing, and those strings are what a garbage collector has most work with.
 */
export class Generation {
  readonly #entries: ByteMap;
  /** By the codes of the first characters. */
  readonly #namespaces: (Namespace | undefined)[] = [];
  #orderedBytes = 0;

  /** The one that follows `before` keeps those namespaces in order from the start that were walked not long ago. */
  constructor(before?: Generation) {
    // One ends before the next, so they may share memory.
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

  /** About what the entries take in memory; what was replaced may take as much again for a while. */
  get bytes(): number {
    return this.#entries.liveBytes + this.#entries.size * SLOT_BYTES + this.#orderedBytes;
  }

  /** Bytes of the entries, with those that were replaced and still take room. */
  get usedBytes(): number {
    return this.#entries.usedBytes;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /** Entries of keys that begin with this character, deletions included. */
  countOf(namespace: StateKey): number {
    return this.#namespaces[namespace.charCodeAt(0)]?.count ?? 0;
  }

  /** Has the next generations keep these keys in order from the start, as if they had been walked over. */
  keepInOrder(namespace: StateKey): void {
    const kept = this.#namespaces[namespace.charCodeAt(0)];
    if (kept !== undefined) kept.keptFor = KEPT_GENERATIONS;
  }

  /** Undefined where nothing is said of the key here. `hash` is the key's, where it is known; `isToGo` is as in a `StateStorage`. */
  get(key: StateKey, hash = hashKey(key), isToGo = false): Layered | undefined {
    return this.#entries.get(key, hash, isToGo);
  }

  put(key: StateKey, value: Layered, hash = hashKey(key)): void {
    const entries = this.#entries;
    if (entries.put(key, hash, value)) this.#added(key);
    entries.tidy();
  }

  /** Forgets a key: what lies below shows again. */
  remove(key: StateKey, hash = hashKey(key)): void {
    if (!this.#entries.remove(key, hash)) return;
    const namespace = this.#namespaces[key.charCodeAt(0)] as Namespace;
    namespace.count--;
    if (namespace.keys === null) return;
    namespace.keys.remove(key);
    this.#orderedBytes -= ORDERED_KEY_BYTES + key.length;
  }

  /** Entries from `start`, inclusive, to `end`, exclusive. Nothing may be written while the walk is under way. */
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

  /** All entries, in no order. Not to be written to. */
  get entries(): ByteMap {
    return this.#entries;
  }

  #added(key: StateKey): void {
    const code = key.charCodeAt(0);
    const namespace = (this.#namespaces[code] ??= { count: 0, keys: null, keptFor: 0 });
    namespace.count++;
    if (namespace.keys === null) return;
    namespace.keys.add(key);
    this.#orderedBytes += ORDERED_KEY_BYTES + key.length;
  }

  /** The keys of the namespaces from `first` to `last` that have any. */
  #inOrder(first: number, last: number): SortedKeys[] {
    const walked: [code: number, namespace: Namespace][] = [];
    for (let code = first; code <= last; code++) {
      const namespace = this.#namespaces[code];
      if (namespace === undefined || namespace.count === 0) continue;
      namespace.keptFor = KEPT_GENERATIONS;
      walked.push([code, namespace]);
    }
    const missing = walked.filter(([, { keys }]) => keys === null);
    if (missing.length > 0) this.#putInOrder(new Map(missing));
    return walked.map(([, { keys }]) => keys as SortedKeys);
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

/** The code of the highest first character that a key below `end` may have. */
const lastNamespace = (end: StateKey): number =>
  Math.min(255, end.charCodeAt(0) - (end.length === 1 ? 1 : 0));
