import type { SettingName } from './settings.ts';
import { packer } from '../base/packer.ts';
import { limits } from '../common/limits.ts';
import { isBytes, isUint, isUint32 } from './fields.ts';
import type { Blocked, KeyAccess } from './redis/request.ts';
import type { TransactionResult } from './transaction.ts';

/** The statuses of an operation, with their codes in the storage and the state hash. Never reuse a code. */
const statusCodes = {
  ok: 0,
  deleted: 1,
  'not-found': 2,
  'version-mismatch': 3,
  exists: 4,
  'too-large': 5,
  'not-applied': 6,
  'not-a-number': 7,
  'lease-not-found': 8,
  'reply-too-large': 9,
  fenced: 10,
  'too-many-leases': 11,
  deferred: 12,
  'quota-exceeded': 13,
  'wrong-type': 14,
  'no-space': 15,
  won: 20,
} as const;

export type OpStatus = keyof typeof statusCodes;

/**
 * The result of one operation in a batch. `version` depends on the status:
 *
 * - `deleted`: the version of the change.
 * - `ok`: the key's version now (for a flush, the version of the change).
 * - `version-mismatch` and `exists`: the key's current version, or 0 if only the failed atomic batch would
 *   have created it.
 * - Otherwise 0.
 *
 * The less obvious statuses:
 *
 * - `not-applied`: the operation would have succeeded, but another one in its atomic batch failed.
 * - `reply-too-large`: the values returned by the batch would be too large. Retry in another batch.
 * - `deferred`: the log entry has used up its budget for large values, or the sessions have no space for the result. Retry in
 *   another entry.
 * - `quota-exceeded`: the write would exceed the quota on a prefix of the key.
 * - `no-space`: the write would add data, and the servers' disks are nearly full.
 * - `wrong-type`: the operation needs the old value, but the key is a Redis collection.
 * - `won`: a visit succeeded, and this client must recompute the value.
 * - `fenced`: the batch's lock is no longer held under its token, so none of the batch was applied.
 */
export interface OpResult {
  readonly status: OpStatus;
  readonly version: number;
  /**
   * With `ok`: the new value for an increment, the value for a touch, and the old value for a put-hash or
   * getset. Must not be modified.
   */
  readonly value?: Uint8Array;
  /** The record's flags, present whenever `value` is. */
  readonly flags?: number;
  /** The id of the new lease, for a successful grant. */
  readonly lease?: number;
  /** The key's expiry time, for a successful visit or increment. */
  readonly expiresAtMs?: number;
  /** The record's marks, for a successful visit. Absent if there are none. For a touch of a collection, its `typeMarks`. */
  readonly marks?: number;
  /**
   * With `ok`, the result of a transaction. `value` then holds its encoding, which is what reply limits count, the state hash
   * covers, sessions store and RPC sends.
   */
  readonly outcome?: TransactionResult;
  /** For a blocking Redis command that found nothing. Sessions do not record it. */
  readonly blocked?: Blocked;
  /** For a Redis request on a server with an audit log. Sessions do not record it. */
  readonly accesses?: readonly KeyAccess[];
  /** The limit that a Redis request has exceeded. It is not recorded in the session. */
  readonly exceeded?: ExceededLimit;
  /** With `etcdQuotaAlarm`, set if no quota but the byte quota on all keys has refused the write. Sessions do not record it. */
  readonly exceedsSpaceQuota?: true;
}

export const failed = (status: OpStatus, version = 0): OpResult => ({ status, version });

/** The reply to a restore command. */
export type RestoreReply =
  /** `next` is the number of the next block to send, which equals the block count once the restore is complete. */
  | { readonly status: 'restoring'; readonly next: number; readonly isOver: boolean }
  /** Only an empty store can be restored. `isRestored` is true if this backup was the last one fully restored here. */
  | { readonly status: 'not-empty'; readonly keys: number; readonly isRestored: boolean }
  /** The store is empty, but flushed records are still being purged. */
  | { readonly status: 'purging'; readonly keys: number }
  /** Another backup is partly restored. */
  | { readonly status: 'other-restore' }
  /** A live import is writing to the store. */
  | { readonly status: 'importing' }
  /** The command does not belong to a restore in progress. */
  | { readonly status: 'no-restore' }
  /** The command or its block is malformed, and had no effect. */
  | { readonly status: 'malformed' };

/** The reply to a command. */
export type Reply =
  /** The batch was executed, either now or when its number was first seen. There is one result per operation. */
  | {
      readonly status: 'ok';
      readonly results: readonly OpResult[];
      /** If operations were deferred because the sessions have no space for the reply, its size. Sessions do not record it. */
      readonly neededBytes?: number;
    }
  /** The batch may have been executed, and will not be from now on. Its results were not recorded, or have been evicted. */
  | { readonly status: 'results-lost' }
  | { readonly status: 'registered'; readonly session: number }
  | { readonly status: 'kept-alive' }
  | { readonly status: 'ended' }
  /** The number of keys and sessions that an expire command removed. */
  | { readonly status: 'expired'; readonly keys: number; readonly sessions: number }
  /** The session does not exist or has expired. The command had no effect. */
  | { readonly status: 'session-expired' }
  /** The client has already acknowledged a reply for this number, so the request is not executed again. */
  | { readonly status: 'stale' }
  /**
   * The session holds too many unacknowledged replies, so the batch was not executed. Its number stays
   * undecided until the client resends it or raises its lowest number above it, because another copy of the
   * request may still be in flight.
   */
  | { readonly status: 'window-full' }
  | { readonly status: 'too-many-sessions' }
  /**
   * Users or roles have changed since the command was authorized. Neither it nor any copy of it is ever
   * executed. Authorize it again and resend it.
   */
  | { readonly status: 'access-changed' }
  /** A backup is only partly restored. The command had no effect. */
  | { readonly status: 'half-restored' }
  | RestoreReply
  | { readonly status: 'noted' }
  /** The history now starts at this version. */
  | { readonly status: 'compacted'; readonly version: number };

const statuses = new Map<unknown, OpStatus>(
  Object.entries(statusCodes).map(([status, code]) => [code, status as OpStatus]),
);

export const statusCode = (status: OpStatus): number => statusCodes[status];

/** Encodes a result as an array: the status code and version, followed by any other fields at fixed positions. */
export function resultFields(result: OpResult): unknown[] {
  const { status, version, value, flags = 0, lease, expiresAtMs, marks = 0 } = result;
  const code = statusCode(status);
  if (expiresAtMs !== undefined) return [code, version, value ?? null, flags, null, expiresAtMs, marks];
  if (value !== undefined) return [code, version, value, flags];
  return lease === undefined ? [code, version] : [code, version, null, 0, lease];
}

/** The inverse of `resultFields`. Returns null if the fields are malformed. */
export function parseResult(fields: unknown): OpResult | null {
  if (!Array.isArray(fields)) return null;
  const [code, version, value, flags, lease, ...more] = fields as unknown[];
  const status = statuses.get(code);
  if (status === undefined || !isUint(version)) return null;
  if (more.length > 0) return parseVisited({ status, version }, value, flags, lease, more);
  if (value === undefined) return { status, version };
  if (value === null) return isUint(lease) ? { status, version, lease } : null;
  return isBytes(value) && isUint32(flags) && lease === undefined ? { status, version, value, flags } : null;
}

function parseVisited(
  result: OpResult,
  value: unknown,
  flags: unknown,
  lease: unknown,
  [expiresAtMs, marks, ...rest]: readonly unknown[],
): OpResult | null {
  if (!isUint32(flags) || lease !== null || !isUint(expiresAtMs) || !isUint(marks) || rest.length > 0)
    return null;
  const visited = marks === 0 ? { ...result, expiresAtMs } : { ...result, expiresAtMs, marks };
  if (value === null) return visited;
  return isBytes(value) ? { ...visited, value, flags } : null;
}

/** Encodes results for the storage. */
export const encodeResults = (results: readonly OpResult[]): Uint8Array =>
  packer.pack(results.map(resultFields));

/** The inverse of `encodeResults`. Returns null if the bytes are malformed. */
export function decodeResults(bytes: Uint8Array): OpResult[] | null {
  let encoded: unknown;
  try {
    encoded = packer.unpack(bytes);
  } catch {
    return null;
  }
  if (!Array.isArray(encoded)) return null;
  const results: OpResult[] = [];
  for (const fields of encoded) {
    const result = parseResult(fields);
    if (result === null) return null;
    results.push(result);
  }
  return results;
}

/** The accounted size of this many results, without their values. */
export const resultsOverhead = (count: number): number => 64 + 32 * count;

/** The accounted size of recorded results. It approximates their heap size and is the same on every server. */
export function resultsBytes(results: readonly OpResult[]): number {
  let bytes = resultsOverhead(results.length);
  for (const { value } of results) bytes += value?.length ?? 0;
  return bytes;
}

/** Returns a Redis reply as RPC sends it. The state machine allows larger ones than a frame holds. */
export const fittingReply = (reply: Uint8Array): Uint8Array =>
  reply.length > limits.rpcValueBytesMax
    ? Buffer.from(
        `-ERR the commands were executed, but the reply exceeds the limit of ${limits.rpcValueBytesMax} bytes\r\n`,
      )
    : reply;

export type ExceededLimit = SettingName | 'requestChanges';
