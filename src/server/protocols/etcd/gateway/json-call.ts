import { atOnce, type Steps } from '../../../../base/steps.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { countChunk } from '../../../../common/long-work.ts';
import { BodyBuffer } from '../../../../api/wire/body-buffer.ts';
import { EtcdError, grpcCode, refusal } from '../etcd-error.ts';
import type { GrpcMethod } from '../grpc/grpc-method.ts';
import { ServedCall, type CallHost } from '../served-call.ts';
import { fromJson, JsonFault } from '../wire/json.ts';
import { jsonInSteps } from '../wire/large-messages.ts';
import type { Draft } from '../wire/message.ts';
import { encodeMessage } from '../wire/protobuf.ts';
import { answerJson, JSON_FIELDS, type HttpReply } from './http-reply.ts';

/** The growth of bytes in base64. */
const BASE64_FACTOR = 4 / 3;

const SPACE = 0x20;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** The HTTP status for each gRPC code. All others map to 500. */
const httpStatuses: Readonly<Record<number, number>> = {
  1: 408,
  3: 400,
  4: 504,
  5: 404,
  7: 403,
  8: 429,
  9: 400,
  11: 400,
  12: 501,
  14: 503,
  16: 401,
};

/** A call through the JSON gateway. Handlers cannot distinguish it from a gRPC call. */
export class JsonCall extends ServedCall {
  readonly #reply: HttpReply;
  /** Null for a unary call. */
  readonly #values: JsonValues | null;
  /** The bytes of the incomplete request. */
  readonly #body: BodyBuffer;

  constructor(method: GrpcMethod, reply: HttpReply, host: CallHost, deadlineMs: number) {
    super(method, host, deadlineMs);
    this.#reply = reply;
    this.#values = method.streams ? new JsonValues() : null;
    this.#body = this.#values?.rest ?? new BodyBuffer();
  }

  protected get isBlocked(): boolean {
    return this.#reply.isBlocked;
  }

  received(bytes: Buffer): void {
    if (this.isOver) return;
    if (this.#values === null) this.#body.append(bytes);
    else this.#takeAll(this.#values.read(bytes));
    if (this.#body.length > BASE64_FACTOR * this.messageBytesMax)
      this.breakOff(this.oversized(refusal('requestTooLarge')));
    else if (!this.isOver) this.await(this.#body.length);
  }

  override ended(): void {
    if (this.isOver) return;
    this.await(0);
    const bytes = this.#body.take();
    countChunk(bytes);
    const rest = bytes.toString() || (this.isStream ? '' : '{}');
    if (rest !== '') this.#takeAll([rest]);
    if (!this.isOver) super.ended();
  }

  answer(response: Draft<unknown>): void {
    if (!this.isOver) atOnce(this.answerInSteps(response));
  }

  *answerInSteps(response: Draft<unknown>): Steps<void> {
    const body = yield* jsonInSteps(this.method.response, response);
    if (this.isOver) return;
    this.finish(grpcCode.ok);
    this.#reply.send(200, JSON_FIELDS, body);
  }

  /** Each response of a stream is one line. */
  send(response: Draft<unknown>): void {
    if (this.isOver) return;
    this.#reply.write(atOnce(jsonInSteps(this.method.response, response, '{"result":', '}\n')));
    this.responded();
  }

  end(): void {
    if (this.isOver) return;
    this.finish(grpcCode.ok);
    this.#reply.end();
  }

  fail(error: EtcdError | KvraftError): void {
    if (this.isOver) return;
    const { code, message } = this.errorOf(error);
    this.finish(code);
    const status = httpStatuses[code] ?? 500;
    if (!this.#reply.hasBegun) return answerJson(this.#reply, status, { error: message, code, message });
    const line = JSON.stringify({ error: { grpc_code: code, http_code: status, message } });
    this.#reply.write(Buffer.from(`${line}\n`));
    this.#reply.end();
  }

  /** Parses and dispatches the requests. The call fails at the first invalid one. */
  #takeAll(texts: readonly string[]): void {
    for (const text of texts) {
      if (this.isOver) return;
      const request = this.#read(text);
      if (request instanceof EtcdError) return this.breakOff(request);
      this.take(request, text.length);
    }
  }

  #read(text: string): unknown {
    const { request: message } = this.method;
    try {
      const request = fromJson(message, text);
      // A request that exceeds the limit as protobuf also does so as JSON, so only long texts need encoding.
      const isLong = text.length > this.method.requestBytesMax();
      if (isLong && this.isTooLarge(request, encodeMessage(message, request as object).length))
        return this.oversized(refusal('requestTooLarge'));
      return request;
    } catch (error) {
      if (!(error instanceof JsonFault || error instanceof SyntaxError)) throw error;
      return new EtcdError('invalidArgument', error.message);
    }
  }
}

/** Splits a stream of JSON objects as it arrives. Looks at each byte once, and drops the white space between objects. */
export class JsonValues {
  /** The bytes received after the last complete object. */
  readonly rest = new BodyBuffer();
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** Returns the texts of the objects that this chunk completes. */
  read(chunk: Buffer): string[] {
    const complete: string[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
      else if (byte === OPEN_OBJECT) this.#depth++;
      else if (byte === CLOSE_OBJECT && --this.#depth === 0) {
        this.rest.append(chunk.subarray(start, at + 1));
        complete.push(this.rest.take().toString());
        start = at + 1;
      } else if (byte <= SPACE && at === start && this.rest.length === 0) start++;
    }
    if (start < chunk.length) this.rest.append(chunk.subarray(start));
    return complete;
  }
}
