import type { ChosenSettings } from '../../api/settings.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import { supports } from '../../common/releases.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import { encodeCommand, type Command } from '../../state/commands.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { SHARED_OWNER, isKeyOp, type BatchCommand, type Op } from '../../api/ops.ts';
import type { PlannedRead, StatePrefetch } from '../../state/machine/prefetch.ts';
import { hasManyArguments, type RequestOrigin } from '../../api/redis/request.ts';
import type { OpResult, Reply } from '../../api/replies.ts';
import type { RpcLogPage } from '../../api/rpc/rpc-replies.ts';
import { nearlyFull } from '../../api/wire/op-failures.ts';
import { usesScripts } from '../../state/redis/table.ts';
import { halfRestored } from '../../state/backup/restore.ts';
import type { LeaderView } from '../../replication/replica/time/leader-contact.ts';
import type { EntryId, LogPage } from '../../replication/replica/log/log-export.ts';
import type {
  HoldOutcome,
  ProposeOutcome,
  ReadOutcome as BarrierOutcome,
  Replicator,
  StateHolder,
} from '../../replication/replica/replicator.ts';
import type { Stalls } from '../../replication/replica/stalls/stalls.ts';
import type { Traces } from '../../replication/replica/traces/traces.ts';
import { describeOp } from '../../state/machine/describe.ts';
import { Activity } from './activity/activity.ts';
import { Gate, type GateSetup } from './access/gate.ts';
import { Policy, type PolicySetup } from './access/policy.ts';
import type { Principal } from './access/principal.ts';
import { RequestRates } from './access/request-rates.ts';
import { TokenUses } from './access/token-uses.ts';
import { archivePage, archiveSnapshot, type ArchiveSnapshot } from './backup-source.ts';
import { callOf, fail, withSpaceErrors, type Call } from './writes/calls.ts';
import { EffectiveSettings } from './effective-settings.ts';
import { PendingRenewals } from './writes/pending-renewals.ts';
import { UsageScans } from './usage-scans.ts';
import { RangeCounts } from './range-counts.ts';
import { ReadView, type ReadOutcome, type ReadSource } from './read-view.ts';
import { RedisService, type WriteAlone } from './redis/redis-service.ts';
import { RequestClock, type ClockSource } from './redis/request-clock.ts';
import {
  AUTHENTICATED,
  type AccessRequest,
  type WriteOutcome,
  type WriteResult,
  type WriteTerms,
} from './requests.ts';
import { onlyRemovalsError, onlyRemoves } from './writes/removals.ts';
import { ReplyWaiters } from './writes/reply-waiters.ts';
import { ServerSession } from './writes/server-session.ts';
import { WatchHub } from './watch/hub.ts';
import { Watches } from './watch/watches.ts';

export interface ServiceSetup
  extends
    Pick<GateSetup, 'clock' | 'audit' | 'passwords' | 'passwordProtocol' | 'logger'>,
    Pick<PolicySetup, 'whyClosed' | 'keepsAuthentication'> {
  readonly replica: Pick<Replicator<Reply>, 'propose' | 'readBarrier'> &
    StateHolder &
    ClockSource & {
      readonly leaderContact: LeaderView;
      readonly damage?: { readonly refusal: KvraftError | null };
      readonly traces?: Pick<Traces, 'subjects' | 'ran'>;
      readonly stalls: Pick<Stalls, 'timeoutClockMs'>;
      readonly reserve: { readonly acceptsOnlyRemovals: boolean };
      readonly compaction?: { readonly bytesMax: number };
      readLog(after: EntryId | null): LogPage | KvraftError;
      runLong<T>(work: () => T, isLarge: boolean): T;
    };
  readonly machine: KvStateMachine;
  /** This server's configured id. Default: 0. */
  readonly serverId?: number;
  readonly memory?: MemoryAccount;
  /** The settings of this server's configuration that apply until the cluster sets them. Default: none. */
  readonly fileSettings?: ChosenSettings;
}

/** A command that a client can submit. The service adds the user and the version of the permissions that it checked. */
export type ClientCommand = Exclude<
  Command,
  { command: 'expire' | 'resume' | 'clock' | 'note-memory' | 'note-token-use' }
>;

export type CommandOutcome = ProposeOutcome<Reply> & {
  /**
   * For an executed batch: rereads its results from the session, or says why they are gone.
   */
  readonly recorded?: () => readonly OpResult[] | 'stale' | 'results-lost';
};

/** A read that has waited this long for its data continues, and blocks the event loop if it has to. */
const PREFETCH_MS_MAX = 1_000;

const NOT_APPLIED: WriteResult = { status: 'not-applied', version: 0 };

/**
 * The only path from the protocols to the store. Every request passes the policy (authentication,
 * permissions, rate quotas, audit log), is refused while a restore is incomplete, and reaches the replica
 * through `#propose` or `readBarrier`, where it is measured and traced.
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
  readonly memory: MemoryAccount;
  readonly settings: EffectiveSettings;
  /** Lets a protocol end its streams when this server has had no leader for too long. */
  readonly leader: LeaderView;
  /** The server itself, for simulators and tests. The policy admits all its requests. Protocols do not see this field. */
  readonly self: Principal;
  readonly #replica: ServiceSetup['replica'];
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  readonly #policy: Policy;
  readonly #source: ReadSource;
  readonly #session: ServerSession;
  readonly #renewals: PendingRenewals;
  readonly #replyWaiters: ReplyWaiters;
  readonly #requestClock: RequestClock;

  constructor(setup: ServiceSetup) {
    const { replica, machine, clock } = setup;
    this.#replica = replica;
    this.#machine = machine;
    this.#clock = clock;
    this.settings = new EffectiveSettings(machine, replica.compaction, setup.fileSettings);
    const tokenUses = new TokenUses({
      machine,
      clock,
      logTimeMs: () => this.logTimeMs,
      canWrite: () => this.leader.isKnown && !replica.reserve.acceptsOnlyRemovals,
      write: (tokens, deadlineMs, done) =>
        this.#propose({ command: 'note-token-use', tokens }, deadlineMs, ({ ok }) => done(ok)),
    });
    const gate = new Gate({
      ...setup,
      tokenUses,
      readBarrier: (deadlineMs, done) => replica.readBarrier(this.#extended(deadlineMs), done),
    });
    this.gate = gate;
    const activity = new Activity(
      clock,
      setup.serverId ?? 0,
      (sha) => machine.redis.scriptOf(sha),
      replica.traces,
    );
    this.activity = activity;
    machine.timer = activity.times;
    if (gate.auditor !== null) machine.redis.reportAccesses();
    this.leader = replica.leaderContact;
    const hub = new WatchHub(machine, clock, setup.memory);
    this.memory = hub.memory;
    this.watch = new Watches(hub, this, clock);
    const writeAlone: WriteAlone = (op, deadlineMs, done) =>
      this.write([op], deadlineMs, done, this.self, {});
    this.redis = new RedisService(hub, replica, clock, setup.serverId ?? 0, writeAlone);
    this.leader.onLeaderless = (timeouts) => this.redis.tracking.leaderless(timeouts);
    this.#requestClock = new RequestClock(replica, machine, clock, writeAlone);
    this.self = gate.principal({ address: '', certificate: null, isOwner: true });
    const rates = new RequestRates(() => machine.quotas, clock);
    const policy = new Policy({
      machine,
      rates,
      auditor: gate.auditor,
      self: this.self,
      whyClosed: setup.whyClosed,
      keepsAuthentication: setup.keepsAuthentication,
    });
    this.#policy = policy;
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
      logTimeMs: () => this.logTimeMs,
      check: (principal, request) => this.check(principal, request),
      refusal: () => replica.damage?.refusal ?? this.#incompleteRestore(),
    });
    this.#renewals = new PendingRenewals(clock, {
      leaseTtlMs: (lease) => this.leaseTtlMs(lease),
      repeat: (call) => this.#repeat(call),
    });
    this.#replyWaiters = new ReplyWaiters(clock, (session, bytes) =>
      machine.canRetry(session, bytes, this.logTimeMs),
    );
    this.#session = new ServerSession(machine, clock, {
      memory: this.memory,
      propose: (...proposal) => this.#propose(...proposal),
      executed: (calls, results) => {
        activity.begin();
        let first = 0;
        for (const { principal, ops } of calls) {
          if (principal !== this.self) activity.wrote(principal, ops, results, first);
          first += ops.length;
        }
      },
      timeoutClockMs: () => replica.stalls.timeoutClockMs(clock.monotonicMs()) - this.leader.allowanceMs,
      recheck: (call) => {
        const current = this.#withCurrentUser(call);
        const isAllowed = current === call && policy.denial(call.principal, call) === null;
        if (!isAllowed) this.#admit(current);
        return isAllowed;
      },
    });
  }

  /** Runs the policy on the local state, and returns null if the request is admitted. A lagging server can be wrong to refuse. */
  check(principal: Principal, request: AccessRequest): KvraftError | null {
    return this.#policy.decide(principal, request, true);
  }

  /** Runs the policy. Calls back at once if the request is admitted, and confirms a denial behind a read barrier. */
  authorize(
    principal: Principal,
    request: AccessRequest,
    deadlineMs: number,
    done: (refusal: KvraftError | null) => void,
  ): void {
    const refusal = this.#policy.decide(principal, request, false);
    if (refusal === null) return done(null);
    this.#confirm(refusal, deadlineMs, (error) =>
      principal.guard.run(done, error ?? this.check(principal, request)),
    );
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
      const error = this.#replica.damage?.refusal ?? this.#incompleteRestore();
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
    this.#replica.readBarrier(deadlineMs + allowanceMs, ended, this.#incompleteRestore, sender);
  }

  /** Executes at least one operation, in order, in the server's own session. For clients that have no session. */
  write(
    ops: readonly Op[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    principal: Principal,
    terms?: WriteTerms,
  ): void {
    // Fast path: most writes only change keys.
    const hasRedis = ops.some(isRedis);
    const isPlain =
      ops.every(isPlainWrite) && !(hasRedis && (this.gate.auditor !== null || !this.#machine.quotas.isEmpty));
    const answer = (outcome: WriteOutcome): void => {
      if (outcome.ok) this.gate.refusals.recordResults(ops, outcome.results, principal);
      else noteFullDisk(outcome.error, ops, principal);
      const completed = isPlain ? outcome : this.#completed(ops, outcome, principal);
      done(withSpaceErrors(completed, ops.length === 1 || terms?.isAtomic === true));
    };
    const checkedAt = this.#machine.access.version;
    // A batch of the server's session has one user, the server, so a Redis request names its own.
    const signed = hasRedis ? ops.map((op) => this.#withOrigin(op, principal)) : ops;
    const origin = { principal, checkedAt, beganMs: this.#clock.monotonicMs(), terms };
    const owned = isPlain ? signed : withOwner(signed, principal, this.#machine.release);
    const call = callOf(owned, deadlineMs, answer, origin);
    if (this.#wouldFillLog(ops)) return this.#clock.defer(() => fail(call, onlyRemovalsError(ops)));
    if (!this.#policy.hasUnknownLease(ops)) return this.#admit(call);
    this.#catchUp(deadlineMs, (error) => (error === null ? this.#admit(call) : fail(call, error)));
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
    const request = requestOf(command);
    const propose = (refusal: KvraftError | null): void => {
      if (refusal !== null) return done({ ok: false, error: refusal });
      if (this.#isRefusedForSpace(command)) return done({ ok: false, error: nearlyFull() });
      if (command.command === 'batch' && this.#wouldFillLog(command.ops))
        return done({ ok: false, error: onlyRemovalsError(command.ops) });
      if (command.command === 'batch' && this.#isWindowFull(command))
        return done({ ok: true, result: { status: 'window-full' } });
      const { userId } = principal;
      const ended = (outcome: ProposeOutcome<Reply>): void => {
        const { guard } = principal;
        if (!outcome.ok) {
          if (command.command === 'batch') noteFullDisk(outcome.error, command.ops, principal);
          return guard.run(done, outcome);
        }
        const { result } = outcome;
        // A lagging server may not have known the client's user. The first user to write in that session would own it.
        const hasWrongOwner = result.status === 'registered' && principal.userId !== userId;
        if (result.status === 'access-changed' || hasWrongOwner) {
          // The command must be repeated. It was counted and audited, so only its permissions are checked again.
          if (this.#policy.denial(principal, request) === null) guard.run(propose, null);
          else this.authorize(principal, request, deadlineMs, propose);
        } else if (result.status === 'ok' && command.command === 'batch') {
          this.activity.begin();
          this.activity.wrote(principal, command.ops, result.results, 0);
          this.gate.refusals.recordResults(command.ops, result.results, principal);
          if (!command.ops.every(isKeyOp)) this.#observe(command.ops, result.results, principal);
          const { session, number } = command;
          const { neededBytes, results } = result;
          if (neededBytes === undefined || results[0]?.status !== 'deferred')
            guard.run(done, { ok: true, result, recorded: this.#recorded(session, number) });
          else this.#replyWaiters.add(session, neededBytes, deadlineMs, () => guard.run(done, outcome));
        } else if (result.status === 'window-full') {
          guard.run(done, { ok: false, error: undecided() });
        } else guard.run(done, outcome);
      };
      this.#propose(this.#signed(command, principal), deadlineMs, ended, undefined, principal);
    };
    if (command.command !== 'batch' || !this.#policy.hasUnknownLease(command.ops))
      return this.authorize(principal, request, deadlineMs, propose);
    this.#catchUp(deadlineMs, (error) =>
      principal.guard.run(propose, error ?? this.check(principal, request)),
    );
  }

  /** Opens a backup, which the caller has to close. */
  backup(
    principal: Principal,
    isStale: boolean,
    deadlineMs: number,
    done: (backup: StateBackup | KvraftError) => void,
  ): void {
    this.#hold(principal, isStale, deadlineMs, ({ state, stampMs }) => new StateBackup(state, stampMs), done);
  }

  /** Like `backup`, for the snapshot of a continuous backup. */
  backupSnapshot(
    principal: Principal,
    deadlineMs: number,
    done: (snapshot: ArchiveSnapshot | KvraftError) => void,
  ): void {
    this.#hold(principal, false, deadlineMs, (held) => archiveSnapshot(this.#machine, held), done);
  }

  /** Reads committed log entries for a continuous backup. With `isStep`, the client continues to read, which is not audited again. */
  backupLog(
    principal: Principal,
    { after, isStep }: { readonly after: EntryId | null; readonly isStep: boolean },
    deadlineMs: number,
    done: (page: RpcLogPage | KvraftError) => void,
  ): void {
    const read = (outcome: BarrierOutcome): void => {
      if (!outcome.ok) return done(outcome.error);
      const refusal = this.check(principal, { type: 'admin', action: 'backup', isStep });
      const page = refusal ?? this.#replica.readLog(after);
      done(page instanceof KvraftError ? page : archivePage(this.#machine, page, outcome.stampMs));
    };
    this.readBarrier(deadlineMs, (outcome) => principal.guard.run(read, outcome), principal);
  }

  #hold<T>(
    principal: Principal,
    isStale: boolean,
    deadlineMs: number,
    open: (held: Extract<HoldOutcome, { ok: true }>) => T,
    done: (backup: T | KvraftError) => void,
  ): void {
    this.authorize(principal, { type: 'admin', action: 'backup' }, deadlineMs, (refusal) => {
      if (refusal !== null) return done(refusal);
      this.#replica.holdState(isStale, this.#extended(deadlineMs), (outcome) => {
        if (!outcome.ok) return principal.guard.run(done, outcome.error);
        let backup: T | KvraftError;
        try {
          backup = open(outcome);
        } catch (error) {
          if (!(error instanceof KvraftError)) throw error;
          outcome.state.close();
          // Not retryable: a restore can take arbitrarily long.
          backup = new KvraftError(error.code, error.message, { cause: error });
        }
        principal.guard.run(done, backup);
      });
    });
  }

  /** Counters of the whole store, which reveal nothing about a key. */
  get store(): Readonly<
    Pick<
      KvStateMachine,
      | 'version'
      | 'oldestVersion'
      | 'oldestVersionIn'
      | 'revisions'
      | 'hasHistory'
      | 'keyCount'
      | 'release'
      | 'settings'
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

  /** Queues an admitted write for the next batch. */
  protected enqueue(call: Call): void {
    const ops = this.#policy.withoutUnknownLeases(call.ops);
    this.#session.enqueue(this.#renewals.track(ops === call.ops ? call : { ...call, ops }));
  }

  /** Queues a call again. It was counted and audited, so only its permissions are checked. */
  #repeat(call: Call): void {
    const denial = this.#policy.denial(call.principal, call);
    if (denial === null) this.#session.enqueue({ ...call, principal: this.self });
    else call.done({ ok: false, error: denial });
  }

  #admit(call: Call): void {
    const refusal = this.#runOn(call.ops, () => this.#policy.decide(call.principal, call, false));
    if (refusal === null) return this.enqueue(call);
    this.#confirm(refusal, call.deadlineMs, (error) => {
      if (error !== null) return fail(call, error);
      const current = this.#withCurrentUser(call);
      if (current !== call) return this.#admit(current);
      const { ops, principal, terms } = call;
      const denial = this.#policy.denial(principal, call);
      // A `check` operation counts as part of the write that follows it.
      const isDivisible = ops.length > 1 && terms === undefined && !ops.some(({ op }) => op === 'check');
      if (
        isDivisible &&
        (denial === null || denial.code === 'PERMISSION_DENIED' || denial.code === 'TOO_LARGE')
      )
        return this.#admitEach(call);
      const confirmed = this.check(principal, call);
      if (confirmed === null) this.enqueue({ ...call, checkedAt: this.#machine.access.version });
      else fail(call, confirmed);
    });
  }

  /** The pipelined requests of a connection form one call, and one refusal is no reason to refuse the others. */
  #admitEach(call: Call): void {
    const { ops, results: earlier, deadlineMs, done, principal, beganMs } = call;
    const refusals = new Map<number, KvraftError>();
    const admitted = ops.filter((op, at) => {
      const refusal = this.check(principal, { type: 'write', ops: [op] });
      if (refusal !== null) refusals.set(earlier.length + at, refusal);
      return refusal === null;
    });
    const answer = (outcome: WriteOutcome): void => {
      if (!outcome.ok) return fail(call, outcome.error);
      let next = 0;
      const results = ops.map((_op, at) => {
        if (refusals.has(earlier.length + at)) return NOT_APPLIED;
        // The principal may have lost more permissions while the call waited.
        const refusal = outcome.refusals?.get(next);
        if (refusal !== undefined) refusals.set(earlier.length + at, refusal);
        return outcome.results[next++] as WriteResult;
      });
      done({ ...outcome, results: [...earlier, ...results], refusals });
    };
    const { stampMs, access } = this.#machine;
    if (admitted.length === 0) return principal.guard.run(answer, { ok: true, results: [], stampMs });
    this.enqueue(callOf(admitted, deadlineMs, answer, { principal, checkedAt: access.version, beganMs }));
  }

  /** Calls back once a refusal can be made final: a lagging server may not know a new user, permission or release yet. */
  #confirm(refusal: KvraftError, deadlineMs: number, done: (error: KvraftError | null) => void): void {
    if (refusal.code === 'QUOTA_EXCEEDED' || refusal.code === 'TOO_LARGE')
      this.#clock.defer(() => done(null));
    else this.#catchUp(deadlineMs, done);
  }

  #catchUp(deadlineMs: number, done: (error: KvraftError | null) => void): void {
    this.#replica.readBarrier(this.#extended(deadlineMs), (outcome) =>
      done(outcome.ok ? null : outcome.error),
    );
  }

  /** Observes a write, and adds the records that its `visit` operations read back. */
  #completed(ops: readonly Op[], outcome: WriteOutcome, principal: Principal): WriteOutcome {
    if (!outcome.ok) return outcome;
    if (principal !== this.self) this.#observe(ops, outcome.results, principal);
    const results = outcome.results.map((result, at) => {
      const op = ops[at];
      const isVisited = op?.op === 'visit' && (result.status === 'ok' || result.status === 'won');
      return isVisited ? { ...result, record: this.#machine.stored(op.key) } : result;
    });
    return { ...outcome, results };
  }

  /** Records who holds the leases of a write, and audits and counts the keys that its Redis requests have used. */
  #observe(ops: readonly Op[], results: readonly OpResult[], principal: Principal): void {
    this.gate.leaseHolders.saw(ops, results, principal);
    for (const [at, { accesses }] of results.entries()) {
      const op = ops[at];
      if (op?.op !== 'redis' || op.request === null || accesses === undefined) continue;
      this.gate.auditor?.recordAccesses(principal, op.request, accesses);
      this.#policy.countUndeclared(principal, op.request, accesses);
    }
  }

  /** Adds what the state machine needs to detect a change of permissions. Release 1 has no users and cannot decode these fields. */
  #signed(command: ClientCommand, principal: Principal): Command {
    const { version } = this.#machine.access;
    const user = principal.userId;
    switch (command.command) {
      case 'batch': {
        principal.session = command.session;
        // This also overwrites any origin that the client has sent.
        const named = command.ops.some(isRedis)
          ? command.ops.map((op) => this.#withOrigin(op, principal))
          : command.ops;
        const ops = withOwner(this.#policy.withoutUnknownLeases(named), principal, this.#machine.release);
        if (version > 0) return { ...command, ops, access: { user, version } };
        return ops === command.ops ? command : { ...command, ops };
      }
      case 'keep-alive': {
        const { lowest, session } = command;
        const acknowledges = lowest !== undefined && supports(this.#machine.release, 'boundedReplies');
        return {
          command: 'keep-alive',
          session,
          ...(user !== 0 && { user }),
          ...(acknowledges && { lowest }),
        };
      }
      case 'register':
      case 'end-session':
        return user === 0 ? command : { ...command, user };
      case 'note-backup': {
        // The newest time is kept forever, so one in the future would silence the alert for missing backups.
        const takenAtMs = Math.min(command.takenAtMs, Math.floor(this.#clock.wallMs()));
        return { ...command, takenAtMs, ...(version > 0 && { access: version }) };
      }
      default:
        return version === 0 ? command : { ...command, access: version };
    }
  }

  readonly #originOf = ({ user }: Principal): RequestOrigin => ({
    user,
    epochMs: this.#requestClock.epochMs,
    isLeader: this.#replica.isLeader,
  });

  #withOrigin(op: Op, principal: Principal): Op {
    if (op.op !== 'redis' || op.request === null) return op;
    const { database, resp, commands, watched } = op.request;
    const { quotas, redis } = this.#machine;
    // Rate quotas need to learn which keys a script uses.
    if (!quotas.isEmpty && usesScripts(op.request)) redis.reportAccesses();
    // Clients of other protocols encode their own requests, and must not pose as a Redis client.
    const tag = principal.protocol === 'redis' ? op.request.tag : undefined;
    const origin = this.#originOf(principal);
    return { op: 'redis', request: { database, resp, commands, watched, origin, tag } };
  }

  /** Authentication can start while a call waits, and a connection with a certificate then becomes a user. */
  #withCurrentUser(call: Call): Call {
    const { ops, principal } = call;
    const isStale = (op: Op): boolean =>
      op.op === 'redis' && op.request !== null && op.request.origin?.user !== principal.user;
    return ops.some(isStale) ? { ...call, ops: ops.map((op) => this.#withOrigin(op, principal)) } : call;
  }

  /** A restore bypasses the transactions that enforce the space reserve and the alarms. */
  #isRefusedForSpace({ command }: ClientCommand): boolean {
    if (command !== 'restore-begin' && command !== 'restore-block') return false;
    const { alarms, isNearlyFull } = this.#machine;
    return alarms.active.length > 0 || (command === 'restore-block' && isNearlyFull);
  }

  /** While no checkpoint fits, the log cannot be compacted, so even a refused write would take the space that removals need. */
  #wouldFillLog(ops: readonly Op[]): boolean {
    return this.#replica.reserve.acceptsOnlyRemovals && !ops.every(onlyRemoves);
  }

  #isWindowFull({ session, number, lowest }: BatchCommand): boolean {
    return this.#machine.preview(session, number, lowest) === 'window-full';
  }

  /** A separate method, so that the closure does not keep the batch's operations in memory. */
  #recorded(session: number, number: number): NonNullable<CommandOutcome['recorded']> {
    const machine = this.#machine;
    return () =>
      machine.recordedResults(session, number) ??
      (machine.preview(session, number, 1) === 'stale' ? 'stale' : 'results-lost');
  }

  /** Every write of every client is encoded and proposed here. */
  #propose(
    command: Command,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Reply>) => void,
    beganMs?: number,
    sender?: Principal,
  ): void {
    const answer: typeof done = (outcome) =>
      done(
        outcome.ok && outcome.result.status === 'half-restored'
          ? { ok: false, error: halfRestored() }
          : outcome,
      );
    const bytes = this.#runOn(command.command === 'batch' ? command.ops : [], () => encodeCommand(command));
    this.#replica.propose(bytes, deadlineMs, answer, beganMs, sender);
  }

  /** Postpones the deadline of a client's read while the disk is slow. The replica does so itself for writes. */
  #extended(deadlineMs: number): number {
    return deadlineMs + this.leader.allowanceMs;
  }

  /** Runs work that visits every argument of these operations. */
  #runOn<T>(ops: readonly Op[], work: () => T): T {
    return ops.some(isLargeRedis) ? this.#replica.runLong(work, true) : work();
  }

  readonly #incompleteRestore = (): KvraftError | null =>
    this.#machine.isHalfRestored ? halfRestored() : null;
}

function requestOf(command: ClientCommand): AccessRequest {
  switch (command.command) {
    case 'batch': {
      const { ops, fence } = command;
      return { type: 'write', ops, terms: fence && { fence } };
    }
    case 'register':
    case 'keep-alive':
    case 'end-session':
      return AUTHENTICATED;
    case 'note-backup':
    case 'note-archive':
    case 'note-backups':
      return { type: 'admin', action: 'backup-taken', target: '', isStep: true };
    default: {
      const name = command.command;
      const target = name === 'compact' ? String(command.version) : '';
      return { type: 'admin', action: name, target, isStep: name === 'restore-block' };
    }
  }
}

/**
 * A full disk refuses a write before it reaches the state machine, so there is no result to record. If it has refused only a
 * repetition, the write may have been executed.
 */
function noteFullDisk({ code, outcome }: KvraftError, [first]: readonly Op[], principal: Principal): void {
  if (code === 'NO_SPACE' && outcome !== 'unknown' && first !== undefined)
    principal.refused('diskSpace', describeOp(first));
}

/**
 * The error for a batch that the state machine has refused as `window-full`. The log can hold a second copy of the proposal, which
 * would execute if there is space by then, so the client must repeat the batch under the same number.
 */
const undecided = (): KvraftError =>
  new KvraftError('OVERLOADED', 'the sessions have too many unacknowledged replies', {
    outcome: 'unknown',
    retryable: true,
  });

const isLargeRedis = (op: Op): boolean =>
  op.op === 'redis' && op.request !== null && hasManyArguments(op.request);

const isRedis = ({ op }: Op): boolean => op === 'redis';

const isPlainWrite = ({ op }: Op): boolean =>
  op !== 'visit' && op !== 'lease-grant' && op !== 'lease-open' && op !== 'lease-keep-alive';

/** A lease gets the user and the name of the client that creates it, whatever the request says. */
function withOwner(ops: readonly Op[], { userId, clientName }: Principal, release: number): readonly Op[] {
  if (!ops.some(createsLease)) return ops;
  return ops.map((op) => {
    if (!createsLease(op) || (op.op === 'lease-open' && op.owner === SHARED_OWNER)) return op;
    const { owner: _owner, clientName: _clientName, ...grant } = op;
    const owned = userId === 0 ? grant : { ...grant, owner: userId };
    return clientName === '' || !supports(release, 'leaseClientNames') ? owned : { ...owned, clientName };
  });
}

const createsLease = (op: Op): op is Extract<Op, { readonly op: 'lease-grant' | 'lease-open' }> =>
  op.op === 'lease-grant' || op.op === 'lease-open';
