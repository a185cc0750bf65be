import { createServer, type AddressInfo, type Server, type ServerOpts } from 'node:net';

export interface PortOptions {
  /** 0: any free one. */
  readonly port: number;
  /** The address or name of this machine to listen at; null: all of them. */
  readonly host: string | null;
  /** Connections that the kernel holds until they are accepted; Node's default when left out. */
  readonly backlog?: number;
  /** Others may listen there, too, if they say the same: the system deals out the connections. Not every version of Node.js can do that. */
  readonly reusesPort?: boolean;
}

type Done = (error: NodeJS.ErrnoException | null) => void;

/** What a machine without IPv6 says of its addresses. */
const absent: ReadonlySet<string | undefined> = new Set(['EADDRNOTAVAIL', 'EAFNOSUPPORT']);

function listen(server: Server, options: PortOptions, done: Done, copy?: Server): void {
  const { port, host, backlog, reusesPort } = options;
  const listens = (): void => {
    server.off('error', done);
    done(null);
  };
  server.once('error', done);
  if (copy !== undefined) return void server.listen(copy, backlog, listens);
  const place = { port, ...(host !== null && { host }), ...(reusesPort === true && { reusePort: true }) };
  server.listen({ ...place, ...(backlog !== undefined && { backlog }) }, listens);
}

/** Node has no documented name for it. On Linux it is needed only by versions without `reusePort`. */
function descriptorOf(server: Server): number {
  const handle = Reflect.get(server, '_handle') as { readonly fd?: number } | null | undefined;
  return handle?.fd ?? -1;
}

/**
 * The port that a server listens at. At `localhost` it takes connections to both loopback addresses, as some programs try only the
 * one, and some only the other.
 */
export class ListeningPort {
  readonly #server: Server;
  readonly #socketOptions: ServerOpts;
  /** Accepts for the server what comes to the other address. */
  #second: Server | null = null;

  /** `socketOptions` are those of the server. */
  constructor(server: Server, socketOptions: ServerOpts) {
    this.#server = server;
    this.#socketOptions = socketOptions;
  }

  /** 0 while it is not open. */
  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  /** Of its sockets, while it is open; -1 where that is not known. */
  get descriptors(): number[] {
    return this.#servers.map(descriptorOf);
  }

  get #servers(): Server[] {
    return this.#second === null ? [this.#server] : [this.#server, this.#second];
  }

  /** Takes over a socket that listens already: one call for each of the `descriptors` of another port, in their order. */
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

  /** Takes no new connections, and calls back when the others have ended. */
  close(done: () => void): void {
    const servers = this.#servers;
    let open = servers.length;
    const closed = (): void => {
      if (--open === 0) done();
    };
    for (const server of servers) server.close(closed);
  }
}

/** Whether somebody listens there. */
export function isTakenPort(options: PortOptions): Promise<boolean> {
  const listening = new ListeningPort(createServer(), {});
  return new Promise((resolve) => {
    listening.open(options, (error) => {
      if (error === null) listening.close(() => resolve(false));
      else resolve(error.code === 'EADDRINUSE');
    });
  });
}
