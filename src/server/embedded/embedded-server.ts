import { MessageChannel, Worker, type MessagePort } from 'node:worker_threads';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Dial } from '../../client/dial.ts';
import type { Client, ConnectOptions } from '../../client/index.ts';
import { openClient } from '../../client/open-client.ts';
import type { ServerStatus } from '../status/status.ts';
import { PortClientStream } from './port-client-stream.ts';
import { errorOf, type HostMessage, type WorkerMessage, type WorkerSetup } from './worker-messages.ts';

/**
 * The worker is terminated if it takes longer to stop. The server then recovers from its log at the next start. This is a
 * last resort, because LMDB's addon aborts the whole process if a thread calls it while it is being terminated.
 */
const STOP_MS_MAX = 5_000;

/** A cluster member that runs in a worker thread of this program. */
export interface EmbeddedServer extends AsyncDisposable {
  /** The id of this server in the configuration. */
  readonly id: number;
  /**
   * Resolves when `close` completes. Rejects with a `KvraftError` if the server stops on its own, for example
   * after a disk failure or data corruption. If the rejection is not handled, the program exits, so the loss
   * of a member cannot go unnoticed.
   */
  readonly closed: Promise<void>;
  /**
   * Creates a client that talks to this server in-process, without a network port. The server forwards
   * requests to the leader as needed. The client has its own session and is closed with the server. Unless
   * you pass credentials, the client has all permissions, even if authentication is enabled.
   */
  client(options?: EmbeddedClientOptions): Promise<Client>;
  /**
   * Returns the server's status. If the server has stopped, rejects with the error that stopped it, or with `STOPPED`.
   */
  status(): Promise<ServerStatus>;
  /** Transfers leadership, finishes requests in flight and releases all resources. Safe to call more than once. */
  close(): Promise<void>;
}

export type EmbeddedClientOptions = Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
>;

/** A placeholder address for in-process clients, which never open a socket. */
const HERE = { host: 'embedded', port: 1 };

interface Pending {
  readonly resolve: (status: ServerStatus) => void;
  readonly reject: (error: Error) => void;
}

/** The host program's handle to a server in a worker thread. */
export class WorkerServer implements EmbeddedServer {
  readonly id: number;
  readonly closed: Promise<void>;
  /** Resolves once the server is listening, or rejects with the startup error. */
  readonly started: Promise<void>;
  readonly #worker: Worker;
  readonly #logger: Logger | null;
  readonly #stopMsMax: number;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #isStarted = false;
  #isClosing = false;
  /** The error for all further calls, set once the worker has exited. */
  #ended: KvraftError | null = null;
  /** The failure that the worker reported before it exited. */
  #reason: KvraftError | null = null;
  /** Clients that are still open. */
  readonly #clients = new Set<Client>();
  #readLogs = 0;
  #onStarted = (_error: KvraftError | null): void => undefined;
  #onClosed = (_error: KvraftError | null): void => undefined;

  constructor(thread: URL, setup: WorkerSetup, logger: Logger | null, stopMsMax = STOP_MS_MAX) {
    this.id = setup.serverId;
    this.#logger = logger;
    this.#stopMsMax = stopMsMax;
    this.started = new Promise((resolve, reject) => {
      this.#onStarted = (error) => (error === null ? resolve() : reject(error));
    });
    this.closed = new Promise((resolve, reject) => {
      this.#onClosed = (error) => (error === null ? resolve() : reject(error));
    });
    // The worker must not inherit the program's Node.js flags (loaders, inspectors, test runners).
    this.#worker = new Worker(thread, {
      workerData: setup,
      execArgv: [],
      name: `kvraft-server-${setup.serverId}`,
    });
    this.#worker.on('message', (message: WorkerMessage) => this.#received(message));
    this.#worker.on('error', (error) => {
      this.#reason ??= new KvraftError(
        'INTERNAL',
        `the thread of server ${this.id} died: ${messageOf(error)}`,
        {
          outcome: 'unknown',
          cause: error,
        },
      );
    });
    this.#worker.on('exit', (code) => this.#exited(code));
  }

  async client(options: EmbeddedClientOptions = {}): Promise<Client> {
    if (this.#ended !== null || this.#isClosing) throw this.#ended ?? stopped(this.id);
    const prng = randomPrng();
    return openClient(
      { ...options, servers: [HERE], learnServers: false },
      { clock: nodeClock, prng, dial: this.#dial },
      this.#clients,
    );
  }

  status(): Promise<ServerStatus> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== null || this.#isClosing) return reject(this.#ended ?? stopped(this.id));
      this.#lastId++;
      this.#pending.set(this.#lastId, { resolve, reject });
      this.#post({ type: 'status', id: this.#lastId });
    });
  }

  async close(): Promise<void> {
    if (this.#ended === null && !this.#isClosing) {
      this.#isClosing = true;
      this.#post({ type: 'stop' });
      const timeout = nodeClock.setTimer(this.#stopMsMax, () => void this.#worker.terminate());
      await this.closed.finally(() => timeout.cancel());
      return;
    }
    // If the server stopped on its own, `closed` has reported the error and there is nothing left to close.
    await this.closed.catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #post(message: HostMessage, transfer: MessagePort[] = []): void {
    this.#worker.postMessage(message, transfer);
  }

  readonly #dial: Dial = (_address, handler) => {
    const { port1, port2 } = new MessageChannel();
    const stream = new PortClientStream(port1, handler);
    this.#post({ type: 'connect', port: port2 }, [port2]);
    return stream;
  };

  #received(message: WorkerMessage): void {
    switch (message.type) {
      case 'started':
        // The startup was aborted while this message was in flight.
        if (this.#isClosing) return;
        this.#isStarted = true;
        return this.#onStarted(null);
      case 'status':
        this.#pending.get(message.id)?.resolve(message.status);
        this.#pending.delete(message.id);
        return;
      case 'log':
        this.#acknowledgeLog();
        return this.#logger?.[message.level](message.fields, message.message);
      case 'failed':
        this.#reason ??= errorOf(message.error);
    }
  }

  /** Acknowledges log lines once per event-loop iteration instead of once per line. */
  #acknowledgeLog(): void {
    if (this.#readLogs++ > 0) return;
    nodeClock.defer(() => {
      this.#post({ type: 'logs-read', count: this.#readLogs });
      this.#readLogs = 0;
    });
  }

  #exited(code: number): void {
    const died = new KvraftError('INTERNAL', `the thread of server ${this.id} exited with code ${code}`, {
      outcome: 'unknown',
    });
    const failure = this.#reason ?? (this.#isClosing ? null : died);
    const ended = failure ?? stopped(this.id);
    this.#ended = ended;
    for (const client of this.#clients) void client.close();
    for (const { reject } of this.#pending.values()) reject(ended);
    this.#pending.clear();
    this.#onStarted(ended);
    // A startup failure is reported through `started` only.
    this.#onClosed(this.#isStarted ? failure : null);
  }
}

const stopped = (id: number): KvraftError => new KvraftError('STOPPED', `server ${id} was closed`);
