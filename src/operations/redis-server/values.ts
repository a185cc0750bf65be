/** Checks the values of directives. The functions throw only the reason, to which the caller adds the directive. */
import { decodeUtf8, encodeUtf8 } from '../../base/byte-strings.ts';
import { parseToken } from '../../common/token.ts';
import { PORT_MAX } from '../../server/config/listeners.ts';
import { REDIS_VOLUME } from '../config/layout.ts';
import { invalid } from './syntax.ts';

export function refuse(reason: string): never {
  throw invalid(reason);
}

export const oneOf = <const Choice extends string>(value: string, choices: readonly Choice[]): Choice =>
  choices.find((choice) => choice === value.toLowerCase()) ?? refuse(`expected one of ${choices.join(', ')}`);

export const isYes = (value: string): boolean => oneOf(value, ['yes', 'no']) === 'yes';

export function integer(value: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
  const number = /^(0|-?[1-9]\d*)$/.test(value) ? Number(value) : NaN;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  return number >= min && number <= max ? number : refuse(`expected a whole number ${range}`);
}

export function fileName(value: string): string {
  if (/^\.{0,2}$|[/\\\0]/.test(value)) refuse('expected a name without a directory');
  return value === REDIS_VOLUME ? refuse('kvraft needs this name for its own directory') : decodeUtf8(value);
}

export function password(value: string): string {
  const text = decodeUtf8(value);
  if (encodeUtf8(text) !== value || /\p{Cc}/u.test(text))
    refuse(
      'a password must be UTF-8 text without control characters: check its source for a stray line ending',
    );
  return parseToken(text) === null ? text : refuse('a password must not have the form of a kvraft token');
}

/** The values of `replicaof`. */
export function primaryOf(values: readonly string[]): { host: string; port: number } | null {
  // One quoted argument with both values is common in Compose files.
  const [host = '', port = '', ...more] = values.flatMap((value) => value.split(/\s+/));
  if (host === '' || port === '' || more.length > 0) refuse('expected a host and a port, or "no one"');
  return /^no one$/i.test(`${host} ${port}`) ? null : { host, port: integer(port, 1, PORT_MAX) };
}
