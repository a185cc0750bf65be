import type { Clock } from '../../../base/clock.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Handshakes } from '../../../common/tls/handshakes.ts';
import type { Tls } from '../../../common/tls/tls.ts';
import type { ClientStream, StreamHandler } from '../client-port.ts';
import { errorBody } from '../http1/error-body.ts';
import { bodyBytesOf, type Http1Request } from '../http1/http1-request.ts';
import { SocketPort } from '../socket-port.ts';
import { PAYLOAD_BYTES_MAX } from './byte-ring.ts';
import { PortCopies } from './port-copies.ts';
import {
  CONSUMED_BYTES,
  decode,
  encode,
  fromClients,
  toClients,
  decodeAnswer,
  SHORT_BODY_BYTES_MAX,
  REPORTED_BYTES_MIN,
  UNCONSUMED_BYTES_MAX,
  type Listen,
  type Listening,
  type LogLine,
} from './records.ts';
import type { SocketSlots } from './socket-slots.ts';
import { ThreadPipe, type PipeMemory } from './thread-pipe.ts';

/** The dependencies of a client thread. */
export interface ClientSocketsOptions {
  readonly clock: Clock;
  readonly memory: PipeMemory;
  readonly slots: SocketSlots;
  /** Wakes the serving thread. */
  readonly wake: () => void;
  /** Null if clients do not use TLS. */
  readonly tls: Tls | null;
  readonly wantsCertificate: boolean;
}

type NumberedPort = readonly [number: number, options: Listen];

/** All clients are paused while more than this many bytes wait for the serving thread. */
const HELD_BYTES_MAX = 4 * 1_024 * 1_024;

/**
 * The sockets of a client thread, which handles the network, TLS and HTTP/1.1 but knows nothing about keys.
 * The serving thread receives the clients' input and controls their connections.
 */
export class ClientSockets {
  readonly #options: ClientSocketsOptions;
  readonly #pipe: ThreadPipe;
  readonly #ports = new Map<number, SocketPort>();
  readonly #toOpen: NumberedPort[] = [];
  readonly #connections = new Map<number, ClientSocket>();
  /** Functions that abort the handshakes in progress, by number. */
  readonly #handshakes = new Map<number, () => void>();
  #portWork = Promise.resolve();
  #lastNumber = 0;
  /** True if all clients are paused because the serving thread is behind. */
  #isHeld = false;

  constructor(options: ClientSocketsOptions) {
    this.#options = options;
    this.#pipe = new ThreadPipe({ ...options, receive: (...record) => this.#received(...record) });
    this.#pipe.onDrained = () => this.#hold(false);
  }

  /** Called when the serving thread has sent records or freed space. */
  woken(): void {
    this.#pipe.woken();
  }

  #received(kind: number, number: number, payload: Buffer): void {
    if (kind === toClients.listen) return this.#listenSoon(number, decode(payload) as Listen);
    if (kind === toClients.closePort) return this.#inOrder(() => this.#close(number));
    const socket = this.#connections.get(number);
    if (socket !== undefined) socket.handleRecord(kind, payload);
    else if (kind === toClients.destroy) this.#handshakes.get(number)?.();
  }

  /** Batches the ports that are requested together, so that one helper process copies all their sockets. */
  #listenSoon(number: number, options: Listen): void {
    if (this.#toOpen.push([number, options]) > 1) return;
    this.#inOrder(() => this.#listenAt(this.#toOpen.splice(0)));
  }

  /** Serializes port operations, so that a port is not closed before it is open. */
  #inOrder(work: () => Promise<void> | void): void {
    this.#portWork = this.#portWork.then(work);
  }

  async #listenAt(ports: readonly NumberedPort[]): Promise<void> {
    const copies = new PortCopies(ports.flatMap(([, { descriptors = [] }]) => descriptors));
    for (const [number, options] of ports) await this.#listen(number, options, copies);
    copies.close();
  }

  async #listen(number: number, options: Listen, copies: PortCopies): Promise<void> {
    const { clock, tls } = this.#options;
    const handshakes = this.#handshakesWith();
    const port = new SocketPort({
      ...options,
      ...{ clock, logger: this.#logger },
      copies: options.descriptors?.map((descriptor) => () => copies.copy(descriptor, options.port)),
      tls: tls && { createServer: (options, onSocket) => tls.createServer(options, handshakes, onSocket) },
    });
    this.#ports.set(number, port);
    const report = (listening: Listening): void =>
      this.#pipe.send(fromClients.listening, number, encode(listening));
    try {
      await port.open((stream) => this.#accept(number, stream));
      report({ port: port.port, descriptors: port.descriptors });
    } catch (error) {
      this.#ports.delete(number);
      const retryable = error instanceof KvraftError && error.retryable;
      report({ port: 0, descriptors: [], error: { message: messageOf(error), retryable } });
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
    const { slots } = this.#options;
    if (!slots.take()) {
      stream.destroy();
      return false;
    }
    const number = this.#nextNumber();
    const socket = new ClientSocket(number, stream, this.#pipe, this.#holdIfFull);
    this.#connections.set(number, socket);
    this.#pipe.send(fromClients.opened, number, encode({ port, peer: stream.peer }));
    stream.serve(socket, () => {
      this.#connections.delete(number);
      slots.leave();
      this.#pipe.send(fromClients.closed, number);
    });
    if (this.#isHeld) socket.hold(true);
    return true;
  }

  readonly #holdIfFull = (): void => {
    if (this.#pipe.waitingBytes > HELD_BYTES_MAX) this.#hold(true);
  };

  #hold(isHeld: boolean): void {
    if (isHeld === this.#isHeld) return;
    this.#isHeld = isHeld;
    for (const socket of this.#connections.values()) socket.hold(isHeld);
  }

  /** Handshakes in progress count as connections, so the serving thread decides whether to admit them. */
  #handshakesWith(): Handshakes {
    const { clock, slots, wantsCertificate } = this.#options;
    return {
      ...{ clock, wantsCertificate, logger: this.#logger },
      begin: (socket) => {
        if (!slots.take()) return null;
        const number = this.#nextNumber();
        this.#handshakes.set(number, () => socket.destroy());
        this.#pipe.send(fromClients.handshake, number);
        return () => {
          this.#handshakes.delete(number);
          slots.leave();
          this.#pipe.send(fromClients.handshakeDone, number);
        };
      },
    };
  }

  /** Returns an unused connection number. The numbers wrap around. */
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

/** One connection in a client thread. It converts the client's input to records, and records to output. */
class ClientSocket implements StreamHandler {
  readonly #number: number;
  readonly #stream: ClientStream;
  readonly #pipe: ThreadPipe;
  /** Called after input was forwarded to the serving thread. */
  readonly #onPassed: () => void;
  /** The latest request of an HTTP/1.1 client. Data records belong to this request. */
  #request: Http1Request | null = null;
  /** Response body chunks that arrive before the response head. Null once the head has arrived. */
  #body: Buffer[] | null = null;
  /** Written bytes that have not been reported to the serving thread as flushed. */
  #unreportedBytes = 0;
  #unconsumedBytes = 0;
  /** True if the serving thread has paused input. */
  #isPaused = false;
  #isHeld = false;
  /** True once the connection is closing, so input is ignored. */
  #isEnding = false;

  constructor(number: number, stream: ClientStream, pipe: ThreadPipe, onPassed: () => void) {
    this.#number = number;
    this.#stream = stream;
    this.#pipe = pipe;
    this.#onPassed = onPassed;
  }

  /** Pauses or resumes input on this thread's own behalf, independently of the serving thread. */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#regulate();
  }

  // Events from the client.

  received(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#pipe.send(fromClients.data, this.#number, chunk);
    if (this.#request === null && (this.#unconsumedBytes += chunk.length) >= UNCONSUMED_BYTES_MAX)
      this.#regulate();
    this.#onPassed();
  }

  ended(): void {
    this.#pipe.send(fromClients.ended, this.#number);
  }

  drained(): void {
    const taken = this.#unreportedBytes - (this.#request ?? this.#stream).unsentBytes;
    if (taken < (this.#request === null ? REPORTED_BYTES_MIN : 1)) return;
    this.#unreportedBytes -= taken;
    const payload = Buffer.allocUnsafe(4);
    payload.writeUInt32LE(taken);
    this.#pipe.send(fromClients.taken, this.#number, payload);
  }

  requested(request: Http1Request): void {
    const head = encode(request.head);
    if (head.length > PAYLOAD_BYTES_MAX) return refuseHead(request);
    this.#request = request;
    this.#body = [];
    this.#unreportedBytes = 0;
    this.#isPaused = false;
    this.#pipe.send(fromClients.request, this.#number, head);
    request.onSent = () => this.drained();
    request.whenClosed(() => this.#pipe.send(fromClients.requestClosed, this.#number));
    if (this.#isHeld) request.pause();
    const bodyBytes = bodyBytesOf(request.head);
    if (bodyBytes > 0 && bodyBytes <= SHORT_BODY_BYTES_MAX) request.receive(this);
  }

  // Records from the serving thread.

  handleRecord(kind: number, payload: Buffer): void {
    switch (kind) {
      case toClients.data:
        this.#unreportedBytes += payload.length;
        if (this.#body !== null) return void this.#body.push(payload);
        (this.#request ?? this.#stream).write(payload);
        return this.drained();
      case toClients.answer:
      case toClients.begin: {
        const { status, fields, body } = decodeAnswer(payload);
        const chunks = this.#body ?? [];
        this.#body = null;
        if (kind === toClients.begin) return this.#request?.begin(status, fields);
        return this.#request?.answer(status, fields, chunks.length === 0 ? body : Buffer.concat(chunks));
      }
      case toClients.finish:
        return this.#request?.end();
      case toClients.takesLong:
        return this.#request?.takesLong();
      case toClients.receive:
        return this.#request?.receive(this);
      case toClients.pause:
      case toClients.resume:
        this.#isPaused = kind === toClients.pause;
        return this.#regulate();
      case toClients.consumed:
        this.#unconsumedBytes -= CONSUMED_BYTES;
        return this.#regulate();
      case toClients.end:
        this.#isEnding = true;
        return this.#stream.end();
      case toClients.destroy:
        return this.#stream.destroy();
    }
  }

  #regulate(): void {
    if (this.#isEnding) return;
    const input = this.#request ?? this.#stream;
    if (this.#isPaused || this.#isHeld || this.#unconsumedBytes >= UNCONSUMED_BYTES_MAX) input.pause();
    else input.resume();
  }
}

/** Responds with 431. Node.js rejects much smaller headers itself, unless it runs with `--max-http-header-size`. */
function refuseHead(request: Http1Request): void {
  const body = errorBody(
    new KvraftError('TOO_LARGE', `the request headers exceed the limit of ${PAYLOAD_BYTES_MAX} bytes`),
  );
  request.answer(431, { 'Content-Type': 'application/json', 'Content-Length': body.length }, body);
}
