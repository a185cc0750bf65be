import type { Clock } from '../../../base/clock.ts';
import type { PeerMessage, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import { ApplyHeartbeats } from './apply-heartbeats.ts';
import type { MemberView } from '../members/voters.ts';
import type { ReplicaOptions } from '../options.ts';
import type { Stalls } from './stalls.ts';

/** A store that stays full for longer than this has failed, and no longer counts as stalled. */
const FULL_MS_MAX = 60_000;

/** The part of an engine that keeps its peers informed during long work. */
export interface HeartbeatSource extends MemberView {
  readonly node: Pick<CoreNode, 'id' | 'role'>;
  /** The interval at which peers expect a heartbeat. */
  readonly heartbeatIntervalMs: number;
  /**
   * Sends heartbeats so that peers do not presume this server dead. Called while an entry is being applied,
   * so it must not change any state.
   */
  sendHeartbeats(send: (to: MemberId, message: PeerMessage) => void): void;
}

interface LongWorkParts {
  readonly clock: Clock;
  readonly transport: Transport;
  readonly wal: Pick<Wal, 'stalledMs'>;
  readonly options: ReplicaOptions;
}

interface LongWorkHooks {
  readonly engine: HeartbeatSource;
  readonly stalls: Stalls;
  readonly logTimeMs: () => number;
  /** Called with each heartbeat, and while the store catches up. */
  readonly onProgress: () => void;
  /** Called after long work, before anything else is appended to the log. */
  readonly onEnd: () => void;
  /** Schedules a turn of the replica loop. */
  readonly schedule: () => void;
}

/**
 * Keeps a server in its cluster while an entry or a read blocks its event loop: it sends heartbeats, notifies the peers of
 * the stall, and does not blame the disk for that time.
 */
export class LongWork {
  /** True from a long entry until the event loop has completed an iteration. No further entry may be applied in that time. */
  mustYield = false;
  /** The timestamp of the entry that is being applied, or Infinity if there is none. */
  stampMs = Infinity;
  readonly heartbeats: ApplyHeartbeats;
  readonly #parts: LongWorkParts;
  readonly #hooks: LongWorkHooks;
  /** When long work was last seen, and how much of it has overlapped the log write that was in flight then. */
  #workedMs = -Infinity;
  #overlapMs = 0;
  /** Since when the store has been full, or Infinity if it is not. */
  #fullSinceMs = Infinity;

  constructor(parts: LongWorkParts, hooks: LongWorkHooks) {
    this.#parts = parts;
    this.#hooks = hooks;
    this.heartbeats = new ApplyHeartbeats({
      clock: parts.clock,
      intervalMs: hooks.engine.heartbeatIntervalMs,
      send: (elapsedMs) => this.#send(elapsedMs),
      ended: (elapsedMs) => this.#ended(elapsedMs),
    });
  }

  /** How long the current log write has been in flight, without the time in which this server could not see it complete. */
  get diskStalledMs(): number {
    const { stalledMs } = this.#parts.wal;
    return this.#isSameWrite ? Math.max(0, stalledMs - this.#overlapMs) : stalledMs;
  }

  /**
   * Call this at each tick. A full store applies no entries until it has flushed. That is a stall after a long entry, and
   * on the leader, which accepts no lease renewals meanwhile.
   */
  tick(nowMs: number, isStoreFull: boolean): void {
    const { stalls, engine, onProgress } = this.#hooks;
    this.#fullSinceMs = isStoreFull ? Math.min(this.#fullSinceMs, nowMs) : Infinity;
    const fullMs = nowMs - this.#fullSinceMs;
    const blocksWrites = engine.node.role === 'leader' && stalls.isStall(fullMs) && fullMs < FULL_MS_MAX;
    if (blocksWrites || (isStoreFull && stalls.isFlushing(nowMs))) {
      const { transport, options } = this.#parts;
      stalls.observe(options.electionTimeoutMs, true);
      this.#notify(options.electionTimeoutMs, (to, notice) => void transport.send(to, notice));
      onProgress();
    }
    stalls.tick(nowMs);
  }

  get #isSameWrite(): boolean {
    const { clock, wal } = this.#parts;
    return clock.monotonicMs() - wal.stalledMs <= this.#workedMs;
  }

  #send(elapsedMs: number): void {
    const { clock, transport, options } = this.#parts;
    const { engine, stalls, onProgress } = this.#hooks;
    this.#noteWork(elapsedMs);
    const messages = new Map<MemberId, PeerMessage[]>();
    const add = (to: MemberId, message: PeerMessage): void =>
      void messages.set(to, [...(messages.get(to) ?? []), message]);
    if (stalls.isStall(this.#waitedMs(elapsedMs))) this.#notify(elapsedMs, add);
    engine.sendHeartbeats(add);
    const repetition = { intervalMs: engine.heartbeatIntervalMs, forMs: options.diskStallMsMax };
    for (const [to, list] of messages) {
      if (transport.sendWhileBlocked === undefined) for (const message of list) transport.send(to, message);
      else transport.sendWhileBlocked(to, list, repetition);
    }
    onProgress();
    if (this.mustYield || this.stampMs === Infinity) return;
    this.mustYield = true;
    // The first callback can run in this iteration, before any timer or input.
    clock.nextTurn(() => clock.nextTurn(this.#resume));
  }

  #notify(elapsedMs: number, send: (to: MemberId, notice: PeerMessage) => void): void {
    const { engine } = this.#hooks;
    for (const member of engine.members)
      if (member !== engine.node.id) send(member, { type: 'Stalled', elapsedMs: Math.ceil(elapsedMs) });
  }

  #ended(elapsedMs: number): void {
    this.#noteWork(elapsedMs);
    this.#hooks.stalls.blocked(elapsedMs, this.#waitedMs(elapsedMs));
    this.#hooks.onEnd();
  }

  #noteWork(elapsedMs: number): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (!this.#isSameWrite) this.#overlapMs = 0;
    this.#overlapMs += Math.min(elapsedMs, nowMs - this.#workedMs);
    this.#workedMs = nowMs;
  }

  /** How long clients have waited for the current work, including the entries that were applied before it. */
  #waitedMs(elapsedMs: number): number {
    return Math.max(elapsedMs, this.#hooks.logTimeMs() - this.stampMs);
  }

  readonly #resume = (): void => {
    this.mustYield = false;
    this.#hooks.schedule();
  };
}
