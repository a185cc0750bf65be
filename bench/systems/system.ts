import { rmSync } from 'node:fs';
import type { SystemName } from '../load/job.ts';
import { LoadGenerator } from '../load/load-generator.ts';
import type { ServerProcess } from './server-process.ts';

const POLL_MS = 25;
const TIMEOUT_MS = 120_000;

/** Polls until `probe` returns a non-null value. */
export async function until<T>(what: string, probe: () => Promise<T | null>): Promise<T> {
  const end = performance.now() + TIMEOUT_MS;
  while (performance.now() < end) {
    const found = await probe();
    if (found !== null) return found;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  throw new Error(`timed out waiting until ${what}`);
}

export interface SystemSetup {
  /** The system's own data directory. */
  readonly folder: string;
  /** The maximum number of keys that will be written. */
  readonly keysMax: number;
}

/** A store under test: its servers and its load generator. */
export abstract class System {
  abstract readonly name: SystemName;
  abstract readonly servers: readonly ServerProcess[];
  /** The client port of each server. */
  abstract readonly ports: readonly number[];
  readonly folder: string;
  readonly keysMax: number;
  /** The creation time, from `performance.now()`. */
  readonly sinceMs = performance.now();
  #generator: LoadGenerator | null = null;

  constructor({ folder, keysMax }: SystemSetup) {
    this.folder = folder;
    this.keysMax = keysMax;
  }

  /** The index of the leader, or null if there is none. A store without replication returns its only server. */
  abstract findLeader(): Promise<number | null>;

  /** The process IDs of the running servers. */
  get pids(): number[] {
    return this.servers.filter(({ isRunning }) => isRunning).map(({ pid }) => pid);
  }

  get generator(): LoadGenerator {
    this.#generator ??= new LoadGenerator(this.name, this.keysMax);
    return this.#generator;
  }

  async start(): Promise<void> {
    for (const server of this.servers) server.start();
    await this.leader();
  }

  async leader(): Promise<number> {
    try {
      return await until(`${this.name} has a leader`, async () => {
        const dead = this.servers.findIndex(({ isRunning }) => !isRunning);
        if (dead >= 0) throw new Error(`server ${dead} of ${this.name} exited`);
        const leader = await this.findLeader();
        return leader === null ? null : { leader };
      }).then(({ leader }) => leader);
    } catch (error) {
      throw new Error(
        `${(error as Error).message}\n${this.servers.map((server) => server.log()).join('\n')}`,
        {
          cause: error,
        },
      );
    }
  }

  /** Stops all processes and removes the data. */
  async stop(): Promise<void> {
    await this.#generator?.stop();
    await Promise.all(this.servers.map((server) => server.kill('SIGKILL')));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
