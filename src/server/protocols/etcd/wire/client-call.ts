/** The client's side of a gRPC call, on the HTTP/2 client of Node.js. The importer and all test clients use it. */
import type { ClientHttp2Session, ClientHttp2Stream, OutgoingHttpHeaders } from 'node:http2';
import { GrpcMessageReader, PREFIX_BYTES, writePrefix } from './grpc-messages.ts';
import type { Draft } from './message.ts';
import { decodeMessage, encodeMessage } from './protobuf.ts';
import { services, type Services, type Unary } from './services.ts';

type Messages<Request, Response> = Pick<Unary<Request, Response>, 'request' | 'response'>;
export type MethodName<S extends keyof Services> = keyof Services[S] & string;
export type RequestOf<M> = M extends Messages<infer Request, infer _> ? Request : never;
export type ResponseOf<M> = M extends Messages<infer _, infer Response> ? Response : never;

/** A method's path and encodings. */
export interface ClientMethod<Request, Response> {
  readonly path: string;
  /** Leaves `PREFIX_BYTES` free at the start. */
  readonly encode: (request: Request) => Buffer;
  /** Returns null for a malformed message. */
  readonly decode: (message: Buffer) => Response | null;
}

export const methodAt = <Request, Response>(
  path: string,
  { request, response }: Messages<Request, Response>,
): ClientMethod<Draft<Request>, Response> => ({
  path,
  encode: (fields) => encodeMessage(request, fields, PREFIX_BYTES),
  decode: (message) => decodeMessage(response, message),
});

export const clientMethod = <S extends keyof Services, M extends MethodName<S>>(service: S, name: M) =>
  methodAt(
    `/${service}/${name}`,
    services[service][name] as unknown as Messages<RequestOf<Services[S][M]>, ResponseOf<Services[S][M]>>,
  );

const RESPONSE_BYTES_MAX = 2 ** 31 - 1;

/** A unary or streaming call. Its owner reads `stream`, passes the bytes to `read`, and handles the errors of the stream. */
export class ClientCall<Request, Response> {
  readonly stream: ClientHttp2Stream;
  /** Null until the server has ended the call. A stream that ends without a status has lost its connection. */
  status: { readonly code: number; readonly message: string } | null = null;
  readonly #method: ClientMethod<Request, Response>;
  readonly #reader = new GrpcMessageReader(RESPONSE_BYTES_MAX);

  constructor(
    session: ClientHttp2Session,
    method: ClientMethod<Request, Response>,
    metadata: OutgoingHttpHeaders,
  ) {
    this.#method = method;
    this.stream = session.request({
      ':method': 'POST',
      ':path': method.path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
    });
    const readStatus = (fields: Readonly<Record<string, unknown>>): void => {
      const { 'grpc-status': code, 'grpc-message': text = '' } = fields;
      if (code !== undefined)
        this.status = { code: Number(code), message: decodeURIComponent(text as string) };
    };
    // A call without responses has its status in the headers.
    this.stream.on('response', readStatus).on('trailers', readStatus);
    this.stream.on('error', () => undefined);
  }

  send(request: Request): void {
    const framed = this.#method.encode(request);
    writePrefix(framed);
    this.stream.write(framed);
  }

  /** Returns the responses that these bytes of the stream complete, with null for a malformed one. */
  read(bytes: Buffer): (Response | null)[] {
    return this.#reader.read(bytes).map(this.#method.decode);
  }
}
