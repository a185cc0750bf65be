import type { Admission, ConnectedClient } from '../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../listeners/client-connection.ts';

/** A connection to a port that serves two protocols: the first bytes tell which one the client speaks. */
export class FirstByteConnection implements ClientConnection {
  readonly #stream: ConnectionStream;
  readonly #admission: Admission;
  readonly #connect: (first: Buffer) => ClientConnection;
  readonly #tellingBytes: number;
  /** What has come, as long as that is too little. */
  #begun: Buffer | null = null;
  /** Null before enough has come. */
  #connection: ClientConnection | null = null;

  /** `connect` makes the logic of the connection, on the same stream, once `tellingBytes` have come. It then receives them. */
  constructor(
    stream: ConnectionStream,
    admission: Admission,
    connect: (first: Buffer) => ClientConnection,
    tellingBytes = 1,
  ) {
    this.#stream = stream;
    this.#admission = admission;
    this.#connect = connect;
    this.#tellingBytes = tellingBytes;
  }

  get client(): ConnectedClient | null {
    return this.#connection?.client ?? null;
  }

  received(chunk: Buffer): void {
    if (this.#connection !== null) return this.#connection.received(chunk);
    const first = this.#begun === null ? chunk : Buffer.concat([this.#begun, chunk]);
    this.#begun = first.length < this.#tellingBytes ? first : null;
    if (this.#begun !== null) return;
    this.#connection = this.#connect(first);
    this.#connection.received(first);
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
    if (this.#connection !== null) this.#connection.pressureChanged();
    else if (this.#admission.underPressure) this.#stream.pause();
    else this.#stream.resume();
  }

  roomAgain(): void {
    this.#connection?.roomAgain();
  }

  shed(sinceMs: number): void {
    this.#connection?.shed(sinceMs);
  }
}
