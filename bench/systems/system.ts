import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { LoadJob, LoadResult, SystemName } from '../load/job.ts';
import { LoadGenerator } from '../load/load-generator.ts';
import type { ServerProcess } from './server-process.ts';

const POLL_MS = 25;
const TIMEOUT_MS = 120_000;

/** Polls until `probe` returns a non-null value. */
export async function until<T>(
  what: string,
  probe: () => Promise<T | null>,
  { timeoutMs = TIMEOUT_MS, pollMs = POLL_MS } = {},
): Promise<T> {
  const end = performance.now() + timeoutMs;
  while (performance.now() < end) {
    const found = await probe();
    if (found !== null) return found;
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
  throw new Error(`timed out waiting until ${what}`);
}

/** Simulated hardware, which is the same for all systems of a row. */
export interface Conditions {
  /** The time added to each sync. */
  readonly syncMs: number;
  /** The time added to each round trip between two servers. */
  readonly roundTripMs: number;
}

export interface SystemSetup {
  /** The system's own data directory. */
  readonly folder: string;
  /** The maximum number of keys that will be written. */
  readonly keysMax: number;
  readonly conditions?: Conditions | undefined;
  /** Single Redis servers only: sets `appendonly no`, without which Valkey ignores a dump. */
  readonly loadsDump?: boolean | undefined;
  /** kvraft and etcd only: the number of servers, if not three. */
  readonly servers?: number | undefined;
  /** kvraft only: the setting `historyBytesMax`, if not the default. */
  readonly historyBytes?: number | undefined;
  /** The built checkout that the system `baseline` runs. */
  readonly baseline?: string | undefined;
  /** kvraft only: the built checkout to run, if not this one. */
  readonly checkout?: string | undefined;
  /** kvraft and `floor-reads` only: the `node` program for the servers, if not the one on the PATH. */
  readonly node?: string | undefined;
}

/** A store under test: its servers and its load generator. */
export abstract class System {
  abstract readonly name: SystemName;
  abstract readonly servers: readonly ServerProcess[];
  /** The client port of each server. */
  abstract readonly ports: readonly number[];
  /** The processes that delay the traffic between the servers. */
  readonly relays: readonly ServerProcess[];
  readonly folder: string;
  readonly keysMax: number;
  /** The creation time, from `performance.now()`. */
  readonly sinceMs = performance.now();
  #generator: LoadGenerator | null = null;

  constructor({ folder, keysMax }: SystemSetup, relays: readonly ServerProcess[] = []) {
    this.relays = relays;
    this.folder = folder;
    this.keysMax = keysMax;
  }

  /** The index of the leader, or null if there is none. A store without replication returns its only server. */
  abstract findLeader(): Promise<number | null>;

  /** The servers, and any other processes that they need. */
  get processes(): readonly ServerProcess[] {
    return [...this.relays, ...this.servers];
  }

  /** The process IDs of the running servers. */
  get pids(): number[] {
    return this.servers.filter(({ isRunning }) => isRunning).map(({ pid }) => pid);
  }

  /** Whether the keys that the load generator wrote can be read back. */
  get storesKeys(): boolean {
    return this.name !== 'floor' && this.name !== 'nats';
  }

  /** Runs a job in the load generator, with the protocol of `system`. */
  run(job: LoadJob, system = this.name): Promise<LoadResult> {
    this.#generator ??= new LoadGenerator(this.keysMax);
    return this.#generator.run(system, job);
  }

  async start(): Promise<void> {
    for (const server of this.processes) server.start();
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

  /** Suspends the servers. They use no CPU, and their background work waits for their next turn. */
  async pause(): Promise<void> {
    for (const pid of this.pids) process.kill(pid, 'SIGSTOP');
  }

  async resume(): Promise<void> {
    for (const pid of this.pids) process.kill(pid, 'SIGCONT');
  }

  /** Replaces the servers with new, empty ones. The load generator stays warm. */
  async startAgain(): Promise<void> {
    await Promise.all(this.processes.map((server) => server.kill('SIGKILL')));
    for (const name of readdirSync(this.folder))
      if (name.startsWith('data')) rmSync(join(this.folder, name), { recursive: true });
    await this.start();
  }

  /** Stops all processes and removes the data. */
  async stop(): Promise<void> {
    await this.#generator?.stop();
    await Promise.all(this.processes.map((server) => server.kill('SIGKILL')));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
