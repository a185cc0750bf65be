import { relativeExptimeMax } from './memcached-requests.ts';

/** The magic bytes of requests and responses. No text command starts with the request magic. */
export const BINARY_REQUEST = 0x80;
export const BINARY_RESPONSE = 0x81;

/** The size of the header that precedes the extras, key and value of every packet. */
export const HEADER_BYTES = 24;

/** The response status codes. */
export const binaryStatus = {
  ok: 0x00,
  notFound: 0x01,
  exists: 0x02,
  tooLarge: 0x03,
  invalid: 0x04,
  notStored: 0x05,
  notANumber: 0x06,
  unauthenticated: 0x20,
  /** A Couchbase status. memcached has none, because it allows authenticated clients everything. */
  denied: 0x24,
  unknownCommand: 0x81,
  outOfMemory: 0x82,
  internal: 0x84,
  temporary: 0x86,
} as const;

export type BinaryStatus = (typeof binaryStatus)[keyof typeof binaryStatus];

/** The request fields that a reply echoes. */
export interface BinaryHead {
  readonly opcode: number;
  /** An arbitrary value chosen by the client. */
  readonly opaque: number;
}

interface Command<Kind> extends BinaryHead {
  readonly kind: Kind;
  /** True if the usual outcome gets no reply. */
  readonly quiet: boolean;
}

interface KeyCommand<Kind> extends Command<Kind> {
  /** Bytes, one per character. */
  readonly key: string;
  /** The version that the key must have, or 0 for any. */
  readonly version: number;
}

/** With `withKey`, the reply includes the key. */
export interface BinaryGet extends KeyCommand<'get'> {
  readonly withKey: boolean;
}

/** Times are in seconds: see `ttlOf`. */
export interface BinaryTouch extends KeyCommand<'touch' | 'gat'> {
  readonly exptime: number;
  readonly withKey: boolean;
}

export interface BinarySet extends KeyCommand<'set' | 'add' | 'replace'> {
  readonly flags: number;
  readonly exptime: number;
  readonly value: Uint8Array;
}

export interface BinaryAppend extends KeyCommand<'append' | 'prepend'> {
  readonly value: Uint8Array;
}

export type BinaryDelete = KeyCommand<'delete'>;

export interface BinaryArithmetic extends KeyCommand<'incr' | 'decr'> {
  /** An unsigned 64-bit integer. */
  readonly delta: bigint;
  /** The value for a missing key, which is created with `exptime`. If null, the key is not created. */
  readonly initial: bigint | null;
  readonly exptime: number;
}

export interface BinaryFlush extends Command<'flush_all'> {
  readonly exptime: number;
}

export interface BinaryStat extends Command<'stat'> {
  /** The statistics group, or '' for the general one. */
  readonly group: string;
}

/** A SASL authentication request. `sasl-step` is for mechanisms with more than one message. */
export interface BinaryLogin extends Command<'sasl-auth' | 'sasl-step'> {
  readonly mechanism: string;
  readonly value: Uint8Array;
}

export type BinaryPlain = Command<'noop' | 'version' | 'quit' | 'sasl-list'>;

/** A rejected request, which keeps its position so that replies stay in order. */
export interface BinaryRefused extends Command<'refused'> {
  readonly status: BinaryStatus;
  /** The human-readable reason. */
  readonly reason: string;
}

/** Requests that can modify the store. */
export type BinaryWrite =
  | BinaryTouch
  | BinarySet
  | BinaryAppend
  | BinaryDelete
  | BinaryArithmetic
  | BinaryFlush;

export type BinaryRequest = BinaryGet | BinaryWrite | BinaryStat | BinaryLogin | BinaryPlain | BinaryRefused;

/**
 * Converts a 32-bit expiry field. The field is unsigned, but clients send negative values for times in the
 * past. So the last month of its range, in the year 2106, is treated as negative.
 */
export const exptimeOf = (field: number): number =>
  field >= 2 ** 32 - relativeExptimeMax ? field - 2 ** 32 : field;
