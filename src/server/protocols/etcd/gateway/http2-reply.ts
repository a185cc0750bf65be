import { NO_TRAILERS, type Http2Stream } from '../http2/http2-stream.ts';
import { encodeFields } from '../wire/hpack.ts';
import { JSON_FIELDS, type HttpFields, type HttpReply } from './http-reply.ts';

const GOING_ON = encodeFields({ ':status': '200', ...JSON_FIELDS });

export class Http2Reply implements HttpReply {
  readonly #stream: Http2Stream;
  readonly #method: string;

  /** `method` is the HTTP method of the request. */
  constructor(stream: Http2Stream, method: string) {
    this.#stream = stream;
    this.#method = method;
  }

  get hasBegun(): boolean {
    return this.#stream.hasResponded;
  }

  get isBlocked(): boolean {
    return this.#stream.blockedBytes > 0;
  }

  send(status: number, fields: HttpFields, content: string | Buffer): void {
    const body = typeof content === 'string' ? Buffer.from(content) : content;
    const head = encodeFields({
      ...{ ':status': String(status), ...fields },
      'content-length': String(body.length),
    });
    if (this.#method === 'HEAD' || body.length === 0) return this.#stream.endWith(head);
    this.#stream.headers(head);
    this.#stream.data(body, NO_TRAILERS);
  }

  write(bytes: Buffer): void {
    this.#begin();
    this.#stream.data(bytes);
  }

  end(): void {
    this.#begin();
    this.#stream.end(NO_TRAILERS);
  }

  #begin(): void {
    if (!this.hasBegun) this.#stream.headers(GOING_ON);
  }
}
