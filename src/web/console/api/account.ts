import { effect, signal, untracked } from '@preact/signals';
import { callApi, callJson, ApiError, unauthorizedCount } from './request.ts';

export type Permission = 'read' | 'write' | 'manage';

/** A permission on a key prefix, or on the key range [`start`, `end`). Keys are percent-encoded. */
export interface Grant {
  readonly right: Permission;
  readonly prefix?: string;
  readonly start?: string;
  /** Null if the range has no upper bound. */
  readonly end?: string | null;
}

/** The current user, as reported by the server. */
export interface Account {
  readonly user: string | null;
  /** True if the cluster requires authentication. */
  readonly asksForUsers: boolean;
  /** True if the user is allowed to manage the cluster and its users. */
  readonly manages: boolean;
  readonly rights: readonly Grant[];
}

/** The current account, or null until the server has responded. */
export const account = signal<Account | null>(null);

async function readAccount(): Promise<void> {
  try {
    account.value = await callJson<Account>('GET', 'v1/me');
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.status === 401) account.value = { user: null, asksForUsers: true, manages: false, rights: [] };
  }
}

/** Fetches the account at startup and after every 401 response. */
export const watchAccount = (): (() => void) =>
  effect(() => {
    if (unauthorizedCount.value >= 0) untracked(() => void readAccount());
  });

/** Rejects with an `ApiError` if the login fails. */
export async function logIn(user: string, password: string): Promise<void> {
  account.value = await callJson<Account>('POST', 'v1/login', { json: { user, password } });
}

export async function logOut(): Promise<void> {
  await callApi('POST', 'v1/logout');
  await readAccount();
}
