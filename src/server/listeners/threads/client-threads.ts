import type { Clock, Timer } from '../../../base/clock.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Accept, ClientPort, ClientPortOptions } from '../client-port.ts';
import { SocketPort } from '../socket-port.ts';
import type { TlsAcceptor } from '../tls-acceptor.ts';
import { ringMemory } from './byte-ring.ts';
import type { Listen } from './records.ts';
import type { PortSharing } from './shared-ports.ts';
import { createSocketSlots, SocketSlots, type SocketSlotsSetup } from './socket-slots.ts';
import { ThreadLink } from './thread-link.ts';
import { startWorker, type StartedThread, type StartThread, type ThreadSetup } from './thread-worker.ts';

export interface ClientThreadsOptions {
  /** The number of threads, at least one. */
  readonly count: number;
  /** How the threads share a port. With `none`, there is only one thread. */
  readonly sharing: PortSharing;
  /** The limit on sockets for all threads together, including those of clients that are being refused. */
  readonly socketsMax: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null if clients do not use TLS. */
  readonly acceptor: TlsAcceptor | null;
  readonly setup: Pick<ThreadSetup, 'tls' | 'wantsCertificate'>;
  /** Defaults to starting a Node.js worker thread. */
  readonly startThread?: StartThread;
}

/** The delay before a thread that could not listen retries or is restarted. */
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 16_000;

interface RunningThread {
  /** Zero-based. */
  readonly number: number;
  readonly link: ThreadLink;
  readonly worker: StartedThread;
  /** True if the thread is listening on all ports that it was asked to. */
  hasServed: boolean;
  /** Retries the ports that the thread could not listen on. */
  retry?: Timer;
}

/**
 * The threads that hold client sockets, which frees the serving thread from network I/O. If a thread dies,
 * its connections close and a new thread replaces it.
 */
export class ClientThreads {
  readonly #options: ClientThreadsOptions;
  readonly #failures: FailureLog;
  readonly #threads = new Set<RunningThread>();
  /** The open ports, by the id that identifies them in records. */
  readonly #ports = new Map<number, { readonly listen: Listen; readonly accept: Accept }>();
  readonly #slots: SocketSlotsSetup;
  /** Timers that replace the threads that ended, by thread number. */
  readonly #restarts = new Map<number, Timer>();
  #lastPort = 0;
  #isStopping = false;

  constructor(options: ClientThreadsOptions) {
    this.#options = options;
    this.#failures = FailureLog.of(options.logger, options.clock);
    this.#slots = createSocketSlots(options.count, options.socketsMax);
    for (let number = 0; number < options.count; number++) this.#start(number);
  }

  /** Creates a port. Only one thread listens on it until `share` is called. */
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

  /** Makes all threads listen on all open ports. */
  async share(): Promise<void> {
    await Promise.all([...this.#threads].map((thread) => this.#listenEverywhere(thread)));
  }

  /** Terminates the threads and their connections. */
  stop(): void {
    this.#isStopping = true;
    for (const timer of this.#restarts.values()) timer.cancel();
    for (const { worker, retry } of this.#threads) {
      retry?.cancel();
      worker.end();
    }
  }

  /** Resolves with the port number, or 0 if the port was closed in the meantime. */
  async #open(
    number: number,
    options: ClientPortOptions,
    accept: Accept,
    isClosed: () => boolean,
  ): Promise<number> {
    const { count, sharing } = this.#options;
    const { host, alpn, http1, tlsWriteBytes } = options;
    const reusesPort = count > 1 && sharing === 'reuse';
    const port = reusesPort ? await this.#findPort(options) : options.port;
    if (isClosed()) return 0;
    const [first] = this.#threads;
    if (first === undefined)
      throw new KvraftError('INVALID_CONFIG', 'no client thread is running', { retryable: true });
    const asked = { port, host, reusesPort, tlsWriteBytes, ...(alpn && { alpn }), ...(http1 && { http1 }) };
    this.#ports.set(number, { listen: asked, accept });
    try {
      const found = await first.link.listen(number, asked);
      if (isClosed()) return 0;
      // The other threads must use the port number that was actually bound.
      this.#ports.set(number, { listen: { ...asked, port: found }, accept });
      return found;
    } catch (error) {
      this.#ports.delete(number);
      throw error;
    }
  }

  /**
   * Rejects if the thread cannot listen on a port that no other thread serves. If another thread serves the
   * port, retries with exponential backoff.
   */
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
        if (retryMs > RETRY_MS)
          logger.info({}, `client thread ${thread.number} now serves port ${listen.port}`);
      } catch (error) {
        if (this.#descriptorsOf(number) === undefined) throw error;
        if (this.#isStopping || !this.#threads.has(thread)) return;
        this.#failures.failed(
          'thread-port',
          `port ${listen.port} is served without client thread ${thread.number}, which will retry in ${retryMs} ms: ${messageOf(error)}`,
          { step: `thread ${thread.number}` },
        );
        thread.retry?.cancel();
        thread.retry = clock.setTimer(
          retryMs,
          () => void this.#join(thread, Math.min(2 * retryMs, RETRY_MS_MAX)),
        );
      }
    };
    await Promise.all(lacking.map(([number, { listen }]) => listenAt(number, listen)));
    if ([...this.#ports.keys()].every((number) => link.descriptorsOf(number) !== undefined))
      for (const task of ['client-thread', 'thread-port'] as const)
        this.#failures.succeeded(task, { step: `thread ${thread.number}` });
  }

  #failed(thread: number, message: string): void {
    this.#failures.failed('client-thread', message, { step: `thread ${thread}` });
  }

  /** Returns the descriptors of any thread that listens on the port, or undefined if none does. */
  #descriptorsOf(port: number): readonly number[] | undefined {
    return [...this.#threads]
      .map(({ link }) => link.descriptorsOf(port))
      .find((found) => found !== undefined);
  }

  /**
   * Checks that the port is free by binding it exclusively. With `reusePort`, another process of the same
   * user, such as a misconfigured server, could otherwise share it unnoticed.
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
    const { clock, acceptor, setup, startThread = startWorker } = this.#options;
    const [up, down] = [ringMemory(), ringMemory()];
    const worker = startThread(
      { ...setup, slots: this.#slots, thread: number, memory: { incoming: down, outgoing: up } },
      { woken: () => link.woken(), ended: (reason) => this.#ended(thread, reason) },
    );
    const link = new ThreadLink({
      ...{ clock, logger: this.#failures, acceptor, memory: { incoming: up, outgoing: down } },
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
    new SocketSlots(this.#slots, thread.number).leaveAll();
    if (this.#isStopping) return;
    this.#failures.failed('thread-exit', `a client thread exited and its connections were closed: ${reason}`);
    this.#replace(thread.number, thread.hasServed ? 0 : RETRY_MS);
  }

  #replace(number: number, delayMs: number): void {
    const { clock } = this.#options;
    const restart = (): void => {
      try {
        void this.#join(this.#start(number));
      } catch (error) {
        this.#failed(number, `cannot start a client thread: ${messageOf(error)}`);
        this.#replace(number, RETRY_MS);
      }
    };
    this.#restarts.set(number, clock.setTimer(delayMs, restart));
  }

  /** Makes a thread listen on the ports of a running server. */
  async #join(thread: RunningThread, retryMs?: number): Promise<void> {
    thread.hasServed = false;
    try {
      await this.#listenEverywhere(thread, retryMs);
      thread.hasServed = true;
    } catch (error) {
      // `#ended` has already reported the thread's exit, or the server is stopping.
      if (this.#isStopping || !this.#threads.has(thread)) return;
      // Terminate the thread, so that it is replaced.
      this.#failed(thread.number, `a client thread cannot listen: ${messageOf(error)}`);
      thread.worker.end();
    }
  }
}
