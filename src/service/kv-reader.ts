import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import type { ChangeEvent } from '../kv/change-event.ts';
import type { KeyChange } from '../kv/history/changes.ts';
import type { KvStateMachine } from '../kv/machine.ts';
import type { RangePage, RangeQuery, ReadOptions } from '../kv/range.ts';
import type { RecordView } from '../kv/records.ts';
import { ChangeFeed } from './watch/change-feed.ts';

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
  readonly feed: ChangeFeed;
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
  readonly feed: ChangeFeed;

  constructor(machine: KvStateMachine, clock: Clock) {
    this.#machine = machine;
    this.#clock = clock;
    this.feed = new ChangeFeed(machine, clock);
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
}
