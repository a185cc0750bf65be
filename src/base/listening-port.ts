import { createServer, type AddressInfo, type Server, type ServerOpts } from 'node:net';
import { handleOf } from './direct-socket.ts';

export interface PortOptions {
  /** 0 selects any free port. */
  readonly port: number;
  /** The local address or host name to listen on, or null for all interfaces. */
  readonly host: string | null;
  /** Keeps the host `::` from taking the IPv4 addresses too. */
  readonly ipv6Only?: boolean;
  /** A Unix socket to listen on, instead of the host and the port. */
  readonly path?: string;
  /** Connections that the kernel holds until they are accepted; Node's default when left out. */
  readonly backlog?: number;
  /**
   * Sets `SO_REUSEPORT`, so that the kernel distributes connections among several listeners. Not all operating
   * systems support it.
   */
  readonly reusesPort?: boolean;
}

type Done = (error: NodeJS.ErrnoException | null) => void;

/** The errors for listening on an IPv6 address on a machine without IPv6. */
const absent: ReadonlySet<string | undefined> = new Set(['EADDRNOTAVAIL', 'EAFNOSUPPORT']);

function listen(server: Server, options: PortOptions, done: Done, copy?: Server): void {
  const { port, host, ipv6Only, path, backlog, reusesPort } = options;
  const listens = (): void => {
    server.off('error', done);
    done(null);
  };
  server.once('error', done);
  if (copy !== undefined) return void server.listen(copy, backlog, listens);
  if (path !== undefined) return void server.listen({ path, backlog }, listens);
  const address = {
    port,
    ipv6Only,
    ...(host !== null && { host }),
    ...(reusesPort === true && { reusePort: true }),
  };
  server.listen({ ...address, ...(backlog !== undefined && { backlog }) }, listens);
}

/** Only systems without `reusePort` need the server's file descriptor. */
const descriptorOf = (server: Server): number => handleOf(server)?.fd ?? -1;

/**
 * A server's listening port. For `localhost`, it listens on both loopback addresses, because some programs
 * try only IPv4 and others only IPv6.
 */
export class ListeningPort {
  readonly #server: Server;
  readonly #socketOptions: ServerOpts;
  /** Listens on the second loopback address and passes its connections to the main server. */
  #second: Server | null = null;

  /** `socketOptions` must be the options that `server` was created with. */
  constructor(server: Server, socketOptions: ServerOpts) {
    this.#server = server;
    this.#socketOptions = socketOptions;
  }

  /** The port number, or 0 while closed. */
  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  /** The file descriptors of the open listening sockets, with -1 for an unknown one. */
  get descriptors(): number[] {
    return this.#servers.map(descriptorOf);
  }

  get #servers(): Server[] {
    return this.#second === null ? [this.#server] : [this.#server, this.#second];
  }

  /** Adopts a socket that is already listening. Call this once for each of another port's `descriptors`, in order. */
  takeOver(copy: Server, options: PortOptions, done: Done): void {
    if (this.#server.listening) this.#openSecond(options, done, copy);
    else listen(this.#server, options, done, copy);
  }

  open(options: PortOptions, done: Done): void {
    if (options.host !== 'localhost') return listen(this.#server, options, done);
    listen(this.#server, { ...options, host: '127.0.0.1' }, (error) => {
      if (error === null) this.#openSecond({ ...options, host: '::1', port: this.port }, done);
      else done(error);
    });
  }

  #openSecond(options: PortOptions, done: Done, copy?: Server): void {
    const server = this.#server;
    const second = createServer(this.#socketOptions, (socket) => server.emit('connection', socket));
    const opened: Done = (error) => {
      if (error !== null) {
        if (absent.has(error.code)) done(null);
        else server.close(() => done(error));
        return;
      }
      second.on('error', (error) => server.emit('error', error));
      this.#second = second;
      done(null);
    };
    listen(second, options, opened, copy);
  }

  /** Stops accepting connections, and calls back when the existing ones have closed. */
  close(done: () => void): void {
    const servers = this.#servers;
    let open = servers.length;
    const closed = (): void => {
      if (--open === 0) done();
    };
    for (const server of servers) server.close(closed);
  }
}

/** Whether the port is already in use. */
export function isTakenPort(options: PortOptions): Promise<boolean> {
  const listening = new ListeningPort(createServer(), {});
  return new Promise((resolve) => {
    listening.open(options, (error) => {
      if (error === null) listening.close(() => resolve(false));
      else resolve(error.code === 'EADDRINUSE');
    });
  });
}

/** A port that the system chooses, and that is free on the loopback interface at the moment. */
export function anyFreePort(): Promise<number> {
  const listening = new ListeningPort(createServer(), {});
  return new Promise((resolve, reject) => {
    listening.open({ port: 0, host: '127.0.0.1' }, (error) => {
      const { port } = listening;
      if (error === null) listening.close(() => resolve(port));
      else reject(error);
    });
  });
}
