import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { parseToken } from '../../../common/token.ts';
import { capacityError, type AccessChange, type PermissionLevel } from '../../../api/access-change.ts';
import type { Permissions } from '../../../state/access/permissions.ts';
import { prefixEnd } from '../../../api/transaction.ts';
import { makeLoginToken, type LoginToken } from '../../service/access/login-tokens.ts';
import type { Peer } from '../../service/access/peer.ts';
import type { Login } from '../../service/access/login.ts';
import { unauthenticated, type Principal } from '../../service/access/principal.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { KvService, RequestSettings } from '../../service/kv-service.ts';
import type { HttpExchange } from './http-exchange.ts';
import { setCookie, type KeptToken, type LoginCookie } from './http-login-cookie.ts';
import { LocalLogins, USER_LOGINS_MAX } from './local-logins.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { failureOf } from '../../../api/wire/op-failures.ts';
import type { Account, Grant } from '../../../api/http/access.ts';

/** The lifetime of a login, in seconds. */
const LOGIN_S = 12 * 60 * 60;
/** The id prefix of login tokens. */
const KIND = 'web';

export interface HttpLoginsOptions {
  readonly cookie: LoginCookie;
  readonly service: KvService;
  readonly clock: Clock;
  readonly settings: RequestSettings;
}

/** Browser logins. The cookie holds a replicated token, so every server accepts it. Without a leader, see `local-logins.ts`. */
export class HttpLogins {
  readonly #options: HttpLoginsOptions;
  readonly #local = new LocalLogins();

  constructor(options: HttpLoginsOptions) {
    this.#options = options;
  }

  login(credentials: Credentials, exchange: HttpExchange): void {
    const { gate, leader } = this.#options.service;
    const principal = gate.principal(exchange.principal.peer, 'http');
    const answer = (token: string | KvraftError): void => {
      // The body has the credentials, so a revoked cookie in the request does not make their failure temporary.
      if (token instanceof KvraftError)
        return exchange.fail(token, token.code === 'UNAUTHENTICATED' ? 401 : undefined);
      const kept = { name: this.#options.cookie.name, token };
      const headers = { 'Set-Cookie': setCookie(kept, LOGIN_S, exchange.isEncrypted) };
      exchange.answerJson(this.#describe(principal), headers);
    };
    const entered = (refusal: KvraftError | null): void => {
      if (refusal !== null) return answer(refusal);
      const { login } = principal;
      assert(typeof login?.by === 'object', 'the gate admits only a valid password or token');
      // The token would also be valid at ports without these rules.
      const denial = principal.peer.redisRules?.limitOf(login) ?? null;
      if (denial !== null) return answer(denial);
      const { by } = login;
      // A login token cannot be exchanged for a newer one.
      if ('token' in by && gate.access.users.get(login.user)?.tokens[by.token]?.isLogin === true)
        return answer(('token' in credentials ? credentials.token : credentials.password).trimEnd());
      this.#issue(principal, login, 'token' in by ? by.hash : by.password.hash, answer);
    };
    gate.enter(principal, credentials, this.#deadlineMs(), entered, leader.isLost);
  }

  /** Calls back with a new token: a replicated one, or a local one if the leader is lost before that is written. */
  #issue(
    principal: Principal,
    login: Login,
    parentHash: string,
    done: (token: string | KvraftError) => void,
  ): void {
    const { clock, service } = this.#options;
    const makeToken = (): LoginToken => makeLoginToken(login.user, parentHash, LOGIN_S * 1_000, KIND);
    let isLocal = false;
    // This is another token than the one in flight, which could be written, revoked, and then written again.
    const issueLocal = (): void => {
      isLocal = true;
      const { text, change } = makeToken();
      this.#local.add({ login, change, endsAtMs: clock.monotonicMs() + change.ttlMs, waiting: [] });
      done(text);
    };
    if (service.leader.isLost) return issueLocal();
    const cancel = service.leader.onLost(principal.guard, issueLocal);
    const { text, change } = makeToken();
    this.#change([...this.#excessOf(login.user), change], principal, (error) => {
      cancel();
      if (!isLocal) done(error ?? text);
    });
  }

  /**
   * Looks up the token of a cookie among the local logins. Calls back with its login while there is no leader. Otherwise it calls back
   * with null, after replicating the token if necessary, and the gate decides.
   */
  localLogin(token: string, peer: Peer, done: (login: Login | null) => void): void {
    const { clock, service } = this.#options;
    const local = this.#local.find(token, clock.monotonicMs());
    if (local === null || !service.gate.isValid(local.login)) return done(null);
    if (!service.leader.isKnown) return done(local.login);
    // The write has its own principal, because an exception in one request must not keep the others waiting.
    const { guard, ...unguarded } = peer;
    const resume = (): void => done(this.#local.find(token, clock.monotonicMs())?.login ?? null);
    if (local.waiting.push(() => (guard === undefined ? resume() : guard.run(resume))) > 1) return;
    const principal = service.gate.principal(unguarded, 'http');
    principal.enter(local.login);
    const change = { ...local.change, ttlMs: Math.ceil(local.endsAtMs - clock.monotonicMs()) };
    this.#change([...this.#excessOf(local.login.user), change], principal, (error) => {
      // A token that may have been written is not written again, because it may have been revoked in between.
      if (error?.outcome !== 'not-applied' || service.leader.isKnown) this.#local.remove(local);
      for (const waiter of local.waiting.splice(0)) waiter();
    });
  }

  /** Deletes the cookie and revokes its token, so that copies of the cookie stop working too. */
  logout(exchange: HttpExchange): void {
    const { cookie } = this.#options;
    const ended = [cookie.name];
    const answer = (error: KvraftError | null): void => {
      const headers = {
        'Set-Cookie': ended.map((name) => setCookie({ name, token: '' }, 0, exchange.isEncrypted)),
      };
      if (error === null) exchange.answer(204, headers, null);
      else exchange.fail(error, undefined, headers);
    };
    const endNext = ([kept, ...others]: readonly KeptToken[]): void => {
      if (kept === undefined) return answer(null);
      this.#endToken(kept.token, exchange.principal, (error) => {
        // The token is already invalid, or belongs to another cluster that still needs its cookie.
        if (error?.code === 'UNAUTHENTICATED') return endNext(others);
        if (!ended.includes(kept.name)) ended.push(kept.name);
        if (error === null) endNext(others);
        else answer(error);
      });
    };
    endNext(cookie.allIn(exchange.headers));
  }

  #endToken(token: string, caller: Principal, done: (error: KvraftError | null) => void): void {
    const id = parseToken(token)?.id;
    if (id === undefined) return done(unauthenticated('the cookie does not contain a valid token'));
    const local = this.#local.find(token, this.#options.clock.monotonicMs());
    if (local !== null) {
      this.#local.remove(local);
      if (local.waiting.length === 0) return done(null);
      return void local.waiting.push(() => this.#endToken(token, caller, done));
    }
    const { gate } = this.#options.service;
    const principal = gate.principal(caller.peer, 'http');
    gate.enter(principal, { token }, this.#deadlineMs(), (refusal) => {
      if (refusal === null) this.#change([{ action: 'remove-token', token: id }], principal, done);
      else done(refusal);
    });
  }

  /** Responds with the current user and their permissions. */
  describeCaller(exchange: HttpExchange): void {
    exchange.answerJson(this.#describe(exchange.principal));
  }

  #describe(principal: Principal): Account {
    const { access } = this.#options.service.gate;
    const { user, enforcedPermissions: permissions } = principal;
    return {
      user: user === '' ? null : user,
      asksForUsers: access.isOn,
      ...(principal.peer.redisRules && { isRedis: true }),
      manages: permissions === null || permissions.mayAll('manage'),
      rights: permissions === null ? [{ prefix: '', right: 'manage' }] : grantsOf(permissions),
    };
  }

  /** Returns the changes that revoke the user's oldest logins to stay within the limit. */
  #excessOf(user: string): AccessChange[] {
    const tokens = this.#options.service.gate.access.users.get(user)?.tokens ?? {};
    const logins = Object.entries(tokens).filter(([id]) => id.startsWith(KIND));
    return logins
      .sort(([, a], [, b]) => a.endsAtMs - b.endsAtMs)
      .slice(0, Math.max(0, logins.length + 1 - USER_LOGINS_MAX))
      .map(([token]) => ({ action: 'remove-token', token }));
  }

  /**
   * Changes an authenticated user's tokens on the server's authority, because the user may lack the manage permission.
   */
  #change(
    changes: readonly AccessChange[],
    principal: Principal,
    done: (error: KvraftError | null) => void,
  ): void {
    const { service } = this.#options;
    const ops = changes.map((change) => ({ op: 'access', change }) as const);
    service.write(
      ops,
      this.#deadlineMs(),
      (outcome) => {
        if (!outcome.ok) return done(outcome.error);
        const op = ops.at(-1);
        const result = outcome.results.at(-1);
        assert(op !== undefined && result !== undefined, 'each operation has a result');
        if (result.status === 'too-large') return done(capacityError(op.change));
        // Removing a token that no longer exists is not an error.
        done(
          op.change.action === 'remove-token' && result.status === 'not-found' ? null : failureOf(op, result),
        );
      },
      principal,
      { isGranted: true },
    );
  }

  #deadlineMs(): number {
    const { clock, settings } = this.#options;
    return clock.monotonicMs() + settings.requestTimeoutMs;
  }
}

const ALL = { start: '', end: null };

/**
 * Lists key ranges by the highest permission granted on them, as a prefix if possible and as start and end otherwise.
 */
function grantsOf(permissions: Permissions): Grant[] {
  const higher: PermissionLevel[] = [];
  return (['manage', 'write', 'read'] as const).flatMap((right) => {
    const ranges = permissions
      .partsOf(right, ALL)
      .filter(({ start, end }) => !higher.some((each) => permissions.mayRange(each, start, end)));
    higher.push(right);
    return ranges.map(({ start, end }) => ({
      ...(end === prefixEnd(start)
        ? { prefix: escapeBytes(start) }
        : { start: escapeBytes(start), end: end === null ? null : escapeBytes(end) }),
      right,
      ...(!permissions.mayRange(right, start, end) && { isPartial: true }),
    }));
  });
}
