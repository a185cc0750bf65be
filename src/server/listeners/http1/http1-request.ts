import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { unguarded, type Guard } from '../../../common/guard.ts';

/** The request line and headers. */
export interface HttpHead {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  /** True if the client asks for a WebSocket on a port that offers them. See `WebSocketRequest`. */
  readonly isWebSocket?: boolean;
}

/** Reduces a target in absolute form to its path. Its authority replaces the Host header (RFC 9112, section 3.2.2). */
export function headOf({ method = '', url = '', headers }: IncomingMessage): HttpHead {
  const absolute = url.startsWith('/') ? null : /^https?:\/\/([^/?@]+)(?=$|[/?])\/?(.*)$/i.exec(url);
  if (absolute === null) return { method, url, headers };
  return { method, url: `/${absolute[2]}`, headers: { ...headers, host: absolute[1] } };
}

/** Receives the body of a request. */
export interface BodyReceiver {
  received(chunk: Buffer): void;
  /** Called when the body is complete. Not called for a truncated body. */
  ended(): void;
}

/** A streaming response waits for the client once `unsentBytes` reaches this size. */
export const FULL_BYTES: number = 64 * 1_024;

/** The length of a request's body, or `Infinity` if it is chunked or a WebSocket. */
export const bodyBytesOf = ({ headers, isWebSocket }: HttpHead): number =>
  headers['transfer-encoding'] === undefined && isWebSocket !== true
    ? Number(headers['content-length'] ?? 0)
    : Infinity;

/**
 * An HTTP/1.1 request and its response, whichever thread holds the socket. A connection delivers its next
 * request only after the current one has closed. No method calls back synchronously.
 */
export abstract class Http1Request {
  readonly head: HttpHead;
  /** The connection's guard, through which all callbacks run. */
  guard: Guard = unguarded;
  /** Called when some of the `unsentBytes` were flushed. */
  onSent = (): void => undefined;
  #isOver = false;
  /** Null once the callbacks have been called. */
  #onClosed: (() => void)[] | null = [];

  constructor(head: HttpHead) {
    this.head = head;
  }

  /** True once the response is complete or the client has disconnected. Nothing more is received or sent. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Response bytes not yet handed to the network. A small response sent in one call is not counted. */
  abstract get unsentBytes(): number;

  /** Starts receiving the body. Any part that remains when the request is over is read and discarded. */
  abstract receive(receiver: BodyReceiver): void;
  /** Pauses the body; this is allowed before `receive`. A few more chunks can still arrive. */
  abstract pause(): void;
  abstract resume(): void;

  /**
   * Marks the request as long-running: a client that has half-closed, or does so later, counts as
   * disconnected. By default such a client still gets its response, unless its body is truncated.
   */
  abstract takesLong(): void;

  /** Sends a complete response. The caller must not modify `body` afterwards. */
  abstract answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void;
  /** Sends the head of a streaming response, which continues with `write` until `end`. */
  abstract begin(status: number, fields: OutgoingHttpHeaders): void;
  abstract write(bytes: Uint8Array): void;
  abstract end(): void;

  /** Calls back when the response has been flushed or the client disconnects, unless that has already happened. */
  whenClosed(closed: () => void): void {
    this.#onClosed?.push(closed);
  }

  /** Called by the request's creator when the response has been flushed or the client disconnects. Idempotent. */
  closed(): void {
    const waiting = this.#onClosed ?? [];
    this.#onClosed = null;
    this.#isOver = true;
    for (const closed of waiting) this.guard.run(closed);
  }

  /** Marks the response as complete. */
  protected answered(): void {
    this.#isOver = true;
  }
}
