import type { Text } from './text.ts';

/** The models that a history can be checked against. */
export const modelNames = ['register', 'append', 'versioned'] as const;
export type ModelName = (typeof modelNames)[number];

/** The kinds of operations. `kinds.ts` describes each one. */
export type OperationKind =
  | 'put'
  | 'append'
  | 'prepend'
  | 'get'
  | 'getm'
  | 'set'
  | 'cas'
  | 'delete'
  | 'increment'
  | 'decrement'
  | 'touch'
  | 'put-hash'
  | 'getset'
  | 'check'
  | 'batch'
  | 'transaction';

/**
 * What the client knows about an operation. `ok`: it got a response, which is in `result` (even one like
 * `not-found`). `fail`: the operation definitely did not and will not take effect. `unknown`: it may take
 * effect at any later time, or never.
 */
export const outcomes = ['ok', 'fail', 'unknown'] as const;
export type OperationOutcome = (typeof outcomes)[number];

export const resultStatuses = [
  'ok',
  'not-found',
  'version-mismatch',
  'exists',
  'not-a-number',
  'not-applied',
] as const;
export type ResultStatus = (typeof resultStatuses)[number];

/** When an operation takes effect: unconditionally, only if the key is absent, or only if it is present. */
export const conditions = ['always', 'absent', 'present'] as const;
export type Condition = (typeof conditions)[number];

/** The system's response to an operation. */
export interface OperationResult {
  readonly status: ResultStatus;
  /**
   * The value read by `get`, `getm` or `touch`, produced by `increment` or `decrement`, or replaced by
   * `put-hash` or `getset`.
   */
  readonly value?: Text;
  /** The version that a write created or a read saw. With `version-mismatch` and `exists`, the current version. */
  readonly version?: number;
  /** For a read: the remaining TTL, exact or rounded up to whole seconds. 0 if the key does not expire. */
  readonly ttlMs?: number;
  /** The result of each operation of a `batch`, or of each executed step of a `transaction`. */
  readonly results?: readonly OperationResult[];
  /** For a `transaction`: whether its conditions held. */
  readonly held?: boolean;
}

/** A transaction's condition on a key: its version, its value, or its presence. Exactly one of these is set. */
export interface KeyCondition {
  readonly key: Text;
  readonly version?: number;
  readonly value?: Text;
  readonly when?: Exclude<Condition, 'always'>;
}

/** A request, without its key. */
export interface KeyInvocation {
  readonly kind: OperationKind;
  /** The value that the operation writes, appends, prepends or hashes with the current value. */
  readonly value?: Text;
  /** The version that the key must have. */
  readonly version?: number;
  /** The TTL that the operation sets. If absent or 0, the key does not expire. */
  readonly ttlMs?: number;
  /** The condition on the key's presence. Default: `always`. */
  readonly when?: Condition;
  /** The amount of an `increment` or `decrement`, in decimal, from 0 to 2^64 - 1. */
  readonly by?: Text;
  /** The value that `increment` or `decrement` gives a missing key. Without it, a missing key is not created. */
  readonly initial?: Text;
  /** The operations of a `batch`, which take effect atomically and in order, or not at all. */
  readonly ops?: readonly KeyInvocation[];
  /** A `transaction` runs `ifHeld` if all these conditions hold at its start, and `otherwise` if not. */
  readonly conditions?: readonly KeyCondition[];
  readonly ifHeld?: readonly Invocation[];
  readonly otherwise?: readonly Invocation[];
}

export interface Invocation extends KeyInvocation {
  /** The key. For a `transaction`, this is the first key that it mentions. */
  readonly key: Text;
}

/** One operation of one client: the request, the response, and their times. */
export interface Operation extends Invocation {
  readonly client: string;
  /** When the client sent the request, in milliseconds on the history's clock. */
  readonly callMs: number;
  /** When the client received the response or gave up, or `null` if neither happened. Never `null` for `ok`. */
  readonly returnMs: number | null;
  readonly outcome: OperationOutcome;
  /** The response. Present if and only if the outcome is `ok`. */
  readonly result?: OperationResult;
}

/** Settings that apply to a whole history. */
export interface HistoryHeader {
  /** The model to check against, unless the caller chooses another. */
  readonly model?: ModelName;
  /**
   * How many milliseconds early a key may expire by the history's clock, since the system uses a different
   * clock. Default: 50.
   */
  readonly clockToleranceMs?: number;
  /** Whether versions are unique and increasing across the whole store, or only per key. Default: `store`. */
  readonly versionScope?: VersionScope;
}

export const versionScopes = ['store', 'key'] as const;
export type VersionScope = (typeof versionScopes)[number];

/** The operations that clients of a key-value store observed. Their order in the list is irrelevant. */
export interface History {
  readonly header: HistoryHeader;
  readonly operations: readonly Operation[];
}
