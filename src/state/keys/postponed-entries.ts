import { hashKey } from '../../base/key-hash.ts';
import { Slabs } from '../../base/slabs.ts';
import { ByteMap, keyOf, valueOf } from '../../common/byte-map.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { readUint53, writeUint53 } from '../format/binary.ts';
import type { ExpiryIndex } from '../format/expiry.ts';
import { keyOfRecord } from '../format/records.ts';

/** A backup, or a change of the cluster's clock, moves this many entries at once. */
const ENTRIES_MAX = 65_536;
/** With this limit, an entry takes less than `ENTRY_BYTES_MAX` of memory, including the garbage of its map. */
const KEY_BYTES_MAX = 128;
const ENTRY_BYTES_MAX = 384;

/** The offsets in the value of an entry. */
const TIMES = { storedMs: 0, atMs: 8, bytes: 16 } as const;
const newTimes = /* @__PURE__ */ new Uint8Array(TIMES.bytes);

/**
 * The entries of an `ExpiryIndex` that belong at a later time. A session store extends a key's TTL at every request, so its entry stays
 * where it is until `settle`. The index shows it at its old time, so the caller must settle it before `fromMs`, before any other
 * change of the key's entries, and before the storage is saved.
 */
export class PostponedEntries {
  /** No postponed entry has an earlier time. */
  fromMs = Infinity;
  readonly #index: ExpiryIndex;
  readonly #entriesMax: number;
  /** By `recordKey`, whose hash is known from reading the record. */
  #times = new ByteMap(new Slabs());

  constructor(index: ExpiryIndex, bytesMax: number) {
    this.#index = index;
    this.#entriesMax = Math.min(ENTRIES_MAX, bytesMax / ENTRY_BYTES_MAX);
  }

  /** Notes that the only entry of a record has to move to a later time. Returns false if there is no space for that. */
  extend(key: StateKey, fromMs: number, toMs: number): boolean {
    const times = this.#times.get(key, hashKey(key), true);
    writeUint53(times ?? newTimes, TIMES.atMs, toMs);
    if (times) return true;
    if (this.#times.size >= this.#entriesMax || key.length > KEY_BYTES_MAX) return false;
    writeUint53(newTimes, TIMES.storedMs, fromMs);
    this.#times.put(key, hashKey(key), newTimes);
    this.#times.tidy();
    this.fromMs = Math.min(this.fromMs, fromMs);
    return true;
  }

  /** Moves the entry of one record, if it is postponed. */
  settleKey(key: StateKey): void {
    const times = this.#times.size === 0 ? undefined : this.#times.get(key, hashKey(key), true);
    if (times) this.#move(key, hashKey(key), times);
  }

  /** Moves up to `limit` entries. Returns true if none remain. */
  settle(limit: number): boolean {
    if (this.fromMs === Infinity) return true;
    let left = limit;
    for (const entry of this.#times.all()) {
      if (left-- <= 0) return false;
      this.#move(keyOf(entry), entry.hash, valueOf(entry) as Uint8Array);
    }
    this.clear();
    return true;
  }

  clear(): void {
    this.#times = new ByteMap(new Slabs());
    this.fromMs = Infinity;
  }

  #move(key: StateKey, hash: number, times: Uint8Array): void {
    this.#index.remove(readUint53(times, TIMES.storedMs), keyOfRecord(key));
    this.#index.add(readUint53(times, TIMES.atMs), keyOfRecord(key));
    this.#times.remove(key, hash);
  }
}
