import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Accept, ClientPort, ClientPortOptions } from '../client-port.ts';
import { SocketPort } from '../socket-port.ts';
import type { TlsEntrance } from '../tls-entrance.ts';
import { ringMemory } from './byte-ring.ts';
import type { Listen } from './records.ts';
import { openPlaces, SocketPlaces, type PlacesSetup } from './socket-places.ts';
import { ThreadLink } from './thread-link.ts';
import { startWorker, type StartedThread, type StartThread, type ThreadSetup } from './thread-worker.ts';

export interface ClientThreadsOptions {
  /** At least one. */
  readonly count: number;
  /** Sockets that they may hold together, with those of clients who are only told that there is no room. */
  readonly socketsMax: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null: clients do not speak TLS. */
  readonly entrance: TlsEntrance | null;
  readonly setup: Pick<ThreadSetup, 'tls' | 'wantsCertificate'>;
  /** A worker thread of Node's, unless it is said. */
  readonly startThread?: StartThread;
}

/** After so long, a thread is started anew that could not listen. */
const RETRY_MS = 1_000;

interface RunningThread {
  /** From 0 on. */
  readonly number: number;
  readonly link: ThreadLink;
  readonly worker: StartedThread;
  /** It has listened wherever it was to. */
  hasServed: boolean;
}

/**
 * Threads that hold the sockets of clients, so that the serving thread has nothing to do with the network. One that dies takes its
 * connections with it, and another takes its place.
 */
export class ClientThreads {
  readonly #options: ClientThreadsOptions;
  readonly #threads = new Set<RunningThread>();
  /** Where they listen, by numbers that the threads know, too. */
  readonly #ports = new Map<number, { readonly listen: Listen; readonly accept: Accept }>();
  readonly #places: PlacesSetup;
  #lastPort = 0;
  #isStopping = false;

  constructor(options: ClientThreadsOptions) {
    this.#options = options;
    this.#places = openPlaces(options.count, options.socketsMax);
    for (let number = 0; number < options.count; number++) this.#start(number);
  }

  /** A port at which all of them listen. */
  port(options: ClientPortOptions): ClientPort {
    const number = ++this.#lastPort;
    let port = 0;
    return {
      get port(): number {
        return port;
      },
      open: async (accept) => {
        port = await this.#open(number, options, accept);
      },
      close: (closed) => {
        port = 0;
        this.#close(number, closed);
      },
    };
  }

  /** Ends the threads, and what connections there are. */
  stop(): void {
    this.#isStopping = true;
    for (const { worker } of this.#threads) worker.end();
  }

  async #open(number: number, options: ClientPortOptions, accept: Accept): Promise<number> {
    const isShared = this.#options.count > 1;
    const port = isShared ? await this.#findPort(options) : options.port;
    const { host, alpn, http1 } = options;
    const listen = { port, host, isShared, ...(alpn && { alpn }), ...(http1 && { http1 }) };
    this.#ports.set(number, { listen, accept });
    try {
      const ports = await Promise.all([...this.#threads].map(({ link }) => link.listen(number, listen)));
      const found = ports[0] ?? port;
      // Threads that are started later listen at the same one.
      this.#ports.set(number, { listen: { ...listen, port: found }, accept });
      return found;
    } catch (error) {
      this.#ports.delete(number);
      throw error;
    }
  }

  /**
   * Makes sure that the port is free: what threads share, another process of the same user can share with them, such as a server that was
   * given the same port by mistake.
   */
  async #findPort({ port, host }: ClientPortOptions): Promise<number> {
    const { clock, logger } = this.#options;
    const alone = new SocketPort({ port, host, clock, logger, tls: null });
    await alone.open((stream) => {
      stream.destroy();
      return false;
    });
    const found = alone.port;
    await new Promise<void>((resolve) => alone.close(resolve));
    return found;
  }

  #close(number: number, closed: () => void): void {
    this.#ports.delete(number);
    let open = this.#threads.size;
    if (open === 0) return this.#options.clock.defer(closed);
    for (const { link } of this.#threads) {
      link.close(number, () => {
        if (--open === 0) closed();
      });
    }
  }

  #start(number: number): RunningThread {
    const { clock, logger, entrance, setup, startThread = startWorker } = this.#options;
    const [up, down] = [ringMemory(), ringMemory()];
    const worker = startThread(
      { ...setup, places: this.#places, thread: number, memory: { incoming: down, outgoing: up } },
      { woken: () => link.woken(), ended: (reason) => this.#ended(thread, reason) },
    );
    const link = new ThreadLink({
      ...{ clock, logger, entrance, memory: { incoming: up, outgoing: down } },
      wake: () => worker.wake(),
      accept: (port, stream) => {
        const open = this.#ports.get(port);
        if (open === undefined) stream.destroy();
        else open.accept(stream);
      },
    });
    const thread: RunningThread = { number, link, worker, hasServed: true };
    this.#threads.add(thread);
    return thread;
  }

  #ended(thread: RunningThread, reason: string): void {
    this.#threads.delete(thread);
    thread.link.lost();
    new SocketPlaces(this.#places, thread.number).leaveAll();
    if (this.#isStopping) return;
    const { clock, logger } = this.#options;
    logger.error({}, `a thread for clients ended, and its connections did with it: ${reason}`);
    clock.setTimer(thread.hasServed ? 0 : RETRY_MS, () => void this.#replace(thread.number));
  }

  async #replace(number: number): Promise<void> {
    if (this.#isStopping) return;
    const thread = this.#start(number);
    thread.hasServed = false;
    try {
      await Promise.all([...this.#ports].map(([number, { listen }]) => thread.link.listen(number, listen)));
      thread.hasServed = true;
    } catch (error) {
      // It ends, and is replaced in its turn.
      this.#options.logger.error({}, `a thread for clients cannot listen: ${messageOf(error)}`);
      thread.worker.end();
    }
  }
}
