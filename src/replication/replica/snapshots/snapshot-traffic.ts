import type { Clock } from '../../../base/clock.ts';
import { messageOf } from '../../../common/errors.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { Logger } from '../../../base/logger.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { NO_MEMBER, serverOf, type MemberId } from '../../raft/types.ts';
import type { SnapshotAck, SnapshotChunk, Transport } from '../../net/transport.ts';
import type { Store, StoreInstall } from '../../../storage/store/store.ts';
import type { ClusterRelease } from '../members/cluster-release.ts';
import { encodeConf } from '../members/membership.ts';
import { contradicts, type Timeline } from '../members/timeline.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';

/** The bounds of the time that a follower gets to install a snapshot. It grows with that of the transfer, because both wait for its disk. */
const SETTLE_MS_MIN = 10_000;
const SETTLE_MS_MAX = 120_000;
/**
 * The initial delay before another snapshot is sent to a follower that failed to take one, perhaps for lack
 * of disk space.
 */
const RETRY_AFTER_MS = 1_000;
/**
 * The retry delay doubles up to this limit, which is low because an operator may have fixed the cause. After
 * a large failed transfer the limit is higher, one millisecond per `BYTES_PER_PAUSE_MS` sent, so that retries
 * use only a small share of the disks and network.
 */
const PAUSE_MS_MAX = 15_000;
const BYTES_PER_PAUSE_MS = 20_000;
const LONG_PAUSE_MS_MAX = 5 * 60_000;
/**
 * The reason given when a transfer is replaced because the log no longer reaches back to its snapshot. It
 * causes no retry delay.
 */
const REPLACED = 'replacing the snapshot in transfer with a newer one';

/** A copy of the state has all of its files, but can fill the pages of the database twice as well. */
const leastBytesOf = ({ bytesOnDisk, freePageBytes, entryBytesOnDisk }: Store): number =>
  Math.max(0, Math.floor(bytesOnDisk - freePageBytes - entryBytesOnDisk / 2));

/** The part of a replication core that snapshot transfers use. */
export type SnapshotNode = Pick<
  CoreNode,
  | 'id'
  | 'term'
  | 'leaderId'
  | 'commitIndex'
  | 'pendingSnapshotIndex'
  | 'confStateAt'
  | 'snapshotStarted'
  | 'snapshotFailed'
  | 'progress'
  | 'step'
>;

export interface SnapshotTrafficOptions {
  readonly node: SnapshotNode;
  readonly store: Store;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly release: Pick<ClusterRelease, 'current' | 'needs' | 'need'>;
  /** Returns the timeline of what this server has committed. */
  readonly timeline: () => Timeline;
  /** Called instead of receiving a snapshot that would replace a committed entry. */
  readonly onDiverged: (leaderServer: number) => void;
  /** A random first transfer id, so that chunks from before a restart match no transfer. */
  readonly firstTransfer: number;
  /** Called after the core was given input, to schedule a turn. */
  readonly onChange: () => void;
}

/** The index of a snapshot, and how many of its bytes have been sent. */
type SentSnapshot = Pick<SnapshotSender, 'index' | 'bytes'>;

interface ReceivedSnapshot extends SentSnapshot {
  /** The last index that the follower has, and when that last rose. */
  index: number;
  progressMs: number;
  /** How long the follower may make no progress. */
  readonly settleMs: number;
}

/** Manages incoming and outgoing snapshot transfers, and reports their results to the core. */
export class SnapshotTraffic {
  readonly #options: SnapshotTrafficOptions;
  readonly #senders = new Map<MemberId, SnapshotSender>();
  /** The snapshots that followers have received, until those have also caught up with the log. */
  readonly #received = new Map<MemberId, ReceivedSnapshot>();
  /**
   * For each follower whose last transfer failed, when to report that to the core, which may then request
   * another snapshot.
   */
  readonly #failed = new Map<MemberId, number>();
  /** The last retry delay of each follower that has not received a snapshot since. */
  readonly #pausesMs = new Map<MemberId, number>();
  readonly #receiver: SnapshotReceiver;
  readonly #failures: FailureLog;
  /** The term of the latest incoming chunk. */
  #receivedTerm = 0;
  #nextTransfer: number;

  constructor(options: SnapshotTrafficOptions) {
    this.#options = options;
    this.#nextTransfer = options.firstTransfer;
    const { node, store, transport, logger, release, onChange } = options;
    this.#failures = FailureLog.of(logger, options.clock);
    this.#receiver = new SnapshotReceiver({
      store,
      logger: this.#failures,
      release,
      accepts: (from, theirs) => {
        const isDiverged = contradicts(options.timeline(), theirs);
        if (isDiverged) options.onDiverged(serverOf(from));
        return !isDiverged;
      },
      ack: (to, ack) => transport.send(to, ack),
      onStaged: (from, snapshot) => {
        const taken = this.#isLeader(from, this.#receivedTerm) && snapshot.index > node.commitIndex;
        if (taken) node.step({ type: 'InstallSnapshot', from, to: node.id, term: node.term, snapshot });
        if (!taken || node.pendingSnapshotIndex !== snapshot.index) this.#receiver.abort();
        onChange();
      },
    });
  }

  get receiver(): Pick<SnapshotReceiver, 'isActive' | 'lacksSpace' | 'onLackOfSpace'> {
    return this.#receiver;
  }

  /** Returns the snapshot from which a follower is catching up. The log after it must be kept. */
  sentTo(member: MemberId): SentSnapshot | undefined {
    return this.#senders.get(member) ?? this.#received.get(member);
  }

  /** Releases the snapshot and the log that are kept for a follower. It gets a new snapshot after the retry delay. */
  abandon(member: MemberId, reason: string): void {
    this.#senders.get(member)?.stop(reason);
    if (this.#received.delete(member)) this.#pause(member);
  }

  sendTo(member: MemberId): void {
    const { node, store, transport, clock, logger, release } = this.#options;
    if (this.#failed.has(member)) return;
    this.#senders.get(member)?.stop(REPLACED);
    this.#received.delete(member);
    const peer = serverOf(member);
    const timeline = this.#options.timeline();
    let snapshot;
    try {
      snapshot = store.openSnapshot();
    } catch (error) {
      this.#failures.failed('snapshot-send', `cannot open a snapshot for server ${peer}`, {
        peer,
        member,
        error: messageOf(error),
      });
      this.#failed.set(member, clock.monotonicMs() + RETRY_AFTER_MS);
      return;
    }
    const { index } = snapshot.position;
    logger.info({ member, index }, 'sending a snapshot');
    node.snapshotStarted(member, index);
    const startMs = clock.monotonicMs();
    let ended = false;
    const sender = new SnapshotSender({
      to: member,
      transfer: this.#nextTransfer++,
      term: node.term,
      snapshot,
      conf: encodeConf(node.confStateAt(index), release.needs, timeline),
      diskBytes: leastBytesOf(store),
      nowMs: startMs,
      send: (chunk) => transport.send(member, chunk),
      onEnd: (error, sentBytes) => {
        ended = true;
        this.#senders.delete(member);
        if (error === null) {
          this.#failures.succeeded('snapshot-send', { peer });
          const nowMs = clock.monotonicMs();
          const settleMs = Math.min(SETTLE_MS_MIN + 2 * (nowMs - startMs), SETTLE_MS_MAX);
          this.#received.set(member, { index, bytes: sentBytes, settleMs, progressMs: nowMs });
          return;
        }
        if (error === REPLACED) return logger.info({ member, index }, error);
        const pauseMs = this.#pause(member, sentBytes);
        this.#failures.failed('snapshot-send', `a snapshot transfer to server ${peer} failed`, {
          peer,
          member,
          index,
          error,
          pauseMs,
        });
      },
    });
    if (!ended) this.#senders.set(member, sender);
  }

  onChunk(from: MemberId, chunk: SnapshotChunk): void {
    const { node } = this.#options;
    if (!this.#isLeader(from, chunk.term)) return;
    // A new transfer would abort the staged snapshot, which the core has accepted and the next turn installs. The sender retries.
    if (node.pendingSnapshotIndex !== 0) return;
    this.#receivedTerm = chunk.term;
    this.#receiver.onChunk(from, chunk);
  }

  /**
   * Whether the sender of a snapshot leads the current term. Only a leader sends one, so this server need not know its leader:
   * the snapshot itself can delay the heartbeats on a slow link.
   */
  #isLeader(from: MemberId, term: number): boolean {
    const { node } = this.#options;
    return term === node.term && (from === node.leaderId || node.leaderId === NO_MEMBER);
  }

  onAck(from: MemberId, ack: SnapshotAck): void {
    this.#senders.get(from)?.onAck(ack, this.#options.clock.monotonicMs());
  }

  /** Hands over the staged snapshot, which the core has accepted. */
  take(index: number): StoreInstall {
    return this.#receiver.take(index);
  }

  tick(nowMs: number): void {
    for (const sender of this.#senders.values()) sender.tick(nowMs);
    for (const [member, untilMs] of this.#failed) {
      if (nowMs < untilMs) continue;
      this.#failed.delete(member);
      this.#options.node.snapshotFailed(member);
      this.#options.onChange();
    }
    for (const [member, received] of this.#received) this.#followCatchUp(member, received, nowMs);
  }

  #followCatchUp(member: MemberId, received: ReceivedSnapshot, nowMs: number): void {
    const { node } = this.#options;
    const { state, matchIndex = Infinity } = node.progress().find((peer) => peer.member === member) ?? {};
    if (matchIndex > received.index) {
      received.index = matchIndex;
      received.progressMs = nowMs;
    }
    if (matchIndex < node.commitIndex && nowMs - received.progressMs <= received.settleMs) return;
    this.#received.delete(member);
    // The follower must have lost the staged snapshot. An idle leader has no other way to notice that.
    if (state === 'snapshot') this.#pause(member);
    else this.#pausesMs.delete(member);
  }

  /** Resets the retry delay, because a member that reconnects may have been restarted with the cause fixed. */
  onConnected(member: MemberId): void {
    this.#pausesMs.delete(member);
    if (this.#failed.has(member)) this.#pause(member);
  }

  onLeaderChange(): void {
    for (const sender of this.#senders.values()) sender.stop('the leader changed');
    this.#received.clear();
    this.#failed.clear();
    this.#pausesMs.clear();
    this.#failures.forget('snapshot-send');
    this.#failures.forget('snapshot-receive');
    const { term, pendingSnapshotIndex } = this.#options.node;
    if (term !== this.#receivedTerm && pendingSnapshotIndex === 0) this.#receiver.abort();
  }

  /** Ends all transfers, because this server no longer uses its state. */
  withdraw(): void {
    this.#receivedTerm = 0;
    this.onLeaderChange();
  }

  stop(): void {
    for (const sender of this.#senders.values()) sender.stop('the server is stopping');
    this.#receiver.abort();
  }

  /** Delays the next snapshot for a member after a failed transfer of `bytes`. Returns the delay. */
  #pause(member: MemberId, bytes = 0): number {
    const lastMs = this.#pausesMs.get(member);
    const mostMs = Math.min(Math.max(PAUSE_MS_MAX, bytes / BYTES_PER_PAUSE_MS), LONG_PAUSE_MS_MAX);
    const pauseMs = lastMs === undefined ? RETRY_AFTER_MS : Math.min(2 * lastMs, mostMs);
    this.#pausesMs.set(member, pauseMs);
    this.#failed.set(member, this.#options.clock.monotonicMs() + pauseMs);
    return pauseMs;
  }
}
