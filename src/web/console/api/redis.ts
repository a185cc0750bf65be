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

interface SendOptions {
  readonly signal?: AbortSignal;
  /** The request is rejected with status 412 if its first key has changed since this version. */
  readonly ifVersion?: number | undefined;
  readonly isStale?: boolean;
}

export const sendRedis =
  ({ signal, ifVersion, isStale = false }: SendOptions): Send =>
  async (db, commands, purpose) => {
    const json = { db, commands: commands.map((args) => args.map(toJson)), ifVersion };
    const path = isStale ? `v1/redis?${STALE}` : 'v1/redis';
    const { replies } = await callJson<{ readonly replies: JsonRedisReply[] }>('POST', path, {
      json,
      signal: purpose === 'cleanup' ? undefined : signal,
    });
    return replies.map(answerOf);
  };

/** Sends read-only commands, which also work without a leader. */
export const readRedis =
  (signal: AbortSignal): Send =>
  (db, commands) =>
    freshOrStale(signal, (signal, isStale) => sendRedis({ signal, isStale })(db, commands));
