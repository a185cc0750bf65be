import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import { KvraftError, messageOf, type ErrorCode } from '../../base/errors.ts';
import { parseJson } from '../../base/json.ts';
import type { Principal } from '../../service/access/principal.ts';
import { errorBody } from '../../listeners/http1/error-body.ts';
import { bodyBytesOf, type Http1Request } from '../../listeners/http1/http1-request.ts';
import { BodyBuffer } from '../../wire/body-buffer.ts';
import { etagOf } from './http-conditions.ts';
import { challengesFor, type HttpSender } from './http-credentials.ts';
import type { HttpConnection } from './http-connection.ts';
import type { HttpHosts } from './http-hosts.ts';
import { HttpStream, type HttpStreamHost } from './http-stream.ts';
import type { HttpNeed } from './http-principals.ts';

/** Of errors that say that the request surely was not executed; of all others it may be sent again: 503. */
const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  NOT_A_NUMBER: 409,
  LEASE_LOST: 409,
  EXISTS: 412,
  FENCED: 412,
  LOCK_LOST: 412,
  VERSION_MISMATCH: 412,
  TOO_LARGE: 413,
  QUOTA_EXCEEDED: 507,
  UNSUPPORTED_VERSION: 501,
};

/** Past a quota there is no room for what is to be stored, or there were too many requests just now. */
const statusOf = ({ code, retryable }: KvraftError): number =>
  code === 'QUOTA_EXCEEDED' && retryable ? 429 : (statuses[code] ?? 503);

/** A target with the host that it names, which counts more than the header field: RFC 9112, section 3.2.2. */
const absoluteTarget = /^https?:\/\/([^/?]*)(.*)$/i;

const NO_BODY = Buffer.alloc(0);

/** A request, and the answer to it. */
export class HttpExchange implements HttpSender {
  readonly method: string;
  /** With its escapes. */
  readonly path: string;
  /** Behind the question mark; empty if there is none. */
  readonly query: string;
  /** As the target or the header field of that name has it. */
  readonly host: string;
  #principal: Principal;
  /** The request shows who sends it, but nobody was asked for that when it came: it was not looked at. */
  #isUnchecked = false;
  readonly #request: Http1Request;
  readonly #connection: HttpConnection;
  readonly hosts: HttpHosts | null;

  /** `hosts`: null where TLS has shown already that the client means this server. */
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

  /** Nobody on the way can read what is sent. */
  get isEncrypted(): boolean {
    return this.#connection.isEncrypted;
  }

  /** Who sends the request. */
  get principal(): Principal {
    return this.#principal;
  }

  /** Calls back if whoever sends the request may have what needs this; if not, the request was refused. */
  admit(need: HttpNeed, deadlineMs: number, done: () => void): void {
    this.#connection.principals.identify(this, need, deadlineMs, (principal) => {
      if (principal instanceof KvraftError) return this.fail(principal);
      this.#principal = principal;
      this.#isUnchecked = principal.isSilent && this.#connection.principals.shownBy(this) !== null;
      done();
    });
  }

  /** The path knows these methods, and not the one of the request. */
  refuseMethod(methods: readonly string[]): void {
    const allowed = methods.join(', ');
    this.fail(new KvraftError('INVALID_ARGUMENT', `${this.path} takes ${allowed}`), 405, { Allow: allowed });
  }

  /** Whether the client calls the server by a name of its own; if not, the request was refused. */
  isForThisServer(): boolean {
    if (this.hosts === null || this.hosts.has(this.host)) return true;
    const message = `${this.host} is no name of this server; if it is, httpHosts in the configuration has to say so`;
    this.fail(new KvraftError('INVALID_ARGUMENT', message), 421);
    return false;
  }

  /** Whether the server may hold a value for this client, of so many bytes where that is known; if not, the request was refused. */
  hasCapacity(bytes = 0): boolean {
    if (this.#connection.hasCapacityFor(bytes)) return true;
    const message = 'this server has as many clients, or holds as much for them, as it may';
    this.fail(new KvraftError('OVERLOADED', message));
    return false;
  }

  /** The client has its answer, or is gone. */
  get isOver(): boolean {
    return this.#request.isOver;
  }

  /** Calls back when the client has his answer or is gone, and when the server is about to stop: it waits for no long answer then. */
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

  /** Whether the body is a value as it is to be stored; if not, the request was refused. */
  bringsWholeValue(): boolean {
    const { headers } = this;
    const { 'content-encoding': coding = 'identity', 'transfer-encoding': transfer = 'chunked' } = headers;
    if (headers['content-range'] !== undefined) {
      this.fail(new KvraftError('INVALID_ARGUMENT', 'a value is written whole, without Content-Range'));
    } else if (coding.toLowerCase() !== 'identity') {
      const message = `values are stored as they come, and Content-Encoding is not kept: send it without ${coding}`;
      this.fail(new KvraftError('INVALID_ARGUMENT', message), 415, { 'Accept-Encoding': 'identity' });
    } else if (transfer.toLowerCase() !== 'chunked') {
      this.fail(new KvraftError('INVALID_ARGUMENT', `Transfer-Encoding is chunked, not ${transfer}`), 501);
    } else {
      return true;
    }
    return false;
  }

  /** What `run` throws is the answer. */
  orFail(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.fail(error);
    }
  }

  /**
   * Receives a body of JSON. It has to say that it is some: a web page can have its reader's browser send anything else wherever it
   * likes.
   */
  receiveJson(bytesMax: number, done: (value: unknown) => void): void {
    const { 'content-type': type = '', 'content-encoding': coding = 'identity' } = this.headers;
    if (!/^application\/json *(;|$)/i.test(type) || coding !== 'identity') {
      const message = 'the body is JSON, with Content-Type: application/json and without Content-Encoding';
      return this.fail(new KvraftError('INVALID_ARGUMENT', message), 415);
    }
    this.receive(bytesMax, (body) => done(jsonOf(body)), `the body has at most ${bytesMax} bytes here`);
  }

  /** Receives the body. One of more than `bytesMax` bytes is refused, and `done` is not called then. */
  receive(
    bytesMax: number,
    done: (body: Buffer) => void,
    rule = `a value has at most ${bytesMax} bytes here: valueBytesMax in the configuration`,
  ): void {
    const request = this.#request;
    const refuse = (): void => this.fail(new KvraftError('TOO_LARGE', rule));
    const announced = Number(this.headers['content-length'] ?? bytesMax);
    if (announced > bytesMax) return refuse();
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

  /** Answers with a body, or with none at all, unless that is over. No cache keeps it, unless the headers say otherwise. */
  answer(status: number, moreHeaders: OutgoingHttpHeaders, body: Buffer | null): void {
    if (this.isOver) return;
    const request = this.#request;
    const connection = this.#connection;
    const headers: OutgoingHttpHeaders = { 'Cache-Control': 'no-store', ...moreHeaders };
    if (connection.endsNow) headers['Connection'] = 'close';
    if (body !== null) {
      headers['Content-Length'] = body.length;
      connection.sends(body.length);
      // Who takes a long answer slowly is not among those who take nothing.
      request.onSent = () => connection.sends(request.unsentBytes);
    }
    request.answer(status, headers, body ?? NO_BODY);
  }

  /** Begins an answer that goes on; null: the client only wants to know its head, or is gone. */
  stream(type: string, host: HttpStreamHost): HttpStream | null {
    const request = this.#request;
    // Proxies that wait for the end of an answer would wait for ever.
    request.begin(200, { 'Content-Type': type, 'Cache-Control': 'no-store', 'X-Accel-Buffering': 'no' });
    if (this.method === 'HEAD') request.end();
    return request.isOver ? null : new HttpStream(request, this.#connection, host);
  }

  answerJson(value: object, headers: OutgoingHttpHeaders = {}): void {
    this.answer(
      200,
      { 'Content-Type': 'application/json', ...headers },
      Buffer.from(`${JSON.stringify(value)}\n`),
    );
  }

  /** Says why the request was not executed, or that nobody knows whether it was: 504. */
  fail(error: KvraftError, status?: number, headers: OutgoingHttpHeaders = {}): void {
    const { code, outcome, version } = error;
    const usual = code === 'UNAUTHENTICATED' && this.#isUnchecked ? 503 : statusOf(error);
    const known = status ?? (outcome === 'unknown' ? 504 : usual);
    const more = {
      'Content-Type': 'application/json',
      ...(known === 401 && { 'WWW-Authenticate': [...challengesFor(this.headers)] }),
      ...((known === 503 || known === 429) && { 'Retry-After': 1 }),
      ...(version !== undefined && { ETag: etagOf(version) }),
    };
    this.answer(known, { ...more, ...headers }, errorBody(error));
  }
}

function jsonOf(body: Buffer): unknown {
  if (!isUtf8(body)) throw new KvraftError('INVALID_ARGUMENT', 'the body is no JSON: it is not in UTF-8');
  try {
    return parseJson(body.toString('utf8'));
  } catch (cause) {
    throw new KvraftError('INVALID_ARGUMENT', `the body is no JSON: ${messageOf(cause)}`, { cause });
  }
}
