/**
 * Maps a library's keys, which can be any string, to keys that the servers accept.
 *
 * A name is stored as it is if possible. Otherwise its key has 250 bytes: the name's first 206 bytes (padded with
 * 0xff), so that prefixes, quotas and permissions still apply; the byte 0xff, which no UTF-8 key contains; and the
 * name's SHA-256 hash in base64url.
 */
import { createHash } from 'node:crypto';
import type { Client } from '../index.ts';

/** These sizes are part of the stored format. The total is the servers' default `keyBytesMax`. */
export const HEAD_BYTES = 206;
const HASHED_BYTES = 250;
const SEPARATOR = 0xff;
/** The longest name that released adapters can have stored as it is. */
const RELEASED_BYTES_MAX = 1_024;

export type Key = string | Uint8Array;
type Limited = Pick<Client, 'keyBytesMax'>;

/**
 * Returns the key to write for a name. If the name may have been written under another key, when the servers had a
 * different `keyBytesMax`, that key follows.
 */
export function keysOf({ keyBytesMax }: Limited, name: string): [Key] | [Key, Key] {
  if (name === '' || !isEncodable(name)) return [hashed(name)];
  const bytes = Buffer.byteLength(name);
  if (bytes <= HASHED_BYTES) return [name];
  if (bytes <= keyBytesMax) return [name, hashed(name)];
  return bytes <= RELEASED_BYTES_MAX ? [hashed(name), name] : [hashed(name)];
}

/** The key for short-lived data, which need not survive a change of `keyBytesMax`. */
export const keyOf = (client: Limited, name: string): Key => keysOf(client, name)[0];

/** UTF-8 cannot encode unpaired surrogates. */
export const isEncodable = (name: string): boolean => !/\p{Surrogate}/u.test(name);

export const isHashed = (key: Uint8Array): boolean =>
  key.length === HASHED_BYTES && key[HEAD_BYTES] === SEPARATOR;

function hashed(name: string): Uint8Array {
  const key = Buffer.alloc(HASHED_BYTES, SEPARATOR);
  Buffer.from(name).copy(key, 0, 0, HEAD_BYTES);
  key.write(createHash('sha256').update(name, 'utf16le').digest('base64url'), HEAD_BYTES + 1);
  return key;
}
