import { KvraftError } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { fatalText } from '../../common/fatal-request.ts';
import { ExceptionLog } from '../../common/guard.ts';
import type { Logger } from '../../base/logger.ts';
import type { Timer } from '../../base/clock.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import type { KvStateMachine } from '../../state/machine.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Admission } from '../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../listeners/client-connection.ts';
import { RpcService, type AcceptedConnection } from '../protocols/rpc/rpc-service.ts';
import { halfRestored } from '../../state/backup/restore.ts';
import { Service } from '../service/service.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { TcpTransport, type TcpTransportOptions } from '../../replication/net/tcp-transport.ts';
import { whenCaughtUp } from '../../replication/replica/caught-up.ts';
import { openPrimaryBackup, type OpenPrimaryBackup } from '../../replication/replica/open-primary-backup.ts';
import { Identity, type IdentitySetup } from '../../replication/replica/members/identity.ts';
import type { AddressBook } from '../../replication/replica/members/address-book.ts';
import { openReplica, type OpenReplica } from '../../replication/replica/open-replica.ts';
import { COMMIT_STALLED } from '../../replication/replica/fitness/health.ts';
import { isRaft } from '../../replication/replica/raft-engine.ts';
import { generationOf } from '../../replication/raft/types.ts';
import { lockDirectory, type DirectoryLock } from '../../replication/wal/directory-lock.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { monitorAddress, otherServers } from '../config/addresses.ts';
import { rpcAddress } from '../config/listeners.ts';
import { monitorNode } from '../config/monitors.ts';
import { serverDirectory, type ClusterConfig, type ServerConfig } from '../config/config.ts';
import type { ListenerConfig } from '../config/listeners.ts';
import { membersOf, type ServerDescription } from '../status/description.ts';
import { Directory, peersOf } from '../peers/directory.ts';
import { Listeners } from '../ports/listeners.ts';
import { PasswordThread } from '../security/password-thread.ts';
import { AuditLog } from '../security/audit-log.ts';
import { closeMember, handOver, listen } from './lifecycle.ts';
import { logMemory, type MemoryBudget } from '../host/memory-budget.ts';
import { metricsOf, type MeasuredParts } from '../metrics/metrics.ts';
import { Admin } from '../admin/admin.ts';
import { statusesOf } from '../peers/admin-client.ts';
import { startSelfChecks } from './self-checks.ts';
import { dataSetup } from './data-setup.ts';
import { successorCheck } from '../recovery/superseded.ts';
import {
  describeSurvivor,
  lastWriteIn,
  newestEntries,
  type Attempt,
  type RecoveryMode,
  type Survivor,
} from '../recovery/survivor.ts';
import { checkOpenFiles, clientCapacity } from '../ports/open-files.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { KnownAddresses } from '../members/known-addresses.ts';
import { logReach, serverPortWarnings, type Reach } from '../security/reach.ts';
import { AddressProbe } from '../members/address-probe.ts';
import { prepareRebuild, replacedIn, startOver } from '../members/rebuild.ts';
import { endpointsOf, ownAt, ownConfig } from '../config/configured-address.ts';
import { programVersion } from '../../common/program-version.ts';
import { backupLagMs, nearlyUsedQuotas, visibleStatus, type ServerStatus } from '../status/status.ts';
import { configuredSettings } from '../status/configured-settings.ts';
import { ClockCheck } from '../status/clock-check.ts';
import {
  lowResources,
  memoryShortage,
  requestMemoryShortage,
  type LowResource,
} from '../status/resources.ts';
import { mappedFileBytesMax } from '../../replication/store/lmdb-map-size.ts';
import { ProgressMarker } from '../host/progress-mark.ts';
import { Integrity, type IntegritySetup } from '../integrity/integrity.ts';
import { discardWithCopies, recordRepair } from '../integrity/repair-log.ts';
import type { OpenPart } from '../../replication/replica/open-data-directory.ts';
import { verifyAtStart } from '../integrity/start-check.ts';

/** The identity of a server that joins a cluster for the first time, or with a new data directory. */
export interface NewIncarnation {
  readonly clusterId: string;
  readonly generation: number;
}

export interface ServerSetup {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly logger: Logger;
  /** Client ports in addition to those in the configuration. The other servers do not know about them. */
  readonly listen?: readonly ListenerConfig[];
  /** Discard the data and rejoin as a new member that copies everything from the others. */
  readonly rebuild: boolean;
  /** The identity to use if the data directory is empty, for joining a cluster that expects this server. */
  readonly joins?: NewIncarnation;
  /** Returns a reason to fail the readiness check and refuse clients until authentication is enabled, or an empty string. */
  readonly whyClosed?: (isAuthenticationOn: boolean) => string;
  /** Whether the process is about to stop. The server still serves, but closes HTTP connections after each response. */
  readonly isDraining?: () => boolean;
  /** Called on a fatal error, after which the server acknowledges nothing more. The process (or worker) must exit. */
  readonly onFatal: (error: Error) => void;
}

/** The setup with the TLS files and secret loaded. A server can be opened with it more than once. */
export interface OpenSetup extends ServerSetup, IntegritySetup {
  readonly logger: FailureLog;
  /** With `rebuild`: the description of the damage that this rebuild repairs. */
  readonly repairs?: string;
  /** With `rebuild`: delete the old data, because it takes the space that the server needs to catch up. */
  readonly discards?: boolean;
  /** Make this server the only member of a new cluster before it starts. */
  readonly recovers?: RecoveryMode;
  /** Called when `kvraft recover` asks for that. The caller must stop the server, and open it again with `recovers`. */
  readonly onRecover: (mode: RecoveryMode) => void;
}

export interface RunningServer {
  status(): ServerStatus;
  /** The bytes of memory held by the log, the store and the change log. */
  readonly heldBytes: number;
  readonly memory: MemoryBudget;
  /**
   * Serves the RPC protocol on an in-process stream. Returns null if the server is at its connection limit or
   * is stopping.
   */
  accept(stream: ConnectionStream): AcceptedConnection | null;
  /** Transfers leadership, finishes the requests in flight and closes everything. */
  stop(): Promise<void>;
}

/** A server whose data directory is open. */
export interface OpenServer extends RunningServer {
  /**
   * True for a Raft server of generation 0 that has never received a log entry, so no other server depends on its data.
   */
  readonly isBlank: boolean;
  readonly hearsLeader: boolean;
  /**
   * What the server is waiting for according to the membership check. If empty, the status uses the replica's
   * own reason.
   */
  waiting: string;
  /** All known and candidate addresses of the other members. */
  readonly others: readonly Address[];
}

/**
 * Opens a server's data directory and starts serving. `newIncarnation` replaces the identity of a blank
 * server (see `isBlank`).
 */
export async function openServer(
  setup: OpenSetup,
  newIncarnation: NewIncarnation | null = null,
): Promise<OpenServer> {
  const { config, serverId } = setup;
  checkOpenFiles(config);
  const configured = ownConfig(setup);
  const dataDirectory = serverDirectory(config, serverId);
  const lock = await lockDirectory(dataDirectory);
  const known = knownAddresses(setup, dataDirectory);
  const own = known === null ? configured : ownAt(known.own, configured, setup);
  const exceptions = new ExceptionLog(nodeClock, setup.logger);
  const transport = new TcpTransport({
    ...transportOptions(setup, own, () => server),
    onException: exceptions.report,
  });
  let server: Server | null = null;
  const opened: OpenPart[] = [];
  try {
    await listen(transport);
    const begins = newIncarnation ?? (Identity.exists(nodeVfs, dataDirectory) ? null : setup.joins) ?? null;
    if (begins !== null) Identity.create(nodeVfs, dataDirectory, identitySetup(setup), begins);
    else if (setup.rebuild) await rebuild(setup, dataDirectory);
    if (config.scrubIntervalMs !== 0) await verifyAtStart(dataDirectory, nodeClock, setup.logger);
    const attempt = await recoverIfDue(setup, dataDirectory);
    server = new Server(setup, { own, dataDirectory, known, exceptions, opened, attempt }, lock, transport);
    await server.start();
    return server;
  } catch (error) {
    if (server !== null) {
      await server.stop();
    } else {
      await new Promise<void>((resolve) => transport.close(resolve));
      for (const part of opened.toReversed()) await new Promise((resolve) => part.close(resolve));
      lock.release();
    }
    throw error;
  }
}

/** Returns null under the primary-backup engine, which takes all addresses from the configuration. */
function knownAddresses(
  { config, serverId, logger }: OpenSetup,
  dataDirectory: string,
): KnownAddresses | null {
  if (config.engine !== 'raft') return null;
  const configured = new Map(config.servers.map((server) => [server.id, endpointsOf(server)]));
  return new KnownAddresses({ vfs: nodeVfs, directory: dataDirectory, serverId, configured, logger });
}

const identitySetup = ({ config, serverId }: ServerSetup): IdentitySetup => ({
  serverId,
  foundingServers: config.servers.map(({ id }) => id),
  prng: randomPrng(),
});

async function rebuild(setup: OpenSetup, dataDirectory: string): Promise<void> {
  const { config, logger } = setup;
  const others = otherServers(setup);
  const monitors = config.monitors.map((monitor) => monitorAddress(monitor, setup));
  const earlier = replacedIn(dataDirectory);
  const clear = setup.discards === true ? discardWithCopies : undefined;
  if (config.engine === 'raft')
    await prepareRebuild(dataDirectory, identitySetup(setup), others, logger, clear);
  else await startOver(dataDirectory, others, monitors, logger, clear);
  if (setup.repairs !== undefined) await recordRepair(dataDirectory, setup.repairs, earlier, logger);
}

/** Runs the recovery that was requested or interrupted. Returns null if there is none. */
async function recoverIfDue(setup: OpenSetup, dataDirectory: string): Promise<Attempt | null> {
  const isInterrupted = Identity.peek(nodeVfs, dataDirectory)?.isRecovering === true;
  const mode = isInterrupted ? 'keep' : setup.recovers;
  if (mode === undefined) return null;
  const { attemptRecovery, withStoppedMember } = await import('../recovery/stopped-member.ts');
  const attempt = await withStoppedMember(dataSetup(setup), setup.config.engine, (member) =>
    attemptRecovery(member, mode),
  );
  if (!isInterrupted || attempt.failure === null) return attempt;
  const advice = `give it more memory, or run kvraft recover ${setup.serverId} --skip-entry on this machine`;
  throw new KvraftError(
    'INVALID_CONFIG',
    `the recovery of this server ${fatalText(attempt.failure)}; ${advice}`,
  );
}

function transportOptions(
  setup: OpenSetup,
  own: ServerConfig,
  running: () => Server | null,
): TcpTransportOptions {
  const { config, serverId, logger, tls, secret } = setup;
  return {
    serverId,
    listen: { port: own.logPort, host: own.bind, tls, secret },
    peers: peersOf(config, setup),
    clock: nodeClock,
    prng: randomPrng(),
    logger,
    onAdmin: (request, respond, from, guard) => {
      const server = running();
      if (server === null) respond(null);
      else void server.admin.answer(request, from).then(respond, (error: unknown) => guard.fail(error));
    },
  };
}

type OpenEngine = OpenReplica<KvStateMachine> | OpenPrimaryBackup<KvStateMachine>;

const addressBookOf = (open: OpenEngine): AddressBook | null =>
  'addressBook' in open ? open.addressBook : null;

/** What `openServer` prepares for a server in addition to its setup. */
interface ServerParts {
  readonly own: ServerConfig;
  readonly dataDirectory: string;
  /** Null under the primary-backup engine. */
  readonly known: KnownAddresses | null;
  readonly exceptions: ExceptionLog;
  /** Receives the store and the log, which must be closed if the start fails. */
  readonly opened: OpenPart[];
  readonly attempt: Attempt | null;
}

function openEngine(owner: ServerSetup, { known, opened }: ServerParts, transport: TcpTransport): OpenEngine {
  const { config } = owner;
  const setup = { ...dataSetup(owner), transport, onOpened: (part: OpenPart) => void opened.push(part) };
  if (known !== null) return openReplica({ ...setup, addresses: known.addresses });
  const viewServers = config.monitors.map(({ id }) => monitorNode(id));
  return openPrimaryBackup({ ...setup, viewServers, timings: config.timings });
}

class Server implements OpenServer {
  readonly admin: Admin;
  readonly #setup: OpenSetup;
  readonly #own: ServerConfig;
  readonly #lock: DirectoryLock;
  readonly #transport: TcpTransport;
  readonly #open: OpenEngine;
  readonly #directory: Directory;
  readonly #admission: Admission;
  readonly #integrity: Integrity;
  readonly #exceptions: ExceptionLog;
  readonly #audit: AuditLog | null;
  readonly #passwords: PasswordThread;
  readonly #selfChecks: Timer;
  readonly #rpc: RpcService;
  readonly #redis: Service['redis'];
  readonly #activity: Service['activity'];
  readonly #refusals: Service['gate']['refusals'];
  readonly #watches: Service['watch'];
  readonly #clockCheck: ClockCheck;
  readonly #stateFileBytesMax = mappedFileBytesMax();
  readonly #listeners: Listeners;
  readonly #whyClosed: () => string;
  readonly #startedMs = nodeClock.monotonicMs();
  /** In-process connections, which belong to no listener. */
  readonly #accepted = new Set<ClientConnection>();
  #isStopping = false;
  #cancelStartupLog: (() => void) | null = null;
  /** Null under the primary-backup engine. */
  #addressProbe: AddressProbe | null = null;
  #waiting = '';
  /** Once a recovered cluster has replaced this server's cluster, `waiting` no longer changes. */
  #isSuperseded = false;

  constructor(setup: OpenSetup, parts: ServerParts, lock: DirectoryLock, transport: TcpTransport) {
    const { own } = parts;
    const { config, serverId, logger, tls } = setup;
    this.#setup = setup;
    this.#own = own;
    this.#lock = lock;
    this.#transport = transport;
    this.#open = openEngine(setup, parts, transport);
    const { replica, machine } = this.#open;
    const progress = new ProgressMarker(parts.dataDirectory, nodeClock);
    replica.onProgress = () => progress.mark();
    if (tls) replica.fitness.acceptsClients = () => nodeClock.wallMs() < (tls.expiresAtMs ?? Infinity);
    const addressBook = addressBookOf(this.#open);
    const directory = new Directory({ config, keys: setup, clock: nodeClock, addressBook });
    this.#directory = directory;
    const onQuarantine = (): void => this.#listeners.setRemoved(true);
    this.#integrity = new Integrity(setup, { ...this.#open, directory, onQuarantine });
    parts.exceptions.onDamage = (error) => this.#open.store.fail(error);
    const { connectionsMax, fullMessage } = clientCapacity(config);
    const onFull = (): void => logger.warn({}, fullMessage);
    this.#exceptions = parts.exceptions;
    const onException = parts.exceptions.report;
    machine.redis.onException = parts.exceptions.reportRedis;
    const memory = new MemoryAccount(config.memory.clientBytes);
    this.#admission = new Admission({
      clock: nodeClock,
      connectionsMax,
      memory,
      onFull,
      onException,
    });
    this.#audit = config.audit && new AuditLog(config.audit, nodeClock, logger);
    this.#passwords = new PasswordThread(nodeClock, logger);
    const keepsAuthentication = config.initialUsersFile !== null;
    const whyClosed = (): string =>
      keepsAuthentication && !machine.access.isOn
        ? 'waiting for the leader to create the initial users: if this lasts, see its log'
        : (setup.whyClosed?.(machine.access.isOn) ?? '');
    this.#whyClosed = whyClosed;
    const service = new Service({
      whyClosed,
      keepsAuthentication,
      logger,
      serverId,
      replica,
      machine,
      audit: this.#audit,
      passwords: this.#passwords,
      memory,
      fileSettings: config.fileSettings,
      clock: nodeClock,
    });
    this.#redis = service.redis;
    this.#activity = service.activity;
    this.#refusals = service.gate.refusals;
    this.#watches = service.watch;
    this.#clockCheck = new ClockCheck(nodeClock, replica);
    this.#rpc = new RpcService({
      service,
      engine: replica,
      clock: nodeClock,
      admission: this.#admission,
      serverId,
      servers: () => directory.servers.map(rpcAddress),
      settings: service.settings.requests,
      admin: (name, request, caller) => this.admin.requestByName(name, request, caller),
      describe: (principal): ServerDescription => ({
        status: visibleStatus(this.status(), principal),
        members: membersOf(config, directory.servers),
      }),
    });
    service.settings.onSizesChange = () => this.#rpc.sendNotices();
    this.admin = new Admin({
      ...this.#open,
      clock: nodeClock,
      engine: config.engine,
      serverId,
      dataDirectory: parts.dataDirectory,
      directory,
      config,
      addressBook,
      transport,
      audit: this.#audit,
      admission: this.#admission,
      service,
      leaseHolders: service.gate.leaseHolders,
      watches: service.watch,
      onRecover: setup.onRecover,
      survivor: () => this.#describeSurvivor(parts.attempt),
      integrity: this.#integrity,
      status: () => this.status(),
    });
    this.#listeners = new Listeners({
      config,
      directory,
      own,
      clock: nodeClock,
      logger,
      admission: this.#admission,
      service,
      rpc: this.#rpc,
      replicator: replica,
      machine,
      metrics: (principal) => metricsOf(this.#measured, principal),
      measured: () => this.#measured,
      status: () => this.status(),
      whyNotReady: () => (replica.health.isCommitStalled ? COMMIT_STALLED : whyClosed()),
      isDraining: setup.isDraining,
      onReadiness: (isReady) => progress.checked(isReady),
      admin: this.admin,
      tls,
    });
    this.#followAddresses(parts.known);
    this.#selfChecks = startSelfChecks(nodeClock, logger, setup, () => {
      parts.known?.save();
      service.gate.tokenUses.tick();
    });
  }

  #describeSurvivor(attempt: Attempt | null): Survivor {
    const { node } = this.#open.replica;
    const conf = node.confStateAt(node.lastIndex);
    const survivor = describeSurvivor(this.#open, node, conf, lastWriteIn(newestEntries(node)));
    return { ...survivor, ...(attempt !== null && { attempt }) };
  }

  get #measured(): MeasuredParts {
    return {
      ...this.#open,
      transport: this.#transport,
      admission: this.#admission,
      redis: this.#redis,
      activity: this.#activity,
      refusals: this.#refusals,
      lowResources: this.#lowResources,
      clockSkewMs: this.#clockCheck.skewMs,
      integrity: this.#integrity.status(),
      exceptions: this.#exceptions,
      problems: this.admin.diagnostics.problems,
      tls: this.#setup.tls,
      tlsUsage: this.#listeners.tlsUsage,
      audit: this.#audit,
    };
  }

  get #lowResources(): LowResource[] {
    const { inodes, stateFileBytes } = this.admin.diagnostics;
    return lowResources({
      config: this.#setup.config,
      admission: this.#admission,
      machine: this.#open.machine,
      watches: this.#watches.count,
      map: { used: stateFileBytes, limit: this.#stateFileBytesMax },
      inodes,
    });
  }

  /** Keeps the transport's peers and the clients up to date as servers are added, moved or removed. */
  #followAddresses(known: KnownAddresses | null): void {
    const addressBook = addressBookOf(this.#open);
    if (addressBook === null) return;
    const follow = (): void => {
      this.#transport.setPeers(this.#directory.peers);
      known?.update(addressBook);
    };
    follow();
    const { serverId } = this.#setup;
    // Drop the peer connections, so that the peers reconnect and learn this server's new address.
    const onFound = (): void => {
      for (const server of this.#directory.peers.keys()) this.#transport.dismiss(server);
    };
    this.#addressProbe = new AddressProbe({
      serverId,
      processId: this.admin.processId,
      addressBook,
      keys: this.#setup,
      onFound,
    });
    this.#directory.watch(() => {
      follow();
      this.#addressProbe?.check();
      this.#rpc.sendNotices();
    });
  }

  async start(): Promise<void> {
    const { replica } = this.#open;
    replica.peers.onOtherCluster = successorCheck(
      () => statusesOf(this.others),
      (waiting) => this.#supersede(waiting),
    );
    replica.start();
    this.#integrity.start();
    this.#clockCheck.start();
    const { config, logger } = this.#setup;
    const { tls, secret } = config;
    const hasUsers = (): boolean =>
      this.#open.machine.access.isOn || this.#setup.config.initialUsersFile !== null;
    const reach = (): Reach => ({ ...this.#own, tls, secret, hasUsers: hasUsers() });
    for (const warning of serverPortWarnings(reach())) logger.warn({}, warning);
    this.#cancelStartupLog = whenCaughtUp({ replica, isBlank: this.isBlank, clock: nodeClock }, () =>
      logReach(logger, reach()),
    );
    await this.#listeners.start();
    this.admin.open();
    logger.info(this.status(), 'listening');
    logMemory(logger, config.memory);
    if (!isRaft(replica)) return;
    replica.engine.onReplaced = () => this.#letClientsGo();
    if (replica.engine.isReplaced) this.#letClientsGo();
  }

  /** Stops serving clients. A returning majority of the old cluster would otherwise accept writes that the new one never sees. */
  #supersede(waiting: string): void {
    this.#setup.logger.error({}, `this server is waiting ${waiting}`);
    this.waiting = waiting;
    this.#isSuperseded = true;
  }

  /** Closes the client ports after answering the requests in flight. The clients fail over to the other servers. */
  #letClientsGo(): void {
    this.#setup.logger.warn({}, 'this server has moved and its replacement has all data: stop this process');
    void this.#listeners.stop();
  }

  status(): ServerStatus {
    const { replica, machine, wal } = this.#open;
    const { pinned } = this.#open.store;
    const status = replica.status();
    const { tls } = this.#setup;
    const clients = this.#listeners.tlsUsage?.report();
    return {
      id: status.serverId,
      role: status.role,
      term: status.term,
      leaderId: status.leaderId === -1 ? null : status.leaderId,
      commitIndex: status.commitIndex,
      lastApplied: status.lastApplied,
      keys: machine.keyCount,
      pid: process.pid,
      clusterId: status.clusterId,
      ...(replica.formerClusterIds.length > 0 && { formerClusterIds: replica.formerClusterIds }),
      stateHash: status.stateHash,
      voters: status.voters,
      learners: status.learners,
      members: status.members,
      version: machine.version,
      logBytes: status.logBytes,
      walBytesOnDisk: wal.bytesOnDisk,
      unflushedBytes: status.dirtyBytes,
      connections: this.#admission.connections,
      sessions: machine.sessionCount,
      listeners: this.#listeners.status(),
      rssBytes: memoryUsage().rss,
      diskFreeBytes: replica.diskShortage?.freeBytes ?? this.admin.diagnostics.diskFreeBytes,
      diskSpace: replica.diskSpace,
      ...(replica.diskShortage && { spaceRemedy: replica.diskShortage.remedy }),
      ...(pinned && { pinnedByBackup: pinned }),
      lowResources: this.#lowResources,
      ...requestMemoryShortage(machine, this.memory),
      ...memoryShortage(this.memory),
      connectedServers: this.#directory.servers.flatMap(({ id }) =>
        this.#transport.connected(id) ? id : [],
      ),
      refusesNewData: machine.isNearlyFull,
      alarms: machine.alarms.active,
      failedLogins: this.#refusals.logins.repeated,
      clones: this.#transport.refusedClones,
      recentRefusals: this.#refusals.recent,
      integrity: this.#integrity.status(),
      health: replica.health.status(),
      nearlyUsedQuotas: nearlyUsedQuotas(machine),
      importedDatabases: machine.importedDatabases,
      closed: this.#whyClosed(),
      uptimeMs: Math.round(nodeClock.monotonicMs() - this.#startedMs),
      refusal: status.refusal,
      waiting: this.waiting || status.waiting || (machine.isHalfRestored ? halfRestored().message : ''),
      program: programVersion,
      release: status.release,
      upgrade: status.upgrade,
      migrating: machine.isMigrating,
      clockSkewMs: this.#clockCheck.skewMs,
      lastBackupAt: machine.lastBackupMs,
      backupLagMs: backupLagMs(machine, replica.logTimeMs),
      backupRestorableAt: machine.archived?.timeMs || null,
      backupSchedule: machine.backupSchedule,
      places: this.#directory.addresses,
      arePlacesReplicated: this.#directory.isReplicated,
      differences: this.#directory.differences,
      configuredSettings: configuredSettings(this.#setup.config, machine.chosenSettings),
      ...(tls && { tls: { mode: tls.mode, certificates: tls.validities, ...(clients && { clients }) } }),
      failures: this.#setup.logger.current,
      ...(this.#setup.isDraining?.() === true && { isDraining: true }),
    };
  }

  get waiting(): string {
    return this.#waiting;
  }

  /** While a reason is set, client requests are rejected at once, because waiting could not help them. */
  set waiting(reason: string) {
    if (this.#isSuperseded) return;
    this.#waiting = reason;
    this.#listeners.setRemoved(reason !== '' || this.#open.replica.damage.isQuarantined);
    const message = `this server is waiting ${reason}; try another server`;
    this.#open.replica.refuse(
      reason === '' ? null : new KvraftError('NOT_LEADER', message, { retryable: true }),
    );
  }

  get heldBytes(): number {
    const { replica, store, machine } = this.#open;
    return replica.node.logBytes + store.dirtyBytes + store.cachedBytes + machine.changeLogBytes;
  }

  get memory(): MemoryBudget {
    return this.#setup.config.memory;
  }

  get hearsLeader(): boolean {
    return this.#open.replica.leaderServer() !== null;
  }

  get isBlank(): boolean {
    const { replica } = this.#open;
    if (!isRaft(replica)) return false;
    return generationOf(replica.node.id) === 0 && replica.node.lastIndex === 0;
  }

  get others(): readonly Address[] {
    const { serverId } = this.#setup;
    return [...this.#directory.peers].flatMap(([id, addresses]) => (id === serverId ? [] : addresses));
  }

  accept(stream: ConnectionStream): AcceptedConnection | null {
    const accepted = this.#isStopping ? null : this.#rpc.accept(stream);
    if (accepted === null) return null;
    const { connection } = accepted;
    this.#accepted.add(connection);
    const release = (): void => {
      this.#accepted.delete(connection);
      accepted.release();
    };
    return { connection, release };
  }

  async stop(): Promise<void> {
    this.#selfChecks.cancel();
    this.#addressProbe?.stop();
    this.#integrity.stop();
    this.#clockCheck.stop();
    this.#cancelStartupLog?.();
    this.admin.diagnostics.stop();
    this.admin.space.stop();
    await handOver(this.#open.replica);
    this.#isStopping = true;
    for (const connection of this.#accepted) connection.stop();
    await this.#listeners.stop();
    await closeMember({ ...this.#open, transport: this.#transport, lock: this.#lock });
    this.#integrity.close();
    await this.#passwords.stop();
    await this.#audit?.close();
    // The server can be opened again with the same logger, but these tasks no longer retry.
    this.#setup.logger.forget();
  }
}
