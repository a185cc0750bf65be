import { gunzipSync } from 'node:zlib';
import type { Steps } from '../../../../base/steps.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import { EtcdError, grpcCode, refusal } from '../etcd-error.ts';
import type { Http2Stream } from '../http2/http2-stream.ts';
import { notOneRequest, ServedCall, type CallHost } from '../served-call.ts';
import { encodeStatusText, GrpcMessageReader, PREFIX_BYTES, writePrefix } from '../wire/grpc-messages.ts';
import { encodeFields } from '../wire/hpack.ts';
import { encodeInSteps } from '../wire/large-messages.ts';
import type { Draft } from '../wire/message.ts';
import { encodeMessage, MessageReader } from '../wire/protobuf.ts';
import type { GrpcMethod } from './grpc-method.ts';

/** Approximate heap size of a decoded message or list item. */
const ITEM_BYTES = 128;

/** A gzip stream ends with its decompressed size. */
const GZIP_SIZE_BYTES = 4;

const HEAD_FIELDS = { ':status': '200', 'content-type': 'application/grpc' } as const;
const HEAD = encodeFields(HEAD_FIELDS);
const ENCODINGS = { 'grpc-accept-encoding': 'gzip' } as const;
/** For clients that compress. Responses are never compressed. */
const HEAD_WITH_ENCODINGS = encodeFields({ ...HEAD_FIELDS, ...ENCODINGS });
const DONE = encodeFields({ 'grpc-status': '0' });

const statusFields = ({ code, message }: EtcdError): Record<string, string> => ({
  'grpc-status': String(code),
  'grpc-message': encodeStatusText(message),
});

/** Encodes the only header block of a call that fails before it has sent anything. */
export const trailersOnly = (error: EtcdError, httpStatus = 200): Buffer =>
  encodeFields({ ...HEAD_FIELDS, ':status': String(httpStatus), ...ENCODINGS, ...statusFields(error) });

const tooLarge = (bytesMax: number): EtcdError =>
  new EtcdError('resourceExhausted', `grpc: the request exceeds the limit of ${bytesMax} bytes`);

export interface GrpcCallHost extends CallHost {
  /** Counts bytes that are about to be decompressed. Returns false if the connection has exceeded its rate. */
  decompresses(bytes: number): boolean;
}

/** One gRPC request, from its first byte to its status. */
export class GrpcCall extends ServedCall {
  readonly #http: Http2Stream;
  readonly #host: GrpcCallHost;
  readonly #reader = new GrpcMessageReader(this.messageBytesMax);
  /** True if the client has announced gzip. Each message still says whether it is compressed. */
  readonly #usesGzip: boolean;
  /** The request of a unary call, which counts as incomplete until the client ends the stream. */
  #request: Buffer | null = null;

  constructor(
    method: GrpcMethod,
    http: Http2Stream,
    host: GrpcCallHost,
    deadlineMs: number,
    usesGzip: boolean,
  ) {
    super(method, host, deadlineMs);
    this.#http = http;
    this.#host = host;
    this.#usesGzip = usesGzip;
  }

  protected get isBlocked(): boolean {
    return this.#http.blockedBytes > 0;
  }

  received(bytes: Buffer): void {
    if (this.isOver) return;
    const reader = this.#reader;
    for (const message of reader.read(bytes)) {
      const plain = reader.isCompressed(message) ? this.#decompress(message) : message;
      if (plain instanceof EtcdError) return this.breakOff(plain);
      if (this.isStream) this.#decode(plain);
      else if (this.#request === null) this.#request = plain;
      else this.fail(notOneRequest());
      if (this.isOver) return;
    }
    if (reader.fault === 'too-large') this.breakOff(this.oversized(tooLarge(this.messageBytesMax)));
    else if (reader.fault === 'invalid-flag')
      this.breakOff(new EtcdError('internal', 'grpc: the compressed flag must be 0 or 1'));
    else this.await(reader.announcedBytes + (this.#request?.length ?? 0), reader.missingBytes);
  }

  override ended(): void {
    if (this.isOver) return;
    if (this.#reader.isInMessage)
      return this.breakOff(new EtcdError('internal', 'grpc: the request is truncated'));
    this.await(0);
    if (this.#request !== null) this.#decode(this.#request);
    this.#request = null;
    if (!this.isOver) super.ended();
  }

  answer(response: Draft<unknown>): void {
    if (!this.isOver) this.#answerWith(this.#encode(response));
  }

  *answerInSteps(response: Draft<unknown>): Steps<void> {
    const framed = yield* encodeInSteps(this.method.response, response, PREFIX_BYTES);
    writePrefix(framed);
    if (!this.isOver) this.#answerWith(framed);
  }

  #answerWith(framed: Buffer): void {
    this.#sendHead();
    this.finish(grpcCode.ok);
    this.#http.data(framed, DONE);
  }

  send(response: Draft<unknown>): void {
    if (this.isOver) return;
    this.#sendHead();
    this.#http.data(this.#encode(response));
    this.responded();
  }

  end(): void {
    if (this.isOver) return;
    this.#sendHead();
    this.finish(grpcCode.ok);
    this.#http.end(DONE);
  }

  fail(error: EtcdError | KvraftError): void {
    if (this.isOver) return;
    const status = this.errorOf(error);
    this.finish(status.code);
    if (this.#http.hasResponded) this.#http.end(encodeFields(statusFields(status)));
    else this.#http.endWith(trailersOnly(status));
  }

  /** The declared size is checked first, and zlib stops if the data exceeds it. */
  #decompress(message: Buffer): Buffer | EtcdError {
    if (!this.#usesGzip)
      return new EtcdError('internal', 'grpc: the compressed flag is set without grpc-encoding');
    const bytes =
      message.length < GZIP_SIZE_BYTES ? 0 : message.readUInt32LE(message.length - GZIP_SIZE_BYTES);
    if (bytes > this.messageBytesMax) return this.oversized(tooLarge(this.messageBytesMax));
    if (!this.#host.decompresses(bytes)) return refusal('tooManyRequests');
    try {
      // The result shares the memory of zlib's chunk, so the chunk must not be much larger.
      return gunzipSync(message, { maxOutputLength: Math.max(1, bytes), chunkSize: bytes + 64 });
    } catch {
      return new EtcdError('internal', 'grpc: cannot decompress the request');
    }
  }

  #decode(message: Buffer): void {
    const reader = new MessageReader(message, limits.protobufItemsMax);
    const request = reader.read(this.method.request);
    if (reader.excess !== null) this.breakOff(new EtcdError('invalidArgument', reader.excess));
    else if (request === null) this.breakOff(new EtcdError('internal', 'grpc: cannot decode the request'));
    else if (this.isTooLarge(request, message.length))
      this.breakOff(this.oversized(refusal('requestTooLarge')));
    else this.take(request, message.length + reader.items * ITEM_BYTES);
  }

  #encode(response: Draft<unknown>): Buffer {
    const framed = encodeMessage(this.method.response, response, PREFIX_BYTES);
    writePrefix(framed);
    return framed;
  }

  #sendHead(): void {
    if (!this.#http.hasResponded) this.#http.headers(this.#usesGzip ? HEAD_WITH_ENCODINGS : HEAD);
  }
}
