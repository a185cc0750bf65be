/** Parses the credentials that memcached clients send. */
import type { Credentials } from '../../../api/wire/credentials.ts';

/** The size limit for a user name and password together. */
const CREDENTIALS_BYTES_MAX = 16 * 1_024;

/** Parses the value of a login `set`: the user, a space and the password. Returns null if it is malformed. */
export function credentialsOfSet(value: Uint8Array): Credentials | null {
  const text = textOf(value);
  const blank = text?.indexOf(' ') ?? -1;
  return text === null || blank < 1 ? null : { user: text.slice(0, blank), password: text.slice(blank + 1) };
}

/**
 * Parses SASL PLAIN (RFC 4616): the authorization identity, user and password, separated by zero bytes.
 * Returns null if it is malformed or the client wants to act as another user.
 */
export function credentialsOfPlain(value: Uint8Array): Credentials | null {
  const [actsAs, user, password, ...more] = textOf(value)?.split('\0') ?? [];
  if (user === undefined || password === undefined || more.length > 0) return null;
  return actsAs === '' || actsAs === user ? { user, password } : null;
}

const textOf = (value: Uint8Array): string | null =>
  value.length > CREDENTIALS_BYTES_MAX ? null : Buffer.from(value).toString('utf8');
