import type { SimulatedCluster } from './simulated-cluster.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import type { ModelName } from '../linearizability/index.ts';
import { EtcdClients } from './etcd/etcd-clients.ts';
import { SimFailure } from './failure.ts';
import { FaultInjector } from './fault-injector.ts';
import { FurtherClients } from './further-clients.ts';
import { NamedClients } from './access/named-clients.ts';
import { PastLog } from './past-log.ts';
import { GeneratedRedisClients } from './redis/generated-clients.ts';
import { RedisClients } from './redis/redis-clients.ts';
import { SimRpcServer } from './rpc-server.ts';
import { Scheduler } from './scheduler.ts';
import type { OpenParts, SimMachine } from './machine.ts';
import { SimCluster } from './sim-cluster.ts';
import type { SimServer } from './sim-server.ts';
import { Transcript } from './transcript.ts';
import { TypedClients } from './typed-clients.ts';
import { Workload, type WorkloadCounts } from './workload.ts';
import { drawWorld, withSmallDisks, type FaultKind, type WorldOptions } from './world-options.ts';

/** The virtual time within which a healed majority must elect a leader and complete operations. */
const PROGRESS_MS_MAX = 30_000;
/**
 * The virtual time within which all healed servers must converge. A lost snapshot alone takes half a minute
 * to time out.
 */
const CONVERGENCE_MS_MAX = 120_000;
const STEP_MS = 20;

export interface RunOptions {
  /** Receives every line of the trace. */
  readonly onLine?: ((line: string) => void) | null;
  /** Fails the run after this many events. */
  readonly stepsMax?: number;
  /** Overrides the options that are drawn from the seed. */
  readonly world?: Partial<WorldOptions>;
}

/** The parts of a running Raft simulation that an observer can inspect. */
export interface Watched {
  readonly world: WorldOptions;
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly workload: Workload;
}

/** The result of one simulation. */
export interface RunResult {
  readonly world: WorldOptions;
  /** The failure message, or null if all checks passed. */
  readonly failure: string | null;
  readonly stack: string | null;
  /** The last lines of the trace. */
  readonly transcript: readonly string[];
  /** A hash of the trace, which is equal for identical runs. */
  readonly digest: string;
  readonly events: number;
  readonly virtualMs: number;
  /** The virtual time that the healed majority took to make progress, or null if it never did. */
  readonly progressMs: number | null;
  /** The virtual time that all servers then took to converge. */
  readonly convergenceMs: number | null;
  readonly operations: WorkloadCounts;
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  /** Counts of message, disk and cluster events, including faults. */
  readonly details: Readonly<Record<string, number>>;
  readonly histories: () => ReadonlyMap<ModelName, string>;
}

/**
 * Runs the simulation for a seed. First, faults are injected while clients work. Then a majority is healed
 * and must make progress. Finally, all servers are healed and must converge. The same seed gives the same
 * run, event for event.
 */
export function runWorld(
  seed: number,
  options: RunOptions & {
    /** Called before the first event. */ readonly onBegin?: (watched: Watched) => void;
  } = {},
): RunResult {
  const world = withSmallDisks({ ...drawWorld(seed), ...options.world });
  const made = new World<SimServer, SimCluster>(
    world,
    options,
    (scheduler, prng, transcript) => new SimCluster(world, scheduler, prng, transcript),
  );
  options.onBegin?.({ world, cluster: made.cluster, scheduler: made.scheduler, workload: made.workload });
  return made.run();
}

/** A group of specialized clients that runs alongside the main workload and has its own checks. */
export interface ClientGroup {
  readonly counts: WorkloadCounts;
  /** Whether no request is in flight. */
  readonly isIdle: boolean;
  stop(): void;
  check(): string | null;
}

/** One simulation of a cluster of either engine. See `runWorld`. */
export class World<
  Machine extends SimMachine<OpenParts>,
  Cluster extends SimulatedCluster<Machine> = SimulatedCluster<Machine>,
> {
  readonly #world: WorldOptions;
  readonly #stepsMax: number;
  readonly scheduler = new Scheduler();
  readonly #prng: Prng;
  readonly #transcript: Transcript;
  readonly cluster: Cluster;
  readonly workload: Workload;
  readonly #groups: readonly ClientGroup[];
  readonly #faults: FaultInjector<Machine>;
  #progressMs: number | null = null;
  #convergenceMs: number | null = null;

  constructor(
    world: WorldOptions,
    { onLine = null, stepsMax = Infinity }: RunOptions,
    makeCluster: (scheduler: Scheduler, prng: Prng, transcript: Transcript) => Cluster,
  ) {
    this.#world = world;
    this.#stepsMax = stepsMax;
    // Use a different generator than the one that drew the options, so that overriding them leaves these
    // draws unchanged.
    const prng = createPrng(world.seed + 1_000_003);
    this.#prng = createPrng(prng.uint32());
    this.#transcript = new Transcript(this.scheduler, onLine);
    const fork = (): Prng => createPrng(prng.uint32());
    this.cluster = makeCluster(this.scheduler, fork(), this.#transcript);
    this.workload = new Workload(this.cluster, this.scheduler, world, fork(), this.#transcript);
    this.#faults = new FaultInjector(this.cluster, this.scheduler, world, fork(), this.#transcript);
    const groups = fork();
    const forkGroup = (): Prng => createPrng(groups.uint32());
    const { cluster, scheduler } = this;
    const transcript = this.#transcript;
    const servers = cluster.servers.map((server) => new SimRpcServer(server, world.requestTimeoutMs));
    const past = new PastLog(scheduler, world, () =>
      Math.max(...servers.map(({ downtimeMs }) => downtimeMs)),
    );
    const say = (text: string): void => transcript.add(text);
    const redis = { network: cluster.network, servers: cluster.servers, scheduler, world, say };
    const Redis = world.redisWorkload === 'generated' ? GeneratedRedisClients : RedisClients;
    this.#groups = [
      new TypedClients(cluster, servers, scheduler, world, forkGroup(), transcript, past),
      new FurtherClients(cluster, scheduler, world, forkGroup()),
      new NamedClients(cluster, servers, scheduler, world, forkGroup(), transcript),
      new EtcdClients(servers, scheduler, world, forkGroup(), transcript, past),
      new Redis({ ...redis, prng: forkGroup() }),
    ];
  }

  run(): RunResult {
    let failure: string | null = null;
    let stack: string | null = null;
    try {
      this.#runWithFaults();
      this.#recover();
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      failure = error.message;
      stack =
        (error instanceof SimFailure && error.cause instanceof Error ? error.cause : error).stack ?? null;
    }
    return {
      world: this.#world,
      failure,
      stack,
      transcript: this.#transcript.tail(),
      digest: this.#transcript.digest,
      events: this.scheduler.steps,
      virtualMs: this.scheduler.nowMs,
      progressMs: this.#progressMs,
      convergenceMs: this.#convergenceMs,
      operations: this.#operations(),
      faults: this.#faults.counts,
      details: this.#details(),
      histories: () => this.workload.histories(),
    };
  }

  #runWithFaults(): void {
    for (const server of this.cluster.machines) {
      this.cluster.startAfter(server, this.#prng.float() * 20);
    }
    this.#runFor(this.#world.faultMs);
    this.#faults.stop();
  }

  #recover(): void {
    const all = this.cluster.machines;
    const core = this.#world.healsMajorityOnly ? this.cluster.core(this.#prng) : all;
    for (const server of all) {
      if (core.includes(server)) continue;
      this.cluster.held.add(server.id);
      server.crash();
    }
    this.#transcript.add(`faults stop; healing servers ${core.map(({ id }) => id).join(' ')}`);
    this.#faults.heal();
    for (const server of all) server.upgrade();
    for (const server of core) server.start();
    this.#progress();
    this.#transcript.add('progress was made; healing all servers');
    this.cluster.held.clear();
    for (const server of all) server.start();
    this.workload.stop();
    for (const group of this.#groups) group.stop();
    this.#converge();
    this.cluster.checkWhole();
    const illegal = this.#groups.reduce((wrong, group) => wrong ?? group.check(), this.workload.check());
    if (illegal !== null) throw new SimFailure(illegal);
  }

  /** Waits until a leader commits new entries and the clients' operations succeed again. */
  #progress(): void {
    const okBefore = this.workload.counts.ok;
    const committedBefore = this.cluster.commitIndex;
    this.#progressMs = this.#within(PROGRESS_MS_MAX, 'the healed majority made no progress', () => {
      const { ok } = this.workload.counts;
      return (
        this.cluster.leader() !== null &&
        ok >= okBefore + 2 * this.#world.clients &&
        this.cluster.commitIndex > committedBefore
      );
    });
  }

  #converge(): void {
    const agree = (): number =>
      this.#within(CONVERGENCE_MS_MAX, 'the servers did not converge', () => this.cluster.isWhole());
    this.#convergenceMs = agree();
    this.#within(CONVERGENCE_MS_MAX, 'a client got no response', () =>
      this.#groups.every(({ isIdle }) => isIdle),
    );
    // Converge again, to cover the clients' last writes and any leader change in the meantime.
    agree();
  }

  #runFor(durationMs: number): void {
    const endMs = this.scheduler.nowMs + durationMs;
    if (this.scheduler.runUntil(() => this.scheduler.steps >= this.#stepsMax, endMs)) {
      throw new SimFailure(`stopped after ${this.#stepsMax} events`);
    }
    this.scheduler.runFor(endMs - this.scheduler.nowMs);
  }

  #within(limitMs: number, complaint: string, done: () => boolean): number {
    const startMs = this.scheduler.nowMs;
    const endMs = startMs + limitMs;
    while (!done()) {
      if (this.scheduler.nowMs >= endMs) throw new SimFailure(`${complaint} within ${limitMs} ms`);
      this.#runFor(STEP_MS);
    }
    return this.scheduler.nowMs - startMs;
  }

  #operations(): WorkloadCounts {
    const total = { ok: 0, failed: 0, unknown: 0, undecided: 0 };
    for (const { counts } of [this.workload, ...this.#groups]) {
      total.ok += counts.ok;
      total.failed += counts.failed;
      total.unknown += counts.unknown;
      total.undecided += counts.undecided;
    }
    return total;
  }

  #details(): Record<string, number> {
    const { network, machines, counts } = this.cluster;
    const details: Record<string, number> = { ...network.counts, ...counts };
    for (const { disk } of machines) {
      for (const [name, count] of Object.entries(disk.counts)) details[name] = (details[name] ?? 0) + count;
    }
    return details;
  }
}
