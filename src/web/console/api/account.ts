import { effect, signal, untracked } from '@preact/signals';
import type { Account } from '../../../api/http/access.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { callApi, callJson, ApiError, unauthorizedCount } from './request.ts';

/** The current account, or null until the server has responded. */
export const account = signal<Account | null>(null);

const RETRY_MS = 1_000;

/** Counts the logins, so that a response from before a login does not undo it. */
let logins = 0;

/** True between the end of a login and the new login that replaces it. */
let isRenewing = false;

export async function readAccount(): Promise<void> {
  if (isRenewing) return;
  const before = logins;
  try {
    const read = await callJson<Account>('GET', 'v1/me');
    if (logins === before) account.value = read;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // No view is shown without an account, so the first request must eventually succeed.
    if (error.status !== 401 && account.value === null) setTimeout(() => void readAccount(), RETRY_MS);
    if (error.status === 401 && logins === before)
      account.value = { ...account.value, user: null, asksForUsers: true, manages: false, rights: [] };
  }
}

/** Fetches the account at startup and after every 401 response. */
export const watchAccount = (): (() => void) =>
  effect(() => {
    if (unauthorizedCount.value >= 0) untracked(() => void readAccount());
  });

/** Rejects with an `ApiError` if the login fails. */
export async function logIn(credentials: Credentials): Promise<void> {
  account.value = await callJson<Account>('POST', 'v1/login', { json: credentials, isHarmless: true });
  logins++;
}

/** Changes the user's own password, which ends the login, and logs in again without showing the login form in between. */
export async function renewLogin<T>(user: string, password: string, change: () => Promise<T>): Promise<T> {
  isRenewing = true;
  try {
    const result = await change();
    // If this fails, the next request gets a 401, and the login form appears.
    await logIn({ user, password }).catch(() => undefined);
    return result;
  } finally {
    isRenewing = false;
  }
}

export async function logOut(): Promise<void> {
  await callApi('POST', 'v1/logout');
  await readAccount();
}
