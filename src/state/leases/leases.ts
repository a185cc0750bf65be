import { isClientName } from '../../common/client-name.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Outage } from '../../common/state-machine.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import {
  parseSortableNumber,
  readUint53,
  readUint64,
  sortableNumber,
  writeUint53,
  writeUint64,
} from '../format/binary.ts';
import { ExpiryIndex } from '../format/expiry.ts';
import { decodeKey, encodeKey } from '../../api/fields.ts';
import type { History } from '../history/history.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import type { StateHash } from '../format/state-hash.ts';

/** A TTL in log time that keys can be attached to. */
export interface Lease {
  readonly ttlMs: number;
  /** The log time at which the lease expires, or 0 once it has been revoked. */
  readonly expiresAtMs: number;
  /** The id of the user who owns the lease, or 0 for none. */
  readonly owner: number;
  /** The name chosen by the client, from 1 to 2^64 − 1. If absent, the id serves as the name. */
  readonly name?: bigint;
  /** Set if the lease has had its grace period since it was last renewed. */
  readonly hadGrace?: true;
  /** The name of the client that created the lease. */
  readonly clientName?: string;
}

/** After an outage, a client has its lease's TTL to reconnect and renew it, but at most this long. */
const GRACE_MS_MAX = 10_000;
/** A shorter outage is an ordinary election. It skips leases that are far from expiry, because rewriting all is slow. */
const ELECTION_MS_MAX = 2_000;

const LEASE_BYTES = 16;
/** The encoded size of a lease with an owner. */
const OWNED_LEASE_BYTES = 24;
/** The encoded size of a lease with a name. */
const NAMED_LEASE_BYTES = 32;
/** The bits of the optional byte that follows the numbers. */
const HAD_GRACE = 1;
/** Used only before a client name. Such a lease always has all four numbers, so its length does not show whether it has a name. */
const HAS_NAME = 2;
const CLIENT_NAME_AT = NAMED_LEASE_BYTES + 1;
/** The values of lease index entries. They let a scan find the few locks among many other leased keys. */
export const member = {
  /** Written by release 1, which does not record whether a key is a lock. */
  unspecified: Uint8Array.of(0),
  lock: Uint8Array.of(1),
  other: Uint8Array.of(2),
} as const;
/** The offset of the key within its lease index entry. */
export const MEMBER_AT = 1 + 8;

/**
 * The leases. All are kept in memory, and each is written through to one storage entry. A record names its
 * lease, and an index in the storage has one entry for each leased key.
 *
 * Every write treats an expired lease as ended and its keys as absent. Revoking a lease just marks it as
 * expired. `AtomicRemoval` or later expire commands remove the keys, and then the lease itself.
 */
export class Leases {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #history: History;
  readonly #leasesMax: number;
  readonly #leases = new Map<number, Lease>();
  /** Maps client-chosen names to ids. If several leases share a name, all but the newest have ended. */
  readonly #named = new Map<bigint, number>();
  readonly #expiry: ExpiryIndex;
  /** The first remaining index entry of each ended lease, so that a scan skips the keys already removed. */
  readonly #firstKeys = new Map<number, StateKey>();
  #lastId = 0;

  constructor(
    storage: StateStorage,
    hash: StateHash,
    history: History,
    { leasesMax }: Pick<KvOptions, 'leasesMax'>,
  ) {
    this.#storage = storage;
    this.#hash = hash;
    this.#history = history;
    this.#leasesMax = leasesMax;
    this.#expiry = new ExpiryIndex(storage, namespaces.leaseExpiry);
  }

  /** The most recently assigned id. Ids are never reused. */
  get lastId(): number {
    return this.#lastId;
  }

  /** Makes new ids continue above this one. */
  raise(id: number): void {
    this.#lastId = Math.max(this.#lastId, id);
  }

  get count(): number {
    return this.#leases.size;
  }

  /** Loads the leases from the storage, with the saved `lastId`. */
  load(lastId: number): void {
    this.#lastId = lastId;
    this.#leases.clear();
    this.#named.clear();
    this.#firstKeys.clear();
    this.#expiry.reset();
    // Leases load in id order, so the newest lease with a name wins.
    for (const [key, bytes] of this.#storage.range(prefixRange(namespaces.lease))) {
      const id = parseSortableNumber(key, 1);
      const lease = parseLease(bytes);
      this.#leases.set(id, lease);
      if (lease.name !== undefined) this.#named.set(lease.name, id);
    }
  }

  get(id: number): Lease | undefined {
    return this.#leases.get(id);
  }

  /** True if the lease is still alive for a write at this log time. */
  isAlive(id: number, stampMs: number): boolean {
    return this.endsAtMs(id) > stampMs;
  }

  /** The log time at which the lease expires, or 0 if it is revoked or does not exist. */
  endsAtMs(id: number): number {
    return this.#leases.get(id)?.expiresAtMs ?? 0;
  }

  /** Returns the id of the lease with this name that is alive at this log time, or 0 if there is none. */
  find(name: bigint, stampMs: number): number {
    const named = this.#named.get(name) ?? 0;
    if (this.isAlive(named, stampMs)) return named;
    const id = Number(name);
    return this.isAlive(id, stampMs) && this.#leases.get(id)?.name === undefined ? id : 0;
  }

  /** Returns the lease's client-chosen name, or else its id. */
  nameOf(id: number): bigint {
    return this.#leases.get(id)?.name ?? BigInt(id);
  }

  /** Creates a lease and returns its id, or null at the lease limit. No live lease may already have `name`. */
  grant(ttlMs: number, owner: number, stampMs: number, name?: bigint, clientName?: string): number | null {
    if (this.#leases.size >= this.#leasesMax) return null;
    do this.#lastId++;
    while (this.#named.size > 0 && this.find(BigInt(this.#lastId), stampMs) !== 0);
    const lease = {
      ttlMs,
      expiresAtMs: endOf(ttlMs, stampMs),
      owner,
      ...(clientName !== undefined && { clientName }),
    };
    this.#replace(this.#lastId, name === undefined ? lease : { ...lease, name });
    return this.#lastId;
  }

  /** Restarts the lease's TTL. Returns false if the lease has already ended. */
  keepAlive(id: number, stampMs: number): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.expiresAtMs <= stampMs) return false;
    const { hadGrace: _hadGrace, ...renewed } = lease;
    this.#replace(id, { ...renewed, expiresAtMs: endOf(lease.ttlMs, stampMs) });
    return true;
  }

  /**
   * Extends the leases by the duration of an outage, and once per renewal to a grace period. No lease is shortened, and
   * none that an earlier entry may have treated as ended is revived. See docs/adr/0037-leases-during-outages.md.
   */
  resume({ lastStampMs, durationMs }: Outage, stampMs: number): void {
    for (const [id, lease] of this.#leases) {
      const { ttlMs, expiresAtMs, hadGrace } = lease;
      if (expiresAtMs <= lastStampMs) continue;
      if (durationMs < ELECTION_MS_MAX && expiresAtMs > stampMs + GRACE_MS_MAX) continue;
      const pausedEndMs = Math.min(expiresAtMs + durationMs, endOf(ttlMs, stampMs));
      const graceEndMs = hadGrace ? 0 : endOf(Math.min(ttlMs, GRACE_MS_MAX), stampMs);
      if (graceEndMs > pausedEndMs) this.#replace(id, { ...lease, expiresAtMs: graceEndMs, hadGrace: true });
      else if (pausedEndMs > expiresAtMs) this.#replace(id, { ...lease, expiresAtMs: pausedEndMs });
    }
  }

  /** Ends the lease. Returns false if it has already ended. */
  revoke(id: number, stampMs: number): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.expiresAtMs <= stampMs) return false;
    this.#history.append('lease', leaseKey(id), encodeLease(lease));
    this.#replace(id, { ...lease, expiresAtMs: 0 });
    return true;
  }

  /** Moves a key from one lease to another (0 for none). `entry` is one of the `member` values. */
  move(key: string, from: number, to: number, entry: Uint8Array): void {
    if (from !== 0) this.#storage.delete(leaseMemberKey(from, key));
    if (to !== 0) this.#storage.put(leaseMemberKey(to, key), entry);
  }

  /** The log time at which the first lease expires, or null. */
  nextMs(): number | null {
    return this.#expiry.nextMs();
  }

  /** The earliest lease expiry after `stampMs`, or null. `stampMs` must never decrease between calls. */
  nextAfterMs(stampMs: number): number | null {
    return this.#expiry.nextAfterMs(stampMs);
  }

  /** Returns up to `limit` leases that have expired by this log time but are still stored, oldest first. */
  due(stampMs: number, limit: number): number[] {
    return this.#expiry.due(stampMs, limit).map(({ key }) => parseSortableNumber(key, 0));
  }

  /** Like `due`, but without the leases that had already expired by `afterMs`, which must never decrease between calls. */
  dueAfter(afterMs: number, stampMs: number, limit: number): number[] {
    return this.#expiry.dueAfter(afterMs, stampMs, limit).map(({ key }) => parseSortableNumber(key, 0));
  }

  /** Returns all leases that have expired by this log time but are still stored. */
  endedBy(stampMs: number): ReadonlySet<number> {
    const ended = new Set<number>();
    if ((this.nextMs() ?? Infinity) > stampMs) return ended;
    for (const [id, { expiresAtMs }] of this.#leases) if (expiresAtMs <= stampMs) ended.add(id);
    return ended;
  }

  /** Returns the leases that are alive at this log time, ordered by expiry. */
  living(stampMs: number): (readonly [id: number, lease: Lease])[] {
    return [...this.#leases]
      .filter(([, { expiresAtMs }]) => expiresAtMs > stampMs)
      .toSorted(([, a], [, b]) => a.expiresAtMs - b.expiresAtMs);
  }

  /** Yields the keys attached to a lease in key order. They may include flushed keys. */
  *membersOf(id: number): Generator<string, undefined> {
    const range = { start: leaseMemberKey(id, ''), end: leaseMemberKey(id + 1, '') };
    for (const [member] of this.#storage.range(range)) yield member.slice(MEMBER_AT);
    return undefined;
  }

  /** Returns the first and the last key of a lease, or nothing if it has none. */
  outerKeysOf(id: number): string[] {
    const range = { start: leaseMemberKey(id, ''), end: leaseMemberKey(id + 1, ''), limit: 1 };
    const members = [...this.#storage.range(range), ...this.#storage.range({ ...range, reverse: true })];
    return members.map(([member]) => member.slice(MEMBER_AT));
  }

  /** Returns up to `limit` keys of an ended lease, in key order. */
  keysOf(id: number, limit: number): string[] {
    const start = this.#firstKeys.get(id) ?? leaseMemberKey(id, '');
    const members = [...this.#storage.range({ start, end: leaseMemberKey(id + 1, ''), limit })];
    const [first] = members;
    if (first !== undefined) this.#firstKeys.set(id, first[0]);
    return members.map(([member]) => member.slice(MEMBER_AT));
  }

  /** Removes a lease that has no keys left. */
  remove(id: number): void {
    this.#firstKeys.delete(id);
    const lease = this.#leases.get(id);
    if (lease !== undefined) this.#history.append('lease', leaseKey(id), encodeLease(lease));
    this.#replace(id, undefined);
  }

  #replace(id: number, lease: Lease | undefined): void {
    const storageKey = leaseKey(id);
    const subject = sortableNumber(id);
    const before = this.#leases.get(id);
    if (before !== undefined) {
      this.#hash.removeEntry(storageKey, encodeLease(before));
      this.#expiry.remove(before.expiresAtMs, subject);
    }
    if (lease === undefined) {
      this.#leases.delete(id);
      if (before?.name !== undefined && this.#named.get(before.name) === id) this.#named.delete(before.name);
      this.#storage.delete(storageKey);
      return;
    }
    const bytes = encodeLease(lease);
    this.#leases.set(id, lease);
    if (lease.name !== undefined) this.#named.set(lease.name, id);
    this.#storage.put(storageKey, bytes);
    this.#hash.addEntry(storageKey, bytes);
    this.#expiry.add(lease.expiresAtMs, subject);
  }
}

export const leaseKey = (id: number): StateKey => namespaces.lease + sortableNumber(id);

/** The storage key of the index entry that attaches a key to a lease. */
export const leaseMemberKey = (id: number, key: string): StateKey =>
  namespaces.leaseKey + sortableNumber(id) + key;

export function encodeLease({ ttlMs, expiresAtMs, owner, name, hadGrace, clientName }: Lease): Uint8Array {
  const shortest = owner === 0 ? LEASE_BYTES : OWNED_LEASE_BYTES;
  const length = name === undefined && clientName === undefined ? shortest : NAMED_LEASE_BYTES;
  const tailBytes = clientName === undefined ? (hadGrace ? 1 : 0) : 1 + clientName.length;
  const bytes = new Uint8Array(length + tailBytes);
  if (clientName !== undefined) {
    bytes[length] = (hadGrace ? HAD_GRACE : 0) | (name === undefined ? 0 : HAS_NAME);
    bytes.set(encodeKey(clientName), CLIENT_NAME_AT);
  } else if (hadGrace) bytes[length] = HAD_GRACE;
  writeUint53(bytes, 0, ttlMs);
  writeUint53(bytes, 8, expiresAtMs);
  if (length > LEASE_BYTES) writeUint53(bytes, 16, owner);
  if (name !== undefined) writeUint64(bytes, 24, name);
  return bytes;
}

/** The expiry time of an encoded lease, or 0 if it is revoked or absent. */
export const leaseEndOf = (bytes: Uint8Array): number => decodeLease(bytes)?.expiresAtMs ?? 0;

/** Returns null if the bytes are not a valid lease. */
export function decodeLease(bytes: Uint8Array): Lease | null {
  if (bytes.length > CLIENT_NAME_AT) return decodeWithClientName(bytes);
  const hadGrace = bytes.length % 8 === 1 && bytes.at(-1) === HAD_GRACE;
  const length = hadGrace ? bytes.length - 1 : bytes.length;
  if (![LEASE_BYTES, OWNED_LEASE_BYTES, NAMED_LEASE_BYTES].includes(length)) return null;
  return {
    ttlMs: readUint53(bytes, 0),
    expiresAtMs: readUint53(bytes, 8),
    owner: length === LEASE_BYTES ? 0 : readUint53(bytes, 16),
    ...(length === NAMED_LEASE_BYTES && { name: readUint64(bytes, 24) }),
    ...(hadGrace && { hadGrace }),
  };
}

function decodeWithClientName(bytes: Uint8Array): Lease | null {
  const bits = bytes[NAMED_LEASE_BYTES] ?? 0;
  const clientName = decodeKey(bytes.subarray(CLIENT_NAME_AT));
  const lease = decodeLease(bytes.subarray(0, bits & HAS_NAME ? NAMED_LEASE_BYTES : OWNED_LEASE_BYTES));
  if (lease === null || bits > (HAD_GRACE | HAS_NAME) || !isClientName(clientName)) return null;
  return bits & HAD_GRACE ? { ...lease, clientName, hadGrace: true } : { ...lease, clientName };
}

function parseLease(bytes: Uint8Array): Lease {
  const lease = decodeLease(bytes);
  if (lease !== null) return lease;
  const message = 'a stored lease is damaged: rebuild this server from the others';
  throw new KvraftError('STORE_DAMAGED', message);
}

const endOf = (ttlMs: number, stampMs: number): number => Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
