import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import { unguarded, type Guard } from '../../base/guard.ts';

/** What a request begins with. */
export interface HttpHead {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
}

/** Is given the body of a request. */
export interface BodyReceiver {
  received(chunk: Buffer): void;
  /** That was all of it. Not told of a body that breaks off. */
  ended(): void;
}

/** With so many `unsentBytes`, an answer that goes on waits for its client. */
export const FULL_BYTES: number = 64 * 1_024;

/** How long the body of a request is; `Infinity`: its end will tell. */
export const bodyBytesOf = ({ headers }: HttpHead): number =>
  headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : Infinity;

/**
 * A request by HTTP/1.1 and the way to answer it, whichever thread holds its socket. A connection has one at a time: the next one
 * comes when this one is closed. No method calls back before it returns.
 */
export abstract class Http1Request {
  readonly head: HttpHead;
  /** Of the connection: all callbacks run through it. */
  guard: Guard = unguarded;
  /** Some of what `unsentBytes` counts has left. */
  onSent = (): void => undefined;
  #isOver = false;
  /** Null: they were told. */
  #onClosed: (() => void)[] | null = [];

  constructor(head: HttpHead) {
    this.head = head;
  }

  /** The answer was given in whole, or the client is gone: nothing more is received or sent. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Of the answer, what the network has not taken. A short answer that is given at once does not count. */
  abstract get unsentBytes(): number;

  /** Has the body come. What is left of it when the request is over is read and dropped. */
  abstract receive(receiver: BodyReceiver): void;
  /** May be called before `receive`, too. A few more pieces of the body may come after this. */
  abstract pause(): void;
  abstract resume(): void;

  /**
   * The answer may take any time: a client who has ended his side of the connection, or does so from now on, counts as gone. Otherwise he
   * is answered first, unless his body has broken off.
   */
  abstract takesLong(): void;

  /** The whole answer. Its body must not change any more. */
  abstract answer(status: number, fields: OutgoingHttpHeaders, body: Uint8Array): void;
  /** Sends the head of an answer that goes on with `write` until `end`, and so takes long. */
  abstract begin(status: number, fields: OutgoingHttpHeaders): void;
  abstract write(bytes: Uint8Array): void;
  abstract end(): void;

  /** Calls back when the answer has left, or the client is gone. Not if that is so already. */
  whenClosed(closed: () => void): void {
    this.#onClosed?.push(closed);
  }

  /** For whoever has made the request: the answer has left, or the client is gone. May be called again. */
  closed(): void {
    const waiting = this.#onClosed ?? [];
    this.#onClosed = null;
    this.#isOver = true;
    for (const closed of waiting) this.guard.run(closed);
  }

  /** The last of the answer was given. */
  protected answered(): void {
    this.#isOver = true;
  }
}
