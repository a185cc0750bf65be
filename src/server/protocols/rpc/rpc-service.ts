import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { RpcConnection, type RpcConnectionSetup } from './rpc-connection.ts';
import type { RpcServiceOptions } from './rpc-call.ts';

/** A connection that counts toward the limit until it is released. */
export interface AcceptedConnection {
  readonly connection: ClientConnection;
  /** Must be called when the connection has closed. */
  release(): void;
}

/** The RPC protocol of one server, independent of the transport. */
export class RpcService {
  readonly #setup: RpcConnectionSetup;
  /** The connections whose clients are notified when the server list or the size limits change. */
  readonly #followers = new Set<RpcConnection>();

  constructor(options: RpcServiceOptions) {
    this.#setup = { ...options, followers: this.#followers };
  }

  /** Notifies connected clients that servers were added, removed or moved, or that the size limits have changed. */
  sendNotices(): void {
    for (const connection of this.#followers) connection.sendNotice();
  }

  /** Serves a connection that does not come from a listener. Returns null if the connection limit is reached. */
  accept(stream: ConnectionStream): AcceptedConnection | null {
    const { admission } = this.#setup;
    const connection = this.connect(stream);
    if (!admission.join(connection)) return null;
    return { connection, release: () => admission.leave(connection) };
  }

  /** Creates a connection. Its owner registers it with `Admission` and delivers the stream's events. */
  connect(stream: ConnectionStream): RpcConnection {
    return new RpcConnection(this.#setup, stream);
  }
}
