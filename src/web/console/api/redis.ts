import {
  fromJson,
  ReplyError,
  toJson,
  type RedisReply,
  type JsonRedisReply,
  type JsonBytes,
  type Send,
} from '../../../api/collections/commands.ts';
import { callJson } from './request.ts';
import { freshOrStale, STALE } from './stale-reads.ts';

function answerOf(json: JsonRedisReply): RedisReply {
  if (json === null || typeof json === 'number') return json;
  if (Array.isArray(json)) return json.map(answerOf);
  return typeof json === 'object' && 'error' in json
    ? new ReplyError(json.error)
    : fromJson(json as JsonBytes);
}

/** As text, a large value could take six times its size. */
const TEXT_BYTES_MAX = 1_024;

/** Encodes bytes for the body of a request. */
export const bodyBytes = (bytes: string): JsonBytes =>
  bytes.length > TEXT_BYTES_MAX ? { base64: btoa(bytes) } : toJson(bytes);

interface SendOptions {
  readonly signal?: AbortSignal;
  /** The request is rejected with status 412 if its first key has changed since this version. */
  readonly ifVersion?: number | undefined;
  readonly fence?: { readonly lock: string; readonly token: number } | undefined;
  readonly query?: readonly string[];
  readonly isHarmless?: boolean;
}

export const sendRedis =
  ({ signal, ifVersion, fence, query = [], isHarmless = false }: SendOptions): Send =>
  async (db, commands, purpose) => {
    const json = { db, commands: commands.map((args) => args.map(bodyBytes)), ifVersion, fence };
    const path = query.length === 0 ? 'v1/redis' : `v1/redis?${query.join('&')}`;
    const { replies } = await callJson<{ readonly replies: JsonRedisReply[] }>('POST', path, {
      json,
      signal: purpose === 'cleanup' ? undefined : signal,
      isHarmless,
    });
    return replies.map(answerOf);
  };

/** Sends read-only commands, which also work without a leader. */
export const readRedis =
  (signal: AbortSignal, fields: readonly string[] = []): Send =>
  (db, commands) =>
    freshOrStale(signal, (signal, isStale) =>
      sendRedis({ signal, query: [...fields, ...(isStale ? [STALE] : [])], isHarmless: true })(db, commands),
    );
