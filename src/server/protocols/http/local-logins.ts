/**
 * Browser logins that a server has issued while it had no leader, and so could not write their tokens to the log.
 *
 * The server has verified the password against its own state, as it does for Basic authentication. Such a login is valid only on
 * this server, and only as long as that password. It is never used while there is a leader: the first request then replicates its token,
 * after which it is listed, audited and revoked like any other login.
 */
import { isSecretOf, parseToken } from '../../../common/token.ts';
import type { LoginToken } from '../../service/access/login-tokens.ts';
import type { Login } from '../../service/access/login.ts';

/** The limits per user and per server. A login beyond one of them ends the oldest that counts toward it. */
export const USER_LOGINS_MAX = 20;
const LOGINS_MAX = 1_000;

export interface LocalLogin {
  /** The user, and the credential that they presented. */
  readonly login: Login;
  /** Adds the token to the replicated state. */
  readonly change: LoginToken['change'];
  /** On the monotonic clock. */
  readonly endsAtMs: number;
  /** The requests that wait for the token to be replicated. Empty unless that write is in flight. */
  readonly waiting: (() => void)[];
}

export class LocalLogins {
  /** By token id, the oldest first. */
  readonly #logins = new Map<string, LocalLogin>();

  add(local: LocalLogin): void {
    const all = [...this.#logins.values()];
    const own = all.filter(({ login }) => login.user === local.login.user);
    const [oldest] = own.length >= USER_LOGINS_MAX ? own : all.length >= LOGINS_MAX ? all : [];
    if (oldest !== undefined) this.remove(oldest);
    this.#logins.set(local.change.token, local);
  }

  /** Returns null unless this is the token of a local login that has not expired. */
  find(text: string, nowMs: number): LocalLogin | null {
    const token = this.#logins.size === 0 ? null : parseToken(text);
    const local = token === null ? undefined : this.#logins.get(token.id);
    if (token === null || local === undefined || !isSecretOf(token.secret, local.change.hash)) return null;
    if (nowMs < local.endsAtMs) return local;
    this.remove(local);
    return null;
  }

  remove({ change }: LocalLogin): void {
    this.#logins.delete(change.token);
  }
}
