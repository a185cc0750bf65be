import {
  fromJson,
  ReplyError,
  toJson,
  type RedisReply,
  type JsonRedisReply,
  type JsonBytes,
  type Send,
} from '../../../base/collections/commands.ts';
import { callJson } from './request.ts';

function answerOf(json: JsonRedisReply): RedisReply {
  if (json === null || typeof json === 'number') return json;
  if (Array.isArray(json)) return json.map(answerOf);
  return typeof json === 'object' && 'error' in json
    ? new ReplyError(json.error)
    : fromJson(json as JsonBytes);
}

/** With `ifVersion`, a request is rejected with status 412 if its first key has changed since that version. */
export const sendRedis =
  ({ signal, ifVersion }: { readonly signal?: AbortSignal; readonly ifVersion?: number | undefined }): Send =>
  async (db, commands) => {
    const json = { db, commands: commands.map((args) => args.map(toJson)), ifVersion };
    const { replies } = await callJson<{ readonly replies: JsonRedisReply[] }>('POST', 'v1/redis', {
      json,
      signal,
    });
    return replies.map(answerOf);
  };
