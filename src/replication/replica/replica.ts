import { assert } from '../../base/assert.ts';
import type { KvraftError } from '../../common/errors.ts';
import type { Ready } from '../raft/ready.ts';
import { NO_MEMBER, serverOf, type Entry } from '../raft/types.ts';
import type { EntryApplier } from './apply/entry-applier.ts';
import { isFull } from './apply/unapplied.ts';
import { assemble, type Components, type ReplicaParts } from './assemble.ts';
import type { Core, CoreMessage, Loop, ReplicaEngine } from './engines/replica-engine.ts';
import type { Fitness } from './fitness/fitness.ts';
import type { Health } from './fitness/health.ts';
import type { Damage } from './integrity/damage.ts';
import type { StateHashes } from './integrity/state-hashes.ts';
import { proposalsOf, releaseNeededBy } from './log/envelope.ts';
import { exportLog, type EntryId, type LogPage } from './log/log-export.ts';
import { formerClusterIds } from './members/former-clusters.ts';
import { isAcknowledgement, type PeerHandler } from './peer-handler.ts';
import type { ReplicaStatus } from './replica-status.ts';
import type { HoldOutcome, ReadOutcome, ReadRefusal, Replicator, Sender, StateHolder } from './replicator.ts';
import { stoppedError, type Requests } from './requests/requests.ts';
import type { LogCompaction } from './space/log-compaction.ts';
import type { SpaceReserve } from './space/space-reserve.ts';
import type { Stalls } from './stalls/stalls.ts';
import type { LeaderContact } from './time/leader-contact.ts';
import type { LogTime } from './time/log-time.ts';
import { Ticks } from './time/ticks.ts';
import type { Traces } from './traces/traces.ts';

/**
 * A follower normally learns of a commit with the next entry, and acknowledges that entry only after it has applied the committed one.
 * Leader and follower would then take turns. From this duration, applying at the same time is worth another message.
 */
const SLOW_APPLY_MS = 2;

/**
 * Drives an engine's core: feeds it ticks and messages, and carries out each Ready on the disk, the network
 * and the state machine. All input from one event-loop iteration is processed together at its end, in one
 * turn. `assemble.ts` creates the components.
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
  readonly traces: Traces;
  readonly requests: Pick<Requests<Result>, 'measures' | 'isRefusing'>;
  readonly applier: Pick<EntryApplier<Result>, 'machine'>;
  readonly logTime: Readonly<Pick<LogTime, 'nowMs' | 'isCurrent'>>;
  readonly reserve: Readonly<
    Pick<SpaceReserve, 'level' | 'shortage' | 'acceptsOnlyRemovals' | 'refusal' | 'reserveBytes'>
  >;
  readonly compaction: Pick<LogCompaction, 'bytesMax' | 'trim'>;
  /** Called when the leader changes. */
  onLeaderChange: (leaderServer: number | null) => void = () => undefined;
  /** Called in each turn that applied entries, if set. */
  onExecuted: (() => void) | null = null;
  /** Called repeatedly while an entry or a read stalls this server or a peer, as long as it makes progress. */
  onProgress: () => void = () => undefined;
  /** The clusters that this one has replaced through a recovery. */
  formerClusterIds: readonly string[];
  /** The number of terms that this process has seen. Terms are not consecutive, so their numbers do not count elections. */
  termCount = 0;
  readonly #parts: ReplicaParts<Result>;
  readonly #components: Components<Result, Engine>;
  readonly #node: Core;
  #ticks: Ticks;
  #leadership = { term: 0, leaderId: NO_MEMBER };
  #turnIsDue = false;
  /** True once the replica is stopped or excluded. The core then gets no ticks or messages, and its output is not used. */
  #isHalted = false;
  #stopped = false;
  /** Whether the quarantine has ended the requests and snapshots that were in flight. */
  #hasWithdrawn = false;
  #executedIndex = 0;
  /** Whether the last entries took at least `SLOW_APPLY_MS` to apply. */
  #isApplySlow = false;

  constructor(parts: ReplicaParts<Result>, engineOf: (loop: Loop) => Engine) {
    this.#parts = parts;
    this.#node = parts.node;
    this.formerClusterIds = formerClusterIds(parts.store);
    this.#ticks = new Ticks(parts.clock, parts.options.tickMs, {
      pass: (ticks) => this.#pass(ticks),
      poll: () => this.#poll(),
    });
    const hooks = {
      ticks: this.#ticks,
      isHalted: () => this.#isHalted,
      isStopped: () => this.#stopped,
      hasWork: () => this.#hasWork(),
      schedule: () => this.#schedule(),
      contain: (error: unknown) => this.#contain(error),
      exclude: () => this.#exclude(),
      onProgress: () => this.onProgress(),
    };
    const components = assemble(parts, hooks, engineOf);
    this.#components = components;
    this.engine = components.engine;
    this.peers = components.peers;
    this.leaderContact = components.leaderContact;
    this.stalls = components.stalls;
    this.fitness = components.fitness;
    this.health = components.health;
    this.damage = components.damage;
    this.hashes = components.hashes;
    this.traces = components.traces;
    this.requests = components.requests;
    this.applier = components.applier;
    this.logTime = components.logTime;
    this.reserve = components.reserve;
    this.compaction = components.compaction;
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

  // One turn of the loop, in the order of its steps.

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
    const node = this.#node;
    const { compaction, release, requests, reserve, logTime, holds } = this.#components;
    compaction.evict();
    this.#watchLeadership();
    this.engine.beginTurn();
    if (!release.isMigrated) release.migrate(node);
    requests.send(reserve.refusal);
    while (node.hasReady()) {
      this.#process(node.ready());
      this.#apply();
      this.#watchLeadership();
    }
    this.#apply();
    logTime.observe(node.lastStampMs, node.lastTerm);
    this.runLong(this.#answerReads);
    this.#notifyApplied();
    if (holds.waiting.length > 0) holds.turn();
    compaction.run();
    requests.next();
    if (!this.damage.isQuarantined && !this.#isHalted) this.#assertPositions();
  }

  /** Between turns, the core, the log and the store agree on how far each of them has got. */
  #assertPositions(): void {
    const node = this.#node;
    const { position, durablePosition } = this.#parts.store;
    assert(position.index === node.appliedIndex, 'the core knows the index of the state');
    assert(position.index <= node.commitIndex, 'only committed entries are applied');
    assert(node.commitIndex <= node.lastIndex, 'committed entries are in the log');
    assert(position.term === node.termAt(position.index), 'the state belongs to the history of the log');
    assert(durablePosition.index <= position.index, 'the state on disk is not ahead of that in memory');
    assert(node.firstIndex <= durablePosition.index + 1, 'the log continues the state on disk');
  }

  #watchLeadership(): void {
    const { term, leaderId } = this.#node;
    if (term === this.#leadership.term && leaderId === this.#leadership.leaderId) return;
    const { timeBroadcaster, release, requests, snapshots } = this.#components;
    const before = this.#leadership.leaderId;
    assert(term >= this.#leadership.term, 'the term never decreases');
    assert(!this.isLeader || leaderId === this.#node.id, 'a leader follows no other member');
    if (term !== this.#leadership.term) this.termCount++;
    this.#leadership = { term, leaderId };
    this.traces.times.restart(term, leaderId !== NO_MEMBER);
    if (this.isLeader) timeBroadcaster.leads();
    else release.resetLeaderState();
    if (!this.damage.isQuarantined) requests.onLeaderChange();
    snapshots.onLeaderChange();
    if (leaderId !== before) {
      const leader = this.leaderServer();
      this.engine.onLeaderChange?.(leader);
      this.onLeaderChange(leader);
    }
    this.#schedule();
  }

  #process(ready: Ready<CoreMessage>): void {
    const { unapplied, requests, snapshots } = this.#components;
    // Read the clock once for the whole Ready: reading it for each step would cost as much as the steps themselves.
    const nowMs = this.#parts.clock.monotonicMs();
    this.traces.times.began(ready, nowMs);
    this.#send(ready.messages);
    if (ready.snapshot !== null) this.#install(ready);
    this.#persist(ready, nowMs);
    if (this.damage.isQuarantined) return;
    if (this.#parts.store.prefetcher?.isActive === true) this.#prefetch(ready.entries);
    unapplied.add(ready.committedEntries);
    for (const state of ready.readStates) requests.confirm(state, nowMs);
    for (const member of ready.snapshotsWanted) snapshots.sendTo(member);
  }

  #send(messages: readonly CoreMessage[]): void {
    for (const message of messages) {
      const isSent = this.#parts.transport.send(message.to, message);
      if (!isSent && (message.type === 'ReadIndex' || message.type === 'AskRead'))
        this.#components.requests.notAsked(message.context);
    }
  }

  /**
   * Makes a staged snapshot the state, then resets the log to follow it. Recovery in `openDataDirectory`
   * depends on this order.
   */
  #install({ snapshot, hardState }: Ready<CoreMessage>): void {
    const { wal, store, machine } = this.#parts;
    const { snapshots, release, sliced, requests } = this.#components;
    assert(snapshot !== null && hardState !== null, 'a snapshot moves the commit index');
    assert(snapshot.index > store.position.index, 'a snapshot never takes the state back');
    assert(hardState.commitIndex >= snapshot.index, 'a snapshot is committed');
    // The core has already replaced its log, so the server must not vote again unless the log on disk follows.
    this.damage.withoutQuarantine(() => {
      snapshots.take(snapshot.index).commit();
      machine.load();
      release.load();
      this.formerClusterIds = formerClusterIds(store);
      sliced.load();
      requests.replacedState();
      this.engine.installed(snapshot.index);
    });
    this.#node.applied(snapshot.index);
    wal.reset(snapshot.index, snapshot.term, hardState, () => undefined);
  }

  #persist(ready: Ready<CoreMessage>, sinceMs: number): void {
    const { seq, entries, messagesAfterAppend: messages } = ready;
    const { term } = this.#node;
    const { clock, store, wal } = this.#parts;
    assert((entries[0]?.index ?? Infinity) > store.position.index, 'applied entries are never rewritten');
    assert((entries.at(-1)?.term ?? 0) <= term, 'no entry is from a future term');
    const needs = releaseNeededBy(entries);
    if (needs !== null) this.#components.release.need(needs);
    this.engine.appended?.(entries);
    this.#components.writer.write(ready, messages.length > 0, () => {
      if (this.#isHalted) return;
      this.#node.persisted(seq);
      assert(this.#node.persistedIndex <= wal.durableIndex, 'only durable entries count towards a quorum');
      const nowMs = clock.monotonicMs();
      const syncMs = nowMs - sinceMs;
      // Acknowledge nothing from a term that has ended, because its entries may have been replaced since.
      if (this.#node.term === term) {
        this.traces.times.wrote(entries.at(-1)?.index ?? 0, nowMs, syncMs);
        this.#send(messages.map((message) => this.#withSyncInfo(message, syncMs)));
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

  /** Reads the keys of new entries from the disk while the entries are being committed. */
  #prefetch(entries: readonly Entry[]): void {
    for (const entry of entries)
      for (const { command } of proposalsOf(entry)) this.#parts.machine.prefetch?.startCommand(command);
  }

  #apply(): void {
    const { unapplied, longWork } = this.#components;
    if (unapplied.isEmpty) return;
    const { clock, transport } = this.#parts;
    // The other servers can work on these messages while this one applies entries.
    transport.flush?.();
    const startMs = clock.monotonicMs();
    this.runLong(this.#applyEntries);
    longWork.stampMs = Infinity;
    this.#isApplySlow = clock.monotonicMs() - startMs >= SLOW_APPLY_MS;
  }

  readonly #applyEntries = (): void => {
    const { unapplied, longWork, reserve } = this.#components;
    unapplied.apply(longWork, reserve);
  };

  readonly #answerReads = (): void => this.#components.requests.applied();

  #notifyApplied(): void {
    const { index } = this.#parts.store.position;
    if (index === this.#executedIndex) return;
    this.#executedIndex = index;
    this.onExecuted?.();
  }

  // Ticks.

  #pass(ticks: number): void {
    this.engine.pass(ticks);
    this.leaderContact.pass(ticks, this.damage.isQuarantined ? 0 : this.fitness.vitals.allowanceMs);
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
    const { reserve, release, compaction, timeBroadcaster, longWork } = this.#components;
    const { requests, holds, snapshots, memoryReports } = this.#components;
    // Schedule the turn first, so that the leader's heartbeats are flushed together with the other messages sent here.
    if (this.isLeader) this.#schedule();
    space.tick();
    reserve.tick(nowMs);
    wal.allowGaps(release.isMigrated && !compaction.hasLaggingReader);
    timeBroadcaster.tick(nowMs);
    longWork.tick(nowMs, isFull(this.#parts) || reserve.holdsProposals);
    requests.tick(nowMs, this.leaderContact.allowanceMs);
    const { overdueForward } = requests;
    if (overdueForward !== null) this.fitness.reportOverdue(nowMs, overdueForward);
    // After the requests, because an outage must be reported before the engine appends anything.
    this.engine.poll?.(nowMs);
    holds.tick(this.stalls.timeoutClockMs(nowMs));
    snapshots.tick(nowMs);
    const { members } = this.engine;
    release.tick(members, this.isLeader);
    memoryReports.tick(nowMs, members);
    this.traces.tick(nowMs);
    const restTicks = Math.min(this.#node.restTicks, Math.floor(requests.idleMs / options.tickMs));
    if (restTicks > 1) return restTicks;
    this.#schedule();
    return 1;
  }

  // Quarantine, exclusion and shutdown.

  /** Continues in quarantine after an exception about damage or a fatal request, and rethrows any other. */
  #contain(error: unknown): void {
    if (!this.damage.contain(error)) throw error;
    this.#withdraw();
    this.#schedule();
  }

  #withdraw(): void {
    const refusal = this.#hasWithdrawn ? null : this.damage.refusal;
    if (refusal === null) return;
    const { requests, holds, snapshots } = this.#components;
    this.#hasWithdrawn = true;
    requests.refuse(refusal);
    holds.stop(refusal);
    snapshots.withdraw();
  }

  /**
   * Takes part in the consensus without using the state. The server can even be elected: if it has the longest log, no other
   * server can lead before this one has replicated that log. Its engine then gives the leadership away.
   */
  #quarantinedTurn(): void {
    this.#withdraw();
    this.#components.compaction.evict();
    this.engine.beginTurn();
    while (this.#node.hasReady()) this.#process(this.#node.ready());
    this.#watchLeadership();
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
        this.#measure(clock.monotonicMs());
        verdicts.retry();
        return 1;
      },
    });
    this.#ticks.start();
  }

  #halt(): void {
    this.#isHalted = true;
    this.#ticks.stop();
    this.engine.stop?.();
  }

  /** Fails pending requests and stops all activity. The caller must close the log and the store. */
  stop(): void {
    if (this.#stopped) return;
    const { snapshots, requests, holds } = this.#components;
    this.#stopped = true;
    this.#parts.verdicts.retry();
    this.#halt();
    snapshots.stop();
    requests.stop();
    holds.stop(stoppedError());
  }

  // Requests.

  propose(...proposal: Parameters<Replicator<Result>['propose']>): void {
    this.#components.requests.propose(...proposal);
  }

  readBarrier(
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    refusal?: ReadRefusal,
    sender?: Sender,
  ): void {
    this.#components.requests.readBarrier(deadlineMs, done, refusal, sender);
  }

  /**
   * If the local state is known to be current, and a read would gain nothing from a batch, returns the log time at which the caller
   * can read it now. Otherwise returns null, and the caller needs a `readBarrier`.
   */
  readAtOnce(sender: Sender): number | null {
    return this.#isHalted || this.damage.isQuarantined ? null : this.#components.requests.readAtOnce(sender);
  }

  /** Runs work that can take long. The server keeps sending heartbeats as long as it uses the store: see `ApplyHeartbeats.during`. */
  runLong<T>(work: () => T, isLarge = false): T {
    return this.#components.longWork.heartbeats.during(work, isLarge);
  }

  holdState(stale: boolean, deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    // A stale hold passes no read barrier, which would wait for the end of a migration.
    stale &&= this.#components.release.isMigrated;
    const error = this.damage.refusal;
    if (error === null) this.#components.holds.open(stale, deadlineMs, done);
    else this.#parts.clock.defer(() => done({ ok: false, error }));
  }

  /** See `exportLog`. */
  readLog(after: EntryId | null): LogPage | KvraftError {
    return this.damage.refusal ?? exportLog(this.#node, this.#parts.store.position, after);
  }

  /** Fails all pending and new requests with this error, until it is called with null. */
  refuse(error: KvraftError | null): void {
    this.#components.requests.refuse(error ?? this.damage.refusal);
  }

  // Status and administration.

  leaderServer(): number | null {
    return this.#node.hearsLeader && !this.#isHalted ? serverOf(this.#node.leaderId) : null;
  }

  get isLeader(): boolean {
    return this.#node.role === 'leader';
  }

  /** The core, for its term and for invariant checks in tests and in the simulator. */
  get node(): Engine['node'] {
    return this.engine.node;
  }

  /** How far this server's wall clock is ahead of the cluster's, or null if that is unknown. */
  get clockSkewMs(): number | null {
    return this.#node.hearsLeader ? this.#components.requests.clockKeeper.skewMs : null;
  }

  /** True if this server cannot catch up with the others while it keeps its state, for lack of disk space. */
  get lacksSpaceToCatchUp(): boolean {
    const { snapshots, reserve } = this.#components;
    return snapshots.receiver.lacksSpace || reserve.isStuck;
  }

  /** See `ClusterRelease.isMigrating`. */
  get isMigrating(): boolean {
    return this.#components.release.isMigrating;
  }

  get isReceivingSnapshot(): boolean {
    return this.#components.snapshots.receiver.isActive;
  }

  /** Calls back whenever `lacksSpaceToCatchUp` may have become true. */
  watchSpaceToCatchUp(callback: () => void): void {
    const { snapshots, reserve } = this.#components;
    snapshots.receiver.onLackOfSpace = reserve.onStuck = callback;
  }

  /** A server that starts in quarantine may never apply the bootstrap record. */
  get clusterId(): string {
    return this.damage.isQuarantined ? this.#parts.identity.clusterId : this.engine.clusterId;
  }

  /** See `DiskSpace.refusal`. */
  get diskRefusal(): string {
    return this.#parts.space.refusal;
  }

  /** Its state hash first encodes all changed pages, so frequent requests of clients must leave it empty. */
  status(hasHash = true): ReplicaStatus {
    const { identity, machine, store } = this.#parts;
    const { compaction, release } = this.#components;
    const node = this.#node;
    const engine = this.engine.status();
    return {
      ...engine,
      waiting: this.damage.waiting || engine.waiting || release.migration(node),
      serverId: serverOf(identity.member),
      member: identity.member,
      clusterId: this.clusterId,
      term: node.term,
      leaderId: this.leaderServer() ?? -1,
      commitIndex: node.commitIndex,
      lastApplied: store.position.index,
      lastIndex: node.lastIndex,
      logTimeMs: this.logTime.nowMs(),
      stateHash: hasHash ? machine.stateHash() : '',
      logBytes: compaction.logBytes,
      dirtyBytes: store.dirtyBytes,
      refusal: this.diskRefusal,
      release: release.current,
      upgrade: release.waiting(this.engine.members),
    };
  }

  /** Compacts the log up to an applied entry, even if a follower needs it, so that no server gets that entry from this one. */
  discardLog(index: number): void {
    this.#components.compaction.discardThrough(Math.min(index, this.#parts.store.position.index));
    this.#schedule();
  }

  /** On the leader: upgrades the cluster now, if all members are connected and support this build's release. */
  finishUpgrade(): void {
    this.#components.release.finish(this.engine.members);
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
}
