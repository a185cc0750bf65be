/** A Redis command or MULTI block, as it travels from a connection to the state machine. */
import { decodeUtf8, encodeUtf8, textOf } from '../../base/byte-strings.ts';
import { databaseNumbers, DATABASES_MAX, DEFAULT_DATABASES } from '../collections/commands.ts';
import { Malformed, Reader, Writer } from './encoding.ts';
import type { RespVersion } from './reply.ts';

export { databaseNumbers, DATABASES_MAX, DEFAULT_DATABASES };

/** The version of Redis whose commands kvraft implements. */
export const REDIS_VERSION = '7.2.0';

/** All Redis keys have this prefix in the store. */
export const REDIS_PREFIX = 'redis/';

/** Permissions, rate quotas and audit rules treat a channel as a key with this prefix. */
export const CHANNELS_PREFIX = `${REDIS_PREFIX}channels/`;

const newPrefix = (database: number): string => `${REDIS_PREFIX}${database}/`;
const DEFAULT_PREFIXES = databaseNumbers(DEFAULT_DATABASES).map(newPrefix);

const SLASH = 0x2f;
const ZERO = 0x30;

export const databasePrefix = (database: number): string =>
  database < DEFAULT_DATABASES ? (DEFAULT_PREFIXES[database] as string) : newPrefix(database);

/** The prefixes of the first `count` databases. */
export const databasePrefixes = (count: number): string[] => databaseNumbers(count).map(databasePrefix);

/** Which of the first `count` databases a key of the store belongs to, or null. The key starts at index `start` of the text. */
export function databaseOf(text: string, count: number, start = 0): number | null {
  // Every write calls this several times, and these loops are much faster than `startsWith`.
  let at = start;
  for (let i = 0; i < REDIS_PREFIX.length; i++)
    if (at >= text.length || text.charCodeAt(at++) !== REDIS_PREFIX.charCodeAt(i)) return null;
  const first = at;
  for (let database = 0; at < text.length && database < count; at++) {
    const code = text.charCodeAt(at);
    if (code === SLASH) return at > first ? database : null;
    if (code < ZERO || code > ZERO + 9 || (database === 0 && at > first)) return null;
    database = 10 * database + code - ZERO;
  }
  return null;
}

/** The offset at which a key's name starts, given the result of `databaseOf`. A key outside the databases is its own name. */
export const nameOffset = (database: number | null): number =>
  database === null ? 0 : databasePrefix(database).length;

/** The state of a key when WATCH was called. */
export interface WatchedKey {
  /** The key in the store, with its database's prefix. */
  readonly key: string;
  /** The version of the store. */
  readonly version: number;
  readonly existed: boolean;
}

export interface RedisRequest {
  readonly database: number;
  readonly resp: RespVersion;
  /** The name and arguments of each command. There is exactly one, unless `watched` is present. */
  readonly commands: readonly (readonly string[])[];
  /** Present for a MULTI block, which runs only if these keys are unchanged. */
  readonly watched?: readonly WatchedKey[] | undefined;
  /** The earlier version at which a read of named keys runs. It is not encoded, because no command in the log reads the history. */
  readonly at?: number | undefined;
  /** Lets the client's server recognize the request when it executes it (`KeyObserver`). It does not affect the result. */
  readonly tag?: string | undefined;
  /** Filled in by the service. */
  readonly origin?: RequestOrigin | undefined;
}

export interface RequestOrigin {
  /** The user whose permissions apply; empty while authentication is off. */
  readonly user: string;
  /** The wall-clock time at log time 0 by the proposing server's clocks, or 0. Ignored once the log has a clock command. */
  readonly epochMs: number;
  readonly isLeader: boolean;
}

export const NO_ORIGIN: RequestOrigin = { user: '', epochMs: 0, isLeader: false };

const FLAG = { resp3: 1, isBlock: 2, isLeader: 4, hasTag: 8 } as const;

const flagsOf = ({ resp, watched, tag, origin }: RedisRequest): number =>
  (resp === 3 ? FLAG.resp3 : 0) |
  (watched === undefined ? 0 : FLAG.isBlock) |
  (tag === undefined ? 0 : FLAG.hasTag) |
  (origin?.isLeader === true ? FLAG.isLeader : 0);

/** An encoded request is a header and a body. In the log, consecutive requests can share one header (`state/format/plain-batch.ts`). */
export interface RequestHeader {
  readonly flags: number;
  readonly database: number;
  readonly origin: RequestOrigin;
}

export const haveSameHeader = (a: RedisRequest, b: RedisRequest): boolean =>
  flagsOf(a) === flagsOf(b) &&
  a.database === b.database &&
  a.origin?.user === b.origin?.user &&
  a.origin?.epochMs === b.origin?.epochMs;

export function writeHeader(writer: Writer, request: RedisRequest): void {
  const { user, epochMs } = request.origin ?? NO_ORIGIN;
  writer.number(flagsOf(request));
  writer.number(request.database);
  writer.text(encodeUtf8(user));
  writer.number(epochMs);
}

export function writeBody(writer: Writer, { commands, watched, tag }: RedisRequest): void {
  writer.number(commands.length);
  for (const args of commands) {
    writer.number(args.length);
    for (const arg of args) writer.text(arg);
  }
  if (watched !== undefined) {
    writer.number(watched.length);
    for (const { key, version, existed } of watched) {
      writer.text(key);
      writer.number(version);
      writer.number(Number(existed));
    }
  }
  if (tag !== undefined) writer.text(tag);
}

export function encodeRequest(request: RedisRequest): Uint8Array {
  const writer = new Writer();
  writeHeader(writer, request);
  writeBody(writer, request);
  return writer.copy();
}

const readText = (reader: Reader): string => reader.text();
const readTexts = (reader: Reader): string[] => reader.list(readText);
const readWatchedKey = (reader: Reader): WatchedKey => ({
  key: reader.text(),
  version: reader.number(),
  existed: reader.number() === 1,
});

/** Throws `Malformed`. */
export function readHeader(reader: Reader): RequestHeader {
  const flags = reader.number();
  const database = reader.number();
  if (database >= DATABASES_MAX) throw new Malformed();
  const user = decodeUtf8(reader.text());
  const isLeader = (flags & FLAG.isLeader) !== 0;
  return { flags, database, origin: { user, epochMs: reader.number(), isLeader } };
}

/** Reads the rest of the reader's text. Throws `Malformed`. */
export function readBody(reader: Reader, { flags, database, origin }: RequestHeader): RedisRequest {
  const commands = reader.list(readTexts);
  const watched = (flags & FLAG.isBlock) === 0 ? undefined : reader.list(readWatchedKey);
  const tag = (flags & FLAG.hasTag) === 0 ? undefined : reader.text();
  if (!reader.isAtEnd || (watched === undefined && commands.length !== 1)) throw new Malformed();
  const resp = (flags & FLAG.resp3) === 0 ? 2 : 3;
  const request: RedisRequest = { database, resp, commands, watched, origin };
  return tag === undefined ? request : { ...request, tag };
}

/** Returns null if the bytes are malformed. */
export function decodeRequest(bytes: Uint8Array): RedisRequest | null {
  const reader = new Reader(textOf(bytes));
  try {
    return readBody(reader, readHeader(reader));
  } catch (error) {
    if (error instanceof Malformed) return null;
    throw error;
  }
}

/** The approximate size of the request in the log. */
export function requestBytes({ commands, watched = [] }: RedisRequest): number {
  let bytes = 16;
  for (const args of commands) for (const arg of args) bytes += arg.length + 2;
  for (const { key } of watched) bytes += key.length + 10;
  return bytes;
}

/** The number of commands, arguments and watched keys that `decodeRequest` would create, without the memory for them. */
export function countItems(bytes: Uint8Array): number {
  const reader = new Reader(textOf(bytes));
  let count = 0;
  try {
    for (const field of ['number', 'number', 'text', 'number'] as const) reader[field]();
    for (let commands = reader.number(); commands > 0; commands--, count++)
      for (let args = reader.number(); args > 0; args--, count++) reader.text();
    return reader.isAtEnd ? count : count + Math.min(reader.number(), reader.rest().length);
  } catch (error) {
    if (error instanceof Malformed) return count;
    throw error;
  }
}

/** The approximate memory of a decoded argument, in addition to its bytes. */
export const ARGUMENT_OVERHEAD_BYTES = 32;

/** The approximate memory of a decoded request's arguments. */
export function memoryOfArguments(request: RedisRequest | null): number {
  let bytes = 0;
  for (const args of request?.commands ?? [])
    for (const arg of args) bytes += arg.length + ARGUMENT_OVERHEAD_BYTES;
  return bytes;
}

const MANY_ARGUMENTS = 50_000;

/** Whether checking or encoding the request can take long enough to delay a heartbeat. */
export function hasManyArguments({ commands }: RedisRequest): boolean {
  let count = 0;
  for (const args of commands) count += args.length;
  return count >= MANY_ARGUMENTS;
}

/** What a blocking command waits for, having found nothing. */
export interface Blocked {
  /** With their database's prefix. */
  readonly keys: readonly string[];
  /** 0 for no timeout. */
  readonly timeoutMs: number;
  /** The command to run when one of the keys changes, if it differs from the original. */
  readonly retry?: readonly string[] | undefined;
  /** The delay after which the command may find something even if no key changes. */
  readonly retryMs?: number;
}

/** A key that a request has used or was denied. For a scan or a flush, it is the prefix. */
export interface KeyAccess {
  readonly right: 'read' | 'write';
  readonly key: string;
  readonly isPrefix: boolean;
  readonly isAllowed: boolean;
  /** The name of the command, if it was a role's denial of that command that refused the access. */
  readonly deniedCommand?: string;
}

/** Whether an argument is the payload of RESTORE or FUNCTION RESTORE. It holds a whole collection or many libraries, so the limit for a command applies, not that for a value. */
export const isPayload = (args: readonly string[], at: number): boolean =>
  at === 3
    ? /^restore$/i.test(args[0] as string)
    : at === 2 && /^function$/i.test(args[0] as string) && /^restore$/i.test(args[1] as string);
