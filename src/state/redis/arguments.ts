/** Reads the arguments of Redis commands, with the errors that Redis gives. */
import { parseDouble, parseInt64, parseInteger } from '../../api/redis/numbers.ts';
import { RedisError } from '../../api/redis/reply.ts';

/** A command's name and arguments. The arity has been checked, so the first few are typed as present. */
export type Args = readonly [string, string, string, string, string, string, ...string[]];

/** Throws an error reply with the code `ERR`. */
export function fail(message: string): never {
  throw new RedisError(`ERR ${message}`);
}

export const syntaxError: () => never = () => fail('syntax error');

export const arityError = (name: string): RedisError =>
  new RedisError(`ERR wrong number of arguments for '${name}' command`);

/** Lower-cases an option. Long text is left alone, because it cannot be one. */
export const option = (text: string | undefined): string =>
  text === undefined || text.length > 32 ? '' : text.toLowerCase();

export const NOT_AN_INTEGER = 'value is not an integer or out of range';
export const NOT_A_FLOAT = 'value is not a valid float';

export const integer = (text: string | undefined, message = NOT_AN_INTEGER): number =>
  parseInteger(text ?? syntaxError()) ?? fail(message);

export const int64 = (text: string | undefined, message = NOT_AN_INTEGER): bigint =>
  parseInt64(text ?? syntaxError()) ?? fail(message);

export function atLeast(min: number, text: string | undefined, message: string): number {
  const value = integer(text, message);
  return value < min ? fail(message) : value;
}

export const count = (text: string | undefined): number =>
  atLeast(0, text, 'value is out of range, must be positive');

/** An integer whose negation is one too. */
export const signedCount = (text: string | undefined): number =>
  text === '-9223372036854775808'
    ? fail('value is out of range, value must between -9223372036854775807 and 9223372036854775807')
    : integer(text);

export const float = (text: string | undefined, message = NOT_A_FLOAT): number =>
  parseDouble(text ?? syntaxError()) ?? fail(message);

export const NO_SUCH_DATABASE = 'DB index is out of range';

export function databaseIndex(text: string | undefined, databases: number): number {
  const index = integer(text);
  if (index < -(2 ** 31) || index >= 2 ** 31)
    fail('value is out of range, value must between -2147483648 and 2147483647');
  return index < 0 || index >= databases ? fail(NO_SUCH_DATABASE) : index;
}

/** Converts the timeout of a blocking command from seconds to milliseconds. 0 means no timeout. */
export function timeoutMs(text: string | undefined): number {
  const ms = Math.ceil(1_000 * float(text, 'timeout is not a float or out of range'));
  if (ms < 0) fail('timeout is negative');
  return ms > 9.22e18 ? fail('timeout is out of range') : Math.abs(ms);
}

/** Returns the position of an option among the choices. */
export function choice(text: string | undefined, ...choices: readonly string[]): number {
  const index = choices.indexOf(option(text));
  return index < 0 ? syntaxError() : index;
}

/** Converts inclusive indexes, which count from the end if negative, to a half-open range within `length`. */
export function indexRange(start: number, stop: number, length: number): [from: number, to: number] {
  const from = Math.max(0, start < 0 ? length + start : start);
  const to = Math.min(length, (stop < 0 ? length + stop : stop) + 1);
  return from < to ? [from, to] : [0, 0];
}
