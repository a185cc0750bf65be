import type { Durations } from '../../../base/durations.ts';
import type { Prng } from '../../../base/prng.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { Forward, ForwardRefused, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { NO_MEMBER, type MemberId, type ReadState } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import { BatchScheduler } from './batch-scheduler.ts';
import { BEHIND_MS_MAX, behindError, BlockedFollower } from './blocked-follower.ts';
import { ClockKeeper, type ClockKeeperHooks } from '../time/clock-keeper.ts';
import type { ProposalObserver } from '../apply/entry-applier.ts';
import type { Proposal, Slice } from '../log/envelope.ts';
import { Deadlines, type DeadlineParts, type LogTime } from '../time/log-time.ts';
import type { ReplicaOptions } from '../options.ts';
import { ProposalRouter, type ProposalNode, type ProposalRouterOptions } from './proposal-router.ts';
import { Reads } from './reads.ts';
import type { ProposeOutcome, ReadOutcome, ReadRefusal, Sender } from '../replicator.ts';
import type { SlicedCommands } from '../log/sliced-commands.ts';
import type { Stalls } from '../stalls/stalls.ts';
import type { Traces } from '../traces/traces.ts';

/**
 * Larger commands are sent in slices, which other commands can overtake, because they would occupy the disks
 * and network of all servers for too long. Batches of small writes stay below this size, so they are never
 * sliced.
 */
const WHOLE_BYTES_MAX = 1.25 * 1024 * 1024;
/**
 * The C allocator reuses freed blocks of this size. It gets larger ones from the operating system, which
 * takes longer than filling them.
 */
const SLICE_BYTES = 192 * 1024;

/** The limit on read index requests that wait for the cluster's clock. Their senders repeat those that are dropped. */
const HELD_READS_MAX = 1_024;

/** Statistics of a server's own requests since it started, across all leaders. */
export interface Measures {
  /** Proposed commands. Each holds the writes of this server's clients in one turn, or one client's batch. */
  readonly proposals: {
    /** The number and the size of the proposals in flight. */
    readonly count: number;
    readonly bytes: number;
    readonly failed: number;
    readonly durations: Durations;
  };
  /** Linearizable reads. Each covers the requests of one connection in one turn. */
  readonly reads: { readonly failed: number; readonly durations: Durations };
}

interface RequestParts<Result> extends DeadlineParts {
  readonly node: DeadlineParts['node'] &
    ProposalNode &
    Pick<CoreNode, 'readIndex' | 'confirmsAlone' | 'commitIndex' | 'appliedIndex'>;
  readonly machine: StateMachine<Result>;
  readonly transport: Transport;
  readonly wal: Pick<Wal, 'segmentBytes'>;
  readonly prng: Prng;
  readonly options: ReplicaOptions;
}

interface RequestHooks extends Pick<ClockKeeperHooks, 'voters'> {
  readonly logTime: LogTime;
  readonly sliced: SlicedCommands;
  readonly stalls: Stalls;
  readonly traces: Traces;
  /** Whether this server is the leader and accepts proposals. */
  readonly mayPropose: () => boolean;
  /** See `ClusterRelease.foundingIndex`. */
  readonly foundingIndex: () => number;
  readonly sizeRefusal: ProposalRouterOptions['sizeRefusal'];
  readonly uncommittedBytesMax: ProposalRouterOptions['uncommittedBytesMax'];
  /** See `Fitness.unwritableVoters`. */
  readonly unwritableVoters: () => readonly number[] | null;
  /** Schedules a turn of the replica loop. */
  readonly schedule: () => void;
  /** See `ClusterRelease.isMigrated`. */
  readonly isMigrated: () => boolean;
}

/**
 * Handles a replica's proposals and reads from call to completion. Both are sent in batches, after an expiry
 * entry if a deadline has passed, and after the entry that records a downtime.
 */
export class Requests<Result> implements ProposalObserver<Result> {
  readonly #parts: RequestParts<Result>;
  readonly #hooks: RequestHooks;
  readonly #router: ProposalRouter<Result>;
  readonly #deadlines: Deadlines;
  readonly clockKeeper: ClockKeeper;
  /** The read index requests that arrived during `#holdsReads`. */
  readonly #heldReads: (readonly [context: number, from: MemberId])[] = [];
  readonly #reads: Reads;
  readonly #batches: BatchScheduler;
  readonly #blocked: BlockedFollower;
  /** The error for all proposals while the disks keep this leader from committing. */
  #stalled: KvraftError | null = null;
  #stopped = false;
  /** The error with which a running server rejects all requests, or null if it accepts them. */
  #refusal: KvraftError | null = null;

  constructor(parts: RequestParts<Result>, hooks: RequestHooks) {
    const { node, transport, clock, prng, options, wal, store } = parts;
    const { logTime, schedule, traces } = hooks;
    this.#parts = parts;
    this.#hooks = hooks;
    // An entry must fit into a segment.
    const fittingBytes = wal.segmentBytes / 2;
    const entryBytes = Math.min(limits.appendBytesMax, fittingBytes);
    this.#router = new ProposalRouter({
      node,
      transport,
      clock,
      boot: prng.uint32(),
      entryBytes,
      wholeBytesMax: Math.min(options.sliceBytes ?? WHOLE_BYTES_MAX, fittingBytes),
      sliceBytes: Math.min(options.sliceBytes ?? SLICE_BYTES, fittingBytes),
      sliced: hooks.sliced,
      logTimeMs: () => logTime.nowMs(),
      backlog: () => store.dirtyBytes / options.dirtyBytesMax,
      sizeRefusal: hooks.sizeRefusal,
      uncommittedBytesMax: hooks.uncommittedBytesMax,
      schedule,
      traces,
    });
    this.#deadlines = new Deadlines(parts, this.#router, logTime, hooks.stalls);
    const append = (command: Uint8Array): number | null => {
      const index = this.#deadlines.resume() ? this.#router.appendOwn(command, logTime.nowMs()) : null;
      if (index !== null) schedule();
      return index;
    };
    this.clockKeeper = new ClockKeeper(parts, { ...hooks, append });
    this.#reads = new Reads(prng.below(2 ** 21) * 2 ** 32, clock, traces);
    this.#blocked = new BlockedFollower(node);
    const { tickMs } = options;
    this.#batches = new BatchScheduler({ router: this.#router, reads: this.#reads, clock, tickMs, schedule });
  }

  get measures(): Measures {
    return { proposals: this.#router.measures, reads: this.#reads };
  }

  /** Milliseconds until there is work if no new request arrives, or 0 if a request is in flight. */
  get idleMs(): number {
    return this.#router.measures.count === 0 && this.#reads.count === 0 ? this.#deadlines.dueInMs : 0;
  }

  propose(
    command: Uint8Array,
    deadlineMs: number,
    done: (outcome: ProposeOutcome<Result>) => void,
    beganMs?: number,
    sender?: Sender,
  ): void {
    const refusal = this.#refuses ?? tooLarge(command) ?? this.#blocked.error ?? this.#stalled;
    if (refusal !== null) return this.#parts.clock.defer(() => done({ ok: false, error: refusal }));
    this.#router.add(command, deadlineMs, done, beganMs, sender);
    this.#hooks.schedule();
  }

  readBarrier(
    deadlineMs: number,
    done: (outcome: ReadOutcome) => void,
    refusal?: ReadRefusal,
    sender?: Sender,
  ): void {
    const refused = this.#refuses;
    if (refused !== null) return this.#parts.clock.defer(() => done({ ok: false, error: refused }));
    this.#reads.add(deadlineMs, done, refusal, sender);
    this.#batches.readWaits();
  }

  /** See `Replica.readAtOnce`. These are the conditions under which `readIndex` would confirm the applied index without a message. */
  readAtOnce(sender: Sender): number | null {
    const { node, store, clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (!this.#reads.arrivesAlone(sender, nowMs) || this.#refusal !== null) return null;
    const { index, stampMs } = store.position;
    const isCurrent =
      node.confirmsAlone(this.#hasLeases ? nowMs : undefined) &&
      index >= Math.max(node.commitIndex, this.#firstReadableIndex) &&
      !this.clockKeeper.isHolding &&
      this.#hooks.isMigrated();
    if (!isCurrent) return null;
    // The time of the read is taken first, so that nothing is due at that time either.
    const logTimeMs = this.#hooks.logTime.nowMs();
    if (this.#deadlines.dueInMs === 0) return null;
    this.#reads.durations.add(0);
    return Math.max(logTimeMs, stampMs);
  }

  /**
   * Sends the batches that are due, at the start of a turn. `refusal` is why the disk is not accepting
   * writes, or empty.
   */
  send(refusal: string): void {
    this.#router.refusal = refusal;
    this.#router.notifyCommit();
    this.clockKeeper.poll();
    if (this.#heldReads.length > 0 && !this.#holdsReads)
      for (const [context, from] of this.#heldReads.splice(0)) this.readIndex(context, from);
    if (!this.#hooks.isMigrated()) return;
    const due = this.#batches.due();
    if (due.proposals) {
      this.#deadlines.take();
      this.#router.send(this.#hooks.mayPropose(), due.nowMs);
    }
    this.#router.sendSlices(this.#hooks.mayPropose());
    if (due.reads) this.#askReads(due.nowMs);
  }

  /** Completes the proposal if this server made it. */
  onApplied(
    { origin, boot, id, command }: Proposal,
    result: Result,
    index: number,
    beginsEntry: boolean,
  ): void {
    if (origin === this.#parts.node.id) this.#router.applied(boot, id, result, index);
    // All proposals of an entry come from one server, so trace only the first.
    else if (beginsEntry) this.#hooks.traces.led(origin, command, index);
  }

  onSlice(slice: Slice): void {
    const { origin, boot, id } = slice;
    if (origin === this.#parts.node.id)
      this.#router.sliceExecuted(boot, slice, this.#hooks.sliced.arrivedBytes(origin, boot, id));
  }

  /** Called when a snapshot has replaced the state. */
  replacedState(): void {
    this.#router.replacedState();
  }

  confirm(state: ReadState, nowMs: number): void {
    this.#reads.confirm(state, nowMs);
  }

  /** Called when a read index request could not be sent. It is repeated in the next tick. */
  notAsked(context: number): void {
    this.#reads.notAsked(context);
  }

  /** Answers the reads whose index is now applied. Called after the entries of a turn are applied. */
  applied(): void {
    if (this.#reads.count === 0) return;
    const { index, stampMs } = this.#parts.store.position;
    if (this.#reads.applied(index, stampMs)) this.#parts.clock.nextTurn(this.#hooks.schedule);
  }

  /** Schedules the next batch, at the end of a turn. */
  next(): void {
    this.#batches.next();
  }

  /** Proposals can exceed their deadlines by `allowanceMs`. */
  tick(nowMs: number, allowanceMs: number): void {
    const { electionTimeoutMs } = this.#parts.options;
    this.#deadlines.tick(nowMs);
    this.#deadlines.take();
    this.clockKeeper.tick(nowMs);
    const timeoutClockMs = this.#hooks.stalls.timeoutClockMs(nowMs);
    this.#router.tick(timeoutClockMs, electionTimeoutMs, allowanceMs);
    this.#reads.expire(timeoutClockMs);
    const { refusal } = this.#router;
    const behind = refusal === '' ? null : behindError(refusal);
    const unwritable = this.#hooks.unwritableVoters();
    this.#stalled = unwritable && stalledError(unwritable);
    const readError = this.#stalled ?? behind;
    if (readError !== null) this.#reads.failUnapplied(nowMs - BEHIND_MS_MAX, readError);
    this.#blocked.tick(nowMs, behind, this.#router.measures.count > 0);
    const writeError = this.#blocked.error ?? this.#stalled;
    if (writeError !== null) this.#router.failAll(writeError);
    for (const context of this.#reads.askedBefore(nowMs - electionTimeoutMs, nowMs))
      this.#askReads(nowMs, context);
  }

  /** On the leader, extends the leases after long work. */
  reportStall(): void {
    this.#deadlines.afterLongWork();
    this.#hooks.schedule();
  }

  /** Requeues all requests in flight, after a change of the leader or the term. */
  onLeaderChange(): void {
    this.#deadlines.reset();
    this.#deadlines.resume();
    this.clockKeeper.onLeaderChange();
    this.#heldReads.length = 0;
    this.#router.onLeaderChange();
    this.#reads.takeBackAll();
  }

  onForward(from: MemberId, forward: Forward): void {
    this.#deadlines.take();
    this.#router.onForward(from, forward, this.#hooks.mayPropose());
  }

  onRefused(from: MemberId, refused: ForwardRefused): void {
    this.#router.onRefused(from, refused);
  }

  /** See `ProposalRouter.overdueForward`. */
  get overdueForward(): number | null {
    return this.#router.overdueForward;
  }

  /** See `ProposalRouter.hasWaitingFollowers`. */
  get hasWaitingFollowers(): boolean {
    return this.#router.hasWaitingFollowers;
  }

  /** See `ProposalRouter.awaits`. */
  awaits(from: MemberId, index: number): void {
    this.#router.awaits(from, index);
  }

  /** Asks the core for the index that the reads of `from` must include. Returns false if there is no leader to ask. */
  readIndex(context: number, from: MemberId): boolean {
    const { node, clock } = this.#parts;
    if (this.#holdsReads) {
      if (this.#heldReads.length < HELD_READS_MAX) this.#heldReads.push([context, from]);
      return true;
    }
    const minIndex = Math.max(this.#deadlines.take(), this.#firstReadableIndex);
    if (from !== node.id) this.#router.awaits(from, Math.max(minIndex, node.commitIndex));
    const leaseNowMs = this.#hasLeases ? clock.monotonicMs() : undefined;
    return node.readIndex(context, { from, minIndex, stampMs: this.#hooks.logTime.nowMs(), leaseNowMs });
  }

  /** Fails all pending requests and rejects new ones, until it is called with null. */
  refuse(error: KvraftError | null): void {
    this.#refusal = error;
    if (error === null) return;
    this.#router.failAll(error);
    this.#reads.failAll(error);
  }

  get isRefusing(): boolean {
    return this.#refusal !== null;
  }

  /** Fails all pending requests and rejects new ones permanently. */
  stop(): void {
    this.#stopped = true;
    this.#batches.stop();
    this.refuse(stoppedError());
  }

  /** A state before this index lacks the last downtime, or the cluster's first version. */
  get #firstReadableIndex(): number {
    return Math.max(this.clockKeeper.downtimeIndex, this.#hooks.foundingIndex());
  }

  /** A leader that is migrating cannot keep up with writes, so a follower that has finished first must not look ready. */
  get #holdsReads(): boolean {
    return this.clockKeeper.isHolding || !this.#hooks.isMigrated();
  }

  get #hasLeases(): boolean {
    return this.#parts.options.leaseReads === true;
  }

  get #refuses(): KvraftError | null {
    return this.#stopped ? stoppedError() : this.#refusal;
  }

  /** Requests a read index for the queued reads, or repeats the unanswered request with the context `asked`. */
  #askReads(nowMs: number, asked?: number): void {
    const { node } = this.#parts;
    if (node.leaderId === NO_MEMBER) return;
    const context = asked ?? this.#reads.ask(nowMs);
    if (!this.readIndex(context, node.id)) this.#reads.takeBack(context);
  }
}

export const stoppedError = (): KvraftError =>
  new KvraftError('STOPPED', 'the server is stopping', { retryable: true });

const stalledError = (servers: readonly number[]): KvraftError =>
  new KvraftError(
    'NO_SPACE',
    `the cluster cannot commit, because too many disks are not accepting writes (server ${servers.join(', server ')}): add disk space`,
    { retryable: true },
  );

/** An oversized command must not be committed: every server would stop when it applies the first slice. */
const tooLarge = ({ length }: Uint8Array): KvraftError | null =>
  length <= limits.entryBytesMax
    ? null
    : new KvraftError(
        'TOO_LARGE',
        `a command of ${length} bytes exceeds the limit of ${limits.entryBytesMax}`,
      );
