import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Timer } from '#dist/base/clock.js';
import { nodeClock } from '#dist/base/node-clock.js';

export const HOST = '127.0.0.1';
/** The server aborts when its heap outgrows this. */
const HEAP_MIB_MAX = 256;
const START_MS_MAX = 60_000;
/** A request that waits for something, or is incomplete, gets no response. */
const RESPONSE_MS_MAX = 1_000;

export const portNames = [
  'clientPort',
  'logPort',
  'httpPort',
  'etcdPort',
  'memcachedPort',
  'redisPort',
] as const;
export type PortName = (typeof portNames)[number];

/** Returns ports that are free. */
export type FindPorts = (count: number) => Promise<readonly number[]>;

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => nodeClock.setTimer(ms, resolve));

/** A port that closes every connection at once. */
export async function openSink(host = HOST): Promise<Server> {
  const sink = createServer((socket) => socket.destroy()).listen(0, host);
  await once(sink, 'listening');
  return sink;
}

export const portOf = (sink: Server): number => (sink.address() as AddressInfo).port;

export async function ephemeralPorts(count: number): Promise<number[]> {
  const sinks = await Promise.all(Array.from({ length: count }, () => openSink()));
  const ports = sinks.map(portOf);
  await Promise.all(sinks.map((sink) => new Promise((resolve) => sink.close(resolve))));
  return ports;
}

export interface ExchangeOptions {
  /** Whether the response is complete. Without it, the client half-closes, and reads until the server closes. */
  readonly isComplete?: (chunk: Buffer) => boolean;
  readonly waitMs?: number;
  /** Sent first. The request follows once this is answered. */
  readonly handshake?: { readonly bytes: Buffer; readonly isAnswered: (chunk: Buffer) => boolean };
}

/** A server process with all protocols, a capped heap, and authentication enabled. */
export class FuzzedServer {
  readonly ports: Readonly<Record<PortName, number>>;
  /** The root user's token. */
  token = '';
  /** The end of the server's log. */
  log = '';
  readonly #directory: string;
  readonly #process: ChildProcess;
  readonly #sinks: readonly Server[];

  private constructor(directory: string, ports: FuzzedServer['ports'], sinks: readonly Server[]) {
    this.ports = ports;
    this.#directory = directory;
    this.#sinks = sinks;
    const program = join(import.meta.dirname, '..', '..', '..', '..', 'bin', 'kvraft.js');
    const args = [`--max-old-space-size=${HEAP_MIB_MAX}`, program, 'server', '0', '--config', 'config.json'];
    // The IPC channel stops the server if this process is killed.
    this.#process = spawn(process.execPath, args, {
      cwd: directory,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    this.#process.stderr?.on(
      'data',
      (chunk: Buffer) => (this.log = (this.log + String(chunk)).slice(-4_000)),
    );
  }

  static async start(findPorts: FindPorts): Promise<FuzzedServer> {
    const sinks = await Promise.all(Array.from({ length: 6 }, () => openSink()));
    const numbers = await findPorts(portNames.length);
    const ports = Object.fromEntries(portNames.map((name, i) => [name, numbers[i]])) as FuzzedServer['ports'];
    const directory = await mkdtemp(join(tmpdir(), 'kvraft-fuzz-'));
    const config = { path: 'data', servers: [{ id: 0, hostname: HOST, ...ports }] };
    await writeFile(join(directory, 'config.json'), JSON.stringify(config));
    const server = new FuzzedServer(directory, ports, sinks);
    try {
      await server.#setUp();
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** A loopback port that the fuzzer itself listens on, for requests that name the address of a member. */
  ownedPort(index: number): number {
    return portOf(this.#sinks[index % this.#sinks.length] as Server);
  }

  /** A well-formed HTTP request of the user root. */
  request(path: string, init: RequestInit = {}): Promise<Response> {
    const headers = { authorization: `Bearer ${this.token}` };
    return fetch(`http://${HOST}:${this.ports.httpPort}${path}`, { ...init, headers });
  }

  /** Sends bytes on a new connection, and returns what comes back. */
  exchange(port: PortName, request: Buffer, options: ExchangeOptions = {}): Promise<Buffer> {
    const { isComplete, waitMs = RESPONSE_MS_MAX } = options;
    const socket = connect({ host: HOST, port: this.ports[port], noDelay: true });
    let { handshake } = options;
    let timer: Timer | undefined;
    const send = (): void => {
      handshake = undefined;
      timer = nodeClock.setTimer(waitMs, () => socket.destroy());
      if (isComplete === undefined) socket.end(request);
      else socket.write(request);
    };
    const chunks: Buffer[] = [];
    socket.on('error', () => undefined);
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      if (handshake?.isAnswered(chunk) === true) send();
      else if (isComplete?.(chunk) === true) socket.destroy();
    });
    if (handshake === undefined) send();
    else socket.write(handshake.bytes);
    return new Promise((resolve) =>
      socket.once('close', () => {
        timer?.cancel();
        resolve(Buffer.concat(chunks));
      }),
    );
  }

  async enableAuthentication(): Promise<void> {
    await this.#etcd('auth/enable', {});
  }

  async stop(): Promise<void> {
    for (const sink of this.#sinks) sink.close();
    if (this.isRunning) {
      this.#process.kill('SIGKILL');
      await once(this.#process, 'exit');
    }
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #setUp(): Promise<void> {
    const deadlineMs = nodeClock.monotonicMs() + START_MS_MAX;
    const isReady = (): Promise<boolean> =>
      this.#etcd('auth/status', {}).then(
        () => true,
        () => false,
      );
    while (!(await isReady())) {
      if (!this.isRunning || nodeClock.monotonicMs() > deadlineMs)
        throw new Error(`the server did not start: ${this.log}`);
      await sleep(50);
    }
    const root = { name: 'root', password: 'secret' };
    await this.#etcd('auth/user/add', root);
    await this.#etcd('auth/user/grant', { user: 'root', role: 'root' });
    await this.enableAuthentication();
    this.token = ((await this.#etcd('auth/authenticate', root)) as { token: string }).token;
  }

  async #etcd(path: string, body: object): Promise<unknown> {
    const response = await fetch(`http://${HOST}:${this.ports.etcdPort}/v3/${path}`, {
      method: 'POST',
      headers: { authorization: this.token },
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
  }
}
