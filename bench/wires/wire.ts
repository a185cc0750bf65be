import { randomBytes } from 'node:crypto';

/** The kind and size of a load's requests. */
export interface RequestShape {
  readonly work: 'write' | 'read';
  /** Length of a value; at least `STAMP_BYTES`. */
  readonly valueBytes: number;
}

/** Receives the replies that a wire parses. Called from within `receive`. */
export interface WireHandler {
  /** A write succeeded, or a read found a value at `valueStart`. `bytes` is valid only during the call. */
  succeeded(slot: number, bytes: Buffer, valueStart: number): void;
  /** A read found no value. */
  missed(slot: number): void;
  /** The server answered with an error. */
  failed(slot: number, text: string): void;
  /** Sends protocol-level bytes, such as acknowledgements. */
  say(bytes: Buffer): void;
}

/**
 * The client side of a protocol for one connection, without the socket. Each request occupies a slot until
 * its reply arrives.
 */
export interface Wire {
  /** The bytes to send before the first request, if any. */
  hello(): Buffer | null;
  /** The maximum size of an encoded request. */
  readonly requestBytesMax: number;
  /** Encodes a request at `out[at…]` and returns its end offset. `number` is a write's sequence number. */
  encode(out: Buffer, at: number, slot: number, key: number, number: number): number;
  /** Parses received bytes without retaining `bytes`. Throws on malformed input. */
  receive(bytes: Buffer): void;
}

export type MakeWire = (shape: RequestShape, handler: WireHandler) => Wire;

const NUMBER_DIGITS = 12;
const KEY_DIGITS = 8;
/** A value starts with a stamp: the write's sequence number and the key, in decimal. */
export const STAMP_BYTES = NUMBER_DIGITS + KEY_DIGITS;
export const KEY_BYTES = 4 + KEY_DIGITS;
const ZERO = 0x30;

/** The number of distinct key names. */
export const KEYS_MAX = 10 ** KEY_DIGITS;

/** The name of a key. All names have the same length. */
export const keyText = (key: number): string => `key-${String(key).padStart(KEY_DIGITS, '0')}`;

/** A placeholder for `putValue`. */
export const blankValue = (bytes: number): string => '0'.repeat(bytes);

/** Values take their bytes from this pool in turn. It is larger than the windows of common compressors. */
const RANDOM_BYTES = 16 * 2 ** 20;
let random: Buffer | undefined;
let randomAt = 0;

/** Writes a zero-padded integer of up to eight digits between `start` and `end`. */
function putDigits(out: Buffer, start: number, end: number, number: number): void {
  let rest = number | 0;
  for (let at = end - 1; at >= start; at--) {
    const next = (rest / 10) | 0;
    out[at] = ZERO + rest - next * 10;
    rest = next;
  }
}

/** Writes a key's digits after its existing `key-` prefix. */
export function putKey(out: Buffer, at: number, key: number): void {
  putDigits(out, at + KEY_BYTES - KEY_DIGITS, at + KEY_BYTES, key);
}

/** Writes an incompressible value: a stamp, followed by random bytes. */
export function putValue(out: Buffer, at: number, bytes: number, key: number, number: number): void {
  random ??= randomBytes(RANDOM_BYTES);
  if (randomAt + bytes > RANDOM_BYTES) randomAt = 0;
  random.copy(out, at, randomAt, randomAt + bytes);
  randomAt += bytes;
  const middle = at + NUMBER_DIGITS / 2;
  const keyAt = at + NUMBER_DIGITS;
  const high = Math.floor(number / 1e6);
  putDigits(out, at, middle, high);
  putDigits(out, middle, keyAt, number - high * 1e6);
  putDigits(out, keyAt, keyAt + KEY_DIGITS, key);
}

/** The sequence number in a value's stamp, or NaN if the stamp is invalid or belongs to another key. */
export function readStamp(bytes: Buffer, at: number, key: number): number {
  const keyAt = at + NUMBER_DIGITS;
  if (readDigits(bytes, keyAt, keyAt + KEY_DIGITS) !== key) return Number.NaN;
  return readDigits(bytes, at, keyAt);
}

function readDigits(bytes: Buffer, start: number, end: number): number {
  let number = 0;
  for (let at = start; at < end; at++) {
    const digit = (bytes[at] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return Number.NaN;
    number = number * 10 + digit;
  }
  return number;
}
