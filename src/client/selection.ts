/** Validates the options that select keys and changes. All functions throw `INVALID_ARGUMENT`. */
import { type Past, prefixEnd } from '../api/rpc/rpc-requests.ts';
import { invalid } from '../common/errors.ts';
import { bytesText, keyText, positiveInteger, versionNumber } from './input.ts';
import type { RangeOptions, ReadOptions, WatchOptions } from './options.ts';

export function isStale(consistency: ReadOptions['consistency']): boolean {
  if (consistency === undefined || consistency === 'linearizable') return false;
  if (consistency === 'stale') return true;
  throw invalid(`consistency must be 'linearizable' or 'stale', not ${String(consistency)}`);
}

/** Converts the `at` option to a request's `past` field, which is absent for the current state. */
export function pastOf(at: unknown): { readonly past?: Past } {
  if (at === undefined) return {};
  if (typeof at !== 'object') return { past: { version: versionNumber(at, 'at') } };
  // oxlint-disable-next-line no-restricted-globals -- this reads no clock
  if (at instanceof Date && at.getTime() >= 0) return { past: { timeMs: at.getTime() } };
  const ago = at === null ? undefined : (at as { readonly ago?: unknown }).ago;
  if (typeof ago !== 'number' || !Number.isSafeInteger(Math.round(ago)) || ago < 0)
    throw invalid('at must be a version, a date from 1970 on, or { ago } in milliseconds');
  return { past: { agoMs: Math.round(ago) } };
}

export interface RangeBounds {
  readonly start: string;
  /** Null if the range has no upper bound. */
  readonly end: string | null;
  readonly reverse: boolean;
  /** The maximum number of entries. */
  readonly limit: number;
}

export function rangeBounds({ prefix, start, end, reverse = false, limit }: RangeOptions): RangeBounds {
  if (typeof reverse !== 'boolean') throw invalid('reverse must be a boolean');
  const entries = limit === undefined ? Infinity : positiveInteger(limit, 'limit');
  if (prefix !== undefined) {
    if (start !== undefined || end !== undefined)
      throw invalid('prefix cannot be combined with start or end');
    const text = bytesText(prefix, 'prefix');
    return { start: text, end: prefixEnd(text), reverse, limit: entries };
  }
  return {
    start: start === undefined ? '' : bytesText(start, 'start'),
    end: end === undefined ? null : bytesText(end, 'end'),
    reverse,
    limit: entries,
  };
}

export interface WatchStart {
  readonly prefix: string;
  /** True if only the key that equals `prefix` is watched. */
  readonly isExact: boolean;
  /** The first version to deliver, or 0 to start with the next change. */
  readonly from: number;
  readonly previous: boolean;
}

export function watchStart({ prefix, key, fromVersion, previous = false }: WatchOptions): WatchStart {
  if (typeof previous !== 'boolean') throw invalid('previous must be a boolean');
  if (key !== undefined && prefix !== undefined) throw invalid('key cannot be combined with prefix');
  const start = prefix === undefined ? '' : bytesText(prefix, 'prefix');
  return {
    prefix: key === undefined ? start : keyText(key),
    isExact: key !== undefined,
    from: fromVersion === undefined ? 0 : versionNumber(fromVersion, 'fromVersion'),
    previous,
  };
}
