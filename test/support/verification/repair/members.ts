/** The servers and the monitor of a configured cluster, on the platform and the network of the joiner's simulation. */
import { join } from 'node:path';
import type { Logger } from '#dist/base/logger.js';
import { createPrng } from '#dist/base/prng.js';
import { KvraftError } from '#dist/common/errors.js';
import { openViewServer } from '#dist/replication/replica/open/view-server.js';
import { monitorDirectory, serverDirectory, type ClusterConfig } from '#dist/server/config/config.js';
import { monitorNode } from '#dist/server/config/monitors.js';
import { peersOf } from '#dist/server/peers/directory.js';
import type { Platform } from '#dist/server/runtime/platform.js';
import type { RunningServer } from '#dist/server/runtime/setup.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import type { Store } from '#dist/storage/store/store.js';
import { SimDisk } from '#dist/verification/sim/disk.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import type { AddressTransport, Machine, Port } from '../joiner/network.ts';
import { platformOf, type Server } from '../joiner/server.ts';
import type { World } from '../joiner/world.ts';

/** The checks with which LMDB's backend finds damage. The simulated backend has none of them. */
export type StateCheck = 'verifyStore' | 'scrubEntries' | 'scrubFiles';

abstract class Member implements Machine {
  readonly name: string;
  readonly ip: string;
  readonly side = 0;
  readonly disk: SimDisk;
  port: Port | null = null;
  /** Null while no server is open. */
  server: Server | null = null;
  protected readonly world: World;
  protected readonly config: ClusterConfig;
  #process: SimProcess | null = null;
  #transport: AddressTransport | null = null;

  constructor(world: World, config: ClusterConfig, name: string) {
    this.world = world;
    this.config = config;
    this.name = this.ip = name;
    this.disk = new SimDisk({
      prng: createPrng(world.prng.uint32()),
      schedule: (delayMs, callback) => this.#process?.after(delayMs, callback),
    });
    world.network.machines.push(this);
  }

  start(): void {
    const { world } = this;
    const fail = (error: unknown): void => (process.alive ? world.fail(error) : undefined);
    const process = new SimProcess(world.scheduler, { rate: 1, wallOffsetMs: 0 }, (callback) => {
      try {
        callback();
      } catch (error) {
        fail(error);
      }
    });
    this.#process = process;
    const base = platformOf({
      ...{ machine: this, process, network: world.network, vfs: this.disk.mount(), secret: () => null },
      onServer: (server) => (this.server = server),
      onClosing: () => (this.server = null),
      onContact: () => undefined,
    });
    const newTransport: Platform['newTransport'] = (options) => {
      const transport = (this.#transport = base.newTransport(options) as AddressTransport);
      this.port = {
        ...{ machine: this, process, peerPort: () => transport },
        answer: () => Promise.reject(new Error('there is no Redis port')),
        get isOpen() {
          return process.alive && transport.isStarted;
        },
      };
      return transport;
    };
    const say = (_fields: object, message: string): void => world.log(this, message);
    const logger = { debug: () => undefined, info: say, warn: say, error: say };
    world.log(this, '== start');
    this.open({ ...base, newTransport }, logger, fail).catch(fail);
  }

  kill(how: 'signal' | 'power'): void {
    this.world.log(this, `== ${how}`);
    this.#process?.crash();
    if (how === 'signal') this.#transport?.close(() => undefined);
    this.#process = this.port = this.server = null;
    if (how === 'signal') this.disk.crashProcess();
    else this.disk.losePower();
  }

  protected abstract open(platform: Platform, logger: Logger, onFatal: (error: Error) => void): Promise<void>;
}

/** Runs the production start, with its scrubs and repairs. */
export class SimulatedServer extends Member {
  readonly id: number;
  /** This check fails until the state is moved aside. */
  failingCheck: StateCheck | null = null;
  /** Runs once, when the store is next opened. */
  onOpenStore: ((store: Store) => void) | null = null;
  #running: RunningServer | null = null;

  constructor(world: World, config: ClusterConfig, id: number) {
    super(world, config, `server-${id}`);
    this.id = id;
  }

  get status(): ServerStatus | null {
    return this.server?.context.status() ?? null;
  }

  path(...names: string[]): string {
    return join(serverDirectory(this.config, this.id), ...names);
  }

  async stop(): Promise<void> {
    const stopped = this.#running!.stop().then(() => true);
    if ((await this.world.outcomeOf(stopped, 10_000)) !== true) throw new SimFailure('a stop fails');
    this.kill('signal');
  }

  protected async open(base: Platform, logger: Logger, onFatal: (error: Error) => void): Promise<void> {
    const check = (name: StateCheck): void => {
      if (this.failingCheck === name) throw new KvraftError('STORE_DAMAGED', `${name} has found damage`);
    };
    const scrub = (name: StateCheck) =>
      function* () {
        check(name);
        yield 0;
      };
    const platform: Platform = {
      ...base,
      vfs: {
        ...base.vfs,
        rename: (from, to) => {
          if (from === this.path('state')) this.failingCheck = null;
          base.vfs.rename(from, to);
        },
      },
      verifyStore: async () => check('verifyStore'),
      openStore: (directory, options) => {
        const store = base.openStore(directory, options);
        this.onOpenStore?.(store);
        this.onOpenStore = null;
        return Object.assign(store, { scrubEntries: scrub('scrubEntries'), scrubFiles: scrub('scrubFiles') });
      },
    };
    const { config, id: serverId } = this;
    this.#running = await startServer({ config, serverId, logger, onFatal, platform, rebuild: false });
  }
}

/** Runs the production view service. Its status has only what a repair asks for. */
export class SimulatedMonitor extends Member {
  #open: ReturnType<typeof openViewServer> | null = null;

  get isInSync(): boolean {
    return this.#open?.machine.state.inSync === true;
  }

  protected async open(platform: Platform, logger: Logger, onFatal: (error: Error) => void): Promise<void> {
    const { config } = this;
    const { clock, vfs, newPrng, openStore } = platform;
    const serverId = monitorNode(0);
    const common = { serverId, clock, prng: newPrng(), logger };
    const transport = platform.newTransport({
      ...common,
      listen: { host: this.ip, port: 1, secret: null },
      peers: peersOf(config, { tls: null, secret: null }),
      onAdmin: (_request, respond) =>
        respond({ role: open.replica.node.role, primary: open.machine.state.view.primary?.server }),
    });
    const open = (this.#open = openViewServer({
      ...{ ...common, vfs, transport, onFatal, servers: [serverId], directory: monitorDirectory(config, 0) },
      ...{ options: config.replica, timings: config.timings, segmentBytes: config.segmentBytes },
      openStore: (path) => openStore(path, { clock, prng: newPrng() }),
    }));
    open.viewServer.start();
  }
}
