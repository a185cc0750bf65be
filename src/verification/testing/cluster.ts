import { randomInt, scryptSync } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { HASH_BYTES, hashPassword, scryptOptions, type PasswordHasher } from '../../common/password-hash.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { randomPrng } from '../../base/random-prng.ts';
import type { Dial } from '../../client/dial.ts';
import type { Client, ConnectOptions } from '../../client/index.ts';
import { checkNames } from '../../client/input.ts';
import { openClient } from '../../client/open-client.ts';
import { defaultKvOptions } from '../../state/options.ts';
import { ClientPipe } from '../sim/client-pipe.ts';
import { SimFailure } from '../sim/failure.ts';
import { reliableNetwork, SimNetwork, type NetworkFaults } from '../sim/network.ts';
import { SimProcess } from '../sim/process.ts';
import { simAddress, simServerAt } from '../sim/sim-address.ts';
import type { MachineWorld } from '../sim/machine.ts';
import { SimServer, type ServerEvents } from '../sim/sim-server.ts';
import { peerWireFormat } from '../sim/wire-format.ts';
import type { Scheduling } from '../sim/scheduler.ts';
import type { RedisPorts } from './redis-ports.ts';

const MIB = 1024 * 1024;
const REQUEST_TIMEOUT_MS = 30_000;
const ELECTION_TIMEOUT_MS = 150;
const ELECTION_TIMEOUT_MS_MAX = 10_000;
const PRNG_SEED_MAX = 2 ** 48 - 1;
/** The simulated machine that hosts the clients. It is never part of a partition. */
const CLIENT = -1;

/** A network without faults or delays. */
const NETWORK: NetworkFaults = reliableNetwork(0, 0);

/** Disks without delays, short election timeouts, and small limits, because all data lives in the test's memory. */
const WORLD: MachineWorld = {
  clockDrift: 0,
  crashPointChance: 0,
  disk: { writeMsMin: 0, writeMsMax: 0, syncMsMin: 0, syncMsMax: 0 },
  replica: {
    tickMs: 10,
    heartbeatIntervalMs: 30,
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    firstElectionTimeoutMs: ELECTION_TIMEOUT_MS,
    diskStallMsMax: 2_000,
    logBytesMax: 8 * MIB,
    dirtyBytesMax: 32 * MIB,
    uncommittedBytesMax: limits.uncommittedBytesMax,
    foundingWaitMs: 0,
    finishUpgradeMs: 0,
  },
  segmentBytes: limits.entryBytesMax + MIB,
  checkpointBytes: 4 * MIB,
  requestTimeoutMs: REQUEST_TIMEOUT_MS,
  sessionTtlMs: defaultKvOptions.sessionTtlMs,
  kvLimits: { valueBytesMax: limits.valueBytesCeiling },
};

/** A pending wait for a condition. `check` runs after every event and returns whether the condition holds. */
interface Waiter {
  readonly check: () => boolean;
  readonly reject: (error: Error) => void;
}

/** An in-process cluster that runs in real time on a simulated network and simulated disks. */
export class TestCluster implements AsyncDisposable {
  readonly #network: SimNetwork;
  readonly #servers: readonly SimServer[];
  readonly #waiters = new Set<Waiter>();
  /** The simulated process that hosts all clients. */
  readonly #program = new SimProcess(realTime, { rate: 1, wallOffsetMs: 0 }, (callback) => callback());
  /** Clients that are still open. */
  readonly #clients = new Set<Client>();
  #redisPorts: Promise<RedisPorts> | null = null;
  readonly #hasSentinels: boolean;
  readonly #electionTimeoutMs: number;
  #isClosed = false;

  /** Use `startTestCluster` to create a cluster. */
  constructor(size: number, seed: number, hasSentinels = false, electionTimeoutMs = ELECTION_TIMEOUT_MS) {
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#hasSentinels = hasSentinels;
    const prng = createPrng(seed);
    const fork = (): ReturnType<typeof createPrng> => createPrng(prng.uint32());
    this.#network = new SimNetwork(realTime, fork(), peerWireFormat(), NETWORK);
    const serverIds = Array.from({ length: size }, (_, id) => id);
    const shared = {
      serverIds,
      world: { ...WORLD, replica: { ...WORLD.replica, electionTimeoutMs } },
      passwords: scryptPasswords,
      scheduler: realTime,
      network: this.#network,
      events: this.#events,
    };
    this.#servers = serverIds.map((serverId) => new SimServer({ ...shared, serverId, prng: fork() }));
    for (const server of this.#servers) server.start();
  }

  /** The number of servers. Server ids start at 0. */
  get size(): number {
    return this.#servers.length;
  }

  /** Connects a new client. Closing the cluster also closes the client. */
  async client({ servers, ...options }: TestClientOptions = {}): Promise<Client> {
    const known = servers ?? this.#servers.map(({ id }) => id);
    return openClient(
      {
        ...options,
        servers: known.map((server) => simAddress(this.#server(server).id)),
        learnServers: servers === undefined,
      },
      { clock: nodeClock, prng: randomPrng(), dial: this.#dial },
      this.#clients,
    );
  }

  /**
   * Resolves with the URL of a server's Redis port, such as `redis://127.0.0.1:41234`. The first call opens a loopback port
   * for each server. Without the option `sentinel`, each port also answers as a Sentinel, with the master name `kvraft`.
   */
  redisUrl(server = 0): Promise<string> {
    return this.#urlOf(server, false);
  }

  /** Like `redisUrl`, for the port at which the server answers as a Sentinel. */
  sentinelUrl(server = 0): Promise<string> {
    return this.#urlOf(server, this.#hasSentinels);
  }

  async #urlOf(server: number, isSentinel: boolean): Promise<string> {
    const { id } = this.#server(server);
    this.#redisPorts ??= import('./redis-ports.ts').then(async ({ RedisPorts }) => {
      const ports = new RedisPorts(this.#servers, {
        requestTimeoutMs: REQUEST_TIMEOUT_MS,
        electionTimeoutMs: this.#electionTimeoutMs,
        hasSentinels: this.#hasSentinels,
      });
      await ports.open();
      return ports;
    });
    const { host, port } = (await this.#redisPorts).addressOf(id, isSentinel);
    return `redis://${host}:${port}`;
  }

  /** Resolves with the id of the leader, once a majority of all servers follows it. */
  leader(): Promise<number> {
    return this.#until(() => this.#leader());
  }

  /** Resolves once the cluster has bootstrapped and every server has joined it. */
  async founded(): Promise<void> {
    await this.#until(() =>
      this.#servers.every(({ open }) => open?.replica.status().clusterId) ? true : null,
    );
  }

  /** Whether the server is running. */
  isUp(server: number): boolean {
    return this.#server(server).isUp;
  }

  /** Kills a server, like `kill -9`. Data that it has written stays on its disk. */
  crash(server: number): void {
    this.#server(server).crash();
  }

  /** Restarts a server from its disk. A running server is killed first. */
  restart(server: number): void {
    const restarted = this.#server(server);
    restarted.crash();
    restarted.start();
  }

  /** Pauses a server, like a long garbage collection. It then processes the events that arrived in the meantime. */
  pause(server: number, durationMs: number): void {
    const { process } = this.#server(server);
    if (!(durationMs >= 0)) throw invalid(`${String(durationMs)} is not a number of milliseconds`);
    process?.pause(durationMs);
  }

  /**
   * Partitions the network so that only servers in the same group can reach each other. A server that is in
   * no group is isolated. Clients can still reach all servers. Replaces the previous partition.
   */
  partition(...groups: readonly (readonly number[])[]): void {
    for (const group of groups) {
      if (!Array.isArray(group)) throw invalid(`${String(group)} is not a group: pass arrays of server ids`);
    }
    for (const server of groups.flat()) this.#server(server);
    // Include servers that are down, so that they are isolated when they restart.
    const others = this.#servers.filter(({ id }) => !groups.flat().includes(id));
    this.#network.partition(...groups, ...others.map(({ id }) => [id]));
  }

  /** Removes the partition. Crashed servers stay down. */
  heal(): void {
    this.#network.heal();
  }

  /** Closes all clients and stops all servers. Safe to call more than once. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.all([...this.#clients].map((client) => client.close()));
    for (const server of this.#servers) server.crash();
    for (const { reject } of this.#waiters) reject(closed());
    this.#waiters.clear();
    await (await this.#redisPorts)?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #server(number: number): SimServer {
    if (this.#isClosed) throw closed();
    const server = this.#servers[number];
    if (server === undefined)
      throw invalid(`unknown server ${String(number)}: ids range from 0 to ${this.#servers.length - 1}`);
    return server;
  }

  /** Resolves with the first non-null result of `probe`. */
  #until<T>(probe: () => T | null): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) return reject(closed());
      const check = (): boolean => {
        const result = probe();
        if (result !== null) resolve(result);
        return result !== null;
      };
      if (!check()) this.#waiters.add({ check, reject });
    });
  }

  #leader(): number | null {
    const leader = this.#servers.find((server) => {
      if (!server.leads) return false;
      const term = server.open?.replica.node.term;
      const followers = this.#servers.filter(
        ({ open }) => open?.replica.node.term === term && open?.replica.leaderServer() === server.id,
      );
      return followers.length * 2 > this.#servers.length;
    });
    return leader?.id ?? null;
  }

  readonly #dial: Dial = (address, handler) => {
    const server = this.#servers[simServerAt(address)];
    assert(server !== undefined, 'clients dial only the addresses of this cluster');
    return new ClientPipe(this.#network, realTime, { id: CLIENT, process: this.#program }, server, handler);
  };

  readonly #events: ServerEvents = {
    observe: () => this.#wake(),
    started: () => undefined,
    ended: () => undefined,
    sent: () => undefined,
    advanced: () => undefined,
    log: () => undefined,
    fail: (message, cause) => {
      throw new SimFailure(message, { cause });
    },
  };

  #wake(): void {
    for (const waiter of this.#waiters) {
      if (waiter.check()) this.#waiters.delete(waiter);
    }
  }
}

export interface TestClientOptions extends Pick<
  ConnectOptions,
  'signal' | 'timeout' | 'connectTimeout' | 'logger' | 'user' | 'password' | 'token' | 'credentials'
> {
  /** The ids of the only servers that the client connects to. Default: all servers. */
  readonly servers?: readonly number[];
}

export interface TestClusterOptions {
  /** The number of servers, from 1 to 9. Default: 3. */
  readonly servers?: number;
  /** Gives each server a Sentinel port besides its Redis port. Default: false. */
  readonly sentinel?: boolean;
  /** From 150, the default, to 10,000. Raise it if a busy machine must cause no election. */
  readonly electionTimeoutMs?: number;
}

const optionNames = new Set(['servers', 'sentinel', 'electionTimeoutMs']);

/**
 * Starts a cluster for testing a program that uses kvraft. It runs the real server code in this process,
 * without ports or files. Resolves once all servers have joined. The cluster keeps the process alive until it
 * is closed, so close it in a hook that also runs when the test fails.
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkNames(options, optionNames);
  const { servers = 3, sentinel = false, electionTimeoutMs: timeoutMs = ELECTION_TIMEOUT_MS } = options;
  if (!Number.isInteger(timeoutMs) || timeoutMs < ELECTION_TIMEOUT_MS || timeoutMs > ELECTION_TIMEOUT_MS_MAX)
    throw invalid(
      `electionTimeoutMs: must be an integer from ${ELECTION_TIMEOUT_MS} to ${ELECTION_TIMEOUT_MS_MAX}`,
    );
  if (typeof sentinel !== 'boolean') throw invalid('sentinel: must be true or false');
  if (!Number.isInteger(servers) || servers < 1 || servers > limits.serversMax) {
    throw invalid(`servers: must be an integer from 1 to ${limits.serversMax}, got ${String(servers)}`);
  }
  const cluster = new TestCluster(servers, randomInt(PRNG_SEED_MAX), sentinel, timeoutMs);
  await cluster.founded();
  return cluster;
}

const closed = (): KvraftError => new KvraftError('CLOSED', 'the test cluster was closed');

/** Checks the scrypt hashes that the typed client stores. A test cluster starts no threads, so the check is synchronous. */
const scryptPasswords = (clock: Clock): PasswordHasher => ({
  hash: (password, done, salt) => void hashPassword(password, salt).then(done, () => done(null)),
  check(password, { salt, hash, cost, others = [] }, done) {
    const key = scryptSync(
      password.normalize('NFC'),
      Buffer.from(salt, 'base64'),
      HASH_BYTES,
      scryptOptions(cost),
    );
    clock.defer(() => done([hash, ...others].includes(key.toString('base64'))));
  },
});

/** Node.js timers take at least one millisecond, so shorter delays are deferred to the event loop instead. */
const TIMER_MS_MIN = 1;

/** A scheduler that follows the real clock of this process. */
const realTime: Scheduling = {
  get nowMs() {
    return nodeClock.monotonicMs();
  },
  schedule(delayMs, run) {
    if (delayMs >= TIMER_MS_MIN) return nodeClock.setTimer(delayMs, run);
    let isCancelled = false;
    nodeClock.defer(() => {
      if (!isCancelled) run();
    });
    return {
      cancel: () => {
        isCancelled = true;
      },
    };
  },
};
