import { RingQueue } from '../../base/ring-queue.ts';
import type { ConnectionStream } from '../../server/listeners/client-connection.ts';
import type { Peer } from '../../server/service/access/peer.ts';
import type { AcceptedConnection } from '../../server/protocols/rpc/rpc-service.ts';
import type { SimProcess } from './process.ts';

/** A server, as seen by a client's connection. */
export interface PipeServer {
  readonly id: number;
  /** The server's process, or null while it is down and refuses connections. */
  readonly process: SimProcess | null;
  /** Accepts an incoming connection. Returns null if the server is not accepting any. */
  accept(stream: ConnectionStream): AcceptedConnection | null;
  /** Calls back once when the process exits. Returns a function that cancels the callback. */
  onEnd(callback: () => void): () => void;
}

/** The server-to-client direction of a connection. */
export interface LinkToClient {
  /** Sends bytes and calls `left` when they have arrived. */
  send(chunk: Buffer, left: () => void): void;
  /** Closes the connection after everything sent so far. */
  finish(): void;
  /** Resets the connection, because the server dropped it or exited. */
  break(): void;
}

/** The end of a client's connection in the process of a simulated server. */
export class PipeServerEnd implements ConnectionStream {
  readonly #server: PipeServer;
  readonly #process: SimProcess;
  readonly #link: LinkToClient;
  /** Data that arrived while reading was paused. */
  readonly #unread = new RingQueue<Buffer>();
  #accepted: AcceptedConnection | null = null;
  #isPaused = false;
  #isOver = false;
  #forgetEnd = (): void => undefined;
  readonly peer: Peer;
  unsentBytes = 0;

  constructor(server: PipeServer, process: SimProcess, link: LinkToClient, peer: Peer) {
    this.peer = peer;
    this.#server = server;
    this.#process = process;
    this.#link = link;
  }

  /** Offers the connection to the server, and resets it if the server declines. Runs in the server's process. */
  open(): boolean {
    this.#accepted = this.#server.accept(this);
    if (this.#accepted === null) this.#link.break();
    else this.#forgetEnd = this.#server.onEnd(() => this.#break());
    return this.#accepted !== null;
  }

  receive(chunk: Buffer): void {
    this.#unread.push(chunk);
    this.#read();
  }

  /** Releases the connection after either side has closed it. */
  close(): void {
    const accepted = this.#accepted;
    this.#accepted = null;
    this.#isOver = true;
    this.#unread.clear();
    this.#forgetEnd();
    accepted?.connection.closed();
    accepted?.release();
  }

  // The ConnectionStream interface.

  write(bytes: Uint8Array): void {
    if (this.#isOver) return;
    const chunk = Buffer.from(bytes);
    this.unsentBytes += chunk.length;
    this.#link.send(chunk, () => {
      this.unsentBytes -= chunk.length;
      this.#process.after(0, () => this.#accepted?.connection.drained());
    });
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#process.after(0, () => this.#read());
  }

  end(): void {
    if (this.#isOver) return;
    this.#link.finish();
    this.#isOver = true;
    this.#process.after(0, () => this.close());
  }

  destroy(): void {
    if (this.#isOver) return;
    this.#break();
    this.#process.after(0, () => this.close());
  }

  #read(): void {
    while (!this.#isPaused && this.#accepted !== null) {
      const chunk = this.#unread.shift();
      if (chunk === undefined) return;
      this.#accepted.connection.received(chunk);
    }
  }

  #break(): void {
    if (!this.#isOver) this.#link.break();
    this.#isOver = true;
  }
}
