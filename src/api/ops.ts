/** The types of the operations in a batch. Their encodings and traits are in `operations.ts`. */
import type { AccessChange } from './access-change.ts';
import type { RedisRequest } from './redis/request.ts';
import type { TransactionRequest } from './transaction.ts';

/** Whether a `set` requires the key to be absent or present. */
export type When = 'always' | 'absent' | 'present';

/** A key has 1 to `keyBytesCeiling` bytes, one per character. */
interface Keyed {
  readonly key: string;
}

interface Put extends Keyed {
  readonly value: Uint8Array;
  readonly flags: number;
  /**
   * The TTL in log time from the entry's timestamp. 0 means no expiry, and `EXPIRED` expires the key right
   * after this operation.
   */
  readonly ttlMs: number;
  /** The lease to attach the key to. Absent or 0 means none. */
  readonly lease?: number;
}

/** Sets the key's value, discarding any earlier TTL or lease. */
export interface SetOp extends Put {
  readonly op: 'set';
  readonly when: When;
}

/** Like `set`, but only if the key has this version. */
export interface CasOp extends Put {
  readonly op: 'cas';
  readonly version: number;
  /** If true, a key with a later version is also set, but keeps its expiry and is marked as stale. */
  readonly orOlder?: boolean;
}

export interface DeleteOp extends Keyed {
  readonly op: 'delete';
  /**
   * The version that the key must have. 0 accepts any version, and a missing key then does not fail an atomic batch.
   */
  readonly version: number;
}

/**
 * Appends or prepends to the value, keeping the rest of the record. With `always`, a missing key is created
 * as by a plain `set`.
 */
export interface AppendOp<Name extends 'append' | 'prepend' = 'append' | 'prepend'> extends Keyed {
  readonly op: Name;
  readonly value: Uint8Array;
  readonly when: 'always' | 'present';
  /** The version that the key must have if it exists. Absent or 0 accepts any version. */
  readonly version?: number;
}

/**
 * Adds to or subtracts from a value that holds an unsigned 64-bit decimal number. As in memcached, it wraps
 * on overflow and stops at 0. The rest of the record is kept. The result carries the new value as text.
 */
export interface IncrementOp extends Keyed {
  readonly op: 'increment';
  /** The amount, from 0 to 2^64 − 1. */
  readonly by: bigint;
  readonly down: boolean;
  /** The value for a missing key, which is created with `ttlMs`. If null, a missing key is not created. */
  readonly initial: bigint | null;
  readonly ttlMs: number;
  /** The version that the key must have if it exists. Absent or 0 accepts any version. */
  readonly version?: number;
  /** A new TTL for an existing key. If absent or null, the key keeps its TTL. */
  readonly newTtlMs?: number | null;
}

/**
 * Changes the key's TTL. This does not count as a change: the key keeps its version, and watches do not see
 * it. The result carries the record's value and flags.
 */
export interface TouchOp extends Keyed {
  readonly op: 'touch';
  readonly ttlMs: number;
}

/**
 * Sets the key to the decimal 32-bit FNV-1a hash of the old value (empty if there was none) concatenated with
 * the given value. The result carries the old value.
 */
export interface PutHashOp extends Keyed {
  readonly op: 'put-hash';
  readonly value: Uint8Array;
}

/** Sets the key's value and discards the rest of the old record. The result carries the old value, if there was one. */
export interface GetsetOp extends Keyed {
  readonly op: 'getset';
  readonly value: Uint8Array;
}

/** Changes nothing, but fails unless the key has this version (or is absent, if `version` is null). */
export interface CheckOp extends Keyed {
  readonly op: 'check';
  readonly version: number | null;
}

/**
 * The side effects of memcached's meta get: updating the TTL, and electing the one client that must recompute
 * a stale, expiring or missing value. That client gets the result `won`. A visit counts as a change only if
 * it creates the key.
 */
export interface VisitOp extends Keyed {
  readonly op: 'visit';
  /** A new TTL for an existing key, or null to keep its TTL. */
  readonly ttlMs: number | null;
  /** If not null, a missing key is created with an empty value and this TTL. */
  readonly vivifyTtlMs: number | null;
  /**
   * The client wins if the key is stale or has less than this TTL left, and no other client has won yet. With
   * null it never wins an existing key.
   */
  readonly recacheMs: number | null;
}

/** Marks the value as stale under a new version. The first client to visit the key must recompute it. */
export interface InvalidateOp extends Keyed {
  readonly op: 'invalidate';
  /** The version that the key must have, or 0 for any. */
  readonly version: number;
  /** A new TTL for the key, or null to keep its TTL. */
  readonly ttlMs: number | null;
}

/** An operation on one key. Atomic batches may contain only these. */
export type KeyOp =
  | SetOp
  | CasOp
  | DeleteOp
  | AppendOp<'append'>
  | AppendOp<'prepend'>
  | IncrementOp
  | TouchOp
  | PutHashOp
  | GetsetOp
  | CheckOp
  | VisitOp
  | InvalidateOp;

/** Removes all keys at once. Watches see it as one change, under one version. */
export interface FlushOp {
  readonly op: 'flush';
  /** The delay from the entry's timestamp. Absent or 0 means now. Either way, an earlier delayed flush is cancelled. */
  readonly delayMs?: number;
}

/**
 * Creates a lease, which expires together with its keys `ttlMs` of log time after it was granted or last kept alive.
 */
export interface LeaseGrantOp {
  readonly op: 'lease-grant';
  /** The TTL of the lease, at least 1. */
  readonly ttlMs: number;
  /** The id of the user who may renew and revoke the lease. Absent or 0 allows any user with write permission. */
  readonly owner?: number;
  /** The name of the client that creates the lease, for operators. */
  readonly clientName?: string;
}

/**
 * The owner of a lease that was imported from etcd, where leases have none. Any user with write permission can renew it,
 * and a user who can write all its keys can revoke it or attach keys to it. No user has this id.
 */
export const SHARED_OWNER = 2;

/** Creates a lease with a client-chosen name. The result is `exists` if a live lease already has that name. */
export interface LeaseOpenOp extends Omit<LeaseGrantOp, 'op'> {
  readonly op: 'lease-open';
  /** The name of the lease, from 1 to 2^64 − 1. */
  readonly name: bigint;
}

/** Restarts the TTL of a lease, or revokes it. */
export interface LeaseOp<Name extends 'lease-keep-alive' | 'lease-revoke'> {
  readonly op: Name;
  readonly lease: number;
}

/** Changes users, roles or tokens. */
export interface AccessOp {
  readonly op: 'access';
  /** Null if the encoded change was malformed: the result is `not-applied`. */
  readonly change: AccessChange | null;
}

/**
 * Runs several reads and writes atomically, depending on conditions. The result carries what they found and
 * the version of the last change. It is `not-found` if a put tried to keep the value or lease of a missing
 * key.
 */
export interface TransactionOp {
  readonly op: 'transaction';
  /** Null if the encoded transaction was malformed: the result is `not-applied`. */
  readonly transaction: TransactionRequest | null;
}

/** Runs a Redis command or MULTI block atomically. `RedisExecutor.run` describes the result. */
export interface RedisOp {
  readonly op: 'redis';
  /** Null if the encoded request was malformed: the result is `not-applied`. */
  readonly request: RedisRequest | null;
}

/** An operation on the whole state, on a lease, or on several keys. */
export type StateOp =
  | FlushOp
  | LeaseGrantOp
  | LeaseOpenOp
  | LeaseOp<'lease-keep-alive'>
  | LeaseOp<'lease-revoke'>
  | AccessOp
  | TransactionOp
  | RedisOp;

export type Op = KeyOp | StateOp;

export const isKeyOp = (op: Op): op is KeyOp => 'key' in op;

/** A lock, and the version that its key got when it was acquired. */
export interface Fence {
  readonly lock: string;
  readonly token: number;
}

/** A batch of operations from a session, executed at most once per (session, number). */
export interface BatchCommand {
  readonly command: 'batch';
  readonly session: number;
  /** The request number, starting at 1 and never reused within the session. */
  readonly number: number;
  /** The lowest number that the client has no reply for, at most `number`. Recorded replies below it are dropped. */
  readonly lowest: number;
  /**
   * If true, either all operations succeed or none is applied, and all must be key operations. If false, they
   * run in order and succeed or fail independently.
   */
  readonly atomic: boolean;
  readonly ops: readonly Op[];
  /** If this lock is not held under this token, nothing is applied and every result is `fenced`. */
  readonly fence?: Fence;
  /** Absent if there were no users when the batch was sent. */
  readonly access?: CheckedAccess;
  /** True in a server's own session. Such a batch never waits for space, and its reply is recorded only if it is cheap. */
  readonly isServer?: true;
}

/** The sender of a batch, and the access version at which the batch was authorized. */
export interface CheckedAccess {
  /** The owner of the session: a user id, `SERVER`, or 0 for an anonymous client. */
  readonly user: number;
  /** The version of users and roles, at least 1. If they have changed since, the batch is never executed. */
  readonly version: number;
}
