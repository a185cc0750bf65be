import type { PipeServer } from './pipe-server-end.ts';
import type { ClientStream, StreamHandler } from '../../client/dial.ts';
import type { SimNetwork } from './network.ts';
import { PipeLine } from './pipe-line.ts';
import { PipeServerEnd } from './pipe-server-end.ts';
import type { SimProcess } from './process.ts';
import type { Scheduling } from './scheduler.ts';

/** The machine and process that a client runs in. */
export interface PipeClient {
  /** The client's ID in network partitions. It differs from all server IDs. */
  readonly id: number;
  readonly process: SimProcess;
  /** The name in the client's certificate, if it presents one. */
  readonly certificate?: string;
}

const refused = (): Error => Object.assign(new Error('connection refused'), { code: 'ECONNREFUSED' });
const reset = (): Error => Object.assign(new Error('connection reset'), { code: 'ECONNRESET' });

/** The client's end of a connection to a simulated server. */
export class ClientPipe implements ClientStream {
  readonly #client: PipeClient;
  readonly #server: PipeServer;
  readonly #handler: StreamHandler;
  readonly #toServer: PipeLine;
  readonly #toClient: PipeLine;
  #isClosed = false;
  /** The server process that received the connection, and the server's end once it has accepted. */
  #acceptor: SimProcess | null = null;
  #serverEnd: PipeServerEnd | null = null;

  /** Starts connecting. */
  constructor(
    network: SimNetwork,
    scheduler: Scheduling,
    client: PipeClient,
    server: PipeServer,
    handler: StreamHandler,
  ) {
    this.#client = client;
    this.#server = server;
    this.#handler = handler;
    this.#toServer = new PipeLine(network, scheduler, client.id, server.id);
    this.#toClient = new PipeLine(network, scheduler, server.id, client.id);
    this.#toServer.enter(() => this.#arrive());
  }

  write(bytes: Uint8Array): void {
    const chunk = Buffer.from(bytes);
    this.#toServer.enter(() => this.#acceptor?.after(0, () => this.#serverEnd?.receive(chunk)));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#toServer.enter(() => this.#acceptor?.after(0, () => this.#serverEnd?.close()));
    this.#client.process.after(0, () => this.#end(null));
  }

  /** Called when the connection request reaches the server. */
  #arrive(): void {
    const { process } = this.#server;
    if (process === null) return this.#notifyClient(() => this.#end(refused()));
    this.#acceptor = process;
    process.after(0, () => {
      const { id, certificate = null } = this.#client;
      const link = {
        send: (chunk: Buffer, left: () => void) => {
          this.#notifyClient(() => {
            left();
            if (!this.#isClosed) this.#handler.received(chunk);
          });
        },
        finish: () => this.#notifyClient(() => this.#end(null)),
        break: () => this.#notifyClient(() => this.#end(reset())),
      };
      const end = new PipeServerEnd(this.#server, process, link, { address: String(id), certificate });
      if (!end.open()) return;
      this.#serverEnd = end;
      this.#notifyClient(() => {
        if (!this.#isClosed) this.#handler.opened();
      });
    });
  }

  #notifyClient(callback: () => void): void {
    this.#toClient.enter(() => this.#client.process.after(0, callback));
  }

  #end(error: Error | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#handler.closed(error);
  }
}
