/**
 * What the command line, the console and the HTTP API share for sending Redis commands. As in the state machine, keys, arguments and
 * replies are strings with one byte per character. The modules of this directory also run in the browser.
 */
import { utf8OrNull } from '../../base/utf8.ts';
import { KvraftError } from '../../common/errors.ts';

/** The log and the store hold a type as its index in this list, plus one. */
export const collectionTypes = ['hash', 'list', 'set', 'zset', 'stream'] as const;
export type CollectionType = (typeof collectionTypes)[number];

/** The number of Redis databases unless `redisDatabases` is set. Their prefixes are always reserved; those of further ones only on demand. */
export const DEFAULT_DATABASES = 16;
export const DATABASES_MAX = 10_000;

/** The numbers from 0 to `count - 1`. */
export const databaseNumbers = (count: number): number[] =>
  Array.from({ length: count }, (_, database) => database);

/** A key as Redis clients name it. */
export interface RedisKey {
  readonly database: number;
  readonly name: string;
}

/** Returns null for a key of the store that belongs to none of the first `count` Redis databases. A collection always belongs to one. */
export function redisKeyOf(key: string, count = DATABASES_MAX): RedisKey | null {
  const [prefix, digits] = /^redis\/(0|[1-9]\d*)\//.exec(key) ?? [];
  const database = Number(digits);
  return prefix === undefined || database >= count ? null : { database, name: key.slice(prefix.length) };
}

/** An error reply. The message starts with a code such as `ERR`. */
export class ReplyError extends KvraftError {
  constructor(message: string) {
    const isDenied = message.startsWith('NOPERM');
    super(
      isDenied ? 'PERMISSION_DENIED' : message.startsWith('WRONGTYPE') ? 'WRONG_TYPE' : 'INVALID_ARGUMENT',
      message,
    );
  }
}

/** A RESP2 reply. An integer beyond 2^53 is a string of its digits. */
export type RedisReply = null | number | string | ReplyError | readonly RedisReply[];

export type Commands = readonly (readonly string[])[];

/** Runs commands in a database, and resolves with one reply for each. A `cleanup` is sent even if the task has been interrupted. */
export type Send = (
  database: number,
  commands: Commands,
  purpose?: 'cleanup',
) => Promise<readonly RedisReply[]>;

/** Like `send`, but rejects with the first error reply. */
export async function call(
  send: Send,
  database: number,
  ...commands: Commands
): Promise<readonly RedisReply[]> {
  const answers = await send(database, commands);
  const error = answers.find((answer) => answer instanceof ReplyError);
  if (error !== undefined) throw error;
  return answers;
}

/** Parses a complete RESP2 reply of the state machine. */
export function parseAnswer(text: string): RedisReply {
  let at = 0;
  const next = (): RedisReply => {
    const [type, line] = [text[at], text.slice(at + 1, text.indexOf('\r\n', at))];
    at += line.length + 3;
    if (type === '+' || type === '-') return type === '+' ? line : new ReplyError(line);
    const number = Number(line);
    if (type === ':') return Number.isSafeInteger(number) ? number : line;
    if (number < 0) return null;
    return type === '*' ? Array.from({ length: number }, next) : text.slice(at, (at += number + 2) - 2);
  };
  return next();
}

/** Bytes in JSON: a string if they are valid UTF-8. */
export type JsonBytes = string | { readonly base64: string };

export type JsonRedisReply =
  | null
  | number
  | JsonBytes
  | { readonly error: string }
  | readonly JsonRedisReply[];

const isAscii = (text: string): boolean => !/[\x80-\uffff]/.test(text);

export function toJson(bytes: string): JsonBytes {
  if (isAscii(bytes)) return bytes;
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return utf8OrNull(array) ?? { base64: btoa(bytes) };
}

/** The number of arguments that one function call can safely take. */
const SPREAD_MAX = 8_192;

/** Returns one character for each byte. Spreading the array instead would take several times as long. */
export function byteString(array: Uint8Array): string {
  let bytes = '';
  for (let at = 0; at < array.length; at += SPREAD_MAX)
    bytes += Reflect.apply(String.fromCharCode, null, array.subarray(at, at + SPREAD_MAX)) as string;
  return bytes;
}

export function fromJson(json: JsonBytes): string {
  if (typeof json !== 'string') return atob(json.base64);
  return isAscii(json) ? json : byteString(new TextEncoder().encode(json));
}

export function answerJson(answer: RedisReply): JsonRedisReply {
  if (answer === null || typeof answer === 'number') return answer;
  if (typeof answer === 'string') return toJson(answer);
  if (!(answer instanceof ReplyError)) return answer.map(answerJson);
  const text = toJson(answer.message);
  return { error: typeof text === 'string' ? text : answer.message };
}
