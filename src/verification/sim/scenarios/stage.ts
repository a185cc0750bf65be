import { limits } from '../../../common/limits.ts';
import { SimCluster } from '../sim-cluster.ts';
import { termOf, type SimServer } from '../sim-server.ts';
import { drawWorld, type WorldOptions } from '../world-options.ts';
import { AnyStage, RELIABLE_NETWORK } from './any-stage.ts';

export { RELIABLE_NETWORK } from './any-stage.ts';

/** A scenario's overrides of the fault-free default options. */
export type StageOptions = Partial<WorldOptions>;

/** Loses a tenth of all messages, duplicates some, and delays and reorders the rest. */
export const UNRELIABLE_NETWORK: WorldOptions['network'] = {
  delayMsMin: 0.2,
  delayMsMax: 15,
  loss: 0.1,
  repetition: 0.1,
  reordering: true,
  slowness: 0.05,
  slowMsMax: 200,
};

/** Compacts the log after a few kilobytes, so that a briefly absent server needs a snapshot. */
export const SMALL_LOG: WorldOptions['replica'] = {
  tickMs: 10,
  heartbeatIntervalMs: 20,
  electionTimeoutMs: 160,
  diskStallMsMax: 640,
  logBytesMax: 3_000,
  dirtyBytesMax: 1_000_000,
  uncommittedBytesMax: 1_000_000,
  foundingWaitMs: 0,
  finishUpgradeMs: 0,
  // Split no command that fits into half a segment, so that scenarios can predict its index.
  sliceBytes: Infinity,
};

/** Returns options under which nothing fails unless the scenario causes it. */
export function quietWorld(seed: number): WorldOptions {
  return {
    ...drawWorld(seed),
    servers: 5,
    newcomers: 0,
    hasSecondMachines: false,
    clients: 0,
    typedClients: 0,
    furtherClients: 0,
    namedClients: 0,
    etcdClients: 0,
    redisClients: 0,
    redisScripts: false,
    rates: {},
    crashPointChance: 0,
    clockDrift: 0,
    network: RELIABLE_NETWORK,
    disk: {},
    replica: { ...SMALL_LOG, logBytesMax: 64_000 },
    segmentBytes: 16_384,
    checkpointBytes: 4_000,
    sessionTtlMs: 600_000,
    sessionsMax: limits.sessionsMax,
    changeLogBytesMax: limits.changeLogBytesMax,
    requestTimeoutMs: 1_500,
    clientTimeoutMs: 3_000,
  };
}

/** A simulated Raft cluster that a scenario controls, with all invariants checked throughout. */
export class Stage extends AnyStage<SimServer, SimServer, SimCluster> {
  constructor(seed: number, options: StageOptions = {}, onLine: ((line: string) => void) | null = null) {
    const world = { ...quietWorld(seed), ...options };
    super(seed, world, onLine, (scheduler, prng, transcript) => {
      return new SimCluster(world, scheduler, prng, transcript);
    });
  }

  server(id: number): SimServer {
    return this.cluster.server(id);
  }

  /** Waits for a leader among the servers that has committed an entry of its term. */
  leader(among: readonly SimServer[] = this.servers): SimServer {
    let found: SimServer | undefined;
    this.until('there is a leader', () => {
      found = among.find((server) => server.leads && commitsInItsTerm(server));
      return found !== undefined && this.cluster.leader() === found;
    });
    return found as SimServer;
  }

  /** Runs until one of the servers has just won an election, before its first messages as leader are sent. */
  winner(among: readonly SimServer[], termAbove: number): SimServer {
    const won = (server: SimServer): boolean => server.leads && termOf(server) > termAbove;
    this.until('a server wins an election', () => among.some(won));
    return among.find(won) as SimServer;
  }

  /** Restarts the server as a new incarnation with an empty data directory, like `kvraft server --rebuild`. */
  rebuild(server: SimServer): void {
    this.leader();
    this.expect(this.cluster.rebuild(server), 'another server can provide the cluster ID');
  }

  protected isSettled(): boolean {
    const servers = this.servers.filter(({ isOutside }) => !isOutside);
    return (
      this.cluster.leader() !== null &&
      this.clients.idle &&
      servers.every(({ isUp }) => isUp) &&
      this.cluster.isConverged(servers)
    );
  }
}

/** Whether the server has committed an entry of its term, and so knows the commit index. */
export function commitsInItsTerm({ open }: SimServer): boolean {
  const node = open?.replica.node;
  return node !== undefined && node.termAt(node.commitIndex) === node.term;
}
