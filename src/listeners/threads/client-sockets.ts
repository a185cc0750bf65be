import type { Clock } from '../../base/clock.ts';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Handshakes } from '../../tls/handshakes.ts';
import type { Tls } from '../../tls/tls.ts';
import type { ClientStream, StreamHandler } from '../client-port.ts';
import { SocketPort } from '../socket-port.ts';
import {
  decode,
  encode,
  fromClients,
  toClients,
  TOLD_BYTES_MIN,
  type Listen,
  type Listening,
  type LogLine,
} from './records.ts';
import type { SocketPlaces } from './socket-places.ts';
import { ThreadPipe, type PipeMemory } from './thread-pipe.ts';

/** What a thread for clients works with. */
export interface ClientSocketsOptions {
  readonly clock: Clock;
  readonly memory: PipeMemory;
  readonly places: SocketPlaces;
  /** Wakes the serving thread. */
  readonly wake: () => void;
  /** Null: clients do not speak TLS. */
  readonly tls: Tls | null;
  readonly wantsCertificate: boolean;
}

/** Past so much that the serving thread has not taken, no client is read. */
const HELD_BYTES_MAX = 4 * 1_024 * 1_024;

/**
 * The sockets of a thread for clients: it deals with the network and with TLS, and knows nothing of protocols. The serving thread gets what
 * clients send, and says what becomes of them.
 */
export class ClientSockets {
  readonly #options: ClientSocketsOptions;
  readonly #pipe: ThreadPipe;
  readonly #ports = new Map<number, SocketPort>();
  readonly #connections = new Map<number, ClientSocket>();
  /** What ends them. */
  readonly #handshakes = new Map<number, () => void>();
  #lastNumber = 0;
  /** No client is read: the serving thread has enough to do. */
  #isHeld = false;

  constructor(options: ClientSocketsOptions) {
    this.#options = options;
    this.#pipe = new ThreadPipe({ ...options, receive: (...record) => this.#received(...record) });
    this.#pipe.onRoom = () => this.#hold(false);
  }

  /** The serving thread has something to say. */
  woken(): void {
    this.#pipe.woken();
  }

  #received(kind: number, number: number, payload: Buffer): void {
    const socket = this.#connections.get(number);
    switch (kind) {
      case toClients.data:
        return socket?.write(payload);
      case toClients.pause:
        return socket?.pause(true);
      case toClients.resume:
        return socket?.pause(false);
      case toClients.end:
        return socket?.end();
      case toClients.destroy:
        return socket === undefined ? this.#handshakes.get(number)?.() : socket.stream.destroy();
      case toClients.listen:
        return void this.#listen(number, decode(payload) as Listen);
      case toClients.closePort:
        return this.#close(number);
    }
  }

  async #listen(number: number, options: Listen): Promise<void> {
    const { clock, tls } = this.#options;
    const handshakes = this.#handshakesWith();
    const port = new SocketPort({
      ...options,
      ...{ clock, logger: this.#logger },
      tls: tls && { createServer: (options) => tls.createServer(options, handshakes) },
    });
    this.#ports.set(number, port);
    const tell = (listening: Listening): void =>
      this.#pipe.send(fromClients.listening, number, encode(listening));
    try {
      await port.open((stream) => this.#accept(number, stream));
      tell({ port: port.port });
    } catch (error) {
      this.#ports.delete(number);
      const retryable = error instanceof KvraftError && error.retryable;
      tell({ port: 0, error: { message: messageOf(error), retryable } });
    }
  }

  #close(number: number): void {
    const closed = (): void => this.#pipe.send(fromClients.portClosed, number);
    const port = this.#ports.get(number);
    this.#ports.delete(number);
    if (port === undefined) closed();
    else port.close(closed);
  }

  #accept(port: number, stream: ClientStream): boolean {
    const { places } = this.#options;
    if (!places.take()) {
      stream.destroy();
      return false;
    }
    const number = this.#nextNumber();
    const socket = new ClientSocket(number, stream, this.#pipe);
    this.#connections.set(number, socket);
    this.#pipe.send(fromClients.opened, number, encode({ port, peer: stream.peer }));
    const handler: StreamHandler = {
      received: (chunk) => {
        socket.received(chunk);
        if (this.#pipe.waitingBytes > HELD_BYTES_MAX) this.#hold(true);
      },
      ended: () => this.#pipe.send(fromClients.ended, number),
      drained: () => socket.tellTaken(),
    };
    stream.serve(handler, () => {
      this.#connections.delete(number);
      places.leave();
      this.#pipe.send(fromClients.closed, number);
    });
    if (this.#isHeld) socket.hold(true);
    return true;
  }

  #hold(isHeld: boolean): void {
    if (isHeld === this.#isHeld) return;
    this.#isHeld = isHeld;
    for (const socket of this.#connections.values()) socket.hold(isHeld);
  }

  /** Those that are under way count as clients: the serving thread decides whether there is room. */
  #handshakesWith(): Handshakes {
    const { clock, places, wantsCertificate } = this.#options;
    return {
      ...{ clock, wantsCertificate, logger: this.#logger },
      begin: (socket) => {
        if (!places.take()) return null;
        const number = this.#nextNumber();
        this.#handshakes.set(number, () => socket.destroy());
        this.#pipe.send(fromClients.handshake, number);
        return () => {
          this.#handshakes.delete(number);
          places.leave();
          this.#pipe.send(fromClients.shaken, number);
        };
      },
    };
  }

  /** None that is in use: they run over. */
  #nextNumber(): number {
    do this.#lastNumber = (this.#lastNumber + 1) | 0;
    while (this.#connections.has(this.#lastNumber) || this.#handshakes.has(this.#lastNumber));
    return this.#lastNumber;
  }

  readonly #log =
    (level: LogLine['level']) =>
    (fields: object, message: string): void =>
      this.#pipe.send(fromClients.log, 0, encode({ level, fields, message }));

  readonly #logger: Logger = {
    debug: this.#log('debug'),
    info: this.#log('info'),
    warn: this.#log('warn'),
    error: this.#log('error'),
  };
}

/** One client, as his thread sees him. */
class ClientSocket {
  readonly stream: ClientStream;
  readonly #number: number;
  readonly #pipe: ThreadPipe;
  /** Of what was written, what the serving thread does not know to be taken. */
  #untoldBytes = 0;
  /** The serving thread wants nothing more for now. */
  #isPaused = false;
  #isHeld = false;
  /** Nothing that the client says matters any more. */
  #isEnding = false;

  constructor(number: number, stream: ClientStream, pipe: ThreadPipe) {
    this.#number = number;
    this.stream = stream;
    this.#pipe = pipe;
  }

  received(chunk: Buffer): void {
    if (!this.#isEnding) this.#pipe.send(fromClients.data, this.#number, chunk);
  }

  write(bytes: Buffer): void {
    this.#untoldBytes += bytes.length;
    this.stream.write(bytes);
    this.tellTaken();
  }

  tellTaken(): void {
    const taken = this.#untoldBytes - this.stream.unsentBytes;
    if (taken < TOLD_BYTES_MIN) return;
    this.#untoldBytes -= taken;
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32LE(taken);
    this.#pipe.send(fromClients.taken, this.#number, payload);
  }

  pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#regulate();
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#regulate();
  }

  end(): void {
    this.#isEnding = true;
    this.stream.end();
  }

  #regulate(): void {
    if (this.#isEnding) return;
    if (this.#isPaused || this.#isHeld) this.stream.pause();
    else this.stream.resume();
  }
}
