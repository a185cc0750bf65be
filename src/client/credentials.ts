import { invalid, KvraftError, messageOf } from '../common/errors.ts';
import { trimWord } from '../common/input/words.ts';
import type { Credentials } from '../api/rpc/rpc-requests.ts';
import { checkNames } from './input.ts';
import type { ConnectOptions } from './options.ts';
import { SECRET_TOKEN_PREFIX } from '../common/token.ts';

export type { Credentials } from '../api/rpc/rpc-requests.ts';

/** Calls back with the credentials, or with the reason why they are unavailable. Called for every login. */
export interface CredentialsProvider {
  (done: (credentials: Credentials | KvraftError) => void): void;
  /** Set for the token of the cluster secret, which is no user's. It is sent only to a server whose protected mode asks for it. */
  readonly isOfSecret?: boolean;
}

export const providerOf = (credentials: Credentials): CredentialsProvider =>
  Object.assign((done: (credentials: Credentials) => void) => done(credentials), {
    isOfSecret: 'token' in credentials && credentials.token.startsWith(SECRET_TOKEN_PREFIX),
  });

const forms = [new Set(['user', 'password']), new Set(['token'])];

/** Gets the credentials from the options of `connect`, or null if there are none. Throws `INVALID_ARGUMENT`. */
export function credentialsOf({
  user,
  password,
  token,
  credentials,
}: Partial<ConnectOptions>): CredentialsProvider | null {
  const given = {
    ...(user !== undefined && { user }),
    ...(password !== undefined && { password }),
    ...(token !== undefined && { token }),
  };
  const isNamed = Object.keys(given).length > 0;
  if (credentials === undefined) return isNamed ? providerOf(checkedCredentials(given)) : null;
  if (isNamed) throw invalid('credentials cannot be combined with user, password or token');
  if (typeof credentials !== 'function')
    throw invalid(
      'credentials must be a function that returns { user, password } or { token }, or a promise of either',
    );
  return (done) => {
    void resolveCredentials(credentials).then(done);
  };
}

async function resolveCredentials(provide: () => unknown): Promise<Credentials | KvraftError> {
  try {
    return checkedCredentials(await provide());
  } catch (cause) {
    const message = `the credentials function failed: ${messageOf(cause)}`;
    return new KvraftError('UNAUTHENTICATED', message, { retryable: true, cause });
  }
}

function checkedCredentials(given: unknown): Credentials {
  const names = new Set(Object.keys(given ?? {}));
  const form = forms.find((form) => [...form].every((name) => names.has(name)));
  if (form === undefined)
    throw invalid('incomplete credentials: provide either { user, password } or { token }');
  checkNames(given, form);
  for (const [name, value] of Object.entries(given as object))
    if (typeof value !== 'string' || value === '') throw invalid(`${name} must be a non-empty string`);
  const { user, password = '', token } = given as { user: string; password?: string; token?: string };
  return token === undefined ? { user, password: line(password) } : { token: trimWord(token) };
}

/** Strips the trailing newline that secrets read from files usually have. */
const line = (text: string): string => text.replace(/\r?\n$/, '');
