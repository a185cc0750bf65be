/** Systems without elections: the first server is the leader. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { SystemName } from '../load/job.ts';
import { freePorts, isListening } from './ports.ts';
import { programPath, valkeyTool } from './programs.ts';
import { outputOf, ServerProcess } from './server-process.ts';
import { System, type SystemSetup } from './system.ts';

/** How to start the servers of a system. */
interface Recipe {
  readonly name: SystemName;
  readonly command: string;
  readonly servers: number;
  /** `ports` has one free port for each server; clients use the first. `folder` belongs to the server. */
  readonly args: (id: number, ports: readonly string[], folder: string) => string[];
  /** Whether the leader, which already listens, can acknowledge writes. */
  readonly isReady?: (port: number) => boolean;
}

/** Valkey syncs every write before acknowledging it, and takes no snapshots. */
const valkeyArgs: Recipe['args'] = (id, ports, folder) => [
  ...['--port', ports[id] ?? '', '--bind', '127.0.0.1', '--dir', folder],
  ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
  // The replication link must survive while the servers are suspended between turns.
  ...['--repl-timeout', '86400', '--repl-diskless-sync-delay', '0'],
  ...(id === 0 ? [] : ['--replicaof', '127.0.0.1', ports[0] ?? '']),
];

/** A primary with two asynchronous replicas. Only our own load generator follows each write with `WAITAOF 1 1`. */
const valkey: Recipe = {
  ...{ name: 'valkey', command: programPath('valkey-server'), servers: 3, args: valkeyArgs },
  isReady: (port) =>
    outputOf(valkeyTool('valkey-cli'), '-h', '127.0.0.1', '-p', String(port), 'INFO', 'replication')?.match(
      /state=online/g,
    )?.length === 2,
};

const valkeyAlone: Recipe = {
  name: 'valkey-alone',
  command: programPath('valkey-server'),
  servers: 1,
  args: valkeyArgs,
};

/** memcached, with enough memory for all keys. */
const memcached: Recipe = {
  ...{ name: 'memcached', command: 'memcached', servers: 1 },
  args: (_id, [port = '']) => [
    ...['-p', port, '-l', '127.0.0.1', '-U', '0'],
    ...['-m', '4096', '-c', '4096', '-u', 'nobody'],
  ],
};

const floor: Recipe = {
  ...{ name: 'floor', command: process.execPath, servers: 3 },
  args: (id, [clientPort = '', peerPort = ''], folder) => [
    ...[join(import.meta.dirname, 'floor-server.js'), join(folder, 'log'), peerPort],
    ...(id === 0 ? [clientPort] : []),
  ],
};

class FixedLeader extends System {
  readonly name: SystemName;
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  readonly #recipe: Recipe;

  constructor(recipe: Recipe, setup: SystemSetup, ports: readonly number[]) {
    super(setup);
    this.#recipe = recipe;
    this.name = recipe.name;
    this.ports = ports.slice(0, 1);
    this.servers = ports.map((_, id) => {
      const folder = join(setup.folder, `data-${id}`);
      mkdirSync(folder, { recursive: true });
      const args = recipe.args(id, ports.map(String), folder);
      return new ServerProcess(recipe.command, args, join(setup.folder, `log-${id}`));
    });
  }

  async findLeader(): Promise<number | null> {
    const [port = 0] = this.ports;
    return (await isListening(port)) && (this.#recipe.isReady?.(port) ?? true) ? 0 : null;
  }
}

const maker = (recipe: Recipe) => async (setup: SystemSetup) =>
  new FixedLeader(recipe, setup, await freePorts(recipe.servers));

export const createValkey = maker(valkey);
export const createValkeyAlone = maker(valkeyAlone);
export const createMemcached = maker(memcached);
export const createFloor = maker(floor);
