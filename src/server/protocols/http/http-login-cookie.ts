import type { IncomingHttpHeaders } from 'node:http';

/** The legacy cookie name, which all clusters shared. */
const COMMON = 'kvraft';
/** The number of digits of the cluster id in the cookie name. */
const ID_DIGITS = 12;

/** A token stored in a browser, and its cookie name. */
export interface KeptToken {
  readonly name: string;
  readonly token: string;
}

/** The login cookie. Browsers send a host's cookies to all of its ports, so each cluster uses its own cookie name. */
export class LoginCookie {
  readonly #clusterId: () => string;
  #name = '';

  /** `clusterId` returns an empty string until the cluster is bootstrapped. */
  constructor(clusterId: () => string) {
    this.#clusterId = clusterId;
  }

  /** Returns the request's login token, or null if it has none. */
  tokenIn(headers: IncomingHttpHeaders): string | null {
    return headers.cookie === undefined ? null : (this.allIn(headers)[0]?.token ?? null);
  }

  /** Returns all cookies that may be logins to this cluster, in order of precedence. */
  allIn({ cookie = '' }: IncomingHttpHeaders): KeptToken[] {
    return [...new Set([this.name, COMMON])].flatMap((name) => {
      const token = new RegExp(`(?:^|;) *${name}=([^;]+)`).exec(cookie)?.[1];
      return token === undefined ? [] : [{ name, token }];
    });
  }

  get name(): string {
    if (this.#name === '') {
      const id = this.#clusterId().slice(0, ID_DIGITS);
      if (id === '') return COMMON;
      this.#name = `${COMMON}-${id}`;
    }
    return this.#name;
  }
}

/**
 * Formats a `Set-Cookie` value that the browser sends only with same-site requests. A max age of 0 deletes the cookie.
 */
export const setCookie = ({ name, token }: KeptToken, maxAgeS: number, isEncrypted: boolean): string =>
  [
    `${name}=${token}`,
    'Path=/',
    `Max-Age=${maxAgeS}`,
    'HttpOnly',
    'SameSite=Strict',
    ...(isEncrypted ? ['Secure'] : []),
  ].join('; ');
