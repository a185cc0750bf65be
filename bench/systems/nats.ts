import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '#test/support/ports.js';
import { ServerProcess } from './server-process.ts';
import { System, type SystemSetup } from './system.ts';

const SERVERS = 3;

interface JetStreamStatus {
  readonly meta_cluster?: { readonly leader?: string; readonly cluster_size?: number };
}

/** Three NATS servers with JetStream, configured to sync every write before acknowledging it. */
export class Nats extends System {
  readonly name = 'nats';
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  readonly #monitorPorts: readonly number[];

  private constructor(setup: SystemSetup, ports: readonly number[]) {
    super(setup);
    const { folder } = setup;
    mkdirSync(folder, { recursive: true });
    this.ports = ports.slice(0, SERVERS);
    this.#monitorPorts = ports.slice(SERVERS, 2 * SERVERS);
    const routes = ports.slice(2 * SERVERS).map((port) => `nats://127.0.0.1:${port}`);
    this.servers = routes.map((route, id) => {
      const config = join(folder, `config-${id}.json`);
      const settings = {
        server_name: nameOf(id),
        listen: `127.0.0.1:${this.ports[id]}`,
        http: `127.0.0.1:${this.#monitorPorts[id]}`,
        jetstream: { store_dir: join(folder, `data-${id}`), sync_interval: 'always' },
        cluster: { name: 'bench', listen: route.slice('nats://'.length), routes },
      };
      writeFileSync(config, JSON.stringify(settings));
      return new ServerProcess('nats-server', ['--config', config], join(folder, `log-${id}`));
    });
  }

  static async create(setup: SystemSetup): Promise<Nats> {
    return new Nats(setup, await freePorts(SERVERS * 3));
  }

  /** NATS keeps running, because a pause would start elections that `findLeader` cannot observe. */
  override async pause(): Promise<void> {}

  /** Finds the JetStream meta leader. Each bucket has its own leader. */
  async findLeader(): Promise<number | null> {
    const found = await Promise.all(this.#monitorPorts.map((port) => leaderBy(port)));
    const [first] = found;
    return first !== undefined && found.every((leader) => leader === first) ? first : null;
  }
}

const nameOf = (id: number): string => `n${id}`;

/** Returns null until the server knows a leader and all other servers. */
async function leaderBy(port: number): Promise<number | null> {
  try {
    const response = await fetch(`http://127.0.0.1:${port}/jsz`, { signal: AbortSignal.timeout(2_000) });
    const { meta_cluster: cluster } = (await response.json()) as JetStreamStatus;
    const isWhole = cluster?.leader !== undefined && cluster.cluster_size === SERVERS;
    return isWhole ? Number(cluster.leader.slice(1)) : null;
  } catch {
    return null;
  }
}
