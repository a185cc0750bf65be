/** A client for one server, on the HTTP/2 and HTTP/1.1 implementations of Node.js. */
import { Agent, request as httpRequest } from 'node:http';
import { connect, constants, type ClientHttp2Session } from 'node:http2';
import { nodeClock } from '#dist/base/node-clock.js';
import { ClientCall } from '#dist/server/protocols/etcd/wire/client-call.js';
import { PREFIX_BYTES } from '#dist/server/protocols/etcd/wire/grpc-messages.js';
import { services, type Method } from '#dist/server/protocols/etcd/wire/services.js';
import { HOST } from '../server/fuzzed-server.ts';
import { fromJson, fromProtobuf, toJson, toProtobuf, type Fields, type JsonStyle } from './codec.ts';

/** All methods by their short names. Those of the health service start with `Health`. */
export const methods = new Map(
  Object.entries(services).flatMap(([service, rows]) =>
    Object.entries<Method>(rows).map(
      ([name, row]) =>
        [
          service.endsWith('.Health') ? `Health${name}` : name,
          { ...row, path: `/${service}/${name}` },
        ] as const,
    ),
  ),
);

export interface CallOptions {
  readonly token?: string | undefined;
  /** Sends the call through the JSON gateway instead of gRPC. */
  readonly json?: JsonStyle | undefined;
}

/** The result of a failed call has only the field `$error`. */
export const errorOf = (result: Fields): string | undefined =>
  (result['$error'] as { message: string } | undefined)?.message;

const failure = (code: number, message: string, rest?: Fields): Fields => ({
  $error: { code: BigInt(code), message, ...rest },
});

const UNAVAILABLE = 14;

/** A call in progress. */
export class Call {
  /** The responses so far, followed by the error if the call has failed. */
  readonly results: Fields[] = [];
  isOver = false;
  /** Sends another request on a gRPC stream. */
  send: (request: Fields) => void = () => undefined;
  cancel: () => void = () => undefined;
  #wake: (() => void) | null = null;

  add(result: Fields): void {
    if (!this.isOver) this.results.push(result);
    this.#wake?.();
  }

  end(error?: Fields): void {
    if (error !== undefined) this.add(error);
    this.isOver = true;
    this.#wake?.();
  }

  /** Waits for a condition on the results, and returns false if the call ends or the time runs out first. */
  until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    if (isMet() || this.isOver) return Promise.resolve(isMet());
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#wake = null;
        resolve(isMet());
      };
      const timer = nodeClock.setTimer(timeoutMs, finish);
      this.#wake = () => (isMet() || this.isOver ? finish() : undefined);
    });
  }

  /** Waits for the end of the call, and returns its last result. */
  async result(timeoutMs: number): Promise<Fields> {
    if (await this.until(() => this.isOver, timeoutMs)) return this.results.at(-1) ?? {};
    this.cancel();
    return failure(UNAVAILABLE, 'no response');
  }
}

export class Endpoint {
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true });
  #session: ClientHttp2Session | null = null;

  constructor(port: number) {
    this.#port = port;
  }

  /** Starts a call. Without a request, it is a gRPC stream that stays open for `send`. */
  start(name: string, request: Fields | null, { token, json }: CallOptions = {}): Call {
    const method = methods.get(name);
    if (method === undefined) throw new RangeError(`unknown method ${name}`);
    return json === undefined || request === null
      ? this.#grpc(method, request, token)
      : this.#json(method, toJson(method.request, request, json), token);
  }

  close(): void {
    this.#session?.destroy();
    this.#agent.destroy();
  }

  #grpc(method: Method & { path: string }, request: Fields | null, token: string | undefined): Call {
    if (this.#session === null || this.#session.closed || this.#session.destroyed)
      this.#session = connect(`http://${HOST}:${this.#port}`).on('error', () => undefined);
    // The tester has its own codec, so that it can find faults in the server's.
    const encodings = {
      path: method.path,
      encode: (fields: Fields) =>
        Buffer.from('\0'.repeat(PREFIX_BYTES) + toProtobuf(method.request, fields), 'latin1'),
      decode: (message: Buffer) => fromProtobuf(method.response, message),
    };
    const grpc = new ClientCall(this.#session, encodings, { token });
    const { stream } = grpc;
    const call = new Call();
    call.send = (fields) => void (stream.writable && grpc.send(fields));
    call.cancel = () => stream.close(constants.NGHTTP2_CANCEL);
    stream.on('data', (bytes: Buffer) => grpc.read(bytes).forEach((response) => call.add(response!)));
    const end = (): void => {
      const { code, message } = grpc.status ?? {
        code: UNAVAILABLE,
        message: 'the stream ended without a status',
      };
      call.end(code === 0 ? undefined : failure(code, message));
    };
    for (const event of ['end', 'error', 'close']) stream.on(event, end);
    if (request !== null) {
      grpc.send(request);
      stream.end();
    }
    return call;
  }

  #json({ paths, response: type, streams }: Method, body: string, token: string | undefined): Call {
    const call = new Call();
    const headers = token === undefined ? {} : { authorization: token };
    // In etcd, this path belongs to another method.
    const usable = paths.filter((path) => path !== '/v3/maintenance/hash');
    const target = {
      host: HOST,
      port: this.#port,
      path: usable[body.length % usable.length],
      method: 'POST',
    };
    const request = httpRequest({ ...target, headers, agent: this.#agent }, (response) => {
      const status = BigInt(response.statusCode ?? 0);
      const read = (line: string): void => {
        const json = JSON.parse(line) as {
          result?: object;
          error?: string | StreamError;
        } & Partial<StreamError>;
        if (status === 200n && (!streams || json.result !== undefined))
          return call.add(fromJson(type, json.result ?? json));
        // The other members of an error depend on the gateway library that etcd was built with.
        const error = typeof json.error === 'object' ? json.error : json;
        call.end(failure(error.grpc_code ?? error.code ?? 0, error.message ?? '', { status }));
      };
      let rest = '';
      response.setEncoding('utf8').on('data', (chunk: string) => {
        const lines = chunk.split('\n');
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? '';
        for (const line of lines) read(line);
      });
      response.on('error', ({ message }) => call.end(failure(UNAVAILABLE, message)));
      response.on('end', () => {
        if (rest !== '') read(rest);
        call.end();
      });
    });
    request.on('error', ({ message }) => call.end(failure(UNAVAILABLE, message))).end(body);
    call.cancel = () => void request.destroy();
    return call;
  }
}

interface StreamError {
  readonly code?: number;
  readonly grpc_code?: number;
  readonly message: string;
}
