import type { Admission, ConnectedClient } from '../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../listeners/client-connection.ts';
import type { Http1Request } from '../listeners/http1/http1-request.ts';

/** A connection to a port that serves two protocols. The first bytes identify the client's protocol. */
export class FirstByteConnection implements ClientConnection {
  readonly #stream: ConnectionStream;
  readonly #admission: Admission;
  readonly #connect: (first: Buffer) => ClientConnection;
  readonly #connectHttp1: (() => ClientConnection) | undefined;
  /** Null until the first bytes arrive. */
  #connection: ClientConnection | null = null;
  #isPaused = false;

  /**
   * `connect` creates the protocol's connection on the same stream when the first bytes arrive.
   * `connectHttp1` is used instead if the stream delivers a parsed HTTP/1 request.
   */
  constructor(
    stream: ConnectionStream,
    admission: Admission,
    connect: (first: Buffer) => ClientConnection,
    connectHttp1?: () => ClientConnection,
  ) {
    this.#stream = stream;
    this.#admission = admission;
    this.#connect = connect;
    this.#connectHttp1 = connectHttp1;
  }

  get client(): ConnectedClient | null {
    return this.#connection?.client ?? null;
  }

  received(chunk: Buffer): void {
    this.#connection ??= this.#connect(chunk);
    this.#connection.received(chunk);
  }

  requested(request: Http1Request): void {
    this.#connection ??= this.#connectHttp1?.() ?? null;
    this.#connection?.requested?.(request);
  }

  ended(): void {
    if (this.#connection === null) this.#stream.end();
    else this.#connection.ended();
  }

  drained(): void {
    this.#connection?.drained();
  }

  closed(): void {
    this.#connection?.closed();
  }

  stop(): void {
    if (this.#connection === null) this.#stream.end();
    else this.#connection.stop();
  }

  pressureChanged(): void {
    if (this.#connection !== null) return this.#connection.pressureChanged();
    if (this.#isPaused !== this.#admission.intake.admits(0)) return;
    this.#isPaused = !this.#isPaused;
    if (this.#isPaused) this.#stream.pause();
    else this.#stream.resume();
  }

  onCapacity(): void {
    this.#connection?.onCapacity();
  }

  shed(sinceMs: number): boolean {
    return this.#connection?.shed(sinceMs) ?? false;
  }
}
