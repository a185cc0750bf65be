import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Task } from '../../../common/background-tasks.ts';
import type { FailureLog } from '../../../common/failure-log.ts';
import type { ClientStream } from '../client-port.ts';
import type { HttpHead } from '../http1/http1-request.ts';
import type { TlsAcceptor } from '../tls-acceptor.ts';
import {
  decode,
  encode,
  fromClients,
  toClients,
  type Listen,
  type Listening,
  type LogLine,
  type Opened,
} from './records.ts';
import { ThreadPipe, type PipeMemory } from './thread-pipe.ts';
import { ThreadStream } from './thread-stream.ts';

export interface ThreadLinkOptions {
  readonly clock: Clock;
  readonly logger: FailureLog;
  readonly memory: PipeMemory;
  /** Wakes the other thread. */
  readonly wake: () => void;
  /** Null if clients do not use TLS. */
  readonly acceptor: TlsAcceptor | null;
  /** Called when a client connects to the port with this id. */
  readonly accept: (port: number, stream: ClientStream) => void;
}

/** The serving thread's view of one client thread, with its connections and ports. */
export class ThreadLink {
  readonly #options: ThreadLinkOptions;
  readonly #pipe: ThreadPipe;
  readonly #streams = new Map<number, ThreadStream>();
  /** Functions that release the connection slots of handshakes in progress. */
  readonly #handshakes = new Map<number, () => void>();
  readonly #descriptors = new Map<number, readonly number[]>();
  /** Callbacks that wait for a port to open or close. */
  readonly #opening = new Map<number, ((listening: Listening) => void)[]>();
  readonly #closing = new Map<number, () => void>();

  constructor(options: ThreadLinkOptions) {
    this.#options = options;
    this.#pipe = new ThreadPipe({ ...options, receive: (...record) => this.#received(...record) });
  }

  /** Called when the other thread has sent records or freed space. */
  woken(): void {
    this.#pipe.woken();
  }

  /** Resolves with the port number that the thread listens on. Rejects with INVALID_CONFIG if it cannot be bound. */
  async listen(port: number, options: Listen): Promise<number> {
    const waiting = this.#opening.get(port) ?? [];
    if (waiting.length === 0) this.#pipe.send(toClients.listen, port, encode(options));
    const listening = await new Promise<Listening>((resolve) =>
      this.#opening.set(port, [...waiting, resolve]),
    );
    const { error } = listening;
    if (error !== undefined)
      throw new KvraftError('INVALID_CONFIG', error.message, { retryable: error.retryable });
    this.#descriptors.set(port, listening.descriptors);
    return listening.port;
  }

  /** Returns the descriptors of the thread's sockets for a port, or undefined if it does not listen there. */
  descriptorsOf(port: number): readonly number[] | undefined {
    return this.#descriptors.get(port);
  }

  /** Calls back when all connections of the port have ended. */
  close(port: number, closed: () => void): void {
    this.#descriptors.delete(port);
    this.#closing.set(port, closed);
    this.#pipe.send(toClients.closePort, port);
  }

  /** Closes all connections, handshakes and ports of a thread that has exited. */
  lost(): void {
    this.#pipe.close();
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const stream of streams) stream.closed();
    for (const leave of this.#handshakes.values()) leave();
    this.#handshakes.clear();
    const error = { message: 'a client thread exited before it could listen', retryable: true };
    for (const opened of [...this.#opening.values()].flat()) opened({ port: 0, descriptors: [], error });
    this.#opening.clear();
    for (const closed of this.#closing.values()) closed();
    this.#closing.clear();
  }

  #received(kind: number, number: number, payload: Buffer): void {
    switch (kind) {
      case fromClients.data:
        return this.#streams.get(number)?.received(payload);
      case fromClients.request:
        return this.#streams.get(number)?.requested(decode(payload) as HttpHead);
      case fromClients.requestClosed:
        return this.#streams.get(number)?.requestClosed();
      case fromClients.taken:
        return this.#streams.get(number)?.taken(payload.readUInt32LE(0));
      case fromClients.opened:
        return this.#opened(number, decode(payload) as Opened);
      case fromClients.ended:
        return this.#streams.get(number)?.received(null);
      case fromClients.closed:
        return this.#closed(number);
      case fromClients.handshake:
        return this.#beginHandshake(number);
      case fromClients.handshakeDone:
        this.#handshakes.get(number)?.();
        return void this.#handshakes.delete(number);
      case fromClients.listening:
        for (const opened of this.#opening.get(number) ?? []) opened(decode(payload) as Listening);
        return void this.#opening.delete(number);
      case fromClients.portClosed:
        this.#closing.get(number)?.();
        return void this.#closing.delete(number);
      case fromClients.log: {
        const { level, fields, message } = decode(payload) as LogLine;
        const { logger } = this.#options;
        // The thread's own `FailureLog` logs every failure with its task, but is not part of the status.
        return 'task' in fields
          ? logger.failed(fields.task as Task, message, fields)
          : logger[level](fields, message);
      }
    }
  }

  #opened(number: number, { port, peer }: Opened): void {
    const { clock, accept } = this.#options;
    const stream = new ThreadStream({ clock, pipe: this.#pipe, number }, peer);
    this.#streams.set(number, stream);
    accept(port, stream);
  }

  #closed(number: number): void {
    const stream = this.#streams.get(number);
    this.#streams.delete(number);
    stream?.closed();
  }

  #beginHandshake(number: number): void {
    const destroy = (): void => this.#pipe.send(toClients.destroy, number);
    const leave = this.#options.acceptor?.begin({ destroy }) ?? null;
    if (leave === null) destroy();
    else this.#handshakes.set(number, leave);
  }
}
