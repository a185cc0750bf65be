/** The fields of the requests of `kvraft du` and `kvraft compact`, which the table of requests and the HTTP routes share. */
import { databasePrefix, DATABASES_MAX } from '../../api/redis/request.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import {
  flag,
  made,
  optional,
  text,
  whole,
  type record,
  type ShapeOf,
} from '../protocols/http/http-shapes.ts';
import type { UsageRequest } from '../service/usage-scans.ts';

export const USAGE_DEFAULTS = { depth: 3, limit: 10, sinceMs: 3_600_000 } as const;

const keyPrefix = made(text, (prefix) => {
  if (prefix.length <= limits.keyBytesCeiling && !/[\u0100-\uffff]/.test(prefix)) return prefix;
  throw invalid(`a prefix must have at most ${limits.keyBytesCeiling} bytes`);
});

export const usageFields = {
  /** One byte per character. With `database`, it is a prefix of the names in that Redis database. */
  prefix: optional(keyPrefix),
  database: optional(whole(0, DATABASES_MAX - 1)),
  depth: optional(whole(0, 16)),
  limit: optional(whole(1, 200)),
  sinceMs: optional(whole(0)),
};

export function usageRequestOf(
  request: ShapeOf<ReturnType<typeof record<typeof usageFields>>>,
): UsageRequest {
  const { prefix = '', database } = request;
  const {
    depth = USAGE_DEFAULTS.depth,
    limit = USAGE_DEFAULTS.limit,
    sinceMs = USAGE_DEFAULTS.sinceMs,
  } = request;
  return {
    prefix: database === undefined ? prefix : databasePrefix(database) + prefix,
    depth,
    limit,
    sinceMs,
  };
}

export const compactFields = {
  keepMs: optional(whole(0)),
  version: optional(whole(0)),
  isTrial: optional(flag),
};
