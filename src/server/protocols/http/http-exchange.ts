import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import { CLIENT_NAME_RULE, isClientName } from '../../../common/client-name.ts';
import {
  ProtectedModeError,
  invalid,
  KvraftError,
  messageOf,
  type ErrorCode,
} from '../../../common/errors.ts';
import { parseJson } from '../../../common/json.ts';
import { countChunk } from '../../../common/long-work.ts';
import { Oversized, RateExceeded } from '../../service/kv-service.ts';
import type { Principal } from '../../service/access/principal.ts';
import { errorBody } from '../../listeners/http1/error-body.ts';
import { bodyBytesOf, type Http1Request } from '../../listeners/http1/http1-request.ts';
import { BodyBuffer } from '../../../api/wire/body-buffer.ts';
import { etagOf } from './http-conditions.ts';
import { challengesFor, type HttpSender } from './http-credentials.ts';
import type { HttpConnection } from './http-connection.ts';
import type { HttpHosts } from './http-hosts.ts';
import { HttpStream, type BodyPart, type HttpStreamHost } from './http-stream.ts';
import type { HttpNeed } from './http-principals.ts';
import { bodyOf, jsonParts } from './large-json.ts';

/** HTTP statuses for errors with the outcome `not-applied`. Any other such error is safe to retry and gets 503. */
const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  COMPACTED: 410,
  NOT_A_NUMBER: 409,
  WRONG_TYPE: 409,
  LEASE_LOST: 409,
  EXISTS: 412,
  FENCED: 412,
  LOCK_LOST: 412,
  VERSION_MISMATCH: 412,
  TOO_LARGE: 413,
  QUOTA_EXCEEDED: 507,
  UNSUPPORTED_VERSION: 501,
};

/** `QUOTA_EXCEEDED` maps to 429 for a request rate limit and to 507 for a storage quota. */
const statusOf = ({ code, retryable }: KvraftError): number =>
  code === 'QUOTA_EXCEEDED' && retryable ? 429 : (statuses[code] ?? 503);

/** Matches an absolute-form target, whose host overrides the Host header (RFC 9112, section 3.2.2). */
const absoluteTarget = /^https?:\/\/([^/?]*)(.*)$/i;

const NO_BODY = Buffer.alloc(0);

/** An HTTP request and its response. */
export class HttpExchange implements HttpSender {
  readonly method: string;
  /** The path, still percent-encoded. */
  readonly path: string;
  /** The query string without the question mark; empty if there is none. */
  readonly query: string;
  /** The host from the request target or the Host header. */
  readonly host: string;
  #principal: Principal;
  /**
   * True if the request has credentials that were not verified, because authentication was disabled when it arrived.
   */
  #isUnchecked = false;
  readonly #request: Http1Request;
  readonly #connection: HttpConnection;
  readonly hosts: HttpHosts | null;

  /** `hosts` is null if TLS has already established that the client intends to reach this server. */
  constructor(request: Http1Request, connection: HttpConnection, hosts: HttpHosts | null) {
    const { method, url, headers } = request.head;
    const [, host = headers.host ?? '', target = url] = absoluteTarget.exec(url) ?? [];
    const [path = ''] = target.split('?', 1);
    this.method = method;
    this.path = path === '' ? '/' : path;
    this.query = target.slice(path.length + 1);
    this.#principal = connection.principals.silent;
    this.#request = request;
    this.#connection = connection;
    this.hosts = hosts;
    this.host = host;
  }

  get headers(): IncomingHttpHeaders {
    return this.#request.head.headers;
  }

  /** True if the connection uses TLS. */
  get isEncrypted(): boolean {
    return this.#connection.isEncrypted;
  }

  get principal(): Principal {
    return this.#principal;
  }

  /** Authenticates and authorizes the request. Calls `done` on success, and sends an error response otherwise. */
  admit(need: HttpNeed, deadlineMs: number, done: () => void, keyOf?: () => string | undefined): void {
    this.#connection.principals.identify(
      this,
      need,
      deadlineMs,
      (principal) => {
        if (principal instanceof KvraftError) return this.fail(principal);
        const name = this.headers['kvraft-client-name'] ?? '';
        if (name !== '' && !isClientName(name))
          return this.fail(invalid(`Kvraft-Client-Name must have ${CLIENT_NAME_RULE}`));
        // Behind a proxy, the previous request of this connection may have come from another client.
        principal.clientName = name;
        this.#principal = principal;
        this.#isUnchecked = principal.isSilent && this.#connection.principals.presentedBy(this) !== null;
        done();
      },
      keyOf,
    );
  }

  /** Responds with 405 and the methods that the path supports. */
  refuseMethod(methods: readonly string[]): void {
    const allowed = methods.join(', ');
    this.fail(invalid(`${this.path} supports only ${allowed}`), 405, {
      Allow: allowed,
    });
  }

  /** Returns true if the request's host is a name of this server. Otherwise responds with 421. */
  isForThisServer(): boolean {
    if (this.hosts === null || this.hosts.has(this.host)) return true;
    const message = `unknown host ${this.host}; if it is a name of this server, add it to httpHosts in the configuration`;
    this.fail(invalid(message), 421);
    return false;
  }

  /**
   * Returns true if the server can buffer a value for this client (of `bytes` bytes, if known). Otherwise
   * responds with 503.
   */
  hasCapacity(bytes = 0): boolean {
    if (this.#connection.hasCapacityFor(bytes)) return true;
    this.fail(overloaded());
    return false;
  }

  /** Calls `answer` in turn with the long responses of other connections, unless the client has disconnected by then. */
  pace(answer: () => void): void {
    this.#connection.pace(() =>
      this.#principal.guard.run(() => {
        if (!this.isOver) this.orFail(answer);
      }),
    );
  }

  /** True once the response is complete or the client has disconnected. */
  get isOver(): boolean {
    return this.#request.isOver;
  }

  /**
   * Calls `over` when the response is complete or the client disconnects. Calls `stopping` on shutdown, which
   * does not wait for long-running responses.
   */
  whenOver(over: () => void, stopping: () => void): void {
    this.#request.whenClosed(over);
    this.#connection.onStop = stopping;
  }

  /** See `Http1Request`. */
  takesLong(): void {
    this.#request.takesLong();
  }

  get hasBody(): boolean {
    return bodyBytesOf(this.#request.head) > 0;
  }

  /** Returns true if the body is a complete, unencoded value. Otherwise sends an error response. */
  bringsWholeValue(): boolean {
    const { headers } = this;
    const { 'content-encoding': coding = 'identity', 'transfer-encoding': transfer = 'chunked' } = headers;
    if (headers['content-range'] !== undefined) {
      this.fail(invalid('Content-Range is not supported: send the whole value'));
    } else if (coding.toLowerCase() !== 'identity') {
      const message = `Content-Encoding ${coding} is not supported: values are stored exactly as sent`;
      this.fail(invalid(message), 415, { 'Accept-Encoding': 'identity' });
    } else if (transfer.toLowerCase() !== 'chunked') {
      this.fail(invalid(`Transfer-Encoding must be chunked, not ${transfer}`), 501);
    } else {
      return true;
    }
    return false;
  }

  /** Calls `run`, and sends any `KvraftError` that it throws as the response. */
  orFail(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.fail(error);
    }
  }

  /**
   * Receives a JSON body. The JSON content type is required, because any web page can make a browser send
   * other types cross-origin.
   */
  receiveJson(bytesMax: number, done: (value: unknown) => void): void {
    const { 'content-type': type = '', 'content-encoding': coding = 'identity' } = this.headers;
    if (!/^application\/json *(;|$)/i.test(type) || coding !== 'identity') {
      const message =
        'the body must be JSON, with Content-Type: application/json and without Content-Encoding';
      return this.fail(invalid(message), 415);
    }
    this.receive(bytesMax, (body) => done(jsonOf(body)), `the body exceeds the limit of ${bytesMax} bytes`);
  }

  /** Receives the body. If it exceeds `bytesMax`, responds with 413 and does not call `done`. */
  receive(bytesMax: number, done: (body: Buffer) => void, rule?: string): void {
    const request = this.#request;
    const refuse = (): void =>
      this.fail(
        rule === undefined
          ? new Oversized('valueBytesMax', `the value exceeds the limit of ${bytesMax} bytes (valueBytesMax)`)
          : new Oversized('requestSize', rule),
      );
    const announced = Number(this.headers['content-length'] ?? bytesMax);
    if (announced > bytesMax) return refuse();
    // Other requests can have taken the memory while this one was authenticated.
    if (!this.#connection.admitsBody(announced)) return this.fail(overloaded());
    this.#connection.receives(announced);
    const body = new BodyBuffer();
    request.receive({
      received: (chunk) => {
        this.#connection.arrived(chunk.length);
        if (body.length + chunk.length <= bytesMax) body.append(chunk);
        else refuse();
      },
      ended: () => {
        this.#connection.received(body.length);
        this.orFail(() => done(body.take()));
      },
    });
  }

  /** Sends the response, unless the exchange is already over. It is not cacheable unless `moreHeaders` allows it. */
  answer(status: number, moreHeaders: OutgoingHttpHeaders, body: Buffer | null): void {
    if (this.isOver) return;
    const request = this.#request;
    const connection = this.#connection;
    const headers = this.#withUsualHeaders(moreHeaders);
    if (body !== null) {
      headers['Content-Length'] = body.length;
      connection.sends(body.length);
      // Record progress, so that a client that reads a large response slowly does not count as stalled.
      request.onSent = () => connection.sends(request.unsentBytes);
    }
    request.answer(status, headers, body ?? NO_BODY);
  }

  /** Starts an open-ended response. Returns null for a HEAD request or if the client has disconnected. */
  stream(type: string, host: HttpStreamHost): HttpStream | null {
    // A proxy that buffers the whole response would wait forever.
    const stream = this.#begin({ 'Content-Type': type, 'X-Accel-Buffering': 'no' }, host);
    if (stream !== null) this.takesLong();
    return stream;
  }

  answerJson(value: object, headers: OutgoingHttpHeaders = {}): void {
    this.answerJsonParts(bodyOf([...jsonParts(value), '\n']), headers);
  }

  /** Unless the body is one buffer, the response has no `Content-Length`. */
  answerJsonParts(body: readonly BodyPart[], moreHeaders: OutgoingHttpHeaders = {}): void {
    const headers = { 'Content-Type': 'application/json', ...moreHeaders };
    if (body.length === 1 && body[0] instanceof Buffer) return this.answer(200, headers, body[0]);
    const stream = this.#begin(headers, null);
    stream?.write(...body);
    stream?.end();
  }

  #begin(headers: OutgoingHttpHeaders, host: HttpStreamHost | null): HttpStream | null {
    if (this.isOver) return null;
    const request = this.#request;
    request.begin(200, this.#withUsualHeaders(headers));
    if (this.method === 'HEAD') request.end();
    return request.isOver ? null : new HttpStream(request, this.#connection, host);
  }

  #withUsualHeaders(moreHeaders: OutgoingHttpHeaders): OutgoingHttpHeaders {
    const headers: OutgoingHttpHeaders = { 'Cache-Control': 'no-store', ...moreHeaders };
    if (this.#connection.endsNow) headers['Connection'] = 'close';
    return headers;
  }

  /** Sends an error response. The status defaults to 504 if the outcome of the request is unknown. */
  fail(error: KvraftError, status?: number, headers: OutgoingHttpHeaders = {}): void {
    const { code, outcome, version } = error;
    if (error instanceof Oversized)
      this.#principal.refused(error.limit, { command: `${this.method} ${this.path}`, key: error.key });
    // After a 401, a browser would ask for a password that does not exist.
    const own = error instanceof ProtectedModeError ? 403 : statusOf(error);
    const usual = code === 'UNAUTHENTICATED' && this.#isUnchecked ? 503 : own;
    const known = status ?? (outcome === 'unknown' ? 504 : usual);
    const more = {
      'Content-Type': 'application/json',
      ...(known === 401 && { 'WWW-Authenticate': [...challengesFor(this.headers)] }),
      ...((known === 503 || known === 429) && {
        'Retry-After': error instanceof RateExceeded ? error.waitS : 1,
      }),
      ...(version !== undefined && { ETag: etagOf(version) }),
    };
    this.answer(known, { ...more, ...headers }, errorBody(error));
  }
}

const overloaded = (): KvraftError =>
  new KvraftError('OVERLOADED', 'the server has reached its limit of client connections or buffered bytes');

function jsonOf(body: Buffer): unknown {
  if (!isUtf8(body)) throw invalid('the body is not valid JSON: invalid UTF-8');
  countChunk(body);
  try {
    return parseJson(body.toString('utf8'));
  } catch (cause) {
    throw new KvraftError('INVALID_ARGUMENT', `the body is not valid JSON: ${messageOf(cause)}`, { cause });
  }
}
