import {
  connect,
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type SecureClientSessionOptions,
} from 'node:http2';
import { KvraftError, messageOf } from '../../../base/errors.ts';
import { grpcCode } from '../../../protocols/etcd/etcd-error.ts';
import { GrpcMessageReader, PREFIX_BYTES, writePrefix } from '../../../protocols/etcd/wire/grpc-messages.ts';
import type { Draft } from '../../../protocols/etcd/wire/message.ts';
import { decodeMessage, encodeMessage } from '../../../protocols/etcd/wire/protobuf.ts';
import { tlsFault } from '../../../tls/tls-faults.ts';
import { services, type Services, type Unary } from '../../../protocols/etcd/wire/services.ts';

export interface EtcdConnection {
  /** One or more URLs, such as `http://host:2379`. */
  readonly endpoints: readonly string[];
  readonly tls: SecureClientSessionOptions;
  /** The credentials, or null to connect anonymously. */
  readonly login: { readonly token: string } | { readonly name: string; readonly password: string } | null;
}

type Names = { [S in keyof Services]: keyof Services[S] & string };
type RequestOf<M> = M extends Row<infer Request, infer _> ? Request : never;
type ResponseOf<M> = M extends Row<infer _, infer Response> ? Response : never;
type Row<Request, Response> = Pick<Unary<Request, Response>, 'request' | 'response'>;

const ANSWER_BYTES_MAX = 2 ** 31 - 1;
/** The maximum number of attempts per request, which rotate through the endpoints, and the delay between them. */
const ATTEMPTS = 30;
const RETRY_MS = 500;
const SILENT_MS_MAX = 30_000;

/** A gRPC error status from a server. */
export class EtcdRefusal extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }

  /** True if a retry may succeed, on this server or another. */
  get isTransient(): boolean {
    return this.code === grpcCode.unavailable || this.code === grpcCode.deadlineExceeded;
  }
}

/** A client for the etcd protocol, used for both etcd and kvraft. Requests fail over to the next endpoint. */
export class EtcdClient {
  readonly #connection: EtcdConnection;
  /** The number of failovers so far, which selects the current endpoint. */
  choice = 0;
  #session: ClientHttp2Session | null = null;
  #token: string | null;
  /** The most recent failure and its endpoint, or null if there has been none. */
  fault: string | null = null;

  constructor(connection: EtcdConnection) {
    this.#connection = connection;
    this.#token = connection.login !== null && 'token' in connection.login ? connection.login.token : null;
  }

  get endpoint(): string {
    return this.#connection.endpoints[this.choice % this.#connection.endpoints.length] ?? '';
  }

  async ask<S extends keyof Services, M extends Names[S]>(
    service: S,
    method: M,
    request: Draft<RequestOf<Services[S][M]>>,
  ): Promise<ResponseOf<Services[S][M]>> {
    for (let attempt = 1; ; attempt++) {
      const { choice } = this;
      try {
        const call = await this.open(service, method);
        call.send(request);
        call.end();
        for await (const response of call.responses()) return response;
        throw new EtcdRefusal(grpcCode.internal, 'the server sent no response');
      } catch (error) {
        if (!(error instanceof EtcdRefusal)) throw error;
        if (error.code === grpcCode.unauthenticated && attempt === 1) this.#forgetToken();
        else if (!error.isTransient || attempt === ATTEMPTS) throw this.#failure(error);
        else await this.failOver(choice, error);
      }
    }
  }

  async open<S extends keyof Services, M extends Names[S]>(
    service: S,
    method: M,
  ): Promise<EtcdCall<RequestOf<Services[S][M]>, ResponseOf<Services[S][M]>>> {
    if (method !== 'Authenticate') await this.#login();
    const stream = this.#open().request({
      ...{ ':method': 'POST', ':path': `/${service}/${method}` },
      ...{ 'content-type': 'application/grpc', te: 'trailers' },
      ...(this.#token !== null && { token: this.#token }),
    });
    const row = services[service][method] as unknown as Row<
      RequestOf<Services[S][M]>,
      ResponseOf<Services[S][M]>
    >;
    return new EtcdCall(row, stream);
  }

  close(): void {
    this.#session?.destroy();
    this.#session = null;
  }

  /**
   * Fails over to the next endpoint and waits briefly. Concurrent failures with the same `choice` cause only
   * one failover.
   */
  async failOver(choice: number, { message }: EtcdRefusal): Promise<void> {
    if (choice === this.choice) {
      this.fault = `${this.endpoint}: ${message}`;
      this.close();
      this.choice++;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }

  #open(): ClientHttp2Session {
    if (this.#session !== null && !this.#session.closed && !this.#session.destroyed) return this.#session;
    const session = connect(this.endpoint, this.#connection.tls);
    // Session errors are reported through the affected requests.
    session.on('error', () => undefined);
    session.setTimeout(SILENT_MS_MAX, () => session.ping(() => undefined));
    this.#session = session;
    return session;
  }

  #forgetToken(): void {
    if (this.#connection.login !== null && 'name' in this.#connection.login) this.#token = null;
  }

  async #login(): Promise<void> {
    const { login } = this.#connection;
    if (this.#token !== null || login === null || 'token' in login) return;
    try {
      const { token } = await this.ask('etcdserverpb.Auth', 'Authenticate', login);
      this.#token = token;
    } catch (error) {
      // Without authentication, no token is needed.
      if (!messageOf(error).includes('authentication is not enabled')) throw error;
      this.#token = '';
    }
  }

  #failure(error: EtcdRefusal): KvraftError {
    const code = error.isTransient ? 'UNREACHABLE' : 'INVALID_ARGUMENT';
    return new KvraftError(code, `${this.endpoint}: ${error.message}`, { cause: error });
  }
}

/** A unary or streaming gRPC call. */
export class EtcdCall<Request, Response> {
  readonly #row: Row<Request, Response>;
  readonly #stream: ClientHttp2Stream;
  /** The call's error status, or null for OK. A stream that ends without a status has lost its connection. */
  #status: EtcdRefusal | null = new EtcdRefusal(grpcCode.unavailable, 'the connection was lost');

  constructor(row: Row<Request, Response>, stream: ClientHttp2Stream) {
    this.#row = row;
    this.#stream = stream;
    const note = (fields: Readonly<Record<string, unknown>>): void => {
      const { 'grpc-status': code, 'grpc-message': text = '' } = fields;
      if (code === undefined) return;
      this.#status = code === '0' ? null : new EtcdRefusal(Number(code), decodeURIComponent(text as string));
    };
    stream.on('response', note);
    stream.on('trailers', note);
  }

  send(request: Draft<Request>): void {
    const framed = encodeMessage(this.#row.request, request, PREFIX_BYTES);
    writePrefix(framed);
    this.#stream.write(framed);
  }

  /** Signals the end of the request stream. */
  end(): void {
    this.#stream.end();
  }

  close(): void {
    this.#stream.close();
  }

  /** Yields the responses. Throws an `EtcdRefusal` if the server returns an error or the connection fails. */
  async *responses(): AsyncGenerator<Response, undefined> {
    const reader = new GrpcMessageReader(ANSWER_BYTES_MAX);
    try {
      for await (const bytes of this.#stream as AsyncIterable<Buffer>) {
        for (const message of reader.read(bytes)) {
          const response = decodeMessage(this.#row.response, message);
          if (response === null) throw new EtcdRefusal(grpcCode.internal, 'cannot decode the response');
          yield response;
        }
      }
    } catch (error) {
      if (error instanceof EtcdRefusal) throw error;
      throw new EtcdRefusal(grpcCode.unavailable, lossOf(error));
    }
    if (this.#status !== null) throw this.#status;
    return undefined;
  }
}

/** Describes why a stream failed. Node.js reports a connection error as the `cause`. */
function lossOf(error: unknown): string {
  const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
  if (cause instanceof Error && 'code' in cause && cause.code === 'ERR_HTTP2_ERROR')
    return `${cause.message}: if the server uses TLS, specify the endpoint with https://`;
  return tlsFault(cause) ?? messageOf(cause);
}
