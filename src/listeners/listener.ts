/** A port on which a server serves clients, with any protocol. */
export interface Listener {
  /** The number of open connections. */
  readonly connections: number;
  /** The port number, once the listener has started. */
  readonly port: number;
  /** Resolves once clients can connect. Rejects with INVALID_CONFIG if the port cannot be bound. */
  start(): Promise<void>;
  /**
   * Stops accepting connections and requests, answers the requests already received, and calls back when all
   * connections have closed. This takes bounded time, whatever the clients do.
   */
  stop(done: () => void): void;
}
