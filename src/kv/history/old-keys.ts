import { KvraftError } from '../../base/errors.ts';
import { type Layer, mergeLayers } from '../../base/merge-layers.ts';
import type { StateKey, StateStorage } from '../../store/store.ts';
import { leaseEndOf, leaseKey, type Leases } from '../leases.ts';
import { namespaces } from '../namespaces.ts';
import { type RangePage, type RangeQuery, takePage } from '../range.ts';
import { recordExpiresAtMs, recordKey, recordLease, recordVersion } from '../records.ts';
import type { History } from './history.ts';
import type { Moment } from './moment.ts';

export interface HistoryParts {
  readonly storage: StateStorage;
  readonly history: History;
  readonly leases: Pick<Leases, 'endsAtMs'>;
}

const RECORDS_END = String.fromCharCode(namespaces.record.charCodeAt(0) + 1);

/** Returns the error for a read at a future or compacted version, or null if the version can be read. */
export function versionError(
  at: number,
  { version, oldestVersion }: { readonly version: number; readonly oldestVersion: number },
): KvraftError | null {
  if (at > version) {
    const message = `version ${at} does not exist yet: the current version is ${version}`;
    return new KvraftError('INVALID_ARGUMENT', message);
  }
  if (at >= oldestVersion || at === version) return null;
  const message = `version ${at} has been compacted: use version ${oldestVersion} or later`;
  return new KvraftError('COMPACTED', message, { version: oldestVersion });
}

/**
 * The keys as they were at one moment in the history. An update that took no version, such as a new TTL,
 * appears at the version of the record that it modified.
 */
export class OldKeys {
  readonly #parts: HistoryParts;
  readonly #moment: Moment;

  constructor(parts: HistoryParts, moment: Moment) {
    this.#parts = parts;
    this.#moment = moment;
  }

  /** Returns the key's record as a reader saw it, or undefined if it was missing, expired or flushed. */
  visible(key: string): Uint8Array | undefined {
    const record = this.stored(recordKey(key));
    return record !== undefined && this.#isVisible(record) ? record : undefined;
  }

  /** Returns the record that was stored under a storage key, even if it was expired or flushed. */
  stored(storageKey: StateKey): Uint8Array | undefined {
    const { storage, history } = this.#parts;
    const today = storage.get(storageKey);
    if (today !== undefined && recordVersion(today) <= this.#moment.version) return today;
    const before = history.find(storageKey, this.#moment);
    if (before === null) return today;
    return before.length === 0 ? undefined : before;
  }

  /** Returns a page of the keys that were visible. */
  range(query: RangeQuery): RangePage {
    return takePage(this.#scan(query), query, (record) => this.#isVisible(record));
  }

  /** Scans the current keys merged with the keys removed since the moment. */
  *#scan(query: RangeQuery): Generator<[string, Uint8Array | null], undefined> {
    const { storage, history } = this.#parts;
    const { reverse = false } = query;
    const start = recordKey(query.start);
    const end = query.end === null ? RECORDS_END : recordKey(query.end);
    const today = storage.range({ start, end, reverse, withDeleted: true }) as Layer<Uint8Array>;
    const layers = [...history.removed(start, end, reverse, this.#moment), today];
    for (const [storageKey, record] of mergeLayers(layers, reverse)) {
      const isOld = record !== null && record.length > 0 && recordVersion(record) <= this.#moment.version;
      yield [storageKey.slice(1), isOld ? record : (this.stored(storageKey) ?? null)];
    }
    return undefined;
  }

  #isVisible(record: Uint8Array): boolean {
    const { flushedThrough, goneThroughMs } = this.#moment;
    if (recordVersion(record) < flushedThrough) return false;
    const expiresAtMs = recordExpiresAtMs(record);
    if (expiresAtMs !== 0 && expiresAtMs <= goneThroughMs) return false;
    const lease = recordLease(record);
    return lease === 0 || this.#leaseEndMs(lease) > goneThroughMs;
  }

  #leaseEndMs(lease: number): number {
    const before = this.#parts.history.find(leaseKey(lease), this.#moment);
    return before === null ? this.#parts.leases.endsAtMs(lease) : leaseEndOf(before);
  }
}
