import type { ClientConnection, ConnectionStream } from '#dist/server/listeners/client-connection.js';

/** A simulated client that sends a new request for every reply. `later` delays it. */
export class GuardClient implements ConnectionStream {
  readonly unsentBytes = 0;
  readonly #depth: number;
  readonly #request: (number: number) => Buffer;
  readonly #repliesIn: (bytes: Uint8Array) => number;
  readonly #later: (callback: () => void) => unknown;
  #connection: ClientConnection | null = null;
  #sent = 0;
  #due = 0;
  replies = 0;
  /** The number of socket writes from the server to this client. */
  writes = 0;
  /** Called when a request arrives at the server, and when a reply leaves it. */
  onRequest: () => void = () => undefined;
  onReply: () => void = () => undefined;

  constructor(
    depth: number,
    request: (number: number) => Buffer,
    repliesIn: (bytes: Uint8Array) => number,
    later: (callback: () => void) => unknown,
  ) {
    this.#depth = depth;
    this.#request = request;
    this.#repliesIn = repliesIn;
    this.#later = later;
  }

  start(connection: ClientConnection): void {
    this.#connection = connection;
    this.#send(this.#depth);
  }

  write(bytes: Uint8Array): void {
    this.writes++;
    this.onReply();
    const replies = this.#repliesIn(bytes);
    this.replies += replies;
    this.#send(replies);
  }

  #send(requests: number): void {
    if (this.#due === 0) {
      this.#later(() => {
        const chunk = Buffer.concat(Array.from({ length: this.#due }, () => this.#request(this.#sent++)));
        this.#due = 0;
        this.onRequest();
        this.#connection?.received(chunk);
      });
    }
    this.#due += requests;
  }

  // The server should never call these for a client that reads every reply and stays within the limits.

  pause(): void {
    throw new Error('the server paused reading');
  }

  resume(): void {
    throw new Error('the server resumed reading without a pause');
  }

  end(): void {
    throw new Error('the server ended the connection');
  }

  destroy(): void {
    throw new Error('the server dropped the connection');
  }
}
