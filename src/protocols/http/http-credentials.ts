import type { IncomingHttpHeaders } from 'node:http';
import type { Credentials } from '../../wire/credentials.ts';
import type { HttpHosts } from './http-hosts.ts';
import type { LoginCookie } from './http-login-cookie.ts';

/** How somebody may show who he is: a browser asks for a name and a password by the first, and leaves the second to programs. */
const challenges: readonly string[] = ['Basic realm="kvraft", charset="UTF-8"', 'Bearer realm="kvraft"'];

/** Whether a script of a page in a browser asks, and not its reader. */
const isFromScript = ({
  'sec-fetch-site': site,
  'sec-fetch-mode': mode,
  ...headers
}: IncomingHttpHeaders): boolean =>
  headers['x-requested-with'] !== undefined || (site !== undefined && mode !== 'navigate');

/** A page with a form for name and password has no use for the browser's own. */
export const challengesFor = (headers: IncomingHttpHeaders): readonly string[] =>
  isFromScript(headers) ? challenges.slice(1) : challenges;

/** What a request shows of its sender. */
export interface Shown {
  /** Null: nothing that is known here. */
  readonly credentials: Credentials | null;
  /** The same text shows the same. */
  readonly text: string;
  readonly isCookie: boolean;
}

/** Null: nothing. What a program says counts more than what a browser adds. */
export function shownBy(headers: IncomingHttpHeaders, cookie: LoginCookie): Shown | null {
  const { authorization: text } = headers;
  if (text !== undefined) return { credentials: credentialsOf(text), text, isCookie: false };
  const token = cookie.tokenIn(headers);
  return token === null ? null : { credentials: { token }, text: token, isCookie: true };
}

/** What the header field `Authorization` shows: RFC 7617 and 6750. Null: nothing that is known here. */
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

/** What of a request tells whether a web page has sent it, and which one. */
export interface HttpSender {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  /** The name by which the client calls the server, with the port. */
  readonly host: string;
  /** The names of the server. Without them, a page's origin must equal `host`. */
  readonly hosts?: HttpHosts | null;
}

/**
 * Whether the page of another site has its reader's browser send this. The browser adds the password that it remembers, or a certificate,
 * by itself. Nobody is kept from following a link to here: what it shows is not seen by the other site.
 */
export function isFromOtherSite({ method, headers, host, hosts }: HttpSender): boolean {
  const { 'sec-fetch-site': site, 'sec-fetch-mode': mode, origin } = headers;
  if (site === undefined) {
    // Without TLS, browsers say no more than this, but they do so for all that could change something.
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
