/** What a Redis port needs for its replies besides their encoder (`api/redis/reply.ts`). Encoded replies are latin1 strings. */
import { matchesCheaply } from '../../../../state/redis/pubsub.ts';
import { RedisError, type Reply } from '../../../../api/redis/reply.ts';

const PATTERNS_BYTES_MAX = 2_048;

/** `message` starts with the error code. */
export const error = (message: string): RedisError => new RedisError(message);
export const SYNTAX_ERROR = error('ERR syntax error');
export const NOT_AN_INTEGER = error('ERR value is not an integer or out of range');
const TOO_COSTLY = error('ERR the pattern is too long or too complex');

export const verbatim = (text: string): Reply => ({ type: 'verbatim', format: 'txt', text });
export const push = (items: readonly Reply[]): Reply => ({ type: 'push', items });

/** The names that match any of the patterns, or an error if matching could stall the server. */
export function matching(names: readonly string[], patterns: readonly string[]): string[] | RedisError {
  if (patterns.reduce((sum, { length }) => sum + length + 1, 0) > PATTERNS_BYTES_MAX) return TOO_COSTLY;
  const results = names.map((name) => patterns.map((pattern) => matchesCheaply(pattern, name)));
  if (results.some((each) => each.includes(null))) return TOO_COSTLY;
  return names.filter((_name, at) => results[at]?.includes(true));
}

/** One or more replies that are already encoded. */
export class Encoded {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The replies of SUBSCRIBE and its relatives. They are pushed, so CLIENT REPLY does not suppress them. */
export class Confirmations extends Encoded {}

/** The offset after the well-formed reply that starts at `start`. Returns -1 if the reply is incomplete. */
export function replyEnd(text: string, start: number): number {
  let at = start;
  for (let missing = 1; missing > 0; missing--) {
    const lineEnd = text.indexOf('\r\n', at);
    if (lineEnd === -1) return -1;
    const type = text.charAt(at);
    const count = Number(text.slice(at + 1, lineEnd));
    at = lineEnd + 2;
    if ('$='.includes(type) && count >= 0) at += count + 2;
    else if ('*~>%'.includes(type) && count > 0) missing += type === '%' ? 2 * count : count;
  }
  return at <= text.length ? at : -1;
}

const ERROR_TYPE = '-'.charCodeAt(0);

export const isErrorReply = (encoded: string | Uint8Array): boolean =>
  (typeof encoded === 'string' ? encoded.charCodeAt(0) : encoded[0]) === ERROR_TYPE;
