import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { LedgerCalls, Request, Response } from './ledger-replica.ts';
import { freePorts } from './ports.ts';

/** The error for calls to a process that has exited. */
const KILLED = { message: 'the process is gone', outcome: 'unknown' };
const PROGRAM = join(import.meta.dirname, 'ledger-replica.js');

/** One replica in a child process. Its calls fail when the process exits. */
export class LedgerProcess {
  readonly exit: Promise<number | null>;
  readonly #child: ChildProcess;
  readonly #pending = new Map<
    number,
    {
      resolve: (value: unknown) => void;
      reject: (error: unknown) => void;
    }
  >();
  readonly #listens: Promise<unknown>;
  #lastId = 0;

  constructor(options: object) {
    this.#child = fork(PROGRAM, [JSON.stringify(options)]);
    this.#listens = new Promise((resolve, reject) => this.#pending.set(0, { resolve, reject }));
    this.#child.on('message', ({ id, value, error }: Response) => {
      const pending = this.#pending.get(id);
      this.#pending.delete(id);
      if (error === undefined) pending?.resolve(value);
      else pending?.reject(error);
    });
    this.exit = once(this.#child, 'exit').then(([code]) => {
      for (const { reject } of this.#pending.values()) reject(KILLED);
      return code as number | null;
    });
  }

  async call<Name extends keyof LedgerCalls>(
    name: Name,
    line = '',
  ): Promise<Awaited<ReturnType<LedgerCalls[Name]>>> {
    await this.#listens;
    const answer = new Promise((resolve, reject) => {
      const request: Request = { id: ++this.#lastId, name, line };
      this.#pending.set(request.id, { resolve, reject });
      this.#child.send(request, (error) => error !== null && reject(KILLED));
    });
    return answer as Promise<Awaited<ReturnType<LedgerCalls[Name]>>>;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.exit;
  }
}

/**
 * Ledger replicas in child processes and a temporary directory. Three are started, and a port is reserved for a fourth.
 */
export class LedgerCluster implements AsyncDisposable {
  readonly #folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  readonly servers: readonly { readonly id: number; readonly port: number }[];
  readonly #options: object;
  readonly #processes = new Map<number, LedgerProcess>();

  private constructor(ports: readonly number[], options: object) {
    this.servers = ports.map((port, id) => ({ id, port }));
    this.#options = options;
  }

  static async create(options: object = {}): Promise<LedgerCluster> {
    const cluster = new LedgerCluster(await freePorts(4), options);
    for (const id of [0, 1, 2]) cluster.start(id);
    return cluster;
  }

  start(id: number, options: object = {}): LedgerProcess {
    const dataDir = join(this.#folder, String(id));
    const servers = this.servers.slice(0, 3);
    const started = new LedgerProcess({ id, servers, dataDir, ...this.#options, ...options });
    this.#processes.set(id, started);
    return started;
  }

  replica(id: number): LedgerProcess {
    const running = this.#processes.get(id);
    if (running === undefined) throw new Error(`no replica ${id}`);
    return running;
  }

  /** The lines of the given replicas. Throws if they differ. */
  async lines(ids = [0, 1, 2]): Promise<string[]> {
    const all = await Promise.all(ids.map((id) => this.replica(id).call('lines')));
    const [first = []] = all;
    for (const lines of all) if (lines.join() !== first.join()) throw new Error('the replicas differ');
    return first;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#processes.values()].map((running) => running.kill()));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
