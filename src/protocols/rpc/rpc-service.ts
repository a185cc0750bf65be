import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { RpcConnection, type RpcConnectionSetup } from './rpc-connection.ts';
import type { RpcServiceOptions } from './rpc-call.ts';

/** A connection that counts until it is released. */
export interface AcceptedConnection {
  readonly connection: ClientConnection;
  /** The connection was closed. */
  release(): void;
}

/** The RPC protocol of one server, whatever its connections come through. */
export class RpcService {
  readonly #setup: RpcConnectionSetup;
  /** Those whose clients want to know where the servers are. */
  readonly #followers = new Set<RpcConnection>();

  constructor(options: RpcServiceOptions) {
    this.#setup = { ...options, followers: this.#followers };
  }

  /** Servers have come, gone or moved: clients are told that are connected. */
  serversChanged(): void {
    for (const connection of this.#followers) connection.tellServers();
  }

  /** Serves a connection that comes through no listener; null when there is no room for it. */
  accept(stream: ConnectionStream): AcceptedConnection | null {
    const { admission } = this.#setup;
    const connection = this.connect(stream);
    if (!admission.join(connection)) return null;
    return { connection, release: () => admission.leave(connection) };
  }

  /** The logic of a connection. Its owner joins it to the admission, and tells it what happens on the stream. */
  connect(stream: ConnectionStream): RpcConnection {
    return new RpcConnection(this.#setup, stream);
  }
}
