import type { Clock, Timer } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { entryIndexOf } from '../../common/fatal-request.ts';
import type { Logger } from '../../base/logger.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { Scrubber } from '../../replication/replica/integrity/scrubber.ts';
import { compareHashes } from '../../replication/replica/integrity/state-hashes.ts';
import { Verdicts, type Verdict } from '../../replication/replica/integrity/verdicts.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { isRaft } from '../../replication/replica/open/open-replica.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import type { Store } from '../../storage/store/store.ts';
import type { Wal } from '../../storage/wal/wal-types.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { otherServers, serverAddress } from '../config/addresses.ts';
import { serverDirectory, type ClusterConfig } from '../config/config.ts';
import { endpointsOf, ownConfig } from '../config/configured-address.ts';
import { askAt, statusesOf } from '../peers/admin-client.ts';
import type { Directory } from '../peers/directory.ts';
import { lastEndpoints } from '../members/known-addresses.ts';
import { successorOf } from '../recovery/superseded.ts';
import type { IntegrityStatus } from '../status/parts.ts';
import type { ServerStatus } from '../status/status.ts';
import { watchForCrashes } from './crash-watch.ts';
import {
  discardableSpace,
  readRepairs,
  repairLimit,
  spaceObstacle,
  type Repair,
  type RepairHost,
} from './repair-log.ts';
import {
  catchUpObstacle,
  LOG_HAS_ENTRY,
  repairObstacle,
  verdictObstacle,
  type DamagedServer,
} from './repair-rules.ts';
import { reportsOf, reportsOfServing, type IntegrityReport } from './report.ts';
import { resetStarts } from './start-check.ts';
import { runningServers } from './uncaught.ts';

/** How often a damaged server asks the others whether it can be repaired. */
export const RETRY_MS = 500;
const COMPARE_EVERY_MS = 60_000;

export interface FoundDamage {
  readonly error: KvraftError;
  /** The disk may have refused to store these. */
  readonly verdicts: readonly Verdict[];
}

/** The progress of a scrub at full speed. It can fail without `damage`, for example for lack of file descriptors. */
export interface Verification {
  readonly state: 'running' | 'passed' | 'failed';
  readonly damage: string;
}

export interface IntegritySetup extends ClusterKeys {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  readonly platform: RepairHost & { readonly newPrng: () => Prng };
  /**
   * Called when the server can be rebuilt safely. The caller must stop it, and open it again with `repairs`, or with `discards`
   * if it has no damage and only lacks the space to catch up.
   */
  readonly onRepairable: (damage: FoundDamage | null) => void;
  /** See `Announcing`. The server still listens as its configuration says. */
  readonly announced?: ServerEndpoints | undefined;
  /** Damage that was found before the server was last stopped. */
  readonly knownDamage?: FoundDamage | undefined;
}

export interface IntegrityParts {
  readonly replica: Replica<unknown>;
  readonly machine: KvStateMachine;
  readonly identity: Identity;
  readonly verdicts: Verdicts;
  readonly store: Store;
  readonly wal: Wal;
  readonly directory: Directory;
  readonly onQuarantine: () => void;
}

interface RebuildPurpose extends Pick<DamagedServer, 'fatalIndex'> {
  /** Set if the server has no damage, and would discard its data to make space. */
  readonly discards?: { readonly logBytes: number; readonly stateBytes: number };
}

/** See `repairObstacle`. It asks the configured servers, because a rebuilt server knows no others. */
export async function findObstacle(
  setup: IntegritySetup,
  identity: DamagedServer['identity'],
  { fatalIndex, discards }: RebuildPurpose = {},
): Promise<string> {
  const { config, serverId, logger, platform } = setup;
  const { clock, vfs } = platform;
  const others = otherServers(setup);
  if (others.length === 0) return 'its configuration has no other server';
  const directory = serverDirectory(config, serverId);
  const directoryId = Identity.peek(vfs, directory)?.incarnation ?? '';
  const address = setup.announced ?? lastEndpoints(vfs, directory) ?? endpointsOf(ownConfig(setup));
  const obstacle =
    verdictObstacle(new Verdicts({ vfs, clock, directory, logger }, directoryId)) ||
    (discards ? '' : repairLimit(directory, platform));
  if (obstacle !== '') return obstacle;
  const reports = await reportsOfServing(others);
  const responding =
    discards && !reports.some(({ isLeader }) => isLeader) ? await reportsOf(others) : reports;
  const own = { serverId, address, identity, fatalIndex };
  try {
    return discards
      ? catchUpObstacle(
          own,
          discardableSpace(directory, platform, discards.logBytes, discards.stateBytes),
          responding,
          reports,
        )
      : repairObstacle(own, reports) || spaceObstacle(directory, platform);
  } catch (error) {
    return `its disk space is unknown: ${messageOf(error)}`;
  }
}

/**
 * Looks for damage in a running server, reports it, and asks for the repair as soon as that is safe. A lagging server is
 * rebuilt under the same rules if its state takes the space that it needs to catch up.
 */
export class Integrity {
  readonly #setup: IntegritySetup;
  readonly #parts: IntegrityParts;
  readonly #clock: Clock;
  readonly #dataDirectory: string;
  readonly #scrubber: Scrubber;
  readonly #lastRepair: Repair | null;
  #compareTimer: Timer | null = null;
  #repairTimer: Timer | null = null;
  /** The last index at which a majority had this server's state hash. */
  #confirmedIndex = 0;
  #disputedIndex: number | null = null;
  #obstacle = '';
  #verification: Verification['state'] | null = null;
  #isStopped = false;
  #recordCleanStop = (): void => undefined;

  constructor(setup: IntegritySetup, parts: IntegrityParts) {
    const { config, serverId, logger, platform } = setup;
    const { damage, engine } = parts.replica;
    this.#setup = setup;
    this.#parts = parts;
    this.#clock = platform.clock;
    const intervalMs = config.scrubIntervalMs;
    this.#scrubber = new Scrubber({
      ...parts,
      damage,
      clock: this.#clock,
      prng: platform.newPrng(),
      logger,
      intervalMs,
    });
    this.#dataDirectory = serverDirectory(config, serverId);
    this.#scrubber.onComplete = () => resetStarts(this.#dataDirectory);
    this.#lastRepair = readRepairs(this.#dataDirectory, platform.vfs).at(-1) ?? null;
    damage.mayQuarantine = () => engine.members.length > 1;
    damage.onChange = () => this.#onDamage();
    damage.recordsFatal = true;
    parts.replica.watchSpaceToCatchUp(() => this.#repairLater());
    for (const verdict of setup.knownDamage?.verdicts ?? []) parts.verdicts.record(verdict);
    if (!damage.mayQuarantine()) this.#checkOnlyServer();
  }

  /** A damaged server without peers cannot be repaired. It starts only without scrubs, so that its readable keys can be saved. */
  #checkOnlyServer(): void {
    const { verdicts } = this.#parts;
    const verdict = verdicts.get('damaged');
    if (verdict === undefined) return;
    const message = `${verdict.reason} (recorded in ${verdicts.pathOf('damaged')})`;
    if (this.#setup.config.scrubIntervalMs !== 0) {
      const advice =
        'restore a backup into an empty data directory, or set "scrubIntervalMs": 0 to save the readable keys';
      throw new KvraftError('STORE_DAMAGED', `${message}; ${advice}`);
    }
    FailureLog.of(this.#setup.logger, this.#clock).failed(
      'repair',
      `serving damaged data, because scrubIntervalMs is 0: ${message}`,
    );
    verdicts.ignore('damaged');
  }

  start(): void {
    const { config, knownDamage } = this.#setup;
    const { replica } = this.#parts;
    runningServers.add(replica.damage);
    this.#recordCleanStop = watchForCrashes(this.#dataDirectory, this.#parts, this.#clock);
    if (knownDamage !== undefined) replica.damage.report(knownDamage.error);
    if (config.scrubIntervalMs === 0) return;
    this.#scrubber.start();
    this.#compareLater();
  }

  /** True from the beginning of the server's stop, while its ports are still open. */
  get isStopped(): boolean {
    return this.#isStopped;
  }

  stop(): void {
    this.#isStopped = true;
    this.#scrubber.stop();
    this.#compareTimer?.cancel();
    this.#repairTimer?.cancel();
  }

  /** Call this once nothing reads the data any more. */
  close(): void {
    runningServers.delete(this.#parts.replica.damage);
    resetStarts(this.#dataDirectory);
    this.#recordCleanStop();
  }

  status(): IntegrityStatus {
    const { error, isQuarantined, fatalRequest } = this.#parts.replica.damage;
    const [verdict] = this.#parts.verdicts.all;
    return {
      damage: error?.message ?? '',
      isQuarantined,
      ...(verdict !== undefined && { verdict: verdict.kind }),
      ...(fatalRequest !== null && { fatalRequest }),
      ...(this.#parts.replica.lacksSpaceToCatchUp && { lacksSpaceToCatchUp: true }),
      repairObstacle: this.#obstacle,
      lastRepair: this.#lastRepair,
      lastScrubAt: this.#scrubber.completedAtMs,
      scrubbedBytes: this.#scrubber.bytes,
      confirmedIndex: this.#confirmedIndex,
      disputedIndex: this.#disputedIndex,
    };
  }

  report(): IntegrityReport {
    const { replica, store, directory } = this.#parts;
    const { damage, engine, isLeader } = replica;
    const { member, clusterId, leaderId, waiting, refusal } = replica.status();
    const takesPart = leaderId !== -1 && waiting === '' && refusal === '';
    return {
      ...{ member, clusterId, isLeader, members: engine.members },
      isSound: !this.#needsRebuild && takesPart,
      isStopped: damage.fatalRequest !== null && takesPart,
      firstIndex: replica.node.firstIndex,
      stateBytes: store.bytesOnDisk - store.freePageBytes,
      ...votersOf(replica),
      addresses: directory.isReplicated ? directory.addresses : [],
      hashes: damage.isQuarantined ? [] : replica.hashes.upTo(store.position.index),
    };
  }

  /** Starts a scrub at full speed, or reports on the latest one. With `restart`, a finished one is repeated. */
  verify(restart: boolean): Verification {
    const { replica, verdicts } = this.#parts;
    // The files of an excluded or stopped server can be intact, and it may be the best survivor.
    const mayBeIntact = verdicts.exclusion !== undefined || replica.damage.fatalRequest !== null;
    const damage = mayBeIntact ? verdicts.get('damaged')?.reason : replica.damage.error?.message;
    if (damage !== undefined) return { state: 'failed', damage };
    if (this.#verification === null || (restart && this.#verification !== 'running')) {
      this.#verification = 'running';
      void this.#scrubNow().then((hasPassed) => (this.#verification = hasPassed ? 'passed' : 'failed'));
    }
    return { state: this.#verification, damage: '' };
  }

  /** Starts the rebuild of this server if a recovery has replaced its cluster, which the caller names. Otherwise returns why not. */
  async joinSuccessor(clusterId: string): Promise<string> {
    const { identity, verdicts } = this.#parts;
    if (clusterId === '' || identity.clusterId !== clusterId) return 'it has no data of this cluster';
    const statuses = await statusesOf<ServerStatus>(otherServers(this.#setup));
    if (successorOf(clusterId, statuses) === undefined) return 'it does not reach the recovered server';
    // The port stays open while a leader hands over, but no rebuild would follow.
    if (this.#isStopped) return 'it is stopping';
    const obstacle = verdictObstacle(verdicts) || spaceObstacle(this.#dataDirectory, this.#setup.platform);
    const error = new KvraftError('WRONG_CLUSTER', 'kvraft recover --skip-entry has replaced its cluster');
    if (obstacle === '')
      this.#clock.nextTurn(
        () => this.#isStopped || this.#setup.onRepairable({ error, verdicts: verdicts.all }),
      );
    return obstacle;
  }

  async #scrubNow(): Promise<boolean> {
    const pass = this.#scrubber.verifyAll();
    for (;;) {
      await new Promise<void>((resolve) => this.#clock.nextTurn(resolve));
      const step = this.#isStopped ? pass.return(false) : pass.next();
      if (step.done === true) return step.value;
    }
  }

  #onDamage(): void {
    if (this.#isStopped) return;
    if (this.#parts.replica.damage.isQuarantined) this.#clock.defer(this.#parts.onQuarantine);
    this.#repairLater();
  }

  get #needsRebuild(): boolean {
    const { damage, lacksSpaceToCatchUp } = this.#parts.replica;
    return damage.error !== null || lacksSpaceToCatchUp;
  }

  #repairLater(): void {
    if (!this.#isStopped) this.#repairTimer ??= this.#clock.setTimer(RETRY_MS, () => void this.#tryRepair());
  }

  async #tryRepair(): Promise<void> {
    const { logger, onRepairable } = this.#setup;
    const { identity, verdicts, replica, store } = this.#parts;
    const { error, fatalRequest } = replica.damage;
    const index = fatalRequest === null ? undefined : entryIndexOf(fatalRequest.position);
    const found = await findObstacle(this.#setup, identity, {
      fatalIndex: index,
      ...(error === null && {
        discards: { logBytes: replica.status().logBytes, stateBytes: store.bytesOnDisk + store.heldBytes },
      }),
    });
    if (found === LOG_HAS_ENTRY)
      await Promise.allSettled(
        otherServers(this.#setup).map((at) => askAt(at)({ ask: 'discard-log', index })),
      );
    this.#repairTimer = null;
    if (!this.#needsRebuild) this.#obstacle = '';
    if (this.#isStopped || !this.#needsRebuild) return;
    this.#repairLater();
    // A damaged copy is kept, so other obstacles apply to damage that was found meanwhile.
    if (error === null && replica.damage.error !== null) return;
    // A verdict may have been reached meanwhile, or be only in memory.
    const obstacle = verdictObstacle(verdicts) || found;
    if (obstacle !== '' && obstacle !== this.#obstacle) {
      if (error !== null) logger.error({}, `cannot repair this server yet: ${obstacle}`);
      else
        logger.warn(
          {},
          `${store.position.index === 0 ? 'there is' : 'keeping the outdated data, although it left'} no space to catch up: ${obstacle}`,
        );
    }
    this.#obstacle = obstacle;
    const latest = replica.damage.error;
    if (obstacle === '') onRepairable(latest && { error: latest, verdicts: verdicts.all });
  }

  #compareLater(): void {
    if (this.#isStopped) return;
    const delayMs = Math.min(COMPARE_EVERY_MS, this.#setup.config.scrubIntervalMs);
    this.#compareTimer = this.#clock.setTimer(
      delayMs,
      () => void this.#compare().then(() => this.#compareLater()),
    );
  }

  /** Each server judges only itself. An idle one that has been confirmed sends nothing. */
  async #compare(): Promise<void> {
    const { serverId, logger } = this.#setup;
    const { store, directory } = this.#parts;
    if (store.position.index === this.#confirmedIndex) return;
    const peers = directory.servers.filter(({ id }) => id !== serverId);
    const reports = await reportsOf(peers.map((peer) => serverAddress(peer, this.#setup)));
    if (this.#isStopped) return;
    const own = this.report();
    const others = reports.filter(({ clusterId }) => clusterId === own.clusterId).map(({ hashes }) => hashes);
    const verdict = compareHashes(own.hashes, others, Math.max(peers.length + 1, own.voters.length));
    if (verdict === null) return;
    const { kind, index } = verdict;
    const differs = `the state hash at index ${index} differs from that of`;
    if (kind === 'confirmed') this.#confirmedIndex = index;
    else if (kind === 'outvoted')
      store.fail(new KvraftError('STORE_DAMAGED', `${differs} a majority of the servers`));
    else if (this.#disputedIndex === null)
      logger.error({}, `${differs} another server, and no majority agrees`);
    this.#disputedIndex = kind === 'disputed' ? index : null;
  }
}

function votersOf(replica: Replica<unknown>): Pick<IntegrityReport, 'voters' | 'quorum'> {
  // A primary has all acknowledged writes, and continues without a backup.
  if (!isRaft(replica)) return { voters: [replica.node.leaderId], quorum: 1 };
  const { members, quorum } = replica.engine.voters;
  return { voters: replica.node.confState().votersOutgoing.length > 0 ? [] : members, quorum };
}
