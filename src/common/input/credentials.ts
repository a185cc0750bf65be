/** Passwords, tokens and the credentials file, as users save and type them. Messages never include a secret. */
import { KvraftError, messageOf } from '../errors.ts';
import { isDecomposed, isGarbled, lineError, NOT_UTF_8, splitLines } from './text.ts';
import { isQuoted, trimWord } from './words.ts';

const TOKEN_PREFIX = 'kvraft_';
/** A user name can have that prefix too, and a password can start with `#`. */
const WHOLE_TOKEN = /^kvraft_[0-9a-z]+_[\w-]{43}$/;

type Login = { readonly token: string } | { readonly user: string; readonly password: string };
type LoginParts = Readonly<Partial<Record<'user' | 'password' | 'token', string>>>;

export interface CredentialsLine {
  readonly number: number;
  /** An address or `*`. */
  readonly server: string;
  /** A password is everything after the one blank that follows the user. */
  readonly login: Login;
}

/** Yields the lines of a credentials file. Throws `INVALID_ARGUMENT` when it reaches an invalid one. */
export function* credentialsLines(name: string, text: string): Generator<CredentialsLine> {
  for (const [at, line] of splitLines(text).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, server = '', first = '', password = ''] = /^\s*(\S+)\s+(\S+)(?:\s(.*))?$/s.exec(line) ?? [];
    if (first === '')
      throw lineError(name, at + 1, 'expected "host:port token" or "host:port user password"');
    if (/\p{Cc}/u.test(server)) throw lineError(name, at + 1, 'the address contains a control character');
    const token = trimWord(first);
    const isToken = password === '' || (WHOLE_TOKEN.test(token) && /^\s*(#|$)/.test(password));
    yield {
      number: at + 1,
      server: trimWord(server),
      login: isToken ? { token } : { user: first, password },
    };
  }
}

/**
 * Calls `attempt` with the password as written. Surrounding whitespace may be accidental, so after each rejection, calls it again with
 * less of it. Throws the first rejection if none succeeds.
 */
export async function tryPassword<T>(
  written: string,
  attempt: (password: string) => Promise<T>,
  isRejection: (error: unknown) => boolean,
): Promise<T> {
  const line = written.replace(/^\ufeff/, '').replace(/[\r\n]+$/, '');
  const trimmed = new Set([line, trimWord(line), line.trimStart()].filter((each) => each !== ''));
  const rejections: unknown[] = [];
  for (const password of new Set([written, ...trimmed])) {
    try {
      return await attempt(password);
    } catch (error) {
      if (!isRejection(error)) throw error;
      rejections.push(error);
    }
  }
  throw rejections[0];
}

/** Returns a likely reason why a login was rejected, or null. */
function doubtAboutLogin(login: LoginParts): string | null {
  for (const part of ['token', 'user', 'password'] as const) {
    const text = login[part] ?? '';
    if (isGarbled(text)) return `the ${part} ${NOT_UTF_8}`;
    if (/(?! )[\p{Cc}\p{Cf}\p{Z}]/u.test(trimWord(text)))
      return `the ${part} contains an invisible character, such as a no-break space`;
    // Servers normalize passwords, but not names.
    if (part === 'user' && isDecomposed(text)) return 'the user has combining accents (Unicode NFD)';
    if (isQuoted(trimWord(text))) return `the ${part} was sent with the quotes around it`;
  }
  return login.token?.startsWith(TOKEN_PREFIX) === false
    ? `a token starts with ${TOKEN_PREFIX}, and a user needs a password`
    : null;
}

/** Calls `attempt` to log in, again if the password has stray blanks. A rejection gets its likely cause. */
export async function tryLogin<Given extends LoginParts | null, T>(
  login: Given,
  attempt: (login: Given) => Promise<T>,
): Promise<T> {
  try {
    if (login?.password === undefined) return await attempt(login);
    return await tryPassword(login.password, (password) => attempt({ ...login, password }), isRejected);
  } catch (error) {
    const doubt = login === null ? null : doubtAboutLogin(login);
    if (doubt === null || !isRejected(error)) throw error;
    throw new KvraftError('UNAUTHENTICATED', `${messageOf(error)} (${doubt})`, { cause: error });
  }
}

const isRejected = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'UNAUTHENTICATED';

/** Returns the password in a file that has nothing else, without its line ending. Returns null if there are several lines. */
export function passwordLine(text: string): string | null {
  const [password = '', ...rest] = splitLines(text);
  return rest.every((line) => line.trim() === '') ? password : null;
}
