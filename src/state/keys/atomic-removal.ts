/**
 * Makes many keys disappear in one transaction, so that every version has one state. See
 * docs/adr/0032-a-revision-is-one-state.md.
 *
 * A few keys are removed at once. If there are too many for one log entry, they are only hidden, by a change that takes a version,
 * and `Removal` removes their records later.
 */
import { assert } from '../../base/assert.ts';
import type { KeySpace } from './key-space.ts';
import { timeBase, type TimeOffsets } from '../format/records.ts';
import type { Leases } from '../leases/leases.ts';
import type { KvOptions } from '../options.ts';
import { removedBytes } from '../pages/pages.ts';
import type { KeyRange } from '../../api/transaction.ts';

/** A log entry can use this many full allowances. */
const ALLOWANCES_PER_ENTRY = 4;
/** The share of a full allowance that an operation gets even if its entry has used them all. */
const SHARE_MIN = 1 / 128;
/** The keys of more leases than this are not worth searching for the first and the last. */
const BOUNDED_LEASES_MAX = 64;

interface Amount {
  keys: number;
  bytes: number;
}

/** The number and size of the records that one operation can examine without delaying other requests. */
export class Allowance {
  readonly #entry: Amount;
  #keys: number;
  #bytes: number;

  constructor(entry: Amount, { eagerKeysMax, eagerBytesMax }: KvOptions) {
    this.#entry = entry;
    this.#keys = Math.ceil(Math.min(eagerKeysMax, Math.max(entry.keys, SHARE_MIN * eagerKeysMax)));
    this.#bytes = Math.min(eagerBytesMax, Math.max(entry.bytes, SHARE_MIN * eagerBytesMax));
  }

  /** Accounts for one record. Returns false if the allowance was already used up. */
  take(bytes: number): boolean {
    if (this.#keys <= 0 || this.#bytes <= 0) return false;
    this.#keys--;
    this.#bytes -= bytes;
    this.#entry.keys--;
    this.#entry.bytes -= bytes;
    return true;
  }
}

export class AtomicRemoval {
  readonly #keys: KeySpace;
  readonly #leases: Leases;
  readonly #options: KvOptions;
  /** What the current log entry has left. */
  readonly #entry: Amount = { keys: 0, bytes: 0 };

  constructor(keys: KeySpace, leases: Leases, options: KvOptions) {
    this.#keys = keys;
    this.#leases = leases;
    this.#options = options;
  }

  /** Called at the start of each log entry. */
  renew(): void {
    this.#entry.keys = ALLOWANCES_PER_ENTRY * this.#options.eagerKeysMax;
    this.#entry.bytes = ALLOWANCES_PER_ENTRY * this.#options.eagerBytesMax;
  }

  allowance(): Allowance {
    return new Allowance(this.#entry, this.#options);
  }

  /** Makes the keys and leases that have expired by `stampMs` disappear. */
  expire(stampMs: number): void {
    const keys = this.#keys;
    keys.hasNewDeadlines = true;
    if ((keys.nextDueMs ?? Infinity) > stampMs) return keys.expire(stampMs);
    const { goneThroughMs } = keys;
    const limit = this.#options.eagerKeysMax + 1;
    const canAnnounce = this.#canAnnounce;
    const leases = this.#leases.dueAfter(goneThroughMs, stampMs, limit);
    const expired = keys.expiry.dueAfter(goneThroughMs, stampMs, limit).map(({ key }) => key);
    keys.expire(stampMs);
    this.#remove(leases, expired, canAnnounce);
  }

  /**
   * Changes the cluster's clock, and makes the keys disappear that have expired by the new time. The wall clock is not set back while
   * expired keys or fields with an absolute time are still stored, because they would reappear. The leader then tries again.
   */
  moveClock(
    offsets: TimeOffsets,
    epochMsMax: number | null,
    stampMs: number,
    setback = this.#keys.clock.setback,
  ): void {
    const keys = this.#keys;
    keys.expiry.save();
    this.expire(stampMs);
    const isBack = offsets[timeBase.wall] < keys.clock.offsets[timeBase.wall];
    if (isBack && [keys.expiry, keys.expiry.fields].some((index) => index.hasWallClockBacklog(stampMs)))
      return;
    const limit = this.#options.eagerKeysMax + 1;
    const expired = keys.expiry.dueAfter(stampMs, stampMs, limit, offsets).map(({ key }) => key);
    const beginsHold = offsets[timeBase.imported] < keys.clock.offsets[timeBase.imported];
    keys.clock.set(offsets, epochMsMax, setback);
    if (isBack || beginsHold) keys.expiry.reset();
    if (expired.length > 0) this.#remove([], expired, false);
  }

  /** Call before a write at `stampMs`, which would otherwise remove only the expired lease's keys that it meets. */
  expireLeases(stampMs: number): void {
    if (this.#leases.count === 0) return;
    if ((this.#leases.nextAfterMs(this.#keys.goneThroughMs) ?? Infinity) <= stampMs) this.expire(stampMs);
  }

  /** Ends a lease and makes its keys disappear. Returns false if it has already ended. */
  revoke(lease: number, stampMs: number): boolean {
    const canAnnounce = this.#canAnnounce;
    if (!this.#leases.revoke(lease, stampMs)) return false;
    this.#remove([lease], [], canAnnounce);
    return true;
  }

  /** False while leases that ended without an announcement are stored, because their keys could not be distinguished. */
  get #canAnnounce(): boolean {
    const { tombstones, goneThroughMs } = this.#keys;
    return tombstones.announcesLeases || (this.#leases.nextMs() ?? Infinity) > goneThroughMs;
  }

  /** Runs the transaction for leases that have just ended and keys whose TTL has just expired. */
  #remove(leases: readonly number[], expired: readonly string[], canAnnounce: boolean): void {
    const keys = this.#keys;
    const leased = this.#collect(this.#membersOf(leases));
    if (leased === null) {
      if (canAnnounce) keys.tombstones.startAnnouncingLeases();
      keys.beginTransaction(1);
      return keys.announce(canAnnounce ? this.#rangeOf(leases) : null);
    }
    const others = this.#collect(expired.filter((key) => !leased.has(key)));
    const isComplete = others !== null && expired.length <= this.#options.eagerKeysMax;
    const records = [...leased.values(), ...(others?.values() ?? [])];
    keys.beginTransaction(records.filter((record) => !keys.isFlushed(record)).length + (isComplete ? 0 : 1));
    for (const [key, record] of leased) keys.removeGone(key, record, true);
    for (const [key, record] of others ?? []) keys.removeGone(key, record);
    if (!isComplete) keys.announce(null);
    for (const lease of leases) this.#leases.remove(lease);
  }

  /** Yields null for a lease without keys, which takes work too. */
  *#membersOf(leases: readonly number[]): Generator<string | null, undefined> {
    for (const lease of leases) {
      let isEmpty = true;
      for (const key of this.#leases.membersOf(lease)) {
        isEmpty = false;
        yield key;
      }
      if (isEmpty) yield null;
    }
    return undefined;
  }

  /** Reads the records of stored keys. Returns null if they exceed an allowance. */
  #collect(keys: Iterable<string | null>): Map<string, Uint8Array> | null {
    const allowance = this.allowance();
    const records = new Map<string, Uint8Array>();
    for (const key of keys) {
      const record = key === null ? undefined : this.#keys.stored(key);
      if (!allowance.take(record === undefined ? 0 : removedBytes(record))) return null;
      if (key === null) continue;
      assert(record !== undefined, 'the indexes match the records');
      records.set(key, record);
    }
    return records;
  }

  /** A range with all keys of the ended leases, so that watches of other keys need not search. Null if they have none. */
  #rangeOf(leases: readonly number[]): KeyRange | null {
    if (leases.length > Math.min(BOUNDED_LEASES_MAX, this.#options.eagerKeysMax))
      return { start: '', end: null };
    const bounds = leases.flatMap((lease) => this.#leases.outerKeysOf(lease)).sort();
    return bounds[0] === undefined ? null : { start: bounds[0], end: `${bounds.at(-1)}\0` };
  }
}
