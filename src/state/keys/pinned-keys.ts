import { KvraftError } from '../../common/errors.ts';
import { mergeLayers } from '../../base/merge-layers.ts';
import type { StateKey } from '../../storage/store/store.ts';
import type { KeyRange } from '../../api/transaction.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces } from '../format/namespaces.ts';
import type { HiddenRanges, ScannedKey } from './hidden-ranges.ts';
import type { RangePage, RangeQuery } from './range.ts';
import { takePage } from './range.ts';
import { keyOfRecord, decodeRecord, isPagedString, recordKey, unpaged } from '../format/records.ts';
import type { RecordView } from '../format/records.ts';
import { StandIn, wholeOf } from '../format/stand-in.ts';
import type { LazyValues } from '../values/value-storage.ts';

/** Marks a key that did not exist. Real records are never empty. */
const ABSENT = new Uint8Array(0);
/** The approximate overhead of a kept record: one map entry and one sorted list entry. */
const OVERHEAD_BYTES = 160;
const RECORDS_END = String.fromCharCode(namespaces.record.charCodeAt(0) + 1);

/** Decides whether a stored record was visible at one point in time. */
export type Visibility = (record: Uint8Array, key: string) => boolean;

type HiddenAt = (version: number) => HiddenRanges | null;

/**
 * Point-in-time views of the keys, for reads that span event-loop iterations.
 *
 * A pin by itself costs nothing. While pins exist, the newest one keeps each key's record from before its
 * first change. A pin reads a key from its own kept records, then from those of newer pins, and finally from
 * the storage. It therefore holds no disk pages and no store layers, only the records changed since. Their
 * size is bounded: at the limit, the oldest pin ends.
 */
export class PinnedKeys {
  readonly #storage: LazyValues;
  readonly #bytesMax: number;
  readonly #hiddenAt: HiddenAt;
  /** The open pins, oldest first. */
  readonly #pins: Pin[] = [];
  #bytes = 0;

  /** `hiddenAt` returns the ranges that scans at a version can skip, if they are known. */
  constructor(storage: LazyValues, bytesMax: number, hiddenAt: HiddenAt = () => null) {
    this.#hiddenAt = hiddenAt;
    this.#storage = storage;
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#pins.length;
  }

  /** The total size of the kept records. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Pins the current keys. */
  pin(version: number, isVisible: Visibility): KeyPin {
    const pin: Pin = { kept: new MemoryStorage(), bytes: 0, ended: null, isVisible };
    this.#pins.push(pin);
    const at = (): number => {
      if (pin.ended !== null)
        throw new KvraftError('SNAPSHOT_EXPIRED', `the snapshot has ended: ${pin.ended}`);
      return this.#pins.indexOf(pin);
    };
    return {
      version,
      get: (key) => {
        const record = this.#read(at(), key);
        return record === undefined || !isVisible(record, key) ? undefined : decodeRecord(record);
      },
      range: (query) => {
        const [index, hidden] = [at(), this.#hiddenAt(version)];
        const { reverse = false } = query;
        const scanPart = (part: KeyRange): Iterable<ScannedKey> => this.#scan(index, part, reverse);
        return takePage(
          hidden?.scan(query, reverse, scanPart, isVisible) ?? scanPart(query),
          query,
          isVisible,
        );
      },
      end: (reason) => this.#end(pin, reason),
    };
  }

  /** Call before a key's record changes. `old` is its current record, or undefined if it has none. */
  changes(key: string, old: Uint8Array | undefined): void {
    const newest = this.#pins.at(-1);
    if (newest === undefined) return;
    const isLarge = old !== undefined && (old instanceof StandIn || isPagedString(old));
    const isUnneeded = isLarge && !this.#pins.some(({ isVisible }) => isVisible(old, key));
    this.#keep(newest, recordKey(key), old === undefined || isUnneeded ? ABSENT : old);
  }

  endAll(reason: string): void {
    for (const pin of this.#pins.splice(0)) pin.ended = reason;
    this.#bytes = 0;
  }

  #keep(pin: Pin, storageKey: string, record: Uint8Array): void {
    if (pin.kept.get(storageKey) !== undefined) return;
    // The pages of a string are about to change too.
    const whole = isPagedString(record)
      ? unpaged(this.#storage.lazyGet(storageKey) as Uint8Array)
      : wholeOf(record);
    const bytes = storageKey.length + whole.length + OVERHEAD_BYTES;
    // `put` copies the record. Keeping a view could pin a whole chunk of the store in memory.
    pin.kept.put(storageKey, whole);
    pin.bytes += bytes;
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) {
      const [oldest] = this.#pins;
      if (oldest === undefined) return;
      this.#end(oldest, 'too much data has changed since it was created');
    }
  }

  /** Ends a pin and passes its kept records to the next older pin, unless that one has an older record for the key. */
  #end(pin: Pin, reason: string): void {
    const at = this.#pins.indexOf(pin);
    if (at === -1) return;
    pin.ended = reason;
    this.#pins.splice(at, 1);
    this.#bytes -= pin.bytes;
    const before = this.#pins[at - 1];
    if (before === undefined) return;
    for (const [storageKey, record] of pin.kept.range(EVERYTHING)) {
      if (before.ended !== null) return;
      this.#keep(before, storageKey, record);
    }
  }

  #read(at: number, key: string): Uint8Array | undefined {
    const storageKey = recordKey(key);
    for (let i = at; i < this.#pins.length; i++) {
      const kept = this.#pins[i]?.kept.get(storageKey);
      if (kept !== undefined) return kept.length === 0 ? undefined : kept;
    }
    return this.#storage.lazyGet(storageKey);
  }

  *#scan(at: number, { start, end }: KeyRange, reverse: boolean): Generator<ScannedKey, undefined> {
    const options = {
      start: recordKey(start),
      end: end === null ? RECORDS_END : recordKey(end),
      reverse,
    };
    const pins = this.#pins.slice(at).filter(({ bytes }) => bytes > 0);
    const isHidden = (key: StateKey): boolean => pins.some(({ kept }) => kept.get(key) !== undefined);
    const stored = this.#storage.lazyRange({ ...options, withDeleted: true, isHidden });
    const entries =
      pins.length === 0
        ? stored
        : mergeLayers([...pins.map(({ kept }) => kept.range(options)), stored], reverse);
    for (const entry of entries) yield [keyOfRecord(entry[0]), entry[1]?.byteLength === 0 ? null : entry[1]];
    return undefined;
  }
}

/** The keys at one point in time. Every read throws `SNAPSHOT_EXPIRED` once the pin has ended. */
export interface KeyPin {
  /** The version of the last visible change. */
  readonly version: number;
  get(key: string): RecordView | undefined;
  range(query: RangeQuery): RangePage;
  /** Releases the pin. Later reads fail with `reason` in their error. Idempotent. */
  end(reason: string): void;
}

interface Pin {
  readonly kept: MemoryStorage;
  readonly isVisible: Visibility;
  bytes: number;
  ended: string | null;
}

const EVERYTHING = { start: '', end: '\u0100' };
