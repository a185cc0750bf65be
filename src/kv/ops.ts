/** The operations of a batch, as everybody passes them on. What is known of each stands in `operations.ts`. */
import type { AccessChange } from './access/access-change.ts';
import type { Transaction } from './transactions/transaction.ts';

/** Whether a `set` depends on the key being there. */
export type When = 'always' | 'absent' | 'present';

/** Keys are bytes, one per character, from 1 to `keyBytesCeiling` of them. */
interface Keyed {
  readonly key: string;
}

interface Put extends Keyed {
  readonly value: Uint8Array;
  readonly flags: number;
  /** From the entry's stamp on, in log time; 0: does not expire; `EXPIRED`: is gone behind this operation. */
  readonly ttlMs: number;
  /** The key goes when this lease ends; absent or 0: none. */
  readonly lease?: number;
}

/** Gives the key a value; an earlier time to live or lease is gone. */
export interface SetOp extends Put {
  readonly op: 'set';
  readonly when: When;
}

/** As `set`, if the key has this version. */
export interface CasOp extends Put {
  readonly op: 'cas';
  readonly version: number;
  /** A key of a later version gets the value, too, but keeps its expiry, and is marked as stale. Absent: false. */
  readonly orOlder?: boolean;
}

export interface DeleteOp extends Keyed {
  readonly op: 'delete';
  /** The version that the key must have; 0: whatever it has, and that it is not there fails no atomic batch. */
  readonly version: number;
}

/**
 * Lengthens the value behind or before, keeping the rest of the record. To a key that is not there `always` acts as a
 * plain `set`.
 */
export interface AppendOp<Name extends 'append' | 'prepend' = 'append' | 'prepend'> extends Keyed {
  readonly op: Name;
  readonly value: Uint8Array;
  readonly when: 'always' | 'present';
  /** The version that the key must have if it is there; absent or 0: whatever it has. */
  readonly version?: number;
}

/**
 * Adds to the decimal number that the value is, or subtracts from it: unsigned, of 64 bits. It wraps above and stops
 * at 0 below, as memcached has it. The rest of the record stays. The result carries the new value as text.
 */
export interface IncrementOp extends Keyed {
  readonly op: 'increment';
  /** From 0 to 2^64 − 1. */
  readonly by: bigint;
  readonly down: boolean;
  /** What a key that is not there gets, with `ttlMs`; null: nothing is done. */
  readonly initial: bigint | null;
  readonly ttlMs: number;
  /** The version that the key must have if it is there; absent or 0: whatever it has. */
  readonly version?: number;
  /** The time to live that a key that is there gets; absent or null: it keeps its own. */
  readonly newTtlMs?: number | null;
}

/**
 * Gives the key another time to live. That is no change of the key: it keeps its version, and watches do not see it.
 * The result carries the record's value and flags.
 */
export interface TouchOp extends Keyed {
  readonly op: 'touch';
  readonly ttlMs: number;
}

/**
 * Sets the key to the decimal text of the 32-bit FNV-1a hash of the old value, empty if there was none, followed by
 * the given one. The result carries the old value.
 */
export interface PutHashOp extends Keyed {
  readonly op: 'put-hash';
  readonly value: Uint8Array;
}

/** Gives the key a value, and keeps nothing else of the old record. The result carries the old value, if there was one. */
export interface GetsetOp extends Keyed {
  readonly op: 'getset';
  readonly value: Uint8Array;
}

/** Changes nothing; fails unless the key has this version, or, with null, is not there. */
export interface CheckOp extends Keyed {
  readonly op: 'check';
  readonly version: number | null;
}

/**
 * What memcached's meta get may change besides reading: the key's time to live, and who is to make a stale, expiring
 * or missing value anew. No change of the key but for one that it makes. The result is `won` for the one who is to.
 */
export interface VisitOp extends Keyed {
  readonly op: 'visit';
  /** The time to live that a key that is there gets; null: it keeps its own. */
  readonly ttlMs: number | null;
  /** A key that is not there is made, empty, with this time to live; null: it is not. */
  readonly vivifyTtlMs: number | null;
  /**
   * The visitor wins if the key is stale or has less than this to live, and nobody has won it yet; null: not even then.
   */
  readonly recacheMs: number | null;
}

/** Marks the value as stale, under a new version: the first visitor is to make it anew. */
export interface InvalidateOp extends Keyed {
  readonly op: 'invalidate';
  /** The version that the key must have; 0: whatever it has. */
  readonly version: number;
  /** As of `visit`. */
  readonly ttlMs: number | null;
}

/** An operation on one key: what an atomic batch may hold. */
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
  /** When it happens, from the entry's stamp on; absent or 0: now. Either way a flush that was to come is off. */
  readonly delayMs?: number;
}

/** Makes a lease, whose keys go when it ends: `ttlMs` of log time after it was granted or last kept alive. */
export interface LeaseGrantOp {
  readonly op: 'lease-grant';
  /** At least 1. */
  readonly ttlMs: number;
  /** Who may keep it alive and revoke it: the id of a user; absent or 0: whoever may write. */
  readonly owner?: number;
}

/** Makes a lease under a name that its client has chosen; `exists`: there is one. */
export interface LeaseOpenOp extends Omit<LeaseGrantOp, 'op'> {
  readonly op: 'lease-open';
  /** From 1 to 2^64 − 1. */
  readonly name: bigint;
}

/** Begins the time of a lease anew, or ends it now. */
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
 * Does several reads and writes as one, by conditions. The result carries what they found, and has the version of the last change. `not-found`: a
 * key was to keep what it does not have.
 */
export interface TransactionOp {
  readonly op: 'transaction';
  /** Null if the encoded transaction was malformed: the result is `not-applied`. */
  readonly transaction: Transaction | null;
}

/** An operation on the whole state, on a lease, or on several keys. */
export type StateOp =
  | FlushOp
  | LeaseGrantOp
  | LeaseOpenOp
  | LeaseOp<'lease-keep-alive'>
  | LeaseOp<'lease-revoke'>
  | AccessOp
  | TransactionOp;

export type Op = KeyOp | StateOp;

export const isKeyOp = (op: Op): op is KeyOp => 'key' in op;

/** A lock, and the version that its key got when it was acquired. */
export interface Fence {
  readonly lock: string;
  readonly token: number;
}

/** Operations of a session, executed at most once per (session, number), as one. */
export interface BatchCommand {
  readonly command: 'batch';
  readonly session: number;
  /** From 1, never used for anything else. */
  readonly number: number;
  /** The lowest number that the client has no answer for, at most `number`: replies below are dropped. */
  readonly lowest: number;
  /**
   * Whether nothing is done unless every operation can be; all are operations on keys then. Otherwise each one stands
   * for itself, in order.
   */
  readonly atomic: boolean;
  readonly ops: readonly Op[];
  /** Nothing is done unless this lock is held under this token: every result is `fenced` then. */
  readonly fence?: Fence;
  /** Absent: there were no users when it was sent. */
  readonly access?: CheckedAccess;
}

/** Who sends a batch, and when somebody looked whether he may do that. */
export interface CheckedAccess {
  /** The owner of the session: the id of a user, `SERVER`, or 0 for somebody whom nobody knows. */
  readonly user: number;
  /** Of users and roles; where they have changed since, nothing is done, nor ever will be. At least 1. */
  readonly version: number;
}
