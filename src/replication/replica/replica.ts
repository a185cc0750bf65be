import { assert } from '../../base/assert.ts';
import type { Durations } from '../../base/durations.ts';
import type { KvraftError } from '../../common/errors.ts';
import { supports } from '../../common/releases.ts';
import type { SpaceLevel, StateMachine } from '../../common/state-machine.ts';
import type { Ready } from '../raft/ready.ts';
import { NO_MEMBER, serverOf, type Entry } from '../raft/types.ts';
import { ClusterRelease } from './members/cluster-release.ts';
import { EntryApplier } from './apply/entry-applier.ts';
import { proposalsOf, releaseNeededBy } from './log/envelope.ts';
import { Fitness } from './fitness/fitness.ts';
import { Health } from './fitness/health.ts';
import { Damage } from './integrity/damage.ts';
import { StateHashes } from './integrity/state-hashes.ts';
import type { Verdicts } from './integrity/verdicts.ts';
import { LeaderContact } from './time/leader-contact.ts';
import { LogCompaction } from './space/log-compaction.ts';
import { exportLog, type EntryId, type LogPage } from './log/log-export.ts';
import { LogTime, TimeBroadcaster } from './time/log-time.ts';
import { LogWriter } from './log/log-writer.ts';
import { LongWork } from './stalls/long-work.ts';
import { MemoryReports } from './members/memory-reports.ts';
import { isAcknowledgement, PeerHandler } from './peer-handler.ts';
import { formerClusterIds } from './members/former-clusters.ts';
import type { Core, CoreMessage, EngineParts, Loop, ReplicaEngine } from './engines/replica-engine.ts';
import type { ReplicaStatus } from './replica-status.ts';
import type { HoldOutcome, ReadOutcome, ReadRefusal, Replicator, Sender, StateHolder } from './replicator.ts';
import { Requests, stoppedError, type Measures } from './requests/requests.ts';
import { SlicedCommands } from './log/sliced-commands.ts';
import { SnapshotTraffic } from './snapshots/snapshot-traffic.ts';
import { SpaceReserve } from './space/space-reserve.ts';
import { Stalls } from './stalls/stalls.ts';
import { StateHolds } from './requests/state-holds.ts';
import type { StoredLog } from './log/stored-log.ts';
import { Ticks } from './time/ticks.ts';
import type { SlowRequest } from './traces/slow-request.ts';
import { Traces } from './traces/traces.ts';
import { isBehind, isFull, mustWaitForStore, Unapplied } from './apply/unapplied.ts';

/**
 * A follower normally learns of a commit with the next entry, and acknowledges that entry only after it has applied the committed one.
 * Leader and follower would then take turns. From this duration, applying at the same time is worth another message.
 */
const SLOW_APPLY_MS = 2;

export interface ReplicaParts<Result> extends EngineParts {
  readonly node: Core;
  readonly verdicts: Verdicts;
  readonly storedLog: StoredLog;
  readonly machine: StateMachine<Result>;
}

/**
 * Drives an engine's core: feeds it ticks and messages, and carries out each Ready on the disk, the network
 * and the state machine. All input from one event-loop iteration is processed together at its end, in one
 * turn.
 */
export class Replica<Result, Engine extends ReplicaEngine = ReplicaEngine>
  implements Replicator<Result>, StateHolder
{
  readonly engine: Engine;
  readonly peers: PeerHandler<Result>;
  readonly leaderContact: LeaderContact;
  readonly stalls: Stalls;
  readonly fitness: Fitness;
  readonly health: Health;
  readonly damage: Damage;
  readonly hashes: StateHashes;
  readonly #parts: ReplicaParts<Result>;
  readonly #node: Core;
  readonly #logTime: LogTime;
  readonly #requests: Requests<Result>;
  readonly #sliced: SlicedCommands;
  readonly #snapshots: SnapshotTraffic;
  readonly #applier: EntryApplier<Result>;
  readonly #unapplied: Unapplied;
  readonly #longWork: LongWork;
  readonly #reserve: SpaceReserve;
  readonly #memoryReports: MemoryReports;
  readonly #holds: StateHolds;
  readonly #writer: LogWriter;
  readonly #compaction: LogCompaction;
  readonly #timeBroadcaster: TimeBroadcaster;
  readonly #release: ClusterRelease;
  readonly #traces: Traces;
  #leadership = { term: 0, leaderId: NO_MEMBER };
  #turnIsDue = false;
  #ticks: Ticks;
  /** True once the replica is stopped or excluded. The core then gets no ticks or messages, and its output is not used. */
  #isHalted = false;
  #stopped = false;
  /** Whether the quarantine has ended the requests and snapshots that were in flight. */
  #hasWithdrawn = false;
  /** Called when the leader changes. */
  onLeaderChange: (leaderServer: number | null) => void = () => undefined;
  /** Called in each turn that applied entries, if set. */
  onExecuted: (() => void) | null = null;
  /** Called about once per election timeout on a leader whose cluster version has no clock command. */
  onClockCheck: () => void = () => undefined;
  /** Called repeatedly while an entry or a read stalls this server or a peer, as long as it makes progress. */
  onProgress: () => void = () => undefined;
  /** The clusters that this one has replaced through a recovery. */
  formerClusterIds: readonly string[];
  #executedIndex = 0;
  /** Whether the last entries took at least `SLOW_APPLY_MS` to apply. */
  #isApplySlow = false;

  constructor(parts: ReplicaParts<Result>, engineOf: (loop: Loop) => Engine) {
    const { node, clock, prng, store, options } = parts;
    const schedule = (): void => {
      this.#ticks.wake();
      this.#schedule();
    };
    this.#parts = parts;
    this.formerClusterIds = formerClusterIds(store);
    const damage = new Damage(parts, { schedule: () => this.#schedule(), exclude: () => this.#exclude() });
    this.damage = damage;
    this.hashes = new StateHashes(parts.machine);
    // A quarantined server learns of no changes, so its clients' streams must end as they do without a leader.
    const contact = {
      get hearsLeader(): boolean {
        return node.hearsLeader && !damage.isQuarantined;
      },
    };
    this.leaderContact = new LeaderContact(contact, options);
    this.#ticks = new Ticks(clock, options.tickMs, {
      pass: (ticks) => {
        this.engine.pass(ticks);
        this.leaderContact.pass(ticks, damage.isQuarantined ? 0 : this.fitness.vitals.allowanceMs);
      },
      poll: () => this.#poll(),
    });
    this.#node = node;
    this.#writer = new LogWriter(parts);
    const logTime = new LogTime(clock, node.lastStampMs);
    this.#logTime = logTime;
    this.#timeBroadcaster = new TimeBroadcaster({ ...parts, logTime, intervalMs: options.electionTimeoutMs });
    const traces = new Traces(parts);
    this.#traces = traces;
    const mayPropose = (): boolean => this.#mayPropose();
    const releaseNow = (): number => this.#release.current;
    const stalls = new Stalls(parts);
    this.stalls = stalls;
    const sliced = new SlicedCommands(store);
    this.#sliced = sliced;
    this.#requests = new Requests(parts, {
      ...{ sliced, stalls, logTime, traces, mayPropose, schedule, release: releaseNow },
      voters: () => this.engine.voters,
      sizeRefusal: (bytes) => this.#reserve.sizeRefusal(bytes),
      onCheckWithoutCommand: () => this.onClockCheck(),
    });
    const save = store.beforeFreeze;
    store.beforeFreeze = (bytesMax) => {
      sliced.save();
      return save(bytesMax);
    };
    const applier = new EntryApplier({
      machine: parts.machine,
      sliced,
      observer: this.#requests,
      confOf: ({ index }) => node.confStateAt(index),
      runLong: (work, isLarge) => this.runLong(work, isLarge),
      upgrade: (record, stampMs) => this.#release.apply(record, stampMs),
      applyOther: (entry, record) => this.engine.execute?.(entry, record),
    });
    this.#applier = applier;
    this.#unapplied = new Unapplied(parts, (entry) => {
      applier.apply(entry);
      this.hashes.applied(entry.index);
    });
    this.#holds = new StateHolds(parts, (...read) => this.readBarrier(...read), schedule);
    const append = (data: Uint8Array): boolean => typeof node.propose(data, logTime.nowMs()) === 'number';
    const release = new ClusterRelease({ ...parts, append });
    this.#release = release;
    const firstTransfer = prng.below(2 ** 21) * 2 ** 32;
    this.#snapshots = new SnapshotTraffic({ ...parts, release, firstTransfer, onChange: schedule });
    this.#compaction = new LogCompaction({
      ...parts,
      snapshots: this.#snapshots,
      reserve: () => this.#reserve,
    });
    parts.storedLog.onDamage = (error, lastIndex) => {
      damage.report(error);
      this.#compaction.discardThrough(lastIndex);
    };
    const diskStalledMs = (): number => this.#longWork.diskStalledMs;
    const waitsForStore = (): boolean => mustWaitForStore(parts, this.#reserve.backlogBytesMax);
    const fitness = new Fitness(parts, { release, damage, diskStalledMs, waitsForStore });
    this.fitness = fitness;
    this.health = new Health(parts, fitness);
    this.engine = engineOf({
      requests: this.#requests,
      logTime,
      release,
      damage,
      schedule,
      fitness,
      waitsForStore,
    });
    this.#longWork = new LongWork(parts, {
      ...{ engine: this.engine, stalls, schedule, release: releaseNow },
      logTimeMs: () => logTime.nowMs(),
      onProgress: () => this.onProgress(),
      onEnd: () => this.#requests.reportStall(),
    });
    this.#reserve = new SpaceReserve(parts, { engine: this.engine, release: releaseNow });
    this.#memoryReports = new MemoryReports(parts, this);
    this.peers = this.#createPeerHandler();
    const { heartbeats } = this.#longWork;
    store.onAccess = () => heartbeats.step();
    const onCheckpoint = store.onCheckpoint;
    store.onCheckpoint = () => {
      onCheckpoint();
      schedule();
    };
  }

  #createPeerHandler(): PeerHandler<Result> {
    return new PeerHandler(this.#parts, {
      engine: this.engine,
      requests: this.#requests,
      snapshots: this.#snapshots,
      reserve: this.#reserve,
      fitness: this.fitness,
      ticks: this.#ticks,
      logTime: this.#logTime,
      timeBroadcaster: this.#timeBroadcaster,
      traces: this.#traces,
      stalls: this.stalls,
      damage: this.damage,
      isHalted: () => this.#isHalted,
      hasWork: () => this.#hasWork(),
      schedule: () => this.#schedule(),
      contain: (error) => this.#contain(error),
      onProgress: () => this.onProgress(),
    });
  }

  start(): void {
    this.damage.start();
    this.#withdraw();
    this.#parts.transport.start(this.peers);
    if (this.#isHalted) return;
    this.#ticks.start();
    this.engine.start();
    this.#schedule();
  }

  propose(...proposal: Parameters<Replicator<Result>['propose']>): void {
    this.#requests.propose(...proposal);
  }

  readBarrier(
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    refusal?: ReadRefusal,
    sender?: Sender,
  ): void {
    this.#requests.readBarrier(deadlineMs, done, refusal, sender);
  }

  /** Runs work that can take long. The server keeps sending heartbeats as long as it uses the store: see `ApplyHeartbeats.during`. */
  runLong<T>(work: () => T, isLarge = false): T {
    return this.#longWork.heartbeats.during(work, isLarge);
  }

  holdState(stale: boolean, deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    const error = this.damage.refusal;
    if (error === null) this.#holds.open(stale, deadlineMs, done);
    else this.#parts.clock.defer(() => done({ ok: false, error }));
  }

  /** See `exportLog`. */
  readLog(after: EntryId | null): LogPage | KvraftError {
    return this.damage.refusal ?? exportLog(this.#node, this.#parts.store.position, after);
  }

  leaderServer(): number | null {
    return this.#node.hearsLeader && !this.#isHalted ? serverOf(this.#node.leaderId) : null;
  }

  get isLeader(): boolean {
    return this.#node.role === 'leader';
  }

  /** The core, exposed for invariant checks in tests and in the simulator. */
  get node(): Engine['node'] {
    return this.engine.node;
  }

  get measures(): Measures {
    return this.#requests.measures;
  }

  /** The current term, or view number, as known to this server. */
  get term(): number {
    return this.#node.term;
  }

  /** Lets the service name the requests that are traced. */
  get traces(): Pick<Traces, 'subjects' | 'ran'> {
    return this.#traces;
  }

  /** The slowest requests of the last ten minutes, and some ordinary ones for comparison. */
  get slowRequests(): readonly SlowRequest[] {
    return this.#traces.requests;
  }

  /** The network round trips to other servers, by server id, measured while this server leads. */
  get roundTrips(): ReadonlyMap<number, Durations> {
    return this.#traces.times.roundTrips;
  }

  /** This server's estimate of the cluster's log time. */
  get logTimeMs(): number {
    return this.#logTime.nowMs();
  }

  /** False while `logTimeMs` may be far behind, as after a restart. */
  get hasCurrentLogTime(): boolean {
    return this.#logTime.isCurrent;
  }

  get diskShortage(): SpaceReserve['shortage'] {
    return this.#reserve.shortage;
  }

  /** How far this server's wall clock is ahead of the cluster's, or null if that is unknown. */
  get clockSkewMs(): number | null {
    return this.#node.hearsLeader ? this.#requests.clockKeeper.skewMs : null;
  }

  /** How full this server's disk is. */
  get diskSpace(): SpaceLevel {
    return this.#reserve.level;
  }

  /** See `SpaceReserve.acceptsOnlyRemovals`. The caller must refuse all other writes. */
  get acceptsOnlyRemovals(): boolean {
    return this.#reserve.acceptsOnlyRemovals;
  }

  /** True if this server cannot catch up with the others while it keeps its state, for lack of disk space. */
  get lacksSpaceToCatchUp(): boolean {
    return this.#snapshots.receiver.lacksSpace || this.#reserve.isStuck;
  }

  /** Calls back whenever `lacksSpaceToCatchUp` may have become true. */
  watchSpaceToCatchUp(callback: () => void): void {
    this.#snapshots.receiver.onLackOfSpace = this.#reserve.onStuck = callback;
  }

  /** See `LogCompaction.bytesMax`. */
  get logBytesMax(): number {
    return this.#compaction.bytesMax;
  }

  /** See `LogCompaction.trim`. */
  trimLog(): void {
    this.#compaction.trim();
  }

  /** Compacts the log up to an applied entry, even if a follower needs it, so that no server gets that entry from this one. */
  discardLog(index: number): void {
    this.#compaction.discardThrough(Math.min(index, this.#parts.store.position.index));
    this.#schedule();
  }

  /** Passes all further commands to a wrapper of the state machine, or to the machine itself again. */
  applyThrough(machine: Pick<StateMachine<Result>, 'apply'>): void {
    this.#applier.machine = machine;
  }

  status(): ReplicaStatus {
    const { identity, machine, store, space } = this.#parts;
    const node = this.#node;
    const engine = this.engine.status();
    return {
      ...engine,
      waiting: this.damage.waiting || engine.waiting,
      serverId: serverOf(identity.member),
      member: identity.member,
      // A server that starts in quarantine may never apply the bootstrap record.
      clusterId: this.damage.isQuarantined ? identity.clusterId : this.engine.clusterId,
      term: node.term,
      leaderId: this.leaderServer() ?? -1,
      commitIndex: node.commitIndex,
      lastApplied: store.position.index,
      lastIndex: node.lastIndex,
      logTimeMs: this.logTimeMs,
      stateHash: machine.stateHash(),
      logBytes: this.#compaction.logBytes,
      dirtyBytes: store.dirtyBytes,
      refusal: space.refusal,
      release: this.#release.current,
      upgrade: this.#release.waiting(this.engine.members),
    };
  }

  /** On the leader: upgrades the cluster now, if all members are connected and support this build's release. */
  finishUpgrade(): void {
    this.#release.finish(this.engine.members);
  }

  /**
   * Starts a leadership transfer because this server is about to stop. Returns false if there is no transfer
   * to wait for. `onLeaderChange` reports the result.
   */
  handOver(): boolean {
    const isAsked = this.engine.handOver();
    this.#schedule();
    return isAsked;
  }

  /** Fails all pending and new requests with this error, until it is called with null. */
  refuse(error: KvraftError | null): void {
    this.#requests.refuse(error ?? this.damage.refusal);
  }

  get isRefusing(): boolean {
    return this.#requests.isRefusing;
  }

  /** Fails pending requests and stops all activity. The caller must close the log and the store. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#parts.verdicts.retry();
    this.#halt();
    this.#snapshots.stop();
    this.#requests.stop();
    this.#holds.stop(stoppedError());
  }

  #halt(): void {
    this.#isHalted = true;
    this.#ticks.stop();
    this.engine.stop?.();
  }

  /** Ends all replication. Time still passes for the status, for the streams of clients, and for an unsaved verdict. */
  #exclude(): void {
    if (this.#isHalted) return;
    const { clock, options, verdicts } = this.#parts;
    this.#halt();
    this.#node.forgetLeader();
    this.#withdraw();
    this.#watchLeadership();
    this.#ticks = new Ticks(clock, options.tickMs, {
      pass: (ticks) => this.leaderContact.pass(ticks),
      poll: () => {
        this.#measure(this.#parts.clock.monotonicMs());
        verdicts.retry();
        return 1;
      },
    });
    this.#ticks.start();
  }

  // One turn of the loop.

  #hasWork(): boolean {
    return this.#node.hasReady() || this.engine.needsTurn === true;
  }

  #schedule(): void {
    if (this.#turnIsDue || this.#isHalted) return;
    this.#turnIsDue = true;
    this.#parts.clock.defer(this.#turn);
  }

  readonly #turn = (): void => {
    this.#turnIsDue = false;
    if (this.#isHalted || !this.damage.checkLog()) return;
    try {
      if (this.damage.isQuarantined) this.#quarantinedTurn();
      else this.#servingTurn();
    } catch (error) {
      this.#contain(error);
    }
  };

  #servingTurn(): void {
    const { node } = this.#parts;
    this.#compaction.evict();
    this.#watchLeadership();
    this.engine.beginTurn();
    this.#requests.send(this.#reserve.refusal);
    while (node.hasReady()) {
      this.#process(node.ready());
      this.#apply();
      this.#watchLeadership();
    }
    this.#apply();
    this.#logTime.observe(node.lastStampMs, node.lastTerm);
    this.runLong(this.#answerReads);
    this.#notifyApplied();
    if (this.#holds.waiting.length > 0) this.#holds.turn();
    this.#compaction.run();
    this.#requests.next();
  }

  /**
   * Takes part in the consensus without using the state. The server can even be elected: if it has the longest log, no other
   * server can lead before this one has replicated that log. Its engine then gives the leadership away.
   */
  #quarantinedTurn(): void {
    this.#withdraw();
    this.engine.beginTurn();
    while (this.#node.hasReady()) this.#process(this.#node.ready());
    this.#watchLeadership();
  }

  /** Continues in quarantine after an exception about damage or a fatal request, and rethrows any other. */
  #contain(error: unknown): void {
    if (!this.damage.contain(error)) throw error;
    this.#withdraw();
    this.#schedule();
  }

  #withdraw(): void {
    const refusal = this.#hasWithdrawn ? null : this.damage.refusal;
    if (refusal === null) return;
    this.#hasWithdrawn = true;
    this.#requests.refuse(refusal);
    this.#holds.stop(refusal);
    this.#snapshots.withdraw();
  }

  #apply(): void {
    if (this.#unapplied.isEmpty) return;
    const { clock, transport } = this.#parts;
    // The other servers can work on these messages while this one applies entries.
    transport.flush?.();
    const startMs = clock.monotonicMs();
    this.runLong(this.#applyEntries);
    this.#longWork.stampMs = Infinity;
    this.#isApplySlow = clock.monotonicMs() - startMs >= SLOW_APPLY_MS;
  }

  readonly #applyEntries = (): void => this.#unapplied.apply(this.#longWork, this.#reserve);
  readonly #answerReads = (): void => this.#requests.applied();

  #notifyApplied(): void {
    const { index } = this.#parts.store.position;
    if (index === this.#executedIndex) return;
    this.#executedIndex = index;
    this.onExecuted?.();
  }

  /**
   * Does the periodic work. Returns the number of ticks that may pass before the next call, if nothing
   * happens in between.
   */
  #poll(): number {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#measure(nowMs);
    if (!this.damage.isQuarantined) {
      try {
        return this.#servingPoll(nowMs);
      } catch (error) {
        this.#contain(error);
      }
    }
    this.#parts.verdicts.retry();
    this.engine.poll?.(nowMs);
    this.#schedule();
    return 1;
  }

  #measure(nowMs: number): void {
    this.fitness.tick(nowMs, this.#ticks.granted);
    this.health.tick(nowMs);
  }

  #servingPoll(nowMs: number): number {
    const { options, space, wal } = this.#parts;
    // Schedule the turn first, so that the leader's heartbeats are flushed together with the other messages sent here.
    if (this.isLeader) this.#schedule();
    space.tick();
    this.#reserve.tick(nowMs);
    wal.allowGaps(supports(this.#release.current, 'logGaps') && !this.#compaction.hasLaggingReader);
    this.#timeBroadcaster.tick(nowMs);
    this.#longWork.tick(nowMs, isFull(this.#parts));
    this.#requests.tick(nowMs, this.leaderContact.allowanceMs);
    const { overdueForward } = this.#requests;
    if (overdueForward !== null) this.fitness.reportOverdue(nowMs, overdueForward);
    // After the requests, because an outage must be reported before the engine appends anything.
    this.engine.poll?.(nowMs);
    this.#holds.tick(this.stalls.timeoutClockMs(nowMs));
    this.#snapshots.tick(nowMs);
    const { members } = this.engine;
    this.#release.tick(members, this.isLeader);
    this.#memoryReports.tick(nowMs, members);
    this.#traces.tick(nowMs);
    const restTicks = Math.min(this.#node.restTicks, Math.floor(this.#requests.idleMs / options.tickMs));
    if (restTicks > 1) return restTicks;
    this.#schedule();
    return 1;
  }

  #process(ready: Ready<CoreMessage>): void {
    // Read the clock once for the whole Ready: reading it for each step would cost as much as the steps themselves.
    const nowMs = this.#parts.clock.monotonicMs();
    this.#traces.times.began(ready, nowMs);
    const { messages } = ready;
    this.#send(supports(this.#release.current, 'silentHeartbeats') ? messages : messages.map(inRelease1));
    if (ready.snapshot !== null) this.#install(ready);
    this.#persist(ready, nowMs);
    if (this.damage.isQuarantined) return;
    if (this.#parts.store.prefetcher?.isActive === true) this.#prefetch(ready.entries);
    this.#unapplied.add(ready.committedEntries);
    for (const state of ready.readStates) this.#requests.confirm(state, nowMs);
    for (const member of ready.snapshotsWanted) this.#snapshots.sendTo(member);
  }

  /** Reads the keys of new entries from the disk while the entries are being committed. */
  #prefetch(entries: readonly Entry[]): void {
    for (const entry of entries)
      for (const { command } of proposalsOf(entry)) this.#parts.machine.prefetch?.startCommand(command);
  }

  #send(messages: readonly CoreMessage[]): void {
    for (const message of messages) {
      const isSent = this.#parts.transport.send(message.to, message);
      if (!isSent && (message.type === 'ReadIndex' || message.type === 'AskRead'))
        this.#requests.notAsked(message.context);
    }
  }

  #persist(ready: Ready<CoreMessage>, sinceMs: number): void {
    const { seq, entries, messagesAfterAppend: messages } = ready;
    const { term } = this.#node;
    const { clock } = this.#parts;
    const needs = releaseNeededBy(entries);
    if (needs !== null) this.#release.need(needs);
    this.engine.appended?.(entries);
    this.#writer.write(ready, messages.length > 0, () => {
      if (this.#isHalted) return;
      this.#node.persisted(seq);
      const nowMs = clock.monotonicMs();
      const syncMs = nowMs - sinceMs;
      // Acknowledge nothing from a term that has ended, because its entries may have been replaced since.
      if (this.#node.term === term) {
        this.#traces.times.wrote(entries.at(-1)?.index ?? 0, nowMs, syncMs);
        this.#send(
          supports(this.#release.current, 'syncInfo')
            ? messages.map((message) => this.#withSyncInfo(message, syncMs))
            : messages,
        );
      }
      // The leader's own write rarely completes a quorum, and otherwise leaves nothing to do.
      if (!this.isLeader || this.#hasWork()) this.#schedule();
    });
  }

  /**
   * Adds the sync time to an acknowledgement, so that the leader can tell a slow disk from a slow network,
   * and whether this server wants to learn of the commit at once.
   */
  #withSyncInfo(message: CoreMessage, syncMs: number): CoreMessage {
    if (!isAcknowledgement(message)) return message;
    const isWatched = this.#isApplySlow || this.#parts.machine.isWatched === true;
    return { syncMs, isWatched, ...message };
  }

  /**
   * Makes a staged snapshot the state, then resets the log to follow it. Recovery in `openDataDirectory`
   * depends on this order.
   */
  #install({ snapshot, hardState }: Ready<CoreMessage>): void {
    const { wal, machine } = this.#parts;
    assert(snapshot !== null && hardState !== null, 'a snapshot moves the commit index');
    this.#unapplied.clear();
    // The core has already replaced its log, so the server must not vote again unless the log on disk follows.
    this.damage.withoutQuarantine(() => {
      this.#snapshots.take(snapshot.index).commit();
      machine.load();
      this.#release.load();
      this.formerClusterIds = formerClusterIds(this.#parts.store);
      this.#sliced.load();
      this.#requests.replacedState();
      this.engine.installed(snapshot.index);
    });
    this.#node.applied(snapshot.index);
    wal.reset(snapshot.index, snapshot.term, hardState, () => undefined);
  }

  /** Only the leader of a bootstrapped cluster accepts proposals, and only while its store keeps up. */
  #mayPropose(): boolean {
    const isReady = this.engine.clusterId !== '' && !this.#requests.clockKeeper.isHolding;
    return this.isLeader && isReady && !isBehind(this.#parts, this.#reserve.backlogBytesMax);
  }

  #watchLeadership(): void {
    const { term, leaderId } = this.#node;
    if (term === this.#leadership.term && leaderId === this.#leadership.leaderId) return;
    const before = this.#leadership.leaderId;
    this.#leadership = { term, leaderId };
    this.#traces.times.restart(term, leaderId !== NO_MEMBER);
    if (this.isLeader) this.#timeBroadcaster.leads();
    else this.#release.resetLeaderState();
    if (!this.damage.isQuarantined) this.#requests.onLeaderChange();
    this.#snapshots.onLeaderChange();
    if (leaderId !== before) {
      const leader = this.leaderServer();
      this.engine.onLeaderChange?.(leader);
      this.onLeaderChange(leader);
    }
    this.#schedule();
  }
}

/**
 * Removes `isSilent` from a heartbeat. Release 1 servers answer every heartbeat, and close the connection on
 * an unknown message kind.
 */
export const inRelease1 = (message: CoreMessage): CoreMessage => {
  if (message.type !== 'Heartbeat' || message.isSilent === undefined) return message;
  const { isSilent: _isSilent, ...heartbeat } = message;
  return heartbeat;
};
