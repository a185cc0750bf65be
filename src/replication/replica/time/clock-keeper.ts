import type { Clock } from '../../../base/clock.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { ClockRequest, ClockResponse, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { LogTime } from './log-time.ts';
import type { Voters } from '../members/voters.ts';

/** The cluster's clock is corrected once it is off by more than this. */
const TOLERANCE_MS = 20;
/** While requests wait, a quorum whose clocks are this close decides without the other voters. */
const AGREEMENT_MS = 1_000;
/** A round that moved nothing is repeated after this many election timeouts, in case the other clocks have been set. */
const REPEAT_AFTER_TIMEOUTS = 10;

export interface ClockKeeperParts {
  readonly node: Pick<CoreNode, 'id' | 'role' | 'term' | 'appliedIndex'>;
  readonly machine: Pick<StateMachine, 'epochMs' | 'epochMsMax' | 'clockCommand'>;
  readonly transport: Pick<Transport, 'send' | 'connected'>;
  readonly clock: Clock;
  readonly identity: { readonly hasRelease: boolean };
  readonly options: { readonly electionTimeoutMs: number };
}

export interface ClockKeeperHooks {
  readonly logTime: LogTime;
  readonly voters: () => Voters;
  /** Appends a command. Returns its index, or null if it was rejected. */
  readonly append: (command: Uint8Array) => number | null;
}

/** The range in which an epoch, the wall-clock time at log time 0, lies. A member's range is as wide as its round trip. */
interface Epochs {
  readonly epochMsMin: number;
  readonly epochMsMax: number;
}

const UNBOUNDED: Epochs = { epochMsMin: 0, epochMsMax: Infinity };

/** One survey of the voters' clocks. */
interface Round {
  /** In log time. */
  readonly beganMs: number;
  readonly answers: Map<MemberId, Epochs>;
}

/**
 * Keeps the cluster's wall clock. The leader moves it with a clock command, but only as far as a majority of the voters' clocks
 * confirm, so a minority of wrong clocks has no effect. See docs/adr/0041-one-clock.md.
 *
 * A leader whose log time may have stood still serves no request until it has appended such a command. The command counts the lost
 * time as downtime, which shortens TTLs, so it must precede every TTL that this leader sets.
 */
export class ClockKeeper {
  readonly #parts: ClockKeeperParts;
  readonly #hooks: ClockKeeperHooks;
  #round: Round | null = null;
  /** The last check, on the monotonic clock. */
  #checkedMs = -Infinity;
  /** True if a member has connected since the last round began. Its clock may change the majority. */
  #hasNewVoter = false;
  /** This server's skew in the last round that moved nothing, and when that round is due again, on the monotonic clock. */
  #unconfirmed = { skewMs: 0, repeatAtMs: -Infinity };
  /** The index of this leader's command that records the downtime, or 0. Reads must include it. */
  downtimeIndex = 0;

  constructor(parts: ClockKeeperParts, hooks: ClockKeeperHooks) {
    this.#parts = parts;
    this.#hooks = hooks;
  }

  /** True while this server leads, but must not serve requests yet. */
  get isHolding(): boolean {
    if (this.#hooks.logTime.isContinuous || this.downtimeIndex !== 0) return false;
    return this.#parts.node.role === 'leader' && this.#hasCommand;
  }

  /** How far this server's wall clock is ahead of the cluster's, or null if that is unknown. */
  get skewMs(): number | null {
    const { epochMs = null } = this.#parts.machine;
    return epochMs === null || !this.#hooks.logTime.isCurrent ? null : this.#ownEpochMs - epochMs;
  }

  onLeaderChange(): void {
    this.#round = null;
    this.#checkedMs = -Infinity;
    this.downtimeIndex = 0;
  }

  onConnected(): void {
    this.#hasNewVoter = true;
    if (this.#round !== null) this.#ask(this.#round);
  }

  /** Starts the round for which requests are waiting. Call this in each turn. */
  poll(): void {
    if (this.#round === null && this.isHolding) this.#begin();
  }

  tick(nowMs: number): void {
    const { node, options } = this.#parts;
    if (node.role !== 'leader') return;
    if (this.downtimeIndex !== 0 && node.appliedIndex >= this.downtimeIndex)
      this.#hooks.logTime.isContinuous = true;
    const isDue = nowMs - this.#checkedMs >= options.electionTimeoutMs;
    if (isDue) this.#checkedMs = nowMs;
    const round = this.#round;
    if (round !== null) {
      if (isDue || this.isHolding) this.#ask(round);
      this.#decide(round);
    } else if (isDue && this.#hasCommand && (this.#hasNewVoter || this.#needsRound(nowMs))) this.#begin();
  }

  onRequest(from: MemberId, { term, logTimeMs }: ClockRequest): void {
    const wallMs = Math.max(0, Math.floor(this.#parts.clock.wallMs()));
    this.#parts.transport.send(from, { type: 'ClockResponse', term, logTimeMs, wallMs });
  }

  onResponse(from: MemberId, { term, logTimeMs, wallMs }: ClockResponse): void {
    const round = this.#round;
    if (round === null || term !== this.#parts.node.term || logTimeMs < round.beganMs) return;
    // The member read its clock at some time between the request and now.
    round.answers.set(from, {
      epochMsMin: wallMs - this.#hooks.logTime.nowMs(),
      epochMsMax: wallMs - logTimeMs,
    });
    this.#decide(round);
  }

  get #hasCommand(): boolean {
    const { machine, identity } = this.#parts;
    return machine.clockCommand !== undefined && identity.hasRelease;
  }

  get #ownEpochMs(): number {
    return Math.floor(this.#parts.clock.wallMs()) - this.#hooks.logTime.nowMs();
  }

  #needsRound(nowMs: number): boolean {
    const skewMs = this.skewMs ?? 0;
    const last = this.#unconfirmed;
    const isNew = nowMs >= last.repeatAtMs || Math.abs(skewMs - last.skewMs) > TOLERANCE_MS;
    const { epochMs, epochMsMax = Infinity } = this.#parts.machine;
    const isUncertain = epochMsMax - (epochMs ?? 0) > TOLERANCE_MS;
    return isNew && (isUncertain || Math.abs(skewMs) > TOLERANCE_MS);
  }

  #begin(): void {
    const round = { beganMs: this.#hooks.logTime.nowMs(), answers: new Map() };
    this.#round = round;
    this.#hasNewVoter = false;
    this.#ask(round);
    this.#decide(round);
  }

  #ask(round: Round): void {
    const { node, transport } = this.#parts;
    if (node.role !== 'leader') return;
    const request = {
      type: 'ClockRequest',
      term: node.term,
      logTimeMs: this.#hooks.logTime.nowMs(),
    } as const;
    for (const member of this.#silentIn(round)) transport.send(member, request);
  }

  #silentIn({ answers }: Round): MemberId[] {
    return this.#hooks
      .voters()
      .members.filter((member) => member !== this.#parts.node.id && !answers.has(member));
  }

  /** Ends the round if it has enough answers, and appends a command if one is needed. */
  #decide(round: Round): void {
    const { node, machine, transport, clock, options } = this.#parts;
    const { members, quorum } = this.#hooks.voters();
    const ownMs = this.#ownEpochMs;
    round.answers.set(node.id, { epochMsMin: ownMs, epochMsMax: ownMs });
    const answers = members.flatMap((member) => round.answers.get(member) ?? []);
    if (node.role !== 'leader' || answers.length < quorum) return;
    // A primary without a backup commits alone, but its clock may be the wrong one.
    const isAlone = answers.length === 1 && members.length > 1;
    const epochs = isAlone ? UNBOUNDED : majorityOf(answers, quorum, ownMs);
    const { isHolding } = this;
    const isAgreed = isHolding && epochs.epochMsMax - epochs.epochMsMin <= AGREEMENT_MS;
    const isLate = this.#hooks.logTime.nowMs() - round.beganMs >= options.electionTimeoutMs;
    const expectsMore =
      isAlone || this.#silentIn(round).some((member) => transport.connected(serverOf(member)));
    if (expectsMore && !isAgreed && !isLate) return;
    const reading = isAlone ? { epochMsMin: Math.max(0, ownMs), epochMsMax: null } : epochs;
    const command =
      isHolding || this.#changesState(epochs, answers)
        ? machine.clockCommand?.({ ...reading, isAfterDowntime: isHolding })
        : undefined;
    const index = command === undefined ? 0 : this.#hooks.append(command);
    if (index === null) return;
    this.#round = null;
    if (isHolding) this.downtimeIndex = index;
    if (command !== undefined) return;
    const repeatAtMs = clock.monotonicMs() + REPEAT_AFTER_TIMEOUTS * options.electionTimeoutMs;
    this.#unconfirmed = { skewMs: this.skewMs ?? 0, repeatAtMs };
  }

  /** Whether a round moves the cluster's clock, or the upper bound from which the next downtime is measured. */
  #changesState({ epochMsMin, epochMsMax }: Epochs, answers: readonly Epochs[]): boolean {
    const { epochMs, epochMsMax: boundMs = Infinity } = this.#parts.machine;
    if (epochMsMin > (epochMs ?? 0) + TOLERANCE_MS || epochMsMax < boundMs - TOLERANCE_MS) return true;
    // A member's `epochMsMax` includes the delay of the request, so it can exceed the stored bound although no clock has moved.
    // Delays never increase `epochMsMin`. The bound therefore rises only if some member's `epochMsMin` exceeds it too.
    const isPast = (ms: number): boolean => ms > boundMs + TOLERANCE_MS;
    return isPast(epochMsMax) && answers.some((answer) => isPast(answer.epochMsMin));
  }
}

/**
 * The latest epoch that a majority of the clocks have reached, and the earliest that a majority have not passed. A bound that is near
 * the leader's own epoch is replaced by it, because that has no network delay.
 */
function majorityOf(answers: readonly Epochs[], quorum: number, ownMs: number): Epochs {
  const at = Math.max(quorum - 1, Math.floor(answers.length / 2));
  const bound = (ms = ownMs): number => Math.max(0, Math.abs(ms - ownMs) <= TOLERANCE_MS ? ownMs : ms);
  return {
    epochMsMin: bound(answers.map(({ epochMsMin }) => epochMsMin).sort((a, b) => b - a)[at]),
    epochMsMax: bound(answers.map(({ epochMsMax }) => epochMsMax).sort((a, b) => a - b)[at]),
  };
}
