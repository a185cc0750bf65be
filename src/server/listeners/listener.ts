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
  /** Closes all connections as `stop` does, and drops new ones until it is called with false. */
  suspend?(isSuspended: boolean): void;
}

/** A listener that loads its modules on start, because most servers do not need them. */
export class LazyListener implements Listener {
  readonly #load: () => Promise<Listener>;
  #listener: Listener | null = null;
  #isSuspended = false;

  constructor(load: () => Promise<Listener>) {
    this.#load = load;
  }

  get connections(): number {
    return this.#listener?.connections ?? 0;
  }

  get port(): number {
    return this.#listener?.port ?? 0;
  }

  async start(): Promise<void> {
    const listener = await this.#load();
    await listener.start();
    this.#listener = listener;
    if (this.#isSuspended) listener.suspend?.(true);
  }

  suspend(isSuspended: boolean): void {
    this.#isSuspended = isSuspended;
    this.#listener?.suspend?.(isSuspended);
  }

  stop(done: () => void): void {
    if (this.#listener === null) done();
    else this.#listener.stop(done);
  }
}
