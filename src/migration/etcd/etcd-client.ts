import { setMaxListeners } from 'node:events';
import { connect, type ClientHttp2Session, type SecureClientSessionOptions } from 'node:http2';
import { pause } from '../../base/retry.ts';
import { KvraftError, messageOf, PROTECTED_MODE_PREFIX } from '../../common/errors.ts';
import { tryPassword } from '../../common/input/credentials.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { grpcCode } from '../../server/protocols/etcd/etcd-error.ts';
import {
  ClientCall,
  clientMethod,
  type MethodName,
  type RequestOf,
  type ResponseOf,
} from '../../server/protocols/etcd/wire/client-call.ts';
import type { Draft } from '../../server/protocols/etcd/wire/message.ts';
import { tlsFault } from '../../common/tls/tls-faults.ts';
import type { Services } from '../../server/protocols/etcd/wire/services.ts';

export interface EtcdConnection {
  /** One or more URLs, such as `http://host:2379`. */
  readonly endpoints: readonly string[];
  readonly tls: SecureClientSessionOptions;
  /** The credentials, or null to connect anonymously. */
  readonly login: { readonly token: string } | { readonly name: string; readonly password: string } | null;
  /** The token of kvraft's cluster secret. It is sent only to an endpoint whose protected mode has refused a request without it. */
  readonly secretToken?: string | undefined;
  /** How the user provides credentials, for the error that they are missing. */
  readonly loginAdvice?: string;
  /** How long a server can stay silent before a request fails over to the next. */
  readonly timeoutMs: number;
}

/** A request fails once every endpoint has been tried and this many timeouts have passed. */
const TIMEOUTS_MAX = 2;
const RETRY_MS = 500;
/** Node.js refuses new streams while a session buffers more than this many megabytes. The callers bound their requests. */
const SESSION_MB_MAX = 4_096;

/** A gRPC error status from a server. */
export class EtcdRefusal extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }

  /** True if a retry may succeed, on this server or another. */
  get isTransient(): boolean {
    const { code, message } = this;
    return (
      code === grpcCode.unavailable ||
      code === grpcCode.deadlineExceeded ||
      message.endsWith('too many requests')
    );
  }

  /** True if a new login may help: the token has expired, users have changed, or authentication was enabled. */
  get needsLogin(): boolean {
    return (
      this.code === grpcCode.unauthenticated || /(auth store is old|user name is empty)$/.test(this.message)
    );
  }
}

/** The server's reason if a request was refused for good, or null for any other error. */
export const refusalOf = (error: unknown): EtcdRefusal | null =>
  error instanceof KvraftError && error.cause instanceof EtcdRefusal && !error.cause.isTransient
    ? error.cause
    : null;

/** Resolves with null if the server refuses the request with a matching message. */
export const unlessRefused = <T>(request: Promise<T>, message = /^/): Promise<T | null> =>
  request.catch((error: unknown) => {
    const refusal = refusalOf(error);
    if (refusal === null || !message.test(refusal.message)) throw error;
    return null;
  });

/**
 * A client for the etcd protocol, used for both etcd and kvraft. A request that fails or gets no response is repeated
 * at the next endpoint, so it can be applied twice.
 */
export class EtcdClient {
  readonly connection: EtcdConnection;
  /** The number of failovers so far, which selects the current endpoint. */
  choice = 0;
  /** The most recent failure and its endpoint, or null if there has been none. */
  fault: string | null = null;
  #session: { readonly http2: ClientHttp2Session; readonly socket: AbortController } | null = null;
  /** The login that all requests share. The token is empty if the server needs none. */
  #token: Promise<string> | null = null;
  /** Whether each endpoint that has responded needs the `secretToken`. */
  readonly #needsSecret = new Map<string, boolean>();
  /** 0 until a server has reported it. */
  #clusterId = 0;
  readonly #closed = new AbortController();

  constructor(connection: EtcdConnection) {
    this.connection = connection;
    setMaxListeners(0, this.#closed.signal);
  }

  get endpoint(): string {
    return this.connection.endpoints[this.choice % this.connection.endpoints.length] ?? '';
  }

  ask<S extends keyof Services, M extends MethodName<S>>(
    service: S,
    method: M,
    request: Draft<RequestOf<Services[S][M]>>,
  ): Promise<ResponseOf<Services[S][M]>> {
    return this.retry(async () => {
      const call = await this.open(service, method);
      call.send(request);
      call.end();
      for await (const response of call.responses()) {
        this.#requireSameCluster(response);
        return response;
      }
      throw new EtcdRefusal(grpcCode.internal, 'the server sent no response');
    });
  }

  /** Repeats an action that uses `open` until it succeeds. Throws a `KvraftError` in place of an `EtcdRefusal`. */
  async retry<T>(action: () => Promise<T>): Promise<T> {
    const { endpoints, timeoutMs, login, loginAdvice = 'log in' } = this.connection;
    const endMs = performance.now() + TIMEOUTS_MAX * timeoutMs;
    const lastChoice = this.choice + endpoints.length - 1;
    let loggedInAt = -1;
    for (;;) {
      const { choice, endpoint } = this;
      const token = this.#token;
      try {
        return await action();
      } catch (error) {
        this.#closed.signal.throwIfAborted();
        if (!(error instanceof EtcdRefusal)) throw error;
        if (error.needsLogin && loggedInAt !== choice) {
          loggedInAt = choice;
          if (this.#token === token) this.#token = null;
        } else if (error.isTransient && (choice < lastChoice || performance.now() < endMs)) {
          await this.failOver(choice, error.message);
        } else {
          const code = error.isTransient ? 'UNREACHABLE' : 'INVALID_ARGUMENT';
          const reason =
            error.needsLogin && login === null
              ? `authentication required: ${loginAdvice} (${error.message})`
              : error.message;
          throw new KvraftError(code, `${endpoint}: ${reason}`, { cause: error });
        }
      }
    }
  }

  /** Starts a call, which fails if the server sends nothing for `silenceMs`. */
  async open<S extends keyof Services, M extends MethodName<S>>(
    service: S,
    method: M,
    silenceMs = this.connection.timeoutMs,
  ): Promise<EtcdCall<RequestOf<Services[S][M]>, ResponseOf<Services[S][M]>>> {
    const { secretToken } = this.connection;
    let token = method === 'Authenticate' ? '' : await (this.#token ??= this.#login());
    if (secretToken !== undefined) {
      // Another request can fail over in the meantime.
      while (!this.#needsSecret.has(this.endpoint)) await this.#askForSecret();
      if (this.#needsSecret.get(this.endpoint) === true) token = secretToken;
    }
    const call = new ClientCall(
      this.#connect(),
      clientMethod(service, method),
      token === '' ? {} : { token },
    );
    return new EtcdCall(call, silenceMs);
  }

  /** Makes all pending and later requests and pauses fail. */
  close(): void {
    this.#closed.abort(new KvraftError('ABORTED', 'interrupted'));
    this.#disconnect();
  }

  /** Waits between the rounds of a loop. It rejects when the client is closed, which ends the loop. */
  pause(ms: number): Promise<void> {
    return pause(ms, { signal: this.#closed.signal });
  }

  /**
   * Fails over to the next endpoint, which ends all calls, and waits briefly. Concurrent failures with the same
   * `choice` cause only one failover.
   */
  async failOver(choice: number, reason: string): Promise<void> {
    if (choice === this.choice) {
      this.fault = `${this.endpoint}: ${reason}`;
      this.#disconnect();
      this.choice++;
    }
    await this.pause(RETRY_MS);
  }

  #requireSameCluster(response: unknown): void {
    const clusterId = (response as { header?: { cluster_id: number } }).header?.cluster_id ?? 0;
    this.#clusterId ||= clusterId;
    if (clusterId === 0 || clusterId === this.#clusterId) return;
    throw new KvraftError(
      'ABORTED',
      `${this.endpoint} belongs to another cluster than the one that this command began with: check the endpoints, and run the command again`,
    );
  }

  #connect(): ClientHttp2Session {
    this.#closed.signal.throwIfAborted();
    const open = this.#session?.http2;
    if (open !== undefined && !open.closed && !open.destroyed) return open;
    const socket = new AbortController();
    const options = { ...this.connection.tls, maxSessionMemory: SESSION_MB_MAX, signal: socket.signal };
    const http2 = connect(this.endpoint, options);
    // Session errors are reported through the affected requests.
    http2.on('error', () => undefined);
    this.#session = { http2, socket };
    return http2;
  }

  #disconnect(): void {
    // Destroying the session alone would wait for a frozen server to accept the remaining output.
    this.#session?.socket.abort();
    this.#session?.http2.destroy();
    this.#session = null;
  }

  /** Sends a request without a token to the current endpoint, and records whether protected mode refuses it. */
  async #askForSecret(): Promise<void> {
    const { endpoint } = this;
    const method = clientMethod('etcdserverpb.Maintenance', 'Status');
    const call = new EtcdCall(new ClientCall(this.#connect(), method, {}), this.connection.timeoutMs);
    call.send({});
    call.end();
    try {
      await Array.fromAsync(call.responses());
      this.#needsSecret.set(endpoint, false);
    } catch (error) {
      if (!(error instanceof EtcdRefusal) || error.isTransient) throw error;
      this.#needsSecret.set(endpoint, error.message.startsWith(PROTECTED_MODE_PREFIX));
    }
  }

  async #login(): Promise<string> {
    const { login } = this.connection;
    if (login === null || 'token' in login) return login?.token ?? '';
    const request = tryPassword(
      login.password,
      (password) => this.ask('etcdserverpb.Auth', 'Authenticate', { ...login, password }),
      (error) => refusalOf(error)?.message.includes('invalid user ID or password') === true,
    );
    return (await unlessRefused(request, /authentication is not enabled/))?.token ?? '';
  }
}

/** A call with a timeout, whose failures are `EtcdRefusal`s. */
export class EtcdCall<Request, Response> {
  readonly #call: ClientCall<Draft<Request>, Response>;
  readonly #silence: NodeJS.Timeout | undefined;

  constructor(call: ClientCall<Draft<Request>, Response>, silenceMs: number) {
    this.#call = call;
    const { stream } = call;
    if (silenceMs === Infinity) return;
    const giveUp = (): void =>
      void stream.destroy(
        new EtcdRefusal(grpcCode.deadlineExceeded, `no response for ${silenceMs / 1_000} s`),
      );
    this.#silence = setTimeout(giveUp, timerDelay(silenceMs));
    stream.once('close', () => clearTimeout(this.#silence));
  }

  send(request: Draft<Request>): void {
    this.#call.send(request);
  }

  /** Signals the end of the request stream. */
  end(): void {
    this.#call.stream.end();
  }

  /** Yields the responses. Throws an `EtcdRefusal` if the server returns an error or the connection fails. */
  async *responses(): AsyncGenerator<Response, undefined> {
    const { stream } = this.#call;
    try {
      for await (const bytes of stream as AsyncIterable<Buffer>) {
        if (!stream.destroyed) this.#silence?.refresh();
        for (const response of this.#call.read(bytes)) {
          if (response === null) throw new EtcdRefusal(grpcCode.internal, 'cannot decode the response');
          yield response;
        }
      }
    } catch (error) {
      if (error instanceof EtcdRefusal) throw error;
      throw new EtcdRefusal(grpcCode.unavailable, lossOf(error));
    }
    const { status } = this.#call;
    if (status === null) throw new EtcdRefusal(grpcCode.unavailable, 'the connection was lost');
    if (status.code !== 0) throw new EtcdRefusal(status.code, status.message);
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
