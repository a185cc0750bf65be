import { limits } from '../../../../common/limits.ts';
import type { MetaFlags } from './memcached-meta-flags.ts';

/** A key as bytes, one per character ("latin1"). */
type Key = string;

/** An expiry time as clients send it, in seconds: see `ttlOf`. */
type Exptime = number;

/**
 * One key of a retrieval. A line with many keys becomes one request per key, so that each is answered when
 * there is capacity. `isLast` ends the line's reply.
 */
export interface GetRequest {
  readonly kind: 'get';
  readonly key: Key;
  readonly withVersion: boolean;
  readonly isLast: boolean;
}

/** One key of a retrieval that also sets the time to live. */
export interface GetAndTouchRequest {
  readonly kind: 'gat';
  readonly key: Key;
  readonly exptime: Exptime;
  readonly withVersion: boolean;
  readonly isLast: boolean;
}

export interface StoreRequest {
  readonly kind: 'set' | 'add' | 'replace' | 'append' | 'prepend' | 'cas';
  readonly key: Key;
  readonly flags: number;
  readonly exptime: Exptime;
  /** The expected version for `cas`, otherwise 0. */
  readonly version: number;
  readonly value: Uint8Array;
  readonly noreply: boolean;
}

export interface DeleteRequest {
  readonly kind: 'delete';
  readonly key: Key;
  readonly noreply: boolean;
}

export interface ArithmeticRequest {
  readonly kind: 'incr' | 'decr';
  readonly key: Key;
  /** An unsigned 64-bit integer. */
  readonly delta: bigint;
  readonly noreply: boolean;
}

export interface TouchRequest {
  readonly kind: 'touch';
  readonly key: Key;
  readonly exptime: Exptime;
  readonly noreply: boolean;
}

export interface FlushRequest {
  readonly kind: 'flush_all';
  /** When to flush. 0 or a time in the past means now. */
  readonly exptime: Exptime;
  readonly noreply: boolean;
}

/** `mg`, `md`, `ma` and `me`. */
export interface MetaRequest {
  readonly kind: 'mg' | 'md' | 'ma' | 'me';
  readonly key: Key;
  readonly flags: MetaFlags;
}

export interface MetaSetRequest {
  readonly kind: 'ms';
  readonly key: Key;
  readonly flags: MetaFlags;
  readonly value: Uint8Array;
}

export interface StatsRequest {
  readonly kind: 'stats';
  /** The statistics group, or '' for the general one. */
  readonly group: string;
}

/** A request to list all keys. */
export interface DumpRequest {
  readonly kind: 'dump';
  /** Identifies `lru_crawler metadump`, `lru_crawler mgdump` or `stats cachedump`. */
  readonly form: 'metadump' | 'mgdump' | 'cachedump';
  /** The maximum number of keys. */
  readonly limit: number;
}

/**
 * A request with a fixed reply, queued so that replies stay in order: an error, or a command that has no effect here.
 */
export interface FixedRequest {
  readonly kind: 'line';
  /** The reply without its line ending, or '' for no reply. */
  readonly text: string;
  /** If true, this is the last request, and the connection closes after it. */
  readonly close: boolean;
}

export type MemcachedRequest =
  | GetRequest
  | GetAndTouchRequest
  | StoreRequest
  | DeleteRequest
  | ArithmeticRequest
  | TouchRequest
  | FlushRequest
  | MetaRequest
  | MetaSetRequest
  | StatsRequest
  | DumpRequest
  | FixedRequest;

/** The size limits of a request. */
export interface MemcachedLimits {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** The maximum line length, excluding the LF. */
  readonly lineBytesMax: number;
  /** The maximum length of a retrieval line. */
  readonly keysLineBytesMax: number;
  /** The maximum bytes discarded for one rejected value. Beyond that, the connection closes. */
  readonly skippedBytesMax: number;
}

export const memcachedLimits: MemcachedLimits = {
  keyBytesMax: limits.keyBytesMax,
  valueBytesMax: limits.valueBytesMax,
  lineBytesMax: 2_048,
  keysLineBytesMax: 256 * 1_024,
  skippedBytesMax: 64 * 1_024 * 1_024,
};

/**
 * The reply to `version`: the memcached release whose protocol this implements. Clients use it to detect
 * features, and some fail on anything but numbers.
 */
export const memcachedVersion = '1.6.18';

/** Larger expiry values are Unix times. Values up to this are seconds from now. */
export const relativeExptimeMax = 60 * 60 * 24 * 30;

/** The time to live of a key that has already expired. */
const expiredTtlMs = -1;

const MS_PER_S = 1_000;

/**
 * Converts an exptime to a time to live in milliseconds: 0 for none, or `expiredTtlMs` if it is in the past.
 * Up to 30 days it is relative. Above that it is a Unix time, measured against the server's wall clock
 * `wallMs`.
 */
export function ttlOf(exptime: Exptime, wallMs: number): number {
  if (exptime === 0) return 0;
  if (exptime < 0) return expiredTtlMs;
  if (exptime <= relativeExptimeMax) return exptime * MS_PER_S;
  const ttlMs = Math.min(Math.ceil(exptime * MS_PER_S - wallMs), Number.MAX_SAFE_INTEGER);
  return ttlMs > 0 ? ttlMs : expiredTtlMs;
}
