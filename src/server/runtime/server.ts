import { KvraftError, messageOf } from '../../common/errors.ts';
import type { ExceptionLog } from '../../common/guard.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { Admission } from '../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../listeners/client-connection.ts';
import { RpcService, type AcceptedConnection } from '../protocols/rpc/rpc-service.ts';
import { Service } from '../service/service.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { whenCaughtUp } from '../../replication/replica/open/caught-up.ts';
import {
  openPrimaryBackup,
  type OpenPrimaryBackup,
} from '../../replication/replica/open/open-primary-backup.ts';
import type { AddressBook } from '../../replication/replica/members/address-book.ts';
import { isRaft, openReplica, type OpenReplica } from '../../replication/replica/open/open-replica.ts';
import { generationOf } from '../../replication/raft/types.ts';
import type { DirectoryLock } from '../../storage/wal/directory-lock.ts';
import { monitorNode } from '../config/monitors.ts';
import type { ServerConfig } from '../config/config.ts';
import { membersOf, type ServerDescription } from '../status/description.ts';
import { assert } from '../../base/assert.ts';
import { startsHello } from '../../replication/net/handshake.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import type { Divert } from '../listeners/socket-stream.ts';
import type { Announcing, ServerAt } from '../members/announcing.ts';
import { historyOf, localOf, type LocalParts } from '../members/joiner/local.ts';
import { STANDING_FIELDS, type Local, type PeerStatus } from '../members/joiner/standing.ts';
import type { Replication } from '../protocols/redis/replication.ts';
import { Directory } from '../peers/directory.ts';
import type { Snapshots } from '../protocols/redis/snapshots.ts';
import { redisHost, type RedisHost } from '../ports/redis-host.ts';
import type { RedisSettings } from '../ports/redis-settings.ts';
import { PasswordThread } from '../security/password-thread.ts';
import { KeyStore } from '../security/key-store.ts';
import type { LegacyScope } from '../service/access/legacy-clients.ts';
import { advancePeerTls } from '../members/peer-tls.ts';
import { changeAccess } from '../service/access/own-changes.ts';
import { AuditLog } from '../security/audit-log.ts';
import { closeMember, handOver } from './lifecycle.ts';
import { logMemory, type MemoryBudget } from '../host/memory-budget.ts';
import type { ServerParts } from '../status/parts.ts';
import { metricsOf, statusOf, visibleStatus, type ServerStatus } from '../status/status.ts';
import { accountedBytes } from '../status/subsystems/memory.ts';
import { Admin } from '../admin/admin.ts';
import { statusesOf } from '../peers/admin-client.ts';
import { startSelfChecks } from './self-checks.ts';
import type { ClientPorts, PeerTransport } from './platform.ts';
import { Opening } from './opening.ts';
import { dataSetup } from './data-setup.ts';
import { DirectLoad } from './direct-load.ts';
import { successorCheck } from '../recovery/superseded.ts';
import { describeRunningSurvivor, type Attempt } from '../recovery/survivor.ts';
import { clientCapacity } from '../ports/open-files.ts';
import { isFirstStart } from '../members/cluster-record.ts';
import { foundingOf, type Founding } from '../members/first-founding.ts';
import type { KnownAddresses } from '../members/known-addresses.ts';
import {
  describeReach,
  openPortsOf,
  requiresCertificate,
  type OpenPort,
  type Reach,
} from '../security/reach.ts';
import { AddressProbe } from '../members/address-probe.ts';
import { ReadSharing } from '../cluster/read-sharing.ts';
import type { AccessView } from '../../state/access/access.ts';
import { ClockCheck } from '../status/clock-check.ts';
import { mappedFileBytesMax } from '../../storage/store/lmdb-map-size.ts';
import { ProgressMarker } from '../host/progress-mark.ts';
import { Integrity } from '../integrity/integrity.ts';
import type { OpenPart } from '../../replication/replica/open/open-data-directory.ts';
import type { OpenServer, OpenSetup } from './setup.ts';
import { protectedModeText, type ProtectedMode } from '../service/access/protected-mode.ts';
import { isTokenOf } from '../../replication/net/cluster-secret.ts';

/** Shorter than the time for which a command waits at the peer port. */
const OWN_CHANGE_MS_MAX = 5_000;

const REPLACED = 'to join the cluster that has replaced its own, by itself or with kvraft settle';
const NOT_JOINED = 'this server has not joined the cluster of its replicaof yet';

type OpenEngine = OpenReplica<KvStateMachine> | OpenPrimaryBackup<KvStateMachine>;

const addressBookOf = (open: OpenEngine): AddressBook | null =>
  'addressBook' in open ? open.addressBook : null;

/** The directory reports where its configuration is outdated, which matters only if no record would replace that. */
const directoryOf = (setup: OpenSetup, addressBook: AddressBook | null): Directory =>
  new Directory({
    config: setup.record?.afterDataLoss ?? setup.config,
    keys: setup,
    clock: setup.platform.clock,
    addressBook,
  });

/** What `openServer` prepares for a server in addition to its setup. */
interface PreparedParts {
  readonly own: ServerConfig;
  readonly dataDirectory: string;
  /** Null under the primary-backup engine. */
  readonly known: KnownAddresses | null;
  readonly exceptions: ExceptionLog;
  /** Receives the store and the log, which must be closed if the start fails. */
  readonly opened: OpenPart[];
  readonly attempt: Attempt | null;
  readonly legacyScope: LegacyScope | undefined;
}

function openEngine(
  owner: OpenSetup,
  { known, opened }: PreparedParts,
  transport: PeerTransport,
): OpenEngine {
  const { config, record, tls } = owner;
  // A member that is missing could have the data.
  const needsAll =
    record?.isFoundedOnce === true && !isFirstStart(record, tls, owner.platform.clock.wallMs());
  const options = needsAll ? { ...config.replica, foundingWaitMs: Infinity } : config.replica;
  const setup = {
    ...dataSetup(owner),
    options,
    transport,
    onOpened: (part: OpenPart) => void opened.push(part),
  };
  if (known !== null) return openReplica({ ...setup, addresses: known.addresses });
  const viewServers = config.monitors.map(({ id }) => monitorNode(id));
  return openPrimaryBackup({ ...setup, viewServers, timings: config.timings });
}

/** A certificate is a credential even if it names no user. */
function protectedModeOf({ config, secret, users = [] }: OpenSetup): ProtectedMode | undefined {
  if (!config.protectedMode || requiresCertificate(config.tls)) return undefined;
  return {
    refusal: users.find(({ refusal }) => refusal !== undefined)?.refusal ?? protectedModeText(),
    provesSecret: (token) => secret !== null && isTokenOf(secret, token),
  };
}

export class Server implements OpenServer {
  readonly admin: Admin;
  readonly #setup: OpenSetup;
  readonly #clock: Clock;
  readonly #own: ServerConfig;
  readonly #lock: DirectoryLock;
  readonly #transport: PeerTransport;
  readonly #open: OpenEngine;
  readonly #directory: Directory;
  readonly #integrity: Integrity;
  readonly #audit: AuditLog | null;
  readonly #passwords: PasswordThread;
  readonly #selfChecks: Timer;
  readonly #rpc: RpcService;
  readonly #service: Service;
  readonly #clockCheck: ClockCheck;
  readonly #listeners: ClientPorts;
  readonly #opening: Opening;
  readonly #parts: ServerParts;
  /** In-process connections, which belong to no listener. */
  readonly #accepted = new Set<ClientConnection>();
  /** Null until `serveRedis`. */
  #snapshots: Snapshots | null = null;
  #replication: Replication | null = null;
  #isAnnounced: boolean;
  #isStopping = false;
  #cancelStartupLog: (() => void) | null = null;
  #stopPeerTls: (() => void) | null = null;
  /** Null under the primary-backup engine. */
  #addressProbe: AddressProbe | null = null;
  #waiting = '';
  /** Once a recovered cluster has replaced this server's cluster, `waiting` no longer changes. */
  #isSuperseded = false;

  constructor(setup: OpenSetup, parts: PreparedParts, lock: DirectoryLock, transport: PeerTransport) {
    const clock = (this.#clock = setup.platform.clock);
    const startedMs = clock.monotonicMs();
    const { own, exceptions, legacyScope } = parts;
    const { config, serverId, logger, tls } = setup;
    this.#setup = setup;
    this.#own = own;
    this.#isAnnounced = setup.announced !== undefined;
    this.#lock = lock;
    this.#transport = transport;
    this.#open = openEngine(setup, parts, transport);
    const { replica, machine } = this.#open;
    const progress = new ProgressMarker(parts.dataDirectory, clock);
    replica.onProgress = () => progress.mark();
    if (tls) replica.fitness.acceptsClients = () => clock.wallMs() < (tls.expiresAtMs ?? Infinity);
    const addressBook = addressBookOf(this.#open);
    const directory = (this.#directory = directoryOf(setup, addressBook));
    const opening = (this.#opening = new Opening(setup, { replica, machine, directory, clock }));
    const onQuarantine = (): void => this.#listeners.setRemoved(true);
    this.#integrity = new Integrity(setup, { ...this.#open, directory, onQuarantine });
    exceptions.onDamage = (error) => this.#open.store.fail(error);
    const { connectionsMax, fullMessage } = clientCapacity(config);
    const onFull = (): void => logger.warn({}, fullMessage);
    const onException = exceptions.report;
    machine.redis.onException = exceptions.reportRedis;
    const memory = new MemoryAccount(config.memory.clientBytes);
    const admission = new Admission({ clock, connectionsMax, memory, onFull, onException });
    this.#audit = config.audit && new AuditLog(config.audit, clock, logger);
    this.#passwords = new PasswordThread(clock, logger);
    const service = (this.#service = new Service({
      whyClosed: (protocol) => this.#whyClosedTo(protocol),
      protectedMode: protectedModeOf(setup),
      keepsAuthentication: opening.keepsAuthentication,
      whyAuthenticationStays: opening.whyAuthenticationStays,
      ...{ logger, serverId, replica, machine, legacyScope, memory, clock },
      audit: this.#audit,
      passwords: this.#passwords,
      passwordProtocol: setup.isRedisOnly && 'redis',
      fileSettings: config.fileSettings,
    }));
    this.#clockCheck = new ClockCheck(clock, replica);
    this.#rpc = new RpcService({
      service,
      engine: replica,
      clock,
      admission,
      serverId,
      servers: () => directory.rpcAddresses,
      settings: service.settings.requests,
      admin: (name, request, caller) => this.admin.requestByName(name, request, caller),
      describe: (principal): ServerDescription => ({
        status: visibleStatus(this.status(), principal),
        members: membersOf(config, directory.servers),
        ...(principal.peer.redisRules && { isRedisPort: true }),
      }),
    });
    const keys = new KeyStore({ ...setup, host: own.hostname, nowMs: () => clock.wallMs() });
    service.settings.onSizesChange = () => this.#rpc.sendNotices();
    this.admin = new Admin({
      ...this.#open,
      clock,
      engine: config.engine,
      serverId,
      dataDirectory: parts.dataDirectory,
      directory,
      config,
      addressBook,
      transport,
      audit: this.#audit,
      admission,
      service,
      leaseHolders: service.gate.leaseHolders,
      watches: service.watch,
      keys,
      record: setup.record,
      changeAccess: (change) => changeAccess(service, change, clock.monotonicMs() + OWN_CHANGE_MS_MAX),
      onRecover: setup.onRecover,
      snapshots: () => this.#snapshots,
      replication: () => this.#replication,
      redisSurvey: () => this.#listeners.redisSurvey,
      survivor: () => describeRunningSurvivor(this.#open, replica.node, parts.attempt),
      status: () => this.status(),
      standing: () => this.#standing,
      integrity: this.#integrity,
    });
    this.#listeners = setup.platform.newPorts({
      config,
      directory,
      own,
      clock,
      logger,
      admission,
      service,
      rpc: this.#rpc,
      replicator: replica,
      machine,
      metrics: (principal) => metricsOf(this.#parts, principal),
      measured: () => this.#parts,
      status: () => this.status(),
      whyNotReady: () => opening.whyNotReady,
      isDraining: setup.isDraining,
      onReadiness: (isReady) => progress.checked(isReady),
      admin: this.admin,
      tls,
    });
    this.#parts = {
      ...setup,
      ...this.#open,
      ...{ clock, startedMs, stateFileBytesMax: mappedFileBytesMax() },
      ...{ exceptions, transport, admission, service, keys, opening, directory },
      server: this,
      audit: this.#audit,
      clockCheck: this.#clockCheck,
      diagnostics: this.admin.diagnostics,
      listeners: this.#listeners,
      integrity: this.#integrity,
    };
    this.#followAddresses(parts.known);
    this.#selfChecks = this.#startChecks(parts.known, keys);
  }

  #startChecks(known: KnownAddresses | null, keys: KeyStore): Timer {
    const { config, serverId, logger, platform } = this.#setup;
    const { admission } = this.#parts;
    const reads = new ReadSharing(this.#open.machine.keyUses, (server, message) =>
      this.admin.ask(server, message),
    );
    return startSelfChecks(this.#clock, platform.holdDescriptors(logger), this.#setup, () => {
      known?.save();
      this.#service.gate.tokenUses.tick();
      reads.send(this.#directory.servers.flatMap(({ id }) => (id === serverId ? [] : [id])));
      if (config.legacyAccess !== null)
        for (const { client } of admission.clients()) client?.noteIfLegacy?.();
      this.#opening.updateRecord();
      if (keys.takeWithdrawal()) this.#reconnect();
    });
  }

  /** With a protocol, this also explains why a token fails. The Redis port has its own replies for a server that has not joined. */
  #whyClosedTo(protocol = 'redis'): string {
    return this.#opening.whyClosed || (protocol !== 'redis' && this.isSeekingPrimary ? NOT_JOINED : '');
  }

  async founding(): Promise<Founding> {
    const { record } = this.#setup;
    if (record?.isFoundedOnce !== true || this.#open.machine.version > 0) return 'new';
    return foundingOf(this.status(), record, this.others);
  }

  get isUnused(): boolean {
    return this.#opening.isUnused;
  }

  #reconnect(): void {
    this.#transport.renew();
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
    this.#addressProbe = new AddressProbe({
      serverId,
      processId: this.admin.processId,
      addressBook,
      keys: this.#setup,
      clock: this.#clock,
      // The peers learn this server's new address when they connect.
      onFound: () => this.#reconnect(),
    });
    this.#directory.watch(() => {
      follow();
      this.#opening.updateRecord();
      this.#addressProbe?.check();
      this.#rpc.sendNotices();
    });
  }

  async start(): Promise<void> {
    const { replica, machine, store } = this.#open;
    machine.changedIndex = store.position.index;
    replica.peers.onOtherCluster = successorCheck(
      () => statusesOf(this.others),
      (waiting) => this.#supersede(this.#setup.isRedisOnly ? REPLACED : waiting),
    );
    replica.start();
    this.#integrity.start();
    this.#clockCheck.start();
    const { config, logger } = this.#setup;
    if (config.legacyAccess !== null && config.secret?.isRequired === false)
      logger.ignoring(
        'clusterSecretRequired',
        'the cluster secret keeps no server out, because clusterSecretRequired is false: only servers that are not installed yet need that',
      );
    if (!this.#setup.isRedisOnly)
      this.#cancelStartupLog = whenCaughtUp({ replica, isBlank: this.isBlank, clock: this.#clock }, () =>
        logger.info({}, describeReach(this.#reach)),
      );
    if (this.#setup.isRedisOnly || this.#own.listeners.some(({ protocol }) => protocol === 'redis'))
      this.#loadLua();
    await this.#listeners.start();
    this.admin.open();
    this.#advancePeerTls();
    logger.info(this.status(), 'listening');
    logMemory(logger, config.memory);
    if (!isRaft(replica)) return;
    replica.engine.onReplaced = () => this.#letClientsGo();
    if (replica.engine.isReplaced) this.#letClientsGo();
  }

  /** A server that cannot run scripts can still serve all other commands. */
  #loadLua(): void {
    try {
      this.#open.machine.loadLua();
    } catch (error) {
      this.#setup.logger.warn({}, messageOf(error));
    }
  }

  #advancePeerTls(): void {
    const { tls, record, serverId, logger } = this.#setup;
    if (tls === null || record?.tlsMode === undefined) return;
    const others = (): Address[] => {
      const { voters, learners } = this.#open.replica.engine.status();
      // A server that does not know its members yet, or is replaying its log, has to wait for all that it has heard of.
      const ids =
        this.hearsLeader && voters.length > 0
          ? [...voters, ...learners]
          : this.#directory.servers.map(({ id }) => id);
      return ids.flatMap((id) => (id === serverId ? [] : (this.#directory.addressOf(id) ?? [])));
    };
    const onMode = (mode: TlsMode): void => {
      logger.info({ mode }, 'changed the mode of TLS between the servers');
      record.tlsMode = mode;
      this.#opening.updateRecord();
      this.#reconnect();
    };
    this.#stopPeerTls = advancePeerTls({ tls, others, onMode });
  }

  get #reach(): Reach {
    const { tls, secret, protectedMode } = this.#setup.config;
    // A server that is closed is about to get its users.
    const hasUsers = this.#open.machine.access.isOn || this.#opening.whyClosed !== '';
    return { ...this.#own, tls, secret, protectedMode, hasUsers };
  }

  get openPorts(): OpenPort[] {
    const redis = this.#listeners.openRedisPorts.map((port) => ({ kind: 'redis.conf', port }) as const);
    // A server that has yet to get the cluster's state does not know of its users.
    const { node } = this.#open.replica;
    const hasUsers = this.#reach.hasUsers || node.appliedIndex === 0;
    return [...redis, ...openPortsOf({ ...this.#reach, hasUsers })];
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
    return statusOf(this.#parts);
  }

  /** Null during a stop, because an answer without the history would pass for that of an earlier release. */
  get #standing(): PeerStatus | null {
    return this.#isStopping ? null : { ...statusOf(this.#parts, STANDING_FIELDS), ...this.history() };
  }

  get isSeekingPrimary(): boolean {
    return this.#replication?.awaitedPrimary != null;
  }

  get replicaPriority(): number | undefined {
    return this.#replication?.priority;
  }

  get replicasExpected(): number | undefined {
    return this.#replication?.replicasExpected;
  }

  get waiting(): string {
    return this.#waiting;
  }

  /** While a reason is set, client requests are rejected at once, because waiting could not help them. */
  set waiting(reason: string) {
    if (this.#isSuperseded) return;
    this.#waiting = reason;
    this.#listeners.setRemoved(reason !== '' || this.#open.replica.damage.isQuarantined);
    this.#open.replica.leaderContact.isExcluded = reason !== '';
    const message = `this server is waiting ${reason}; try another server`;
    this.#open.replica.refuse(
      reason === '' ? null : new KvraftError('NOT_LEADER', message, { retryable: true }),
    );
  }

  get heldBytes(): number {
    return accountedBytes(this.#parts);
  }

  get memory(): MemoryBudget {
    return this.#setup.config.memory;
  }

  get hearsLeader(): boolean {
    return this.#open.replica.leaderServer() !== null;
  }

  whenLeaderless(callback: () => void): void {
    this.#open.replica.leaderContact.onLoss = callback;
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

  get access(): AccessView {
    return this.#open.machine.access;
  }

  get isHalfRestored(): boolean {
    return this.#open.machine.isHalfRestored;
  }

  get release(): number {
    return this.#open.machine.release;
  }

  get version(): number {
    return this.#open.machine.writeCount;
  }

  async configureRedis(settings: RedisSettings): Promise<void> {
    const { applyReplicatedSettings } = await import('../ports/redis-settings.ts');
    await applyReplicatedSettings(settings, this.#service, this.#open.machine);
  }

  async serveRedis(settings: RedisSettings, snapshots: Snapshots): Promise<void> {
    const { applyLocalSettings } = await import('../ports/redis-settings.ts');
    applyLocalSettings(settings, this.#service);
    this.#snapshots = snapshots;
    this.#replication = settings.replication;
    const adopt: Divert = (socket, first) => {
      if (!startsHello(first)) return false;
      // The leader connects to a joining server while that still runs its placeholder.
      if (snapshots.isLoading) socket.destroy();
      else if (this.#isAnnounced) this.#transport.adopt(socket, first);
      else {
        settings.replication.noteStranger(socket.remoteAddress ?? '');
        socket.destroy();
      }
      return true;
    };
    await this.#listeners.addRedis(settings, { snapshots, adopt });
  }

  get #raft(): LocalParts {
    const open = this.#open;
    assert('addressBook' in open, 'only a Raft server has a joiner');
    const { replica, identity, verdicts, addressBook } = open;
    return { replica, identity, verdicts, addressBook, transport: this.#transport };
  }

  local(): Local {
    const local = localOf(this.#raft, this.#open.machine);
    const isAccepted = local.hasLeader || this.candidates().some(({ id }) => this.#transport.connected(id));
    return { ...local, isAccepted, doubt: this.#isSuperseded ? 'superseded' : local.doubt };
  }

  isFollower(): boolean {
    const { replica } = this.#open;
    return !replica.isLeader && replica.leaderServer() !== null;
  }

  history(): ReturnType<Announcing['history']> {
    const { replica } = this.#open;
    // The store is about to be closed.
    return isRaft(replica) && !this.#isStopping ? historyOf(replica) : {};
  }

  candidates(): ServerAt[] {
    return this.#directory.candidates.filter(({ id }) => id !== this.#setup.serverId);
  }

  announce(endpoints: ServerEndpoints): void {
    const addressBook = addressBookOf(this.#open);
    assert(addressBook !== null, 'only a Raft server announces its address');
    this.#isAnnounced = true;
    addressBook.own = endpoints;
    this.#reconnect();
  }

  suggest(addresses: readonly ServerAt[]): void {
    this.#directory.suggest(addresses);
  }

  hearWitness(
    ...[report, isWilling]: Parameters<Announcing['hearWitness']>
  ): ReturnType<Announcing['hearWitness']> {
    return this.#raft.replica.engine.takeover.hear(report, isWilling && !this.#isStopping);
  }

  redisHost(): RedisHost {
    return redisHost({ ...this.#open, service: this.#service, clock: this.#clock });
  }

  directLoad(): DirectLoad {
    const open = this.#open;
    assert('addressBook' in open, 'only a Raft server loads its state directly');
    return new DirectLoad(open, this.#setup.config.replica.dirtyBytesMax, () => this.#isStopping);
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
    this.#opening.updateRecord();
    this.#addressProbe?.stop();
    this.#integrity.stop();
    this.#clockCheck.stop();
    this.#cancelStartupLog?.();
    this.#stopPeerTls?.();
    this.admin.diagnostics.stop();
    this.admin.space.stop();
    await handOver(this.#open.replica, this.#clock);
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
