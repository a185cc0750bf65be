import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';

/** The timings and limits of a replica. The configuration can override most of them. */
export interface ReplicaOptions {
  /** The length of a tick, the unit in which the core counts the other timings. */
  readonly tickMs: number;
  readonly heartbeatIntervalMs: number;
  /** A follower starts an election after a random time without a leader, between this and twice this. */
  readonly electionTimeoutMs: number;
  /**
   * If it is shorter, this replaces `electionTimeoutMs` once, when all servers of a new cluster have connected. A long
   * timeout protects a leader, and a new cluster has none.
   */
  readonly firstElectionTimeoutMs?: number;
  /**
   * The number of ticks between heartbeats while idle; 1 keeps the normal interval. Default: half of the
   * election timeout.
   */
  readonly restTicks?: number;
  /** See `Tuning.termStepMax`. Most simulations omit it, because terms that never repeat would hide bugs in voting. */
  readonly termStepMax?: number;
  /** A leader hands over if its disk, a long entry or its replication has made no progress for longer than this. */
  readonly diskStallMsMax: number;
  /** Whether this server, as a Raft leader, confirms reads by a lease (`raft/read-lease.ts`). */
  readonly leaseReads?: boolean;
  /** The size limit of the log that is kept on disk for a follower that is down. One that is catching up gets more. */
  readonly logBytesMax: number;
  /** True if `logBytesMax` is a default, which a small disk lowers. */
  readonly logFitsDisk?: boolean;
  /**
   * The limit of changes not yet flushed to the store. Above it, no entries are applied until the store has caught up.
   */
  readonly dirtyBytesMax: number;
  readonly uncommittedBytesMax: number;
  /** Only simulations lower this limit. A follower takes a whole message into its log, so it must be small beside the disk's reserve. */
  readonly appendBytesMax?: number;
  /**
   * Larger commands are replicated in slices of this size, which smaller commands can overtake. By default,
   * commands over 1.25 MiB are sliced. A command over half a log segment always is.
   */
  readonly sliceBytes?: number;
  /**
   * How long new servers wait for all configured servers to connect before a majority bootstraps the cluster.
   * With Infinity, all must connect.
   */
  readonly foundingWaitMs: number;
  /**
   * The rollback window: how long all members must support a new release before the cluster upgrades to it
   * and rejects older builds. With Infinity, an operator must finish the upgrade.
   */
  readonly finishUpgradeMs: number;
}

/** The largest random step of a term, after a restart or in a recovery. Two histories take the same one once in a million times. */
export const TERM_STEP_MAX = 2 ** 20;

export const defaultReplicaOptions: ReplicaOptions = {
  tickMs: 25,
  heartbeatIntervalMs: 50,
  electionTimeoutMs: 500,
  // No shorter than `netLimits.stableMsMin`, because peers are slow to notice a crash over a younger connection.
  firstElectionTimeoutMs: 1_000,
  termStepMax: TERM_STEP_MAX,
  diskStallMsMax: 2_000,
  logBytesMax: limits.logBytesMax,
  dirtyBytesMax: limits.unflushedBytesMax,
  uncommittedBytesMax: limits.uncommittedBytesMax,
  foundingWaitMs: 5_000,
  finishUpgradeMs: 24 * 60 * 60 * 1_000,
};

export const defaultPrimaryBackupTimings = { pingIntervalMs: 100, deadPings: 5 } as const;

/** Asserts that the timings are consistent. A configuration file is validated earlier, with better messages. */
export function assertOptions(options: ReplicaOptions): void {
  assert(options.tickMs > 0, 'tickMs is positive');
  assert(options.heartbeatIntervalMs >= options.tickMs, 'the heartbeat interval is at least one tick');
  assert(
    options.electionTimeoutMs >= 4 * options.heartbeatIntervalMs,
    'the election timeout is at least four heartbeat intervals',
  );
}
