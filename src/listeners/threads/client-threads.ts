import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Accept, ClientPort, ClientPortOptions } from '../client-port.ts';
import { SocketPort } from '../socket-port.ts';
import type { TlsEntrance } from '../tls-acceptor.ts';
import { ringMemory } from './byte-ring.ts';
import type { Listen } from './records.ts';
import type { PortSharing } from './shared-ports.ts';
import { openPlaces, SocketSlots, type AddressBookSetup } from './socket-slots.ts';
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

/** After so long, a thread that could not listen tries again, or is started anew. */
const RETRY_MS = 1_000;

interface RunningThread {
  /** From 0 on. */
  readonly number: number;
  readonly link: ThreadLink;
  readonly worker: StartedThread;
  /** It has listened wherever it was to. */
  hasServed: boolean;
  /** For the ports that it has left to others. */
  retry?: Timer;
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
  readonly #places: AddressBookSetup;
  /** Timers that replace the threads that ended, by thread number. */
  readonly #restarts = new Map<number, Timer>();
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
    let isClosed = false;
    return {
      get port(): number {
        return port;
      },
      open: async (accept) => {
        port = await this.#open(number, options, accept, () => isClosed);
      },
      close: (closed) => {
        port = 0;
        isClosed = true;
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
    for (const timer of this.#restarts.values()) timer.cancel();
    for (const { worker, retry } of this.#threads) {
      retry?.cancel();
      worker.end();
    }
  }

  /** Resolves with 0 if the port is closed meanwhile. */
  async #open(
    number: number,
    options: ClientPortOptions,
    accept: Accept,
    isClosed: () => boolean,
  ): Promise<number> {
    const { count, sharing } = this.#options;
    const { host, alpn, http1 } = options;
    const reusesPort = count > 1 && sharing === 'reuse';
    const port = reusesPort ? await this.#findPort(options) : options.port;
    if (isClosed()) return 0;
    const [first] = this.#threads;
    if (first === undefined)
      throw new KvraftError('INVALID_CONFIG', 'no thread for clients is running', { retryable: true });
    const asked = { port, host, reusesPort, ...(alpn && { alpn }), ...(http1 && { http1 }) };
    this.#ports.set(number, { listen: asked, accept });
    try {
      const found = await first.link.listen(number, asked);
      if (isClosed()) return 0;
      // The others listen at the same one.
      this.#ports.set(number, { listen: { ...asked, port: found }, accept });
      return found;
    } catch (error) {
      this.#ports.delete(number);
      throw error;
    }
  }

  /** Rejects if the thread cannot listen at a port, and no other one does. Where others do, it tries again, each time after twice as long. */
  async #listenEverywhere(thread: RunningThread, retryMs = RETRY_MS): Promise<void> {
    const { clock, logger } = this.#options;
    const { link } = thread;
    const lacking = [...this.#ports].filter(([number]) => link.descriptorsOf(number) === undefined);
    const listenAt = async (number: number, listen: Listen): Promise<void> => {
      try {
        await link.listen(
          number,
          listen.reusesPort ? listen : { ...listen, descriptors: this.#descriptorsOf(number) },
        );
      } catch (error) {
        if (this.#descriptorsOf(number) === undefined) throw error;
        if (this.#isStopping || !this.#threads.has(thread)) return;
        logger.warn({}, `a thread for clients leaves a port to the others for now: ${messageOf(error)}`);
        thread.retry?.cancel();
        thread.retry = clock.setTimer(retryMs, () => void this.#join(thread, 2 * retryMs));
      }
    };
    await Promise.all(lacking.map(([number, { listen }]) => listenAt(number, listen)));
  }

  /** Of any thread that listens at the port; undefined: none does. */
  #descriptorsOf(port: number): readonly number[] | undefined {
    return [...this.#threads]
      .map(({ link }) => link.descriptorsOf(port))
      .find((found) => found !== undefined);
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
    thread.retry?.cancel();
    thread.link.lost();
    new SocketSlots(this.#places, thread.number).leaveAll();
    if (this.#isStopping) return;
    this.#options.logger.error({}, `a thread for clients ended, and its connections did with it: ${reason}`);
    this.#replace(thread.number, thread.hasServed ? 0 : RETRY_MS);
  }

  #replace(number: number, delayMs: number): void {
    const { clock, logger } = this.#options;
    const restart = (): void => {
      try {
        void this.#join(this.#start(number));
      } catch (error) {
        logger.error({}, `cannot start a thread for clients: ${messageOf(error)}`);
        this.#replace(number, RETRY_MS);
      }
    };
    this.#restarts.set(number, clock.setTimer(delayMs, restart));
  }

  /** Has a thread listen at the ports of a server that runs. */
  async #join(thread: RunningThread, retryMs?: number): Promise<void> {
    thread.hasServed = false;
    try {
      await this.#listenEverywhere(thread, retryMs);
      thread.hasServed = true;
    } catch (error) {
      // `#ended` has reported its death, or the server is stopping.
      if (this.#isStopping || !this.#threads.has(thread)) return;
      // It ends, and is replaced in its turn.
      this.#options.logger.error({}, `a thread for clients cannot listen: ${messageOf(error)}`);
      thread.worker.end();
    }
  }
}
