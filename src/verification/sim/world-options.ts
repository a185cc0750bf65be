import { limits } from '../../common/limits.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import type { HistoryLimits } from '../../state/history/history.ts';
import type { KvOptions } from '../../state/options.ts';
import { TERM_STEP_MAX, type ReplicaOptions } from '../../replication/replica/options.ts';
import type { DiskFaults } from './disk.ts';
import type { NetworkFaults } from './network.ts';

/** The kinds of faults that can be injected. Each simulation enables a random subset. */
export const faultKinds = [
  'crash',
  'power-loss',
  'cluster-power-loss',
  'stop',
  'pause',
  'partition',
  'isolate-leader',
  'cut-one-way',
  'cut-some',
  'network-storm',
  'slow-link',
  'slow-disk',
  'stalled-disk',
  'full-disk',
  'failing-disk',
  'wall-jump',
  'hand-over',
  'transfer',
  'reconfigure',
  'damage',
  'wipe',
  'move',
  'add',
] as const;
export type FaultKind = (typeof faultKinds)[number];

/** The parameters of one simulation, drawn from its seed. */
export interface WorldOptions {
  readonly seed: number;
  readonly servers: number;
  /** The number of servers beyond the bootstrap members. They run once they are added, as voters or read replicas. */
  readonly newcomers: number;
  /** Whether servers may move to a second machine while they run on the first. */
  readonly hasSecondMachines: boolean;
  readonly clients: number;
  /** The number of production typed clients, which have their own sessions, retries and leader discovery. */
  readonly typedClients: number;
  /** The number of clients for the remaining operations: counters, hash chains, leases and more. */
  readonly furtherClients: number;
  /** The number of authenticated clients, whose permissions change during the run. */
  readonly namedClients: number;
  /** The number of etcd clients. */
  readonly etcdClients: number;
  /** The number of Redis clients. */
  readonly redisClients: number;
  /** Whether they send commands that a model checks, or generated ones from the whole table. */
  readonly redisWorkload: 'modelled' | 'generated';
  /** Whether Redis clients run Lua scripts, which the browser lab cannot. */
  readonly redisScripts: boolean;
  /** How long faults are injected, in milliseconds of virtual time. */
  readonly faultMs: number;
  /** The number of faults of each kind per second of virtual time. Absent kinds are not injected. */
  readonly rates: Readonly<Partial<Record<FaultKind, number>>>;
  /** The maximum duration of a fault. */
  readonly faultLengthMsMax: number;
  /** The probability that a process crashes at a blocking disk operation. */
  readonly crashPointChance: number;
  /** Monotonic clocks run faster or slower by up to this much. */
  readonly clockDrift: number;
  readonly network: NetworkFaults;
  readonly disk: Partial<DiskFaults>;
  /** The size of each disk until the faults end. A disk without one does not report its free space, and fills without warning. */
  readonly diskBytes?: number | undefined;
  readonly replica: ReplicaOptions;
  readonly segmentBytes: number;
  /** The number of applied bytes that triggers a checkpoint. */
  readonly checkpointBytes: number;
  readonly sessionTtlMs: number;
  /** The session limit. In some simulations it is so low that every abandoned session must be evicted. */
  readonly sessionsMax: number;
  /** The size of the change log. In some simulations it is so small that a briefly delayed watch must restart. */
  readonly changeLogBytesMax: number;
  /** Replaces `SMALL_LIMITS`. */
  readonly kvLimits?: Partial<KvOptions>;
  readonly requestTimeoutMs: number;
  /** How long a client waits before it gives up on an operation. */
  readonly clientTimeoutMs: number;
  readonly thinkMsMax: number;
  readonly keysPerModel: number;
  readonly valueBytesMax: number;
  /** Whether servers that are not needed for a quorum stay down for a while after the faults end. */
  readonly healsMajorityOnly: boolean;
  /** Whether servers switch back and forth between older and newer builds until the faults end. */
  readonly mixesReleases: boolean;
  /** Whether the servers record different amounts of memory in the state. */
  readonly reportsMemory?: boolean;
}

/**
 * The default state machine limits. They are small, so that writes are sometimes deferred, expired
 * and deleted keys wait to be removed, and Redis requests spill their pages.
 */
const SMALL_LIMITS: Partial<KvOptions> = {
  longValueBytes: 40,
  rewrittenBytesMax: 200,
  expiredKeysMax: 1,
  eagerKeysMax: 2,
  workingSetBytes: 4_000,
  separatedBytesMin: 40,
  valueFileBytesMin: 2_000,
};

/** The history limits of all simulations. They are small, so that compaction happens constantly. */
export const HISTORY_LIMITS: HistoryLimits = { bytesMax: 256 * 1024, msMax: 10_000 };

/** Returns the state machine options for all servers of a simulation. */
export const machineOptions = ({
  sessionTtlMs,
  sessionsMax = limits.sessionsMax,
  changeLogBytesMax = limits.changeLogBytesMax,
  kvLimits = SMALL_LIMITS,
}: Pick<WorldOptions, 'sessionTtlMs'> &
  Partial<Pick<WorldOptions, 'sessionsMax' | 'changeLogBytesMax' | 'kvLimits'>>): Partial<KvOptions> => ({
  sessionTtlMs,
  sessionsMax,
  changeLogBytesMax,
  ...kvLimits,
});

/**
 * Faults that destroy a server's durable data and lead to a rebuild. They affect only a minority, in some simulations.
 */
const LASTING: readonly FaultKind[] = ['damage', 'wipe'];

/** Faults that get a higher rate, because most attempts find no leader or another change in progress. */
const OFTEN: readonly FaultKind[] = ['reconfigure', 'transfer'];

export function drawWorld(seed: number): WorldOptions {
  const prng = createPrng(seed);
  const pick = <T>(...choices: readonly [T, ...T[]]): T => choices[prng.below(choices.length)] as T;
  const servers = prng.chance(0.04) ? 7 : pick(1, 2, 3, 3, 3, 3, 4, 5, 5);
  const tickMs = pick(5, 10, 25);
  const heartbeatIntervalMs = tickMs * pick(1, 2, 3);
  const electionTimeoutMs = heartbeatIntervalMs * pick(4, 6, 10);
  const logBytesMax = pick(2_000, 8_000, 64_000);
  // Most simulations pack more faults into less time, to cover more cases per run. Some let the cluster
  // settle between faults.
  const isDense = prng.chance(0.75);
  // With large values, a snapshot takes several chunks.
  const largeValues = prng.chance(0.1);
  const healsMajorityOnly = prng.chance(0.5);
  const world = {
    seed,
    servers,
    clients: 1 + prng.below(8),
    faultMs: isDense ? 500 + prng.below(2_000) : 1_000 + prng.below(5_000),
    rates: drawRates(prng, servers, isDense ? 1.8 : 1),
    faultLengthMsMax: pick(100, 500, 2_000),
    crashPointChance: prng.chance(0.3) ? prng.float() * 0.02 : 0,
    clockDrift: pick(0, 0.001, 0.05),
    network: drawNetwork(prng),
    disk: drawDisk(prng),
    replica: {
      tickMs,
      heartbeatIntervalMs,
      electionTimeoutMs,
      termStepMax: seed % 4 === 0 ? TERM_STEP_MAX : 1,
      diskStallMsMax: electionTimeoutMs * pick(1, 4),
      logBytesMax,
      dirtyBytesMax: pick(20_000, 1_000_000),
      uncommittedBytesMax: pick(1_000, 1_000_000),
      // If bootstrap required all servers, a healed majority might never start.
      foundingWaitMs: healsMajorityOnly ? pick(0, 1_000) : Infinity,
      finishUpgradeMs: pick(0, 300),
    },
    segmentBytes: largeValues ? 1_048_576 : pick(16_384, 65_536),
    checkpointBytes: pick(500, 4_000, 32_000),
    sessionTtlMs: pick(1_000, 5_000, 600_000),
    requestTimeoutMs: pick(200, 1_000, 5_000),
    clientTimeoutMs: pick(300, 2_000),
    thinkMsMax: pick(4, 20, 60),
    keysPerModel: pick(1, 2, 5),
    valueBytesMax: largeValues ? 60_000 : pick(10, 100, 1_000),
    healsMajorityOnly,
    mixesReleases: prng.chance(0.25),
    typedClients: prng.chance(0.4) ? 1 + prng.below(2) : 0,
    furtherClients: prng.chance(0.5) ? 1 + prng.below(3) : 0,
  };
  const isCrowded = world.sessionTtlMs < 60_000 && prng.chance(0.4);
  const changeLogBytesMax = pick(1_000, 10_000, limits.changeLogBytesMax);
  const namedClients = prng.chance(0.3) ? 1 + prng.below(6) : 0;
  // Drawn last, so that the earlier draws of each seed stay the same.
  const moves = prng.chance(0.25) && { move: 1 + prng.below(3) };
  const newcomers = prng.chance(0.25) ? 1 + prng.below(2) : 0;
  const etcdClients = prng.chance(0.4) ? 1 + prng.below(3) : 0;
  const hasSecondMachines = moves !== false && prng.chance(0.5);
  // Often small, so that most commands are split across entries.
  const sliceBytes = pick(60, 400, 200_000);
  return {
    ...world,
    ...drawRedis(seed),
    replica: { ...world.replica, sliceBytes, leaseReads: prng.chance(0.3) },
    etcdClients,
    sessionsMax: isCrowded ? servers + newcomers + world.typedClients : limits.sessionsMax,
    changeLogBytesMax,
    namedClients,
    newcomers,
    hasSecondMachines,
    rates: { ...world.rates, ...moves, ...(newcomers > 0 && { add: 1 + prng.below(3) }) },
  };
}

/** Uses its own generator, so that simulations without Redis clients do not depend on these draws. */
function drawRedis(
  seed: number,
): Pick<WorldOptions, 'redisClients' | 'redisWorkload' | 'redisScripts' | 'reportsMemory'> {
  const prng = createPrng(seed + 6_379_000);
  const redisClients = prng.chance(0.25) ? 1 + prng.below(4) : 0;
  const redisScripts = redisClients > 0 && prng.chance(0.5);
  const redisWorkload = prng.chance(0.3) ? 'generated' : 'modelled';
  return { redisClients, redisScripts, redisWorkload, reportsMemory: redisClients > 0 && prng.chance(0.5) };
}

/**
 * Gives most simulations without specialized clients disks that their data can fill. Those clients do not expect refused
 * writes, so apply this after any overrides.
 */
export function withSmallDisks<World extends WorldOptions>(world: World): World {
  const { typedClients, furtherClients, namedClients, etcdClients, redisClients } = world;
  const prng = createPrng(world.seed + 28_000_000);
  if (typedClients + furtherClients + namedClients + etcdClients + redisClients > 0 || prng.chance(0.25))
    return world;
  const logBytes = 12_000 + Math.min(world.segmentBytes, 65_536) + world.segmentBytes / 4;
  const dataBytes = (2_000 + 8 * world.valueBytesMax) * 2 ** (4 * prng.float());
  return { diskBytes: Math.floor(logBytes + dataBytes), ...world };
}

function drawRates(prng: Prng, servers: number, density: number): Partial<Record<FaultKind, number>> {
  const share = prng.float() * 0.7;
  const lasting = servers >= 3 && prng.chance(0.3);
  const rates: Partial<Record<FaultKind, number>> = {};
  for (const kind of faultKinds) {
    if (kind === 'move' || kind === 'add') continue;
    const drawn = prng.chance(share);
    const often = OFTEN.includes(kind) ? 3 : 1;
    const rate = density * often * (0.2 + 3 * prng.float() * prng.float());
    const isOn = LASTING.includes(kind) ? lasting && prng.chance(0.6) : drawn;
    if (isOn) rates[kind] = Number(rate.toFixed(2));
  }
  return rates;
}

function drawNetwork(prng: Prng): NetworkFaults {
  const delayMsMin = prng.float() * 2;
  const maybe = (chance: number, most: number): number => (prng.chance(chance) ? prng.float() * most : 0);
  return {
    delayMsMin,
    delayMsMax: delayMsMin + prng.float() * (prng.chance(0.2) ? 20 : 3),
    loss: maybe(0.5, 0.2),
    repetition: maybe(0.4, 0.2),
    reordering: prng.chance(0.5),
    slowness: maybe(0.3, 0.1),
    slowMsMax: 50 + prng.below(500),
  };
}

function drawDisk(prng: Prng): Partial<DiskFaults> {
  const syncMsMin = prng.float();
  return {
    syncMsMin,
    syncMsMax: syncMsMin + prng.float() * (prng.chance(0.2) ? 20 : 3),
    writeMsMax: 0.05 + prng.float(),
    lostSectorChance: prng.float(),
    tornSectorChance: prng.float() * 0.5,
    lostFolderOperationChance: prng.float(),
  };
}
