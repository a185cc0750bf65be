import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import type { ChangeEvent } from '../kv/change-log.ts';
import type { KeyChange } from '../kv/history/changes.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import type { RangePage, RangeQuery, ReadOptions } from '../kv/range.ts';
import type { RecordView } from '../kv/records.ts';
import { FreshKeys } from './fresh-keys.ts';

export type { RangePage, RangeQuery } from '../kv/range.ts';

/**
 * Reads of the local state beyond single keys. Linearizable only from the callback of a read barrier on; everything
 * that is read in one turn is read from one state.
 */
export interface KvReads {
  /** Of the last change that was applied here. */
  readonly version: number;
  /** Whether changes tell what was there before: not in clusters of the first release. */
  readonly hasHistory: boolean;
  /** How many keys there are; null: that takes a walk. */
  readonly count: number | null;
  /** The lowest version that `get` and `range` take as `at`, beside the present one. */
  readonly oldestVersion: number;
  /** The version that the keys stood at, at a log time; null: that is longer ago than what is known. */
  versionAt(logTimeMs: number): number | null;
  /** The log time at which the change of this version was made; null: that is longer ago than what is known. */
  madeAtMs(version: number): number | null;
  /** Undefined if the key is not there. Throws `COMPACTED` for an `at` that is not known any more. */
  get(key: string, options?: ReadOptions): RecordView | undefined;
  /** One page, as of now or of `at`. Throws as `get` does. */
  range(query: RangeQuery, options?: Pick<ReadOptions, 'at'>): RangePage;
  /** Log time from which on the key of a record is due to go, be it with its lease; 0 if it does not expire. */
  endsAtMs(record: RecordView): number;
  /** The keys as they are now, for reads over many turns. Throws `OVERLOADED` when too many are held. */
  openSnapshot(): Pin;
  /**
   * Changes from version `from` on, at most `limit`, and about so many bytes; `compacted` if the first of them is no
   * longer kept. With `withPrevious` they have `previous` and `transaction`.
   */
  changes(
    from: number,
    limit: number,
    bytesMax: number,
    options?: { readonly withPrevious?: boolean },
  ): ChangeEvent[] | 'compacted';
  /** The last changes of a key before a version, the newest first, at most `limit`, as far as they are known. */
  changesOf(key: string, before: number, limit: number): KeyChange[];
  /** The keys of the changes from version `from` on, in their order, at most `limit`, empty for a flush; `compacted` as above. */
  changedKeys(from: number, limit?: number): readonly string[] | 'compacted';
  /** The changes of earlier versions will not be kept for long: about half as many new ones, in bytes, take their place. */
  readonly safeFrom: number;
  /**
   * Calls back when `version` has grown, be it by a snapshot from another server: at most once a turn, and after
   * everything that the turn applied. The returned function ends it.
   */
  subscribe(listener: () => void): () => void;
}

/**
 * The keys at one moment. Reads throw `SNAPSHOT_EXPIRED` after `pinMsMax`, when too much was changed since, when the
 * server has taken over another state, and after `close`.
 */
export interface Pin {
  /** Of the last change that it shows. */
  readonly version: number;
  get(key: string): RecordView | undefined;
  range(query: RangeQuery): RangePage;
  /** Idempotent. */
  close(): void;
}

export class KvReader implements KvReads {
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  readonly #fresh = new FreshKeys();
  #tellIsDue = false;

  /** Takes over `machine.onChange`, `machine.onKeyChange` and `machine.isWatched` when somebody subscribes. */
  constructor(machine: KvStateMachine, clock: Clock) {
    this.#machine = machine;
    this.#clock = clock;
  }

  get version(): number {
    return this.#machine.version;
  }

  get hasHistory(): boolean {
    return this.#machine.hasHistory;
  }

  get count(): number | null {
    return this.#machine.readableCount;
  }

  get oldestVersion(): number {
    return this.#machine.oldestVersion;
  }

  versionAt(logTimeMs: number): number | null {
    return this.#machine.versionAt(logTimeMs);
  }

  madeAtMs(version: number): number | null {
    return this.#machine.madeAtMs(version);
  }

  get(key: string, options?: ReadOptions): RecordView | undefined {
    return this.#machine.get(key, options);
  }

  range(query: RangeQuery, options?: Pick<ReadOptions, 'at'>): RangePage {
    return this.#machine.range(query, options);
  }

  endsAtMs(record: RecordView): number {
    return this.#machine.endsAtMs(record);
  }

  openSnapshot(): Pin {
    const { pinsMax, pinMsMax } = limits;
    if (this.#machine.pinned.count >= pinsMax) {
      throw new KvraftError('OVERLOADED', `${pinsMax} ranges are being read at this server already`, {
        retryable: true,
      });
    }
    const pin = this.#machine.pin();
    const timer = this.#clock.setTimer(pinMsMax, () => pin.end(`it was held for ${pinMsMax / 1_000} s`));
    return {
      version: pin.version,
      get: (key) => pin.get(key),
      range: (query) => pin.range(query),
      close: () => {
        timer.cancel();
        pin.end('it was closed');
      },
    };
  }

  changes(
    from: number,
    limit: number,
    bytesMax: number,
    options?: { readonly withPrevious?: boolean },
  ): ChangeEvent[] | 'compacted' {
    return this.#machine.changes(from, limit, bytesMax, options);
  }

  changesOf(key: string, before: number, limit: number): KeyChange[] {
    return this.#machine.changesOf(key, before, limit);
  }

  changedKeys(from: number, limit?: number): readonly string[] | 'compacted' {
    const fresh = limit === undefined ? this.#fresh.between(from, this.version) : null;
    return fresh ?? this.#machine.changedKeys(from, limit);
  }

  get safeFrom(): number {
    return this.#machine.safeFrom;
  }

  subscribe(listener: () => void): () => void {
    // A function may be subscribed more than once: each one is an entry of its own.
    const entry = (): void => listener();
    this.#listeners.add(entry);
    this.#machine.isWatched = true;
    this.#machine.onChange = this.#changed;
    this.#machine.onKeyChange = this.#keyChanged;
    return () => {
      this.#listeners.delete(entry);
      this.#machine.isWatched = this.#listeners.size > 0;
    };
  }

  readonly #keyChanged = (version: number, key: string): void => {
    if (this.#listeners.size > 0) this.#fresh.add(version, key);
  };

  readonly #changed = (): void => {
    if (this.#tellIsDue || this.#listeners.size === 0) return;
    this.#tellIsDue = true;
    this.#clock.defer(this.#tell);
  };

  readonly #tell = (): void => {
    this.#tellIsDue = false;
    for (const listener of this.#listeners) listener();
    this.#fresh.clear();
  };
}
