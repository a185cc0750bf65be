import type { Op } from '../../api/ops.ts';
import type { RequestOrigin } from '../../api/redis/request.ts';
import type { Reply } from '../../api/replies.ts';
import type { RestoreStatus } from '../../api/restore-status.ts';
import type { ChosenSettings } from '../../api/settings.ts';
import type { Clock } from '../../base/clock.ts';
import type { KvraftError } from '../../common/errors.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import type { ReadOutcome as BarrierOutcome, Replicator } from '../../replication/replica/replicator.ts';
import type { Stalls } from '../../replication/replica/stalls/stalls.ts';
import type { LeaderView } from '../../replication/replica/time/leader-contact.ts';
import type { LogTime } from '../../replication/replica/time/log-time.ts';
import type { Traces } from '../../replication/replica/traces/traces.ts';
import { halfRestored } from '../../state/backup/restore.ts';
import { migrating } from '../../state/frozen/refusal.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { PlannedRead, StatePrefetch } from '../../state/machine/prefetch.ts';
import { Authorizer } from './access/authorizer.ts';
import { Gate, type GateSetup } from './access/gate.ts';
import { Policy, type PolicySetup } from './access/policy.ts';
import type { Principal } from './access/principal.ts';
import { RequestRates } from './access/request-rates.ts';
import { TokenUses } from './access/token-uses.ts';
import { Activity } from './activity/activity.ts';
import { BackupSource, type BackupParts } from './backup-source.ts';
import { EffectiveSettings } from './effective-settings.ts';
import { RangeCounts } from './range-counts.ts';
import { ReadView, type ReadOutcome, type ReadSource } from './read-view.ts';
import { RedisService, type WriteAlone } from './redis/redis-service.ts';
import type { AccessRequest, WriteOutcome, WriteTerms } from './requests.ts';
import { UsageScans } from './usage-scans.ts';
import { WatchHub } from './watch/hub.ts';
import { Watches } from './watch/watches.ts';
import { ClientCommands, type ClientCommand, type CommandOutcome } from './writes/client-commands.ts';
import { Proposer, type ProposerParts } from './writes/proposer.ts';
import { SessionlessWrites, type SessionlessParts } from './writes/sessionless-writes.ts';

export interface ServiceSetup
  extends
    Pick<
      GateSetup,
      | 'clock'
      | 'audit'
      | 'passwords'
      | 'passwordProtocol'
      | 'legacyScope'
      | 'logger'
      | 'whyClosed'
      | 'protectedMode'
    >,
    Pick<PolicySetup, 'keepsAuthentication' | 'whyAuthenticationStays'>,
    Pick<SessionlessParts, 'enqueue'> {
  readonly replica: Pick<Replicator<Reply>, 'readBarrier'> &
    ProposerParts['replica'] &
    BackupParts['replica'] & {
      readonly isLeader: boolean;
      readonly logTime: Readonly<Pick<LogTime, 'nowMs' | 'isCurrent'>>;
      readAtOnce?(sender: Principal): number | null;
      readonly leaderContact: LeaderView;
      readonly damage?: { readonly refusal: KvraftError | null };
      readonly traces?: Pick<Traces, 'subjects' | 'ran'>;
      readonly stalls: Pick<Stalls, 'timeoutClockMs'>;
      readonly compaction?: { readonly bytesMax: number };
    };
  readonly machine: KvStateMachine;
  /** This server's configured id. Default: 0. */
  readonly serverId?: number;
  readonly memory?: MemoryAccount;
  /** The settings of this server's configuration that apply until the cluster sets them. Default: none. */
  readonly fileSettings?: ChosenSettings;
}

/** A read that has waited this long for its data continues, and blocks the event loop if it has to. */
const PREFETCH_MS_MAX = 1_000;

/**
 * The only path from the protocols to the store. Every request passes the policy (authentication,
 * permissions, rate quotas, audit log), is refused while a restore is incomplete, and reaches the replica
 * through `writes/proposer.ts` or `readBarrier`, where it is measured and traced.
 *
 * Deadlines are on the monotonic clock. Each callback is called exactly once, no later than the deadline unless a
 * long entry stalls the cluster, and asynchronously unless the method says otherwise. An exception in an asynchronous callback closes only the
 * principal's connection.
 */
export class Service {
  /** Authenticates clients. */
  readonly gate: Gate;
  /** What the clients of this server do, for diagnosis. */
  readonly activity: Activity;
  /** Watches, and waits for locks. */
  readonly watch: Watches;
  /** The Redis clients of this server. */
  readonly redis: RedisService;
  /** Measures the keys by prefix. */
  readonly usage: UsageScans;
  /** Opens the state and the log for backups. */
  readonly backups: BackupSource;
  readonly memory: MemoryAccount;
  readonly settings: EffectiveSettings;
  /** Lets a protocol end its streams when this server has had no leader for too long. */
  readonly leader: LeaderView;
  /** The server itself, for simulators and tests. The policy admits all its requests. Protocols do not see this field. */
  readonly self: Principal;
  readonly #replica: ServiceSetup['replica'];
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #authorizer: Authorizer;
  readonly #source: ReadSource;
  readonly #sessionless: SessionlessWrites;
  readonly #commands: ClientCommands;

  constructor(setup: ServiceSetup) {
    const { replica, machine, clock } = setup;
    this.#replica = replica;
    this.#machine = machine;
    this.#clock = clock;
    this.settings = new EffectiveSettings(machine, replica.compaction, setup.fileSettings);
    const logTimeMs = (): number => this.logTimeMs;
    // The deadline of a client's read is postponed while the disk is slow. The replica does so itself for writes.
    const extended = (deadlineMs: number): number => deadlineMs + this.leader.allowanceMs;
    const readBarrier: GateSetup['readBarrier'] = (deadlineMs, done) =>
      replica.readBarrier(extended(deadlineMs), done);
    const tokenUses: TokenUses = new TokenUses({
      machine,
      clock,
      logTimeMs,
      canWrite: () => this.leader.isKnown && !replica.reserve.acceptsOnlyRemovals,
      write: (tokens, deadlineMs, done) =>
        proposer.propose({ command: 'note-token-use', tokens }, deadlineMs, ({ ok }) => done(ok)),
    });
    const gate = new Gate({ ...setup, tokenUses, readBarrier });
    this.gate = gate;
    const activity = new Activity(
      clock,
      setup.serverId ?? 0,
      (sha) => machine.redis.scriptOf(sha),
      replica.traces,
    );
    this.activity = activity;
    activity.slowLog.hidesValues = () => !machine.withheld.isEmpty;
    machine.timer = activity.times;
    if (gate.auditor !== null) machine.redis.reportAccesses();
    this.leader = replica.leaderContact;
    const hub = new WatchHub(machine, clock, setup.memory);
    this.memory = hub.memory;
    this.watch = new Watches(hub, this, clock);
    const writeAlone: WriteAlone = (op, deadlineMs, done) =>
      this.write([op], deadlineMs, done, this.self, {});
    this.redis = new RedisService(hub, replica, clock, setup.serverId ?? 0, writeAlone, setup.logger);
    this.leader.onLeaderless = (timeouts) => this.redis.tracking.leaderless(timeouts);
    this.self = gate.principal({ address: '', certificate: null, isOwner: true });
    const rates = new RequestRates(() => machine.quotas, clock);
    const policy = new Policy({
      machine,
      rates,
      auditor: gate.auditor,
      self: this.self,
      keepsAuthentication: setup.keepsAuthentication,
      whyAuthenticationStays: setup.whyAuthenticationStays,
    });
    const authorizer = new Authorizer(policy, clock, readBarrier);
    this.#authorizer = authorizer;
    this.#source = {
      machine,
      settings: this.settings,
      policy,
      gate,
      activity,
      clock,
      counts: new RangeCounts(machine),
      held: new Map(),
      originOf: this.#originOf,
      runLong: (read, isLarge) => replica.runLong(read, isLarge),
    };
    this.usage = new UsageScans({
      machine,
      clock,
      logTimeMs,
      check: (principal, request) => this.check(principal, request),
      refusal: () => replica.damage?.refusal ?? this.#whyUnreadable(),
    });
    this.backups = new BackupSource({
      machine,
      replica,
      authorizer,
      clock,
      memory: this.memory,
      extended,
      readBarrier: (...barrier) => this.readBarrier(...barrier),
    });
    const proposer = new Proposer({ replica, machine, gate, policy, originOf: this.#originOf });
    const shared = { machine, clock, gate, policy, authorizer, proposer, activity };
    this.#commands = new ClientCommands({ logTimeMs, ...shared });
    this.#sessionless = new SessionlessWrites({
      memory: this.memory,
      self: this.self,
      leaseTtlMs: (lease) => this.leaseTtlMs(lease),
      timeoutClockMs: () => replica.stalls.timeoutClockMs(clock.monotonicMs()) - this.leader.allowanceMs,
      enqueue: setup.enqueue,
      ...shared,
    });
  }

  /** Runs the policy on the local state, and returns null if the request is admitted. A lagging server can be wrong to refuse. */
  check(principal: Principal, request: AccessRequest): KvraftError | null {
    return this.#authorizer.check(principal, request);
  }

  /** Runs the policy. Calls back at once if the request is admitted, and confirms a denial behind a read barrier. */
  authorize(
    principal: Principal,
    request: AccessRequest,
    deadlineMs: number,
    done: (refusal: KvraftError | null) => void,
  ): void {
    this.#authorizer.authorize(principal, request, deadlineMs, done);
  }

  /**
   * Calls back with a view of a state that contains every write acknowledged before this call. With `isStale`, calls back at once with
   * a view of whatever this server has applied.
   *
   * `planned` lists what the caller is going to read. It is called only while reads miss the page cache. The read, even a stale
   * one, then first waits until that data is in memory.
   */
  read(
    principal: Principal,
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    isStale = false,
    planned?: () => Iterable<PlannedRead>,
  ): void {
    const { prefetch } = this.#machine;
    if (planned !== undefined && prefetch?.isActive === true && principal.isAuthenticated)
      return this.#readAfter(prefetch, planned(), principal, deadlineMs, done, isStale);
    if (isStale) {
      const error = this.#replica.damage?.refusal ?? this.#whyUnreadable();
      return done(
        error === null ? new ReadView(this.#source, principal, this.logTimeMs) : { ok: false, error },
      );
    }
    const answer = (outcome: BarrierOutcome): void => {
      if (!outcome.ok) return principal.guard.run(done, outcome);
      this.activity.begin();
      principal.guard.run(done, new ReadView(this.#source, principal, outcome.stampMs));
    };
    this.readBarrier(deadlineMs, answer, principal);
  }

  /** Returns the view that `read` would give, if that needs no waiting (`Replica.readAtOnce`). Otherwise the caller must call `read`. */
  readAtOnce(principal: Principal): ReadView | null {
    if (this.#machine.prefetch?.isActive === true || this.#machine.isHalfRestored) return null;
    const stampMs = this.#replica.readAtOnce?.(principal) ?? null;
    return stampMs === null ? null : new ReadView(this.#source, principal, stampMs);
  }

  /** The barrier follows the wait, so a view is as fresh as without prefetching. */
  #readAfter(
    prefetch: StatePrefetch,
    reads: Iterable<PlannedRead>,
    principal: Principal,
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    isStale: boolean,
  ): void {
    const read = (): void => this.read(principal, deadlineMs, done, isStale);
    const origin = this.#originOf(principal);
    const reader = { permissions: principal.enforcedPermissions, origin, stampMs: this.logTimeMs };
    const waitMsMax = Math.min(PREFETCH_MS_MAX, (deadlineMs - this.#clock.monotonicMs()) / 2);
    if (waitMsMax <= 0 || !prefetch.load(reads, reader, waitMsMax, () => principal.guard.run(read))) read();
  }

  /** Calls back when this server has applied every write that was acknowledged before this call. */
  readBarrier(deadlineMs: number, done: (outcome: BarrierOutcome) => void, sender?: Principal): void {
    const { isKnown, allowanceMs } = this.leader;
    // An election can be the first sign that the disk is slow.
    const ended: typeof done = isKnown
      ? done
      : (outcome) => {
          const hasMoreTime =
            !outcome.ok && outcome.error.code === 'TIMEOUT' && this.leader.allowanceMs > allowanceMs;
          if (hasMoreTime) this.readBarrier(deadlineMs, done, sender);
          else done(outcome);
        };
    this.#replica.readBarrier(deadlineMs + allowanceMs, ended, this.#whyUnreadable, sender);
  }

  /** Calls back with the current status of restores, for an administrator. Unlike a read, this also works during a restore. */
  readRestoreStatus(
    principal: Principal,
    deadlineMs: number,
    done: (status: RestoreStatus | KvraftError) => void,
  ): void {
    const request = { type: 'admin', action: 'restore', isStep: true } as const;
    this.#authorizer.catchUp(deadlineMs, (error) =>
      principal.guard.run(done, error ?? this.check(principal, request) ?? this.#machine.restoreStatus),
    );
  }

  /** Executes at least one operation, in order, in the server's own session. For clients that have no session. */
  write(
    ops: readonly Op[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    principal: Principal,
    terms?: WriteTerms,
  ): void {
    this.#sessionless.write(ops, deadlineMs, done, principal, terms);
  }

  /**
   * Proposes a command of a client: a batch in the client's own session, a change of that session, or an administrator's command. Calls
   * back at once if the session has too many unacknowledged replies.
   */
  submit(
    principal: Principal,
    command: ClientCommand,
    deadlineMs: number,
    done: (outcome: CommandOutcome) => void,
  ): void {
    this.#commands.submit(principal, command, deadlineMs, done);
  }

  /** Counters of the whole store, which reveal nothing about a key. */
  get store(): Readonly<
    Pick<
      KvStateMachine,
      | 'version'
      | 'oldestVersion'
      | 'oldestVersionIn'
      | 'revisions'
      | 'keyCount'
      | 'release'
      | 'settings'
      | 'reservedDatabases'
      | 'alarms'
      | 'spaceQuota'
      | 'sessionTtlMs'
      | 'stateHash'
      | 'leaseId'
      | 'leaseName'
      | 'endsAtMs'
    >
  > {
    return this.#machine;
  }

  /** The oldest version that an open scan reads, or null. */
  get oldestHeldVersion(): number | null {
    let oldest: number | null = null;
    for (const version of this.#source.held.values()) oldest = Math.min(oldest ?? version, version);
    return oldest;
  }

  /** The cluster's time, as far as this server knows it. */
  get logTimeMs(): number {
    return this.#replica.logTime.nowMs();
  }

  /** The time to live that a lease was granted; 0 if it has ended. */
  leaseTtlMs(lease: number): number {
    return this.#machine.lease(lease)?.ttlMs ?? 0;
  }

  /** The size of a key's value, for flow control. It must not be sent to a client. */
  valueBytes(key: string): number {
    return this.#machine.valueBytes(key);
  }

  /** The epoch for a Redis request that may precede the cluster's first clock command, or 0 to use the replicated one. */
  get #proposedEpochMs(): number {
    const { logTime } = this.#replica;
    if (this.#machine.epochMs !== null || !logTime.isCurrent) return 0;
    return Math.max(0, Math.floor(this.#clock.wallMs()) - logTime.nowMs());
  }

  readonly #originOf = ({ user }: Principal): RequestOrigin => ({
    user,
    epochMs: this.#proposedEpochMs,
    isLeader: this.#replica.isLeader,
  });

  readonly #whyUnreadable = (): KvraftError | null => {
    if (this.#machine.isFrozen) return migrating();
    return this.#machine.isHalfRestored ? halfRestored() : null;
  };
}
