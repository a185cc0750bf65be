import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { Pace } from '../../../base/pace.ts';
import type { Forward, ForwardRefused, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { NO_MEMBER, type MemberId } from '../../raft/types.ts';
import { decodeEntry, encodeProposals, encodeSlice, proposalBytes, type Proposal } from '../log/envelope.ts';
import { Proposals, type Outgoing } from './proposals.ts';
import { SliceSender, type OwnSlice } from './slice-sender.ts';
import type { SlicedCommands } from '../log/sliced-commands.ts';
import type { Traces } from '../traces/traces.ts';

/** The delay before a proposal that was refused or could not be sent is retried. */
const RETRY_AFTER_MS = 50;
/** The number of election timeouts without a response after which a forward is presumed lost. */
const FORWARD_LOST_AFTER = 4;
/** More bytes than this in one tick show that an entry is arriving. */
const KEEPALIVE_BYTES_MAX = 128;

/** The number of forwards remembered per sender, which is more than a sender has in flight. */
const REMEMBERED = 1_024;

/** The part of a replication core that orders proposals. */
export type ProposalNode = Pick<
  CoreNode,
  'id' | 'role' | 'leaderId' | 'sendCommit' | 'propose' | 'lastIndex' | 'appliedIndex' | 'uncommittedBytes'
>;

export interface ProposalRouterOptions {
  readonly node: ProposalNode;
  readonly transport: Transport;
  readonly clock: Clock;
  /** A random id of this process start, so that entries proposed before a restart match no pending proposal. */
  readonly boot: number;
  /** The size limit of an entry that batches proposals. A larger proposal gets its own entry. */
  readonly entryBytes: number;
  readonly logTimeMs: () => number;
  /** The store's dirty bytes as a share of their limit. Above 1, no more entries are applied. */
  readonly backlog: () => number;
  /** Why the disk cannot take this many bytes of entries although it accepts fewer, or empty. */
  readonly sizeRefusal: (bytes: number) => string;
  /** While the leader's uncommitted entries take more than this, further proposals wait, so that a burst cannot fill a disk. */
  readonly uncommittedBytesMax: () => number;
  /** Schedules a turn of the replica loop. */
  readonly schedule: () => void;
  readonly traces?: Traces;
  /** Commands larger than this are sent in slices. */
  readonly wholeBytesMax: number;
  readonly sliceBytes: number;
  readonly sliced: Pick<SlicedCommands, 'arrivedBytes'>;
}

/**
 * Backpressure for writes that arrive faster than the store flushes them. Above this backlog, the delay
 * between batches grows up to `DELAY_MS_MAX`. All writes then slow down a little, instead of stopping for
 * seconds at the limit.
 */
const BACKPRESSURE_FROM = 0.5;
const DELAY_MS_MAX = 100;

const backpressureMs = (backlog: number): number =>
  DELAY_MS_MAX * Math.min(1, Math.max(0, backlog - BACKPRESSURE_FROM) / (1 - BACKPRESSURE_FROM)) ** 2;

/** A message forwarded to the leader, which may still refuse it. */
interface Forwarded {
  readonly ids: readonly number[];
  readonly sentMs: number;
  /** The offset of the slice in the message, or null if it holds whole commands. */
  readonly offset: number | null;
}

/**
 * Routes this server's proposals to the leader, local or remote, and accepts forwarded proposals while it is
 * the leader. The reply always comes from this server's own state machine, once the entry is applied here.
 */
export class ProposalRouter<Result> {
  readonly #options: ProposalRouterOptions;
  readonly #proposals: Proposals<Result>;
  /** The forwards in flight, in send order. */
  readonly #forwards = new Map<number, Forwarded>();
  #nextForward = 1;
  #retryAtMs = 0;
  #sentMs = -Infinity;
  readonly #pace = new Pace();
  /** The index that each follower is waiting for. These followers are sent the commit index immediately. */
  readonly #eager = new Map<MemberId, number>();
  readonly #taken = new TakenForwards();
  readonly #slices: SliceSender;
  #slicedMs = -Infinity;
  /** The last tick at which no forward was in flight. */
  #idleMs = 0;
  /** The number of the last forward, if no proposal has been applied for so long that they are presumed lost. */
  overdueForward: number | null = null;
  /** The progress as of the last tick, since when forwards have waited for the next entry, and the result of `#slowEntryMs`. */
  readonly #nextEntry = { appliedIndex: 0, sinceMs: 0, receivedBytes: 0, slowMs: -Infinity };
  /**
   * Why the disk is not accepting writes, or empty if it is. While this is set, proposals are rejected before
   * they are appended.
   */
  refusal = '';

  constructor(options: ProposalRouterOptions) {
    this.#options = options;
    this.#proposals = new Proposals(options.clock, options.schedule, options.traces);
    this.#slices = new SliceSender(options.sliceBytes, this.#proposals.isPending);
  }

  /** The statistics of this server's own proposals. */
  get measures(): Pick<Proposals<Result>, 'count' | 'bytes' | 'failed' | 'durations'> {
    return this.#proposals;
  }

  /** Milliseconds until the queued proposals should be sent: 0 for now, or Infinity if the queue is empty. */
  sendInMs(nowMs: number): number {
    if (!this.#proposals.hasUnsent) return Infinity;
    return Math.max(
      this.#retryAtMs - nowMs,
      this.#pace.waitMs(this.#proposals.hasSent, nowMs),
      this.#sentMs + backpressureMs(this.#options.backlog()) - nowMs,
    );
  }

  add(...proposal: Parameters<Proposals<Result>['add']>): void {
    this.#proposals.add(...proposal);
  }

  /** Completes a proposal of this server that was applied with the entry at `index`. */
  applied(boot: number, id: number, result: Result, index: number): void {
    if (boot === this.#options.boot) this.#proposals.complete(id, result, index);
  }

  /** Called when a snapshot has replaced the state. */
  replacedState(): void {
    this.#proposals.replacedState();
  }

  /**
   * Appends or forwards the queued proposals. They stay queued if there is no leader, or this leader may not
   * propose now.
   */
  send(mayPropose: boolean, nowMs: number): void {
    if (!this.#canSend(mayPropose)) return;
    this.#sentMs = nowMs;
    const outgoing = this.#proposals.takeUnsent(nowMs);
    this.#pace.began(nowMs, outgoing.length);
    for (const chunk of this.#chunks(this.#withoutSliced(outgoing))) {
      const ids = chunk.map(({ id }) => id);
      if (this.#canSend(mayPropose)) this.#handOver(encodeProposals(chunk), ids, null);
      else for (const id of ids) this.#proposals.returnUnsent(id);
    }
  }

  /** Whether there is a leader that will accept or explicitly reject proposals now. */
  #canSend(mayPropose: boolean): boolean {
    const { node } = this.#options;
    if (node.role !== 'leader') return node.leaderId !== NO_MEMBER;
    return (mayPropose && this.#hasLogSpace) || this.refusal !== '';
  }

  get #hasLogSpace(): boolean {
    return this.#options.node.uncommittedBytes <= this.#options.uncommittedBytesMax();
  }

  /** Hands large commands to the slice sender, and returns the rest. */
  #withoutSliced(outgoing: readonly Outgoing[]): readonly Outgoing[] {
    const { node, boot, wholeBytesMax, sliced } = this.#options;
    const isSmall = ({ command }: Outgoing): boolean => command.length <= wholeBytesMax;
    if (outgoing.every(isSmall)) return outgoing;
    for (const each of outgoing)
      if (!isSmall(each)) this.#slices.add(each, sliced.arrivedBytes(node.id, boot, each.id));
    return outgoing.filter(isSmall);
  }

  /** Sends as many slices as may be in flight. The delay between sends grows with the store's backlog. */
  sendSlices(mayPropose: boolean): void {
    if (this.#slices.waiting.length === 0 || !this.#canSend(mayPropose)) return;
    const { node, clock, boot, backlog } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < Math.max(this.#retryAtMs, this.#slicedMs + backpressureMs(backlog()))) return;
    for (let slice = this.#slices.next(); slice !== null; slice = this.#slices.next()) {
      this.#slicedMs = nowMs;
      const data = encodeSlice({ origin: node.id, boot, ...slice });
      if (!this.#handOver(data, [slice.id], slice.offset) || !this.#canSend(mayPropose)) return;
    }
  }

  /** Called when one of this server's slices was applied. `arrivedBytes` is the progress of its command. */
  sliceExecuted(boot: number, slice: OwnSlice, arrivedBytes: number): void {
    if (boot !== this.#options.boot) return;
    this.#proposals.advanced(slice.id);
    this.#slices.executed(slice, arrivedBytes);
    this.#options.schedule();
  }

  /** Appends a command without a waiting caller. Returns its index, or null if it was rejected. */
  appendOwn(command: Uint8Array, stampMs: number): number | null {
    const { node, boot } = this.#options;
    const index = node.propose(encodeProposals([{ origin: node.id, boot, id: 0, command }]), stampMs);
    return typeof index === 'number' ? index : null;
  }

  onForward(from: MemberId, forward: Forward, mayPropose: boolean): void {
    const { node, transport, logTimeMs } = this.#options;
    const refuse = (reason: ForwardRefused['reason'], detail = ''): void => {
      transport.send(from, { type: 'ForwardRefused', proposal: forward.proposal, reason, detail });
    };
    const boot = bootOf(forward.data);
    if (boot !== null && this.#taken.has(from, boot, forward.proposal)) return;
    if (node.role !== 'leader') return refuse('not-leader');
    const refusal = this.#refusalOf(forward.data);
    if (refusal !== '') return refuse('no-space', refusal);
    if (!mayPropose || !this.#hasLogSpace || boot === null) return refuse('overloaded');
    const index = node.propose(forward.data, logTimeMs());
    if (typeof index !== 'number') return refuse(index === 'overloaded' ? 'overloaded' : 'not-leader');
    this.#taken.add(from, boot, forward.proposal);
    this.#eager.set(from, index);
  }

  onRefused(from: MemberId, refused: ForwardRefused): void {
    const forward = this.#forwards.get(refused.proposal);
    if (forward === undefined || from !== this.#options.node.leaderId) return;
    this.#forwards.delete(refused.proposal);
    if (refused.reason === 'no-space') this.#refuse(forward.ids, refused.detail);
    else this.#retry(forward.ids, forward.offset);
  }

  /** True if `notifyCommit` has a follower to notify, now or later. */
  get hasWaitingFollowers(): boolean {
    return this.#eager.size > 0;
  }

  /** Records that a follower is waiting for the entries up to `index` to commit. */
  awaits(from: MemberId, index: number): void {
    this.#eager.set(from, Math.max(index, this.#eager.get(from) ?? 0));
  }

  /**
   * Sends the commit index to waiting followers. An entry often commits before the waiting follower is known
   * to have it, in which case the follower stays on the list.
   */
  notifyCommit(): void {
    for (const [member, index] of this.#eager) {
      if (this.#options.node.sendCommit(member) >= index) this.#eager.delete(member);
    }
  }

  onLeaderChange(): void {
    this.#forwards.clear();
    this.#eager.clear();
    this.#retryAtMs = 0;
    this.#slices.clear();
    this.#proposals.returnAll();
  }

  tick(nowMs: number, electionTimeoutMs: number, allowanceMs = 0): void {
    this.#proposals.expire(nowMs - allowanceMs);
    const lostBeforeMs = nowMs - FORWARD_LOST_AFTER * electionTimeoutMs;
    const leads = this.#options.node.role === 'leader';
    if (leads || !this.#proposals.hasSent) this.#idleMs = nowMs;
    const isOverdue = Math.max(this.#idleMs, this.#proposals.executedMs) < lostBeforeMs;
    this.overdueForward = isOverdue ? this.#nextForward - 1 : null;
    if (leads) return;
    this.#proposals.returnSentBefore(
      lostBeforeMs,
      this.#slowEntryMs(nowMs, electionTimeoutMs) >= lostBeforeMs,
    );
    for (const [proposal, { sentMs }] of this.#forwards) {
      if (sentMs >= lostBeforeMs) break;
      this.#forwards.delete(proposal);
    }
  }

  /**
   * Returns when an entry was last seen to take longer than `usualMs` to arrive or to be applied. Forwards wait behind such an
   * entry, and copies of them would only add to the load of a slow link or disk.
   */
  #slowEntryMs(nowMs: number, usualMs: number): number {
    const { node, transport } = this.#options;
    const next = this.#nextEntry;
    if (node.appliedIndex !== next.appliedIndex || !this.#proposals.hasSent) next.sinceMs = nowMs;
    next.appliedIndex = node.appliedIndex;
    const receivedBytes = transport.receivedBytes?.(node.leaderId) ?? 0;
    const isInFlight =
      node.lastIndex > node.appliedIndex || receivedBytes > next.receivedBytes + KEEPALIVE_BYTES_MAX;
    if (isInFlight && nowMs - next.sinceMs > usualMs) next.slowMs = nowMs;
    next.receivedBytes = receivedBytes;
    return next.slowMs;
  }

  failAll(error: KvraftError): void {
    this.#proposals.failAll(error);
  }

  /**
   * Appends an entry locally or forwards it to the leader, and returns whether that succeeded. For `offset`,
   * see `Forwarded`.
   */
  #handOver(data: Uint8Array, ids: readonly number[], offset: number | null): boolean {
    const leads = this.#options.node.role === 'leader';
    return leads ? this.#append(data, ids, offset) : this.#forward(data, ids, offset);
  }

  #append(data: Uint8Array, ids: readonly number[], offset: number | null): boolean {
    const refusal = this.#refusalOf(data);
    if (refusal !== '') {
      this.#refuse(ids, refusal);
      return false;
    }
    const index = this.#options.node.propose(data, this.#options.logTimeMs());
    if (typeof index !== 'number') this.#retry(ids, offset);
    return typeof index === 'number';
  }

  #refusalOf(data: Uint8Array): string {
    const { node, sizeRefusal } = this.#options;
    // Earlier entries may still be waiting for their space in the log.
    return this.refusal || sizeRefusal(node.uncommittedBytes + data.length);
  }

  #forward(data: Uint8Array, ids: readonly number[], offset: number | null): boolean {
    const { node, transport, clock } = this.#options;
    const proposal = this.#nextForward++;
    // There may be no connection yet to a newly elected leader.
    const isSent = transport.send(node.leaderId, { type: 'Forward', proposal, data });
    if (isSent) this.#forwards.set(proposal, { ids, sentMs: clock.monotonicMs(), offset });
    else this.#retry(ids, offset);
    return isSent;
  }

  #retry(ids: readonly number[], offset: number | null): void {
    this.#retryAtMs = this.#options.clock.monotonicMs() + RETRY_AFTER_MS;
    for (const id of ids) {
      if (offset === null) this.#proposals.returnUnsent(id);
      else this.#slices.takeBack(id, offset);
    }
  }

  #refuse(ids: readonly number[], why: string): void {
    const message = `the leader's disk is not accepting writes: ${why}`;
    for (const id of ids)
      this.#proposals.refuse(id, new KvraftError('NO_SPACE', message, { retryable: true }));
  }

  *#chunks(outgoing: readonly Outgoing[]): Generator<readonly Proposal[]> {
    const { node, boot, entryBytes } = this.#options;
    let chunk: Proposal[] = [];
    let bytes = 0;
    for (const { id, command } of outgoing) {
      if (chunk.length > 0 && bytes + proposalBytes(command) > entryBytes) {
        yield chunk;
        chunk = [];
        bytes = 0;
      }
      chunk.push({ origin: node.id, boot, id, command });
      bytes += proposalBytes(command);
    }
    if (chunk.length > 0) yield chunk;
  }
}

/**
 * The `boot` of the proposals in a forward, or null if it contains none. A forward is appended unchanged, so
 * any other content would fail on every server when it is applied.
 */
function bootOf(data: Uint8Array): number | null {
  try {
    const content = decodeEntry(data);
    if (content.kind === 'slice') return content.slice.boot;
    return content.kind === 'proposals' ? (content.proposals[0]?.boot ?? null) : null;
  } catch {
    return null;
  }
}

interface Sender {
  readonly boot: number;
  /** The numbers of the appended forwards, oldest first. */
  readonly numbers: Set<number>;
}

/**
 * The forwards from other servers that this server has appended, whether or not they committed. A message can
 * arrive twice, and refusing the duplicate would wrongly tell the sender that the original was never
 * appended.
 */
class TakenForwards {
  readonly #senders = new Map<MemberId, Sender>();

  has(from: MemberId, boot: number, number: number): boolean {
    const sender = this.#senders.get(from);
    return sender?.boot === boot && sender.numbers.has(number);
  }

  add(from: MemberId, boot: number, number: number): void {
    let sender = this.#senders.get(from);
    if (sender?.boot !== boot) {
      sender = { boot, numbers: new Set() };
      this.#senders.set(from, sender);
    }
    sender.numbers.add(number);
    if (sender.numbers.size <= REMEMBERED) return;
    for (const oldest of sender.numbers) {
      sender.numbers.delete(oldest);
      break;
    }
  }
}
