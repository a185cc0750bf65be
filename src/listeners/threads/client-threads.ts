import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Accept, ClientPort, ClientPortOptions } from '../client-port.ts';
import { SocketPort } from '../socket-port.ts';
import type { TlsEntrance } from '../tls-entrance.ts';
import { ringMemory } from './byte-ring.ts';
import type { Listen } from './records.ts';
import type { PortSharing } from './shared-ports.ts';
import { openPlaces, SocketPlaces, type PlacesSetup } from './socket-places.ts';
import { ThreadLink } from './thread-link.ts';
import { startWorker, type StartedThread, type StartThread, type ThreadSetup } from './thread-worker.ts';

export interface ClientThreadsOptions {
  /** At least one. */
  readonly count: number;
  /** How they listen at one port; with `none`, there is one thread. */
  readonly sharing: PortSharing;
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

  /** A port at which one of them listens, until `share` is called. */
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

  /** Has all threads listen at all ports that are open. */
  async share(): Promise<void> {
    await Promise.all([...this.#threads].map((thread) => this.#listenEverywhere(thread)));
  }

  /** Ends the threads, and what connections there are. */
  stop(): void {
    this.#isStopping = true;
    for (const { worker } of this.#threads) worker.end();
  }

  async #open(number: number, options: ClientPortOptions, accept: Accept): Promise<number> {
    const { count, sharing } = this.#options;
    const { host, alpn, http1 } = options;
    const isShared = count > 1 && sharing === 'reuse';
    const port = isShared ? await this.#findPort(options) : options.port;
    const asked = { port, host, isShared, ...(alpn && { alpn }), ...(http1 && { http1 }) };
    this.#ports.set(number, { listen: asked, accept });
    try {
      const [first] = this.#threads;
      const found = (await first?.link.listen(number, asked)) ?? port;
      // The others listen at the same one.
      this.#ports.set(number, { listen: { ...asked, port: found }, accept });
      return found;
    } catch (error) {
      this.#ports.delete(number);
      throw error;
    }
  }

  async #listenEverywhere(thread: RunningThread): Promise<void> {
    const lacking = [...this.#ports].filter(([number]) => thread.link.descriptorsOf(number) === undefined);
    await Promise.all(lacking.map(([number, { listen }]) => this.#listen(thread, number, listen)));
  }

  /** Has a thread listen at a port. Rejects if it cannot, and no other one does. */
  async #listen({ link }: RunningThread, number: number, listen: Listen): Promise<void> {
    const descriptorsOfOther = (): readonly number[] | undefined =>
      [...this.#threads]
        .map((other) => other.link.descriptorsOf(number))
        .find((found) => found !== undefined);
    try {
      await link.listen(number, listen.isShared ? listen : { ...listen, descriptors: descriptorsOfOther() });
    } catch (error) {
      if (descriptorsOfOther() === undefined) throw error;
      this.#options.logger.warn({}, `a thread for clients leaves a port to the others: ${messageOf(error)}`);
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
      await this.#listenEverywhere(thread);
      thread.hasServed = true;
    } catch (error) {
      // It ends, and is replaced in its turn.
      this.#options.logger.error({}, `a thread for clients cannot listen: ${messageOf(error)}`);
      thread.worker.end();
    }
  }
}
