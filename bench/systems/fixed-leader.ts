/** Systems without elections: the first server is the leader. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { SystemName } from '../load/job.ts';
import { THIS_CHECKOUT } from './kvraft.ts';
import { networkOf, type Network } from './network.ts';
import { freePorts } from '#test/support/ports.js';
import { isListening } from './ports.ts';
import { programPath, valkeyTool } from './programs.ts';
import { environmentWith, outputOf, ServerProcess } from './server-process.ts';
import { System, type SystemSetup } from './system.ts';

/** How to start the servers of a system. */
interface Recipe {
  readonly name: SystemName;
  readonly command: string;
  readonly servers: number;
  /**
   * `ports` has one free port for each server; clients use the first, and followers reach it at `leaderPort`.
   * `folder` belongs to the server.
   */
  readonly args: (id: number, ports: readonly string[], folder: string, leaderPort: string) => string[];
  /** Whether the leader, which already listens, can acknowledge writes. */
  readonly isReady?: (port: number) => boolean;
}

/** Valkey syncs every write before acknowledging it, and takes no snapshots. */
const serverArgs = (port: string, folder: string, isAppendOnly: boolean): string[] => [
  ...['--port', port, '--bind', '127.0.0.1', '--dir', folder],
  ...['--appendonly', isAppendOnly ? 'yes' : 'no', '--appendfsync', 'always', '--save', ''],
];

const valkeyArgs: Recipe['args'] = (id, ports, folder, leaderPort) => [
  ...serverArgs(ports[id] ?? '', folder, true),
  // The replication link must survive while the servers are suspended between turns.
  ...['--repl-timeout', '86400', '--repl-diskless-sync-delay', '0'],
  ...(id === 0 ? [] : ['--replicaof', '127.0.0.1', leaderPort]),
];

const replyTo = (port: number, ...command: string[]): string =>
  outputOf(valkeyTool('valkey-cli'), '-h', '127.0.0.1', '-p', String(port), ...command) ?? '';

const replicationInfo = (port: number): string => replyTo(port, 'INFO', 'replication');

/** A primary with two asynchronous replicas. Only our own load generator follows each write with `WAITAOF 1 1`. */
const valkey: Recipe = {
  ...{ name: 'valkey', command: programPath('valkey-server'), servers: 3, args: valkeyArgs },
  isReady: (port) => replicationInfo(port).match(/state=online/g)?.length === 2,
};

/** A primary with two asynchronous replicas, which syncs every write before acknowledging it. */
const kvrocks: Recipe = {
  ...{ name: 'kvrocks', command: programPath('kvrocks'), servers: 3 },
  args: (id, ports, folder, leaderPort) => [
    ...['--port', ports[id] ?? '', '--bind', '127.0.0.1', '--dir', folder, '--log-dir', 'stdout'],
    ...['--rocksdb.write_options.sync', 'yes'],
    ...(id === 0 ? [] : ['--slaveof', `127.0.0.1 ${leaderPort}`]),
  ],
  isReady: (port) => replicationInfo(port).includes('connected_slaves:2'),
};

const valkeyAlone = ({ loadsDump }: SystemSetup): Recipe => ({
  ...{ name: 'valkey-alone', command: programPath('valkey-server'), servers: 1 },
  args: (_id, [port = ''], folder) => serverArgs(port, folder, !loadsDump),
});

/** `kvraft redis-server`, with the arguments of `valkey-alone`. */
const kvraftSingle = ({ loadsDump, checkout = THIS_CHECKOUT }: SystemSetup): Recipe => ({
  ...{ name: 'kvraft-single', command: join(checkout, 'bin', 'kvraft.js'), servers: 1 },
  args: (_id, [port = ''], folder) => ['redis-server', ...serverArgs(port, folder, !loadsDump)],
  isReady: (port) => /^\d/.test(replyTo(port, 'DBSIZE')),
});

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

const readsFloor: Recipe = {
  ...{ name: 'floor-reads', command: 'node', servers: 1 },
  args: (_id, [port = '']) => [join(import.meta.dirname, 'reads-floor-server.js'), port],
};

/** The directory in which a server of these systems keeps its files. */
export const dataDirectory = ({ folder }: Pick<System, 'folder'>, id: number): string =>
  join(folder, `data-${id}`);

class FixedLeader extends System {
  readonly name: SystemName;
  readonly servers: readonly ServerProcess[];
  readonly ports: readonly number[];
  readonly #recipe: Recipe;

  constructor(recipe: Recipe, setup: SystemSetup, ports: readonly number[], network: Network) {
    super(setup, network.relays);
    this.#recipe = recipe;
    this.name = recipe.name;
    this.ports = ports.slice(0, 1);
    this.servers = ports.map((_, id) => {
      const folder = dataDirectory(setup, id);
      mkdirSync(folder, { recursive: true });
      const args = recipe.args(id, ports.map(String), folder, String(network.ports[0]));
      const log = join(setup.folder, `log-${id}`);
      return new ServerProcess(recipe.command, args, log, environmentWith(setup.node));
    });
  }

  async findLeader(): Promise<number | null> {
    const [port = 0] = this.ports;
    return (await isListening(port)) && (this.#recipe.isReady?.(port) ?? true) ? 0 : null;
  }
}

const maker = (recipe: Recipe) => async (setup: SystemSetup) => {
  const ports = await freePorts(recipe.servers + 1);
  const spare = ports.splice(recipe.servers);
  const network = networkOf(ports.slice(0, 1), spare, setup.folder, setup.conditions?.roundTripMs);
  return new FixedLeader(recipe, setup, ports, network);
};

export const createValkey = maker(valkey);
export const createValkeyAsync = maker({ ...valkey, name: 'valkey-async' });
export const createKvrocks = maker(kvrocks);
export const createValkeyAlone = (setup: SystemSetup) => maker(valkeyAlone(setup))(setup);
export const createKvraftSingle = (setup: SystemSetup) => maker(kvraftSingle(setup))(setup);
export const createMemcached = maker(memcached);
export const createFloor = maker(floor);
export const createReadsFloor = maker(readsFloor);
