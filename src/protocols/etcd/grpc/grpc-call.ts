import type { KvraftError } from '../../../base/errors.ts';
import { limits } from '../../../base/limits.ts';
import { EtcdError, grpcCode, refusal } from '../etcd-error.ts';
import type { Http2Stream } from '../http2/http2-stream.ts';
import { ServedCall, type CallHost } from '../served-call.ts';
import { encodeStatusText, GrpcMessageReader, PREFIX_BYTES, writePrefix } from '../wire/grpc-messages.ts';
import { encodeFields } from '../wire/hpack.ts';
import type { Draft } from '../wire/message.ts';
import { encodeMessage, MessageReader } from '../wire/protobuf.ts';
import type { GrpcMethod } from './grpc-method.ts';

/** Requests up to this size are read in full, so that one above etcd's limit gets etcd's error. */
const READ_BYTES_MAX = limits.etcdRequestBytesMax + 512 * 1024;

/** Approximate heap size of a decoded message or list item. */
const ITEM_BYTES = 128;

const HEAD_FIELDS = { ':status': '200', 'content-type': 'application/grpc' } as const;
const HEAD = encodeFields(HEAD_FIELDS);
const DONE = encodeFields({ 'grpc-status': '0' });

/** One gRPC request, from its first byte to its status. */
export class GrpcCall extends ServedCall {
  readonly #http: Http2Stream;
  readonly #reader = new GrpcMessageReader(READ_BYTES_MAX);
  #hasHead = false;

  constructor(method: GrpcMethod, http: Http2Stream, host: CallHost, deadlineMs: number) {
    super(method, host, deadlineMs);
    this.#http = http;
  }

  received(bytes: Buffer): void {
    if (this.isOver) return;
    const messages = this.#reader.read(bytes);
    this.await(this.#reader.announcedBytes);
    for (const message of messages) {
      if (message.length > limits.etcdRequestBytesMax) return this.breakOff(refusal('requestTooLarge'));
      const reader = new MessageReader(message, limits.protobufItemsMax);
      const request = reader.read(this.method.request);
      if (reader.excess !== null) return this.breakOff(new EtcdError('invalidArgument', reader.excess));
      if (request === null)
        return this.breakOff(new EtcdError('internal', 'grpc: cannot decode the request'));
      this.take(request, message.length + reader.items * ITEM_BYTES);
      if (this.isOver) return;
    }
    if (this.#reader.fault === 'compressed')
      this.breakOff(new EtcdError('unimplemented', 'grpc: compressed requests are not supported'));
    if (this.#reader.fault === 'too-large')
      this.breakOff(
        new EtcdError('resourceExhausted', `grpc: the request exceeds the limit of ${READ_BYTES_MAX} bytes`),
      );
  }

  answer(response: Draft<unknown>): void {
    if (this.isOver) return;
    this.#sendHead();
    const framed = this.#encode(response);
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
    const { code, message } = this.errorOf(error);
    const status = { 'grpc-status': String(code), 'grpc-message': encodeStatusText(message) };
    this.finish(code);
    if (this.#hasHead) this.#http.end(encodeFields(status));
    else this.#http.endWith(encodeFields({ ...HEAD_FIELDS, ...status }));
  }

  #encode(response: Draft<unknown>): Buffer {
    const framed = encodeMessage(this.method.response, response, PREFIX_BYTES);
    writePrefix(framed);
    return framed;
  }

  #sendHead(): void {
    if (this.#hasHead) return;
    this.#hasHead = true;
    this.#http.headers(HEAD);
  }
}
