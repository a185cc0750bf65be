import { KvraftError } from '../../../common/errors.ts';
import type { PermissionLevel } from '../../../api/access-change.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { Login } from '../../service/access/login.ts';
import { unauthenticated, type Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';
import {
  isFromOtherSite,
  presentedBy,
  type HttpSender,
  type PresentedCredentials,
} from './http-credentials.ts';
import type { LoginCookie } from './http-login-cookie.ts';
import type { KvService } from '../../service/kv-service.ts';

/**
 * What a route requires of the client: `nothing`, authentication (`name`), or a permission on at least one
 * key. With `anybody`, credentials are verified if present, but anonymous clients are served too.
 */
export type HttpNeed = 'nothing' | 'anybody' | 'name' | PermissionLevel;

/** Implemented by `HttpLogins`. */
export interface LocalLoginSource {
  localLogin(token: string, peer: Peer, done: (login: Login | null) => void): void;
}

/**
 * Authenticates the requests of one connection. Behind a proxy, each request can come from a different user,
 * so each must carry credentials. The last principal is cached only to avoid verifying the same credentials
 * again.
 */
export class HttpPrincipals {
  readonly #service: KvService;
  readonly #gate: Gate;
  readonly #cookie: LoginCookie;
  readonly #logins: LocalLoginSource;
  readonly #peerOf: () => Peer;
  #peer: Peer | null = null;
  /** The principal for requests without credentials. A client certificate can still identify it. */
  #silent: Principal | null = null;
  #last: { readonly text: string; readonly principal: Principal } | null = null;

  constructor(
    { service, cookie }: { readonly service: KvService; readonly cookie: LoginCookie },
    logins: LocalLoginSource,
    peerOf: () => Peer,
  ) {
    this.#service = service;
    this.#gate = service.gate;
    this.#cookie = cookie;
    this.#logins = logins;
    this.#peerOf = peerOf;
  }

  /** The principal of the last authenticated request. */
  get current(): Principal {
    return this.#last?.principal ?? this.silent;
  }

  get silent(): Principal {
    this.#silent ??= this.#principal();
    return this.#silent;
  }

  /** Returns the request's credentials, or null if it has none. */
  presentedBy({ headers }: Pick<HttpSender, 'headers'>): PresentedCredentials | null {
    return presentedBy(headers, this.#cookie);
  }

  /** Calls back with the request's principal, or with an error if it does not satisfy `need`. `keyOf` provides the key for a denial. */
  identify(
    sender: HttpSender,
    need: HttpNeed,
    deadlineMs: number,
    done: (principal: Principal | KvraftError) => void,
    keyOf?: () => string | undefined,
  ): void {
    if (need === 'nothing') return done(this.silent);
    const presented = this.presentedBy(sender);
    const credentials = presented?.credentials ?? null;
    const isAddedByBrowsers =
      credentials === null || !('token' in credentials) || presented?.isCookie === true;
    if (isAddedByBrowsers && isFromOtherSite(sender)) return done(fromOtherSite());
    if (!this.#gate.access.isOn) {
      if (credentials !== null) this.#gate.greet(this.silent, credentials);
      const isRefused = need !== 'anybody' && !this.silent.isAuthenticated;
      return done((isRefused ? this.#service.check(this.silent, { type: 'any' }) : null) ?? this.silent);
    }
    const admit = (principal: Principal): void => {
      if (need === 'anybody') return done(principal);
      const right = need === 'name' ? undefined : need;
      const isLacking = right !== undefined && principal.permissions?.mayAny(right) === false;
      const request = { type: 'any', right, key: isLacking ? keyOf?.() : undefined } as const;
      // A client without credentials is challenged at once, even if there is no quorum to confirm that it needs some.
      if (principal.isSilent) done(this.#service.check(principal, request) ?? principal);
      else this.#service.authorize(principal, request, deadlineMs, (refusal) => done(refusal ?? principal));
    };
    if (presented === null || this.#gate.ignores(this.silent, credentials)) return admit(this.silent);
    if (credentials === null)
      return done(
        unauthenticated(
          'the Authorization header must contain a user name and password (Basic) or a token (Bearer)',
        ),
      );
    this.#enter({ ...presented, credentials }, deadlineMs, (principal) =>
      principal instanceof KvraftError ? done(principal) : admit(principal),
    );
  }

  #enter(
    { credentials, text, isCookie }: PresentedCredentials & { readonly credentials: Credentials },
    deadlineMs: number,
    done: (principal: Principal | KvraftError) => void,
  ): void {
    if (this.#last?.text === text && this.#last.principal.userId !== 0) return done(this.#last.principal);
    const principal = this.#principal();
    const entered = (refusal: KvraftError | null): void => {
      // The browser keeps the cookie until it expires, even if its token was revoked.
      if (refusal?.code === 'UNAUTHENTICATED' && isCookie) return done(this.silent);
      if (refusal === null) this.#last = { text, principal };
      done(refusal ?? principal);
    };
    if (!isCookie) return this.#gate.enter(principal, credentials, deadlineMs, entered);
    this.#logins.localLogin(text, principal.peer, (login) => {
      // Without a leader, an unknown cookie cannot be confirmed, and must not keep the user from logging in again.
      if (login === null)
        return this.#gate.enter(principal, credentials, deadlineMs, entered, this.#service.leader.isLost);
      // This principal is not cached, so that a logout applies to all connections.
      principal.enter(login);
      done(principal);
    });
  }

  #principal(): Principal {
    this.#peer ??= this.#peerOf();
    return this.#gate.principal(this.#peer, 'http');
  }
}

const fromOtherSite = (): KvraftError =>
  new KvraftError(
    'PERMISSION_DENIED',
    'a cross-site request requires a token; if this server is behind a proxy, add the name of the proxy to httpHosts',
  );
