import type { StateStorage } from '../../storage/store/store.ts';
import { parseSortableNumber } from '../format/binary.ts';
import {
  decodeLease,
  leaseKey,
  leaseMemberKey,
  member,
  MEMBER_AT,
  type Lease,
  type Leases,
} from '../leases/leases.ts';
import { expiryKey, parseExpiryKey, type Due } from '../format/expiry.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { Sessions } from '../sessions/sessions.ts';

/** A key that is deleted when its lease ends, such as a lock, an election or a service registration. */
export interface LeasedKey {
  readonly lease: number;
  readonly key: string;
  /** True if the key was created as a lock. Undefined for keys from release 1, which did not record this. */
  readonly isLock?: boolean;
}

/** The expiry indexes, one for each time base. Keys that an import follows are left out, because the other Redis expires them. */
export const expiryIndexes = [namespaces.expiry, namespaces.elapsedExpiry, namespaces.wallExpiry] as const;

/**
 * Paginated lists of sessions, leases, leased keys and expiring keys. Leases and keys are read in storage order, so every
 * page costs the same.
 */
export class Listings {
  readonly #storage: StateStorage;
  readonly #leases: Pick<Leases, 'lastId'>;
  readonly #sessions: Pick<Sessions, 'lastId' | 'page'>;

  constructor(
    storage: StateStorage,
    leases: Pick<Leases, 'lastId'>,
    sessions: Pick<Sessions, 'lastId' | 'page'>,
  ) {
    this.#storage = storage;
    this.#leases = leases;
    this.#sessions = sessions;
  }

  /** The most recently assigned lease and session ids. */
  get lastIds(): { readonly lease: number; readonly session: number } {
    return { lease: this.#leases.lastId, session: this.#sessions.lastId };
  }

  /** Returns up to `limit` sessions with ids above `after`, in id order. */
  sessions(after: number, limit: number): ReturnType<Sessions['page']> {
    return this.#sessions.page(after, limit);
  }

  /** Returns up to `limit` leases with ids above `after`, including leases that have just ended. */
  leases(after: number, limit: number): (Lease & { readonly id: number })[] {
    const { end } = prefixRange(namespaces.lease);
    const entries = [...this.#storage.range({ start: leaseKey(after + 1), end, limit })];
    return entries.flatMap(([key, bytes]) => {
      const lease = decodeLease(bytes);
      return lease === null ? [] : [{ id: parseSortableNumber(key, 1), ...lease }];
    });
  }

  /** Returns up to `limit` entries of an expiry index that follow `after`, ordered by time. Their keys may be gone already. */
  expiringKeys(index: (typeof expiryIndexes)[number], after: Due, limit: number): Due[] {
    const start = `${expiryKey(after.atMs, after.key, index)}\0`;
    const entries = this.#storage.range({ start, end: prefixRange(index).end, limit });
    return Array.from(entries, ([entry]) => parseExpiryKey(entry));
  }

  /** Returns up to `limit` leased keys that follow `after`, ordered by lease and then by key. */
  leasedKeys(after: LeasedKey, limit: number): LeasedKey[] {
    const { end } = prefixRange(namespaces.leaseKey);
    // Appending a zero byte gives the smallest key after this one.
    const start = `${leaseMemberKey(after.lease, after.key)}\0`;
    return [...this.#storage.range({ start, end, limit })].map(([key, [entry]]) => {
      const found = { lease: parseSortableNumber(key, 1), key: key.slice(MEMBER_AT) };
      return entry === member.unspecified[0] ? found : { ...found, isLock: entry === member.lock[0] };
    });
  }
}
