/** The replies of Redis commands, and their encoding in RESP2 and RESP3. Strings hold one byte per character. */
import { bytesOf } from '../../base/byte-strings.ts';
import { formatDouble } from './numbers.ts';

/** An error reply. The message starts with a code such as `ERR`. Commands throw it, and a MULTI block returns it in place. */
export class RedisError extends Error {
  readonly type = 'error';
}

/** A number or a bigint is an integer, and a string is a bulk string. */
export type Reply = null | number | bigint | string | readonly Reply[] | TypedReply;

/** The items of a map are its keys and values in turn. */
interface Aggregate {
  readonly type: 'map' | 'set' | 'push';
  readonly items: readonly Reply[];
}

export type TypedReply =
  | RedisError
  | { readonly type: 'status'; readonly text: string }
  /** Without `printed`, the number gets its shortest digits. */
  | { readonly type: 'double'; readonly value: number; readonly printed?: string }
  | Aggregate
  | { readonly type: 'null-array' }
  | { readonly type: 'boolean'; readonly value: boolean }
  | { readonly type: 'big-number'; readonly digits: string }
  | { readonly type: 'verbatim'; readonly format: string; readonly text: string };

export type RespVersion = 2 | 3;

export const status = (text: string): Reply => ({ type: 'status', text });
export const double = (value: number): Reply => ({ type: 'double', value });
export const map = (items: readonly Reply[]): Reply => ({ type: 'map', items });
export const set = (items: readonly Reply[]): Reply => ({ type: 'set', items });

export const OK = status('OK');
export const NULL_ARRAY: Reply = { type: 'null-array' };

export const isList = (reply: Reply): reply is readonly Reply[] => Array.isArray(reply);

/** `onProgress` is called regularly while a large reply is encoded. */
export function encodeReply(reply: Reply, resp: RespVersion, onProgress?: () => void): string {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`;
  if (reply === null) return resp === 3 ? '_\r\n' : '$-1\r\n';
  if (typeof reply !== 'object') return `:${reply}\r\n`;
  if (isList(reply)) return encodeItems(listHead(reply), reply, resp, onProgress);
  switch (reply.type) {
    case 'status':
      return `+${oneLine(reply.text)}\r\n`;
    case 'error':
      return `-${oneLine(reply.message)}\r\n`;
    case 'double': {
      const text = reply.printed ?? formatDouble(reply.value);
      return resp === 3 ? `,${text}\r\n` : encodeReply(text, resp);
    }
    case 'map':
    case 'set':
    case 'push':
      return encodeItems(headOf(reply, resp), reply.items, resp, onProgress);
    case 'null-array':
      return resp === 3 ? '_\r\n' : '*-1\r\n';
    case 'boolean':
      return resp === 3 ? `#${reply.value ? 't' : 'f'}\r\n` : encodeReply(Number(reply.value), resp);
    case 'big-number':
      return resp === 3 ? `(${oneLine(reply.digits)}\r\n` : encodeReply(reply.digits, resp);
    case 'verbatim': {
      const text = `${reply.format.slice(0, 3).padEnd(3)}:${reply.text}`;
      return resp === 3 ? `=${text.length}\r\n${text}\r\n` : encodeReply(reply.text, resp);
    }
  }
}

const listHead = (items: readonly Reply[]): string => `*${items.length}\r\n`;

function headOf({ type, items }: Aggregate, resp: RespVersion): string {
  if (resp === 2) return listHead(items);
  return type === 'map' ? `%${items.length / 2}\r\n` : `${type === 'set' ? '~' : '>'}${items.length}\r\n`;
}

/** V8 keeps a concatenation as a tree, which takes over 100 bytes for each item. Joining this many makes a flat string of them. */
const JOINED_ITEMS = 1_024;

function encodeItems(
  head: string,
  items: readonly Reply[],
  resp: RespVersion,
  onProgress?: () => void,
): string {
  let text = head;
  let at = 0;
  for (; at + JOINED_ITEMS <= items.length; at += JOINED_ITEMS) {
    onProgress?.();
    text += items
      .slice(at, at + JOINED_ITEMS)
      .map((item) => encodeReply(item, resp, onProgress))
      .join('');
  }
  for (; at < items.length; at++) text += encodeReply(items[at] as Reply, resp, onProgress);
  return text;
}

/** Above this size, memory matters more than the time for a second pass. */
const ENCODED_AS_TEXT_BYTES_MAX = 4 * 2 ** 20;
const CONCATENATED_BYTES_MAX = 1_024;

/** Returns the bytes of `encodeReply`. */
export function encodeReplyBytes(reply: Reply, resp: RespVersion, onProgress: () => void): Buffer {
  const encoded = encodeAnySize(reply, resp, onProgress);
  return typeof encoded === 'string' ? bytesOf(encoded) : encoded;
}

/** Like `encodeReply`, but returns a large reply as bytes. Converting its text would hold two more copies of it on the heap. */
export function encodeAnySize(reply: Reply, resp: RespVersion, onProgress: () => void): string | Buffer {
  if (replyBytes(reply, ENCODED_AS_TEXT_BYTES_MAX) <= ENCODED_AS_TEXT_BYTES_MAX)
    return encodeReply(reply, resp, onProgress);
  let length = 0;
  forEachPart(reply, resp, onProgress, (part) => (length += part.length));
  const bytes = Buffer.allocUnsafeSlow(length);
  let at = 0;
  forEachPart(reply, resp, onProgress, (part) => (at += bytes.write(part, at, 'latin1')));
  return bytes;
}

/** Calls `onPart` with each head and each single value of the encoded reply, in order. */
function forEachPart(
  whole: Reply,
  resp: RespVersion,
  onProgress: () => void,
  onPart: (part: string) => void,
): void {
  let visited = 0;
  const visit = (reply: Reply): void => {
    if (++visited % JOINED_ITEMS === 0) onProgress();
    // Writing a concatenation would first copy the string.
    if (typeof reply === 'string' && reply.length > CONCATENATED_BYTES_MAX)
      return [`$${reply.length}\r\n`, reply, '\r\n'].forEach((part) => onPart(part));
    if (reply === null || typeof reply !== 'object' || !(isList(reply) || 'items' in reply))
      return onPart(encodeReply(reply, resp));
    onPart(isList(reply) ? listHead(reply) : headOf(reply, resp));
    for (const item of isList(reply) ? reply : reply.items) visit(item);
  };
  visit(whole);
}

/** Errors quote the client's arguments, in which a line break would end the reply. */
const oneLine = (text: string): string => text.replace(/[\r\n]/g, ' ');

/** The approximate size of the encoded reply. Stops counting once it exceeds `bytesMax`. */
export function replyBytes(reply: Reply, bytesMax: number): number {
  if (typeof reply === 'string') return ITEM_BYTES + reply.length;
  if (reply === null || typeof reply !== 'object') return ITEM_BYTES;
  if (!isList(reply) && !('items' in reply)) {
    const text = 'text' in reply ? reply.text : 'digits' in reply ? reply.digits : '';
    return ITEM_BYTES + (reply.type === 'error' ? reply.message : text).length;
  }
  let bytes = ITEM_BYTES;
  for (const item of isList(reply) ? reply : reply.items) {
    bytes += replyBytes(item, bytesMax - bytes);
    if (bytes > bytesMax) break;
  }
  return bytes;
}

const ITEM_BYTES = 8;

/** Programs and alerts search for this text of Redis. */
export const OVER_MAXMEMORY = "OOM command not allowed when used memory > 'maxmemory'.";
