import type { IncomingHttpHeaders } from 'node:http';
import type { Credentials } from '../../../api/wire/credentials.ts';
import type { HttpHosts } from './http-hosts.ts';
import type { LoginCookie } from './http-login-cookie.ts';

/** The supported authentication schemes. Basic makes a browser prompt for a password; Bearer is for programs. */
const challenges: readonly string[] = ['Basic realm="kvraft", charset="UTF-8"', 'Bearer realm="kvraft"'];

/** True if the request comes from a script in a browser rather than from user navigation. */
const isFromScript = ({
  'sec-fetch-site': site,
  'sec-fetch-mode': mode,
  ...headers
}: IncomingHttpHeaders): boolean =>
  headers['x-requested-with'] !== undefined || (site !== undefined && mode !== 'navigate');

/** Omits the Basic challenge for scripts, so that the browser's password dialog does not cover a page's login form. */
export const challengesFor = (headers: IncomingHttpHeaders): readonly string[] =>
  isFromScript(headers) ? challenges.slice(1) : challenges;

/** The credentials that a request presents. */
export interface PresentedCredentials {
  /** Null if the scheme is unsupported or the header is malformed. */
  readonly credentials: Credentials | null;
  /** The raw header or cookie value. Equal text means equal credentials. */
  readonly text: string;
  readonly isCookie: boolean;
}

/**
 * Returns the request's credentials, or null if it has none. The Authorization header takes precedence over the cookie.
 */
export function presentedBy(headers: IncomingHttpHeaders, cookie: LoginCookie): PresentedCredentials | null {
  const { authorization: text } = headers;
  if (text !== undefined) return { credentials: credentialsOf(text), text, isCookie: false };
  const token = cookie.tokenIn(headers);
  return token === null ? null : { credentials: { token }, text: token, isCookie: true };
}

/** Parses an `Authorization` header (RFC 7617 and 6750). Returns null if it is unsupported or malformed. */
function credentialsOf(field: string): Credentials | null {
  const blank = field.indexOf(' ');
  const scheme = field.slice(0, blank).toLowerCase();
  const rest = field.slice(blank + 1).trim();
  if (scheme === 'bearer') return { token: rest };
  if (scheme !== 'basic') return null;
  const text = Buffer.from(rest, 'base64').toString('utf8');
  const colon = text.indexOf(':');
  return colon === -1 ? null : { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** The parts of a request that identify the web page, if any, that sent it. */
export interface HttpSender {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  /** The host name and port that the client used to address the server. */
  readonly host: string;
  /** The names of the server. Without them, a page's origin must equal `host`. */
  readonly hosts?: HttpHosts | null;
}

/**
 * Detects cross-site requests, to which a browser adds a saved password or a client certificate
 * automatically. Following a link is allowed, because the other site cannot read the response.
 */
export function isFromOtherSite({ method, headers, host, hosts }: HttpSender): boolean {
  const { 'sec-fetch-site': site, 'sec-fetch-mode': mode, origin } = headers;
  if (site === undefined) {
    // Without TLS, browsers send only Origin, but they send it with every request that can modify data.
    if (origin === undefined) return false;
    const originHost = /^https?:\/\/(.+)$/.exec(origin.toLowerCase())?.[1];
    if (originHost === undefined) return true;
    if (originHost === host.toLowerCase()) return false;
    // A proxy may have replaced the Host header. A page of another origin can add X-Requested-With only after a CORS preflight, which
    // the server never grants. A page that uses DNS rebinding needs no preflight, but its origin is not a name of this server.
    return !(headers['x-requested-with'] === 'fetch' && hosts?.has(originHost) === true);
  }
  const isLink = mode === 'navigate' && (method === 'GET' || method === 'HEAD');
  return site !== 'same-origin' && site !== 'none' && !isLink;
}
