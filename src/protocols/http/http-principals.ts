import { KvraftError } from '../../base/errors.ts';
import type { Right } from '../../kv/access/permissions.ts';
import type { Gate } from '../../service/access/gate.ts';
import { unauthenticated, type Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';
import { isFromOtherSite, shownBy, type HttpSender, type Shown } from './http-credentials.ts';
import type { LoginCookie } from './http-login-cookie.ts';
import type { KvService } from '../../service/kv-service.ts';

/**
 * What a client needs for an answer: nothing, a name, or to be allowed this with some keys at least. `anybody` is asked for his name,
 * and answered without one, too.
 */
export type HttpNeed = 'nothing' | 'anybody' | 'name' | Right;

/**
 * Who sends the requests of one connection. Behind a proxy that may be somebody else each time, so every request has to say it: what came
 * before only spares looking at the same words again.
 */
export class HttpPrincipals {
  readonly #service: KvService;
  readonly #gate: Gate;
  readonly #cookie: LoginCookie;
  readonly #peerOf: () => Peer;
  #peer: Peer | null = null;
  /** Who says nothing; perhaps his certificate does. */
  #silent: Principal | null = null;
  #last: { readonly text: string; readonly principal: Principal } | null = null;

  constructor(
    { service, cookie }: { readonly service: KvService; readonly cookie: LoginCookie },
    peerOf: () => Peer,
  ) {
    this.#service = service;
    this.#gate = service.gate;
    this.#cookie = cookie;
    this.#peerOf = peerOf;
  }

  /** Who sent the last request that said it. */
  get current(): Principal {
    return this.#last?.principal ?? this.silent;
  }

  get silent(): Principal {
    this.#silent ??= this.#principal();
    return this.#silent;
  }

  /** What a request shows of its sender; null: nothing. */
  shownBy({ headers }: Pick<HttpSender, 'headers'>): Shown | null {
    return shownBy(headers, this.#cookie);
  }

  /** Calls back with who sends a request, or why he may not have what needs this. */
  identify(
    sender: HttpSender,
    need: HttpNeed,
    deadlineMs: number,
    done: (principal: Principal | KvraftError) => void,
  ): void {
    if (need === 'nothing') return done(this.silent);
    const shown = this.shownBy(sender);
    const credentials = shown?.credentials ?? null;
    const isAddedByBrowsers = credentials === null || !('token' in credentials) || shown?.isCookie === true;
    if (isAddedByBrowsers && isFromOtherSite(sender)) return done(fromOtherSite());
    if (!this.#gate.access.isOn) {
      if (credentials !== null) this.#gate.greet(this.silent, credentials);
      return done(this.silent);
    }
    const admit = (principal: Principal): void => {
      if (need === 'anybody') return done(principal);
      const request = { type: 'any', right: need === 'name' ? undefined : need } as const;
      // A client without credentials is challenged at once, even if there is no quorum to confirm that it needs some.
      if (principal.isSilent) done(this.#service.check(principal, request) ?? principal);
      else this.#service.authorize(principal, request, deadlineMs, (refusal) => done(refusal ?? principal));
    };
    if (shown === null) return admit(this.silent);
    if (credentials === null)
      return done(
        unauthenticated('Authorization shows neither a user and a password (Basic) nor a token (Bearer)'),
      );
    const { text, isCookie } = shown;
    if (this.#last?.text === text && this.#last.principal.userId !== 0) return admit(this.#last.principal);
    const principal = this.#principal();
    this.#gate.enter(principal, credentials, deadlineMs, (refusal) => {
      // A cookie stays in the browser for as long as its token, which may have been removed.
      if (refusal?.code === 'UNAUTHENTICATED' && isCookie) return admit(this.silent);
      if (refusal !== null) return done(refusal);
      this.#last = { text, principal };
      admit(principal);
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
    'a request from a page of another site needs a token; if this server is behind a proxy, add the name of the proxy to httpHosts',
  );
