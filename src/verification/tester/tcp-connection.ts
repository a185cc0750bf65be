import { connect, type Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../common/errors.ts';
import { hostOptions } from '../../common/host-options.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { TextDialect } from '../../server/protocols/text/wire/text-dialects.ts';
import { ReplyReader, type Reply } from './reply.ts';

/** A reply, a timeout (`silence`), or a closed connection. */
export type ReplyOrLoss = Reply | { readonly kind: 'silence' } | { readonly kind: 'closed' };

export interface Address {
  readonly host: string;
  readonly port: number;
  /** The TLS settings for this address. Without them the connection is plain TCP. */
  readonly tls?: Tls | null;
}

/** The connection to an address could not be established. */
export class Unreachable extends Error {
  override readonly name = 'Unreachable';
}

/** One TCP connection to a server: bytes out, replies in. */
export class Connection {
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #reader: ReplyReader;
  readonly #replies: Reply[] = [];
  readonly #timeoutMs: number;
  #closed = false;
  #wake = (): void => undefined;

  private constructor(socket: Socket, clock: Clock, dialect: TextDialect, timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
    this.#socket = socket;
    this.#clock = clock;
    this.#reader = new ReplyReader(dialect);
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => {
      this.#replies.push(...this.#reader.push(chunk));
      this.#wake();
    });
    const ended = (): void => {
      this.#closed = true;
      this.#wake();
    };
    socket.on('end', ended);
    socket.on('error', ended);
    socket.on('close', ended);
  }

  /** Connects to a server. Rejects with `Unreachable` on failure. */
  static open(
    { host, port, tls = null }: Address,
    clock: Clock,
    dialect: TextDialect,
    timeoutMs: number,
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const options = { host, port, allowHalfOpen: true, ...hostOptions };
      const socket = tls === null ? connect(options) : tls.connect(options);
      const fail = (why: string): void => {
        socket.destroy();
        reject(new Unreachable(`cannot connect to ${host}:${port}: ${why}`));
      };
      const patience = clock.setTimer(timeoutMs, () => fail(`timed out after ${timeoutMs} ms`));
      socket.once('error', (error) => {
        patience.cancel();
        fail(messageOf(error));
      });
      socket.once(tls === null ? 'connect' : 'secureConnect', () => {
        patience.cancel();
        socket.removeAllListeners('error');
        resolve(new Connection(socket, clock, dialect, timeoutMs));
      });
    });
  }

  /** True if the server has closed the connection and all its replies have been consumed. */
  get isOver(): boolean {
    return this.#closed && this.#replies.length === 0;
  }

  /** The bytes received after the last complete reply. */
  get rest(): Buffer {
    return this.#reader.rest;
  }

  /** Resolves once the bytes have been written to the socket or the connection has closed. */
  send(bytes: Buffer | string): Promise<void> {
    return new Promise((resolve) => {
      if (this.#socket.destroyed || !this.#socket.writable) return resolve();
      this.#socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes, () => resolve());
    });
  }

  /** Half-closes the connection. Replies can still arrive. */
  end(): void {
    this.#socket.end();
  }

  /** Returns the next reply, or `silence` if none arrives within `timeoutMs`, which defaults to that of `open`. */
  answer(timeoutMs = this.#timeoutMs): Promise<ReplyOrLoss> {
    const reply = this.#replies.shift();
    if (reply !== undefined) return Promise.resolve(reply);
    if (this.#closed) return Promise.resolve({ kind: 'closed' });
    return new Promise((resolve) => {
      const settle = (answer: ReplyOrLoss): void => {
        this.#wake = () => undefined;
        patience.cancel();
        resolve(answer);
      };
      const patience = this.#clock.setTimer(timeoutMs, () => settle({ kind: 'silence' }));
      this.#wake = () => {
        const next = this.#replies.shift();
        if (next !== undefined) settle(next);
        else if (this.#closed) settle({ kind: 'closed' });
      };
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Aborts the connection so that the server sees a reset. */
  reset(): void {
    // Only Node's plain sockets can be reset.
    if ('encrypted' in this.#socket) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }
}
