import { effect, signal, untracked } from '@preact/signals';
import { ask, askJson, Refusal, strangers } from './ask.ts';

export type Right = 'read' | 'write' | 'manage';

/** Keys on which somebody has a right: those that begin so, or those from `start` on and before `end`. All of it stands escaped. */
export interface Grant {
  readonly right: Right;
  readonly prefix?: string;
  readonly start?: string;
  /** Null: up to the last. */
  readonly end?: string | null;
}

/** Who asks, as the server knows him. */
export interface Account {
  readonly user: string | null;
  /** The cluster only serves those whom it knows. */
  readonly asksForUsers: boolean;
  /** He may change the cluster and its users. */
  readonly manages: boolean;
  readonly rights: readonly Grant[];
}

/** Null: the server has not said it yet. */
export const account = signal<Account | null>(null);

async function readAccount(): Promise<void> {
  try {
    account.value = await askJson<Account>('GET', 'v1/me');
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (error.status === 401) account.value = { user: null, asksForUsers: true, manages: false, rights: [] };
  }
}

/** Asks at the beginning, and whenever the server did not know who was asking. */
export const watchAccount = (): (() => void) =>
  effect(() => {
    if (strangers.value >= 0) untracked(() => void readAccount());
  });

/** Rejects with a `Refusal`. */
export async function logIn(user: string, password: string): Promise<void> {
  account.value = await askJson<Account>('POST', 'v1/login', { json: { user, password } });
}

export async function logOut(): Promise<void> {
  await ask('POST', 'v1/logout');
  await readAccount();
}
