/** Finds out whether another server would do this server's job better (docs/adr/0064-slow-is-not-down.md). */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { DEFECTS, type Defect, type FitnessReport, type Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { DiskSpace } from '../space/disk-space.ts';
import type { Damage } from '../integrity/damage.ts';
import type { ReplicaOptions } from '../options.ts';
import { CommitWait } from './commit-wait.ts';
import { LostForwards } from './lost-forwards.ts';
import { Vitals, type Slowdown } from './vitals.ts';

/** Why a server does its job badly. `entries-lost`: the followers respond to a leader, but its entries do not reach them. */
export type Impairment = Exclude<Defect, 'none'> | Slowdown | 'entries-lost' | 'forwards-lost';

/** A successor must be this many times as fast, so that servers of similar speed never trade places. */
const BETTER_FACTOR = 3;
/** To compare pauses with syncs, they count as the milliseconds that are lost in each second. */
const MS_PER_PERCENT = 10;
/**
 * A processor quota may bind only the leader, which has the most work. A server that has resigned because it was throttled
 * therefore reports its pauses for this long, so that it does not get the leadership back for the same reason.
 */
const REMEMBERED_MS = 3_600_000;

/** A disk that rejects writes can still store removals, so it explains only a stall of this length. */
const UNWRITABLE_STALL_MS = 2_000;

const delayMsOf = ({ syncMs, pausedPercent }: Pick<FitnessReport, 'syncMs' | 'pausedPercent'>): number =>
  syncMs + MS_PER_PERCENT * pausedPercent;

interface FitnessParts {
  readonly node: Pick<
    CoreNode,
    'id' | 'role' | 'term' | 'leaderId' | 'commitIndex' | 'lastIndex' | 'progress'
  >;
  readonly wal: Wal;
  readonly space: DiskSpace;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: ReplicaOptions;
}

interface FitnessHooks {
  readonly damage: Pick<Damage, 'error' | 'isQuarantined'>;
  /** See `mustWaitForStore`. */
  readonly waitsForStore: () => boolean;
  /** See `LongWork.diskStalledMs`. */
  readonly diskStalledMs: () => number;
}

interface Heard {
  readonly report: FitnessReport;
  readonly atMs: number;
  /** For how long the peer has been ready for entries without receiving a byte. */
  readonly starvedMs: number;
}

/** A server that may be impaired asks its peers for their condition. Healthy servers exchange nothing. Times are monotonic. */
export class Fitness {
  readonly vitals: Vitals;
  readonly lostForwards: LostForwards;
  readonly commitWait: CommitWait;
  /** As of the last tick. */
  impairment: Impairment | null = null;
  lastHandover: { readonly reason: Impairment; readonly atMs: number } | null = null;
  /** Returns false while clients cannot connect to this server, because its certificate has expired. */
  acceptsClients: () => boolean = () => true;
  readonly #parts: FitnessParts;
  readonly #hooks: FitnessHooks;
  readonly #heard = new Map<MemberId, Heard>();
  #askAtMs = 0;
  #noticeAtMs = 0;
  #answeredMs = -Infinity;
  #resigned = { atMs: -Infinity, pausedPercent: 0 };

  constructor(parts: FitnessParts, hooks: FitnessHooks) {
    this.#parts = parts;
    this.#hooks = hooks;
    this.lostForwards = new LostForwards(parts);
    this.vitals = new Vitals(parts, hooks.diskStalledMs);
    this.commitWait = new CommitWait(parts.node);
  }

  /** True while ticks must not be coalesced, because that would hide pauses. */
  isMeasuring(nowMs: number): boolean {
    return this.vitals.isSuspect || nowMs - this.#answeredMs < this.#parts.options.diskStallMsMax;
  }

  /** See `Vitals.tick`. */
  tick(nowMs: number, ticksMax: number): void {
    this.commitWait.tick(nowMs, ticksMax * this.#parts.options.tickMs);
    this.vitals.tick(nowMs, ticksMax);
    this.impairment = this.#findImpairment();
  }

  /** Asks the members for their reports, if this server may be impaired. Call this at each tick. */
  survey(nowMs: number, engine: { readonly members: readonly MemberId[] }): void {
    if (nowMs < this.#askAtMs) return;
    if (!this.vitals.isSuspect && !this.#isStuck && this.impairment === null) return;
    const { node, transport, options } = this.#parts;
    this.#askAtMs = nowMs + options.electionTimeoutMs / 4;
    for (const member of engine.members)
      if (member !== node.id) transport.send(member, { type: 'FitnessRequest' });
  }

  /** Notifies the leader that this server's forwards, up to the number `proposal`, have had no result. */
  reportOverdue(nowMs: number, proposal: number): void {
    const { node, transport, options } = this.#parts;
    if (nowMs < this.#noticeAtMs) return;
    this.#noticeAtMs = nowMs + options.electionTimeoutMs / 2;
    transport.send(node.leaderId, { type: 'ForwardOverdue', proposal });
  }

  onRequest(from: MemberId): void {
    const { clock, transport, wal } = this.#parts;
    const { syncMs, pausedPercent } = this.vitals;
    const receivedBytes = transport.receivedBytes?.(from);
    this.#answeredMs = clock.monotonicMs();
    const remembers = this.#answeredMs - this.#resigned.atMs < REMEMBERED_MS;
    transport.send(from, {
      type: 'FitnessReport',
      defect: this.#defect,
      syncMs: Math.round(syncMs),
      pausedPercent: Math.max(pausedPercent, remembers ? this.#resigned.pausedPercent : 0),
      awaitsEntries: receivedBytes !== undefined && wal.stalledMs === 0 && !this.#hooks.waitsForStore(),
      receivedBytes: receivedBytes ?? 0,
    });
  }

  onReport(from: MemberId, report: FitnessReport): void {
    const atMs = this.#parts.clock.monotonicMs();
    const last = this.#recent(from);
    const isStarved =
      this.#isStuck && report.awaitsEntries && last?.report.receivedBytes === report.receivedBytes;
    this.#heard.set(from, { report, atMs, starvedMs: isStarved ? last.starvedMs + atMs - last.atMs : 0 });
  }

  /** Whether a member would clearly do better than this server does with its impairment. */
  isBetter(member: MemberId, impairment: Impairment): boolean {
    const isMild = impairment === 'throttled' || impairment === 'disk-slow';
    const report = this.#recent(member)?.report;
    if (report === undefined) return false;
    if (impairment === 'entries-lost') return this.isStarved(member);
    if (impairment === 'forwards-lost') return report.defect === 'none';
    const isFaster = BETTER_FACTOR * delayMsOf(report) < delayMsOf(this.vitals);
    if (impairment === 'disk-stalled') return isFaster;
    if (isMild) return isFaster && report.defect === 'none';
    const syncMsMax = Math.max(this.#parts.options.diskStallMsMax, BETTER_FACTOR * this.vitals.syncMs);
    return DEFECTS.indexOf(report.defect) < DEFECTS.indexOf(impairment) && report.syncMs <= syncMsMax;
  }

  /** Whether a member responds to this leader, but has received none of its entries for too long. */
  isStarved(member: MemberId): boolean {
    const { node, options } = this.#parts;
    if ((this.#recent(member)?.starvedMs ?? 0) < options.diskStallMsMax) return false;
    const progress = node.progress().find((each) => each.member === member);
    return progress !== undefined && progress.state !== 'snapshot' && progress.matchIndex <= node.commitIndex;
  }

  /** On a leader that commits nothing, the servers whose disks reject writes, if the other voters are no quorum. Otherwise null. */
  unwritableVoters(
    voters: () => { readonly members: readonly MemberId[]; readonly quorum: number },
  ): number[] | null {
    if (!this.#isStuck || this.commitWait.ms < UNWRITABLE_STALL_MS) return null;
    const { members, quorum } = voters();
    const defects = members.map((member) =>
      member === this.#parts.node.id ? this.#defect : this.#recent(member)?.report.defect,
    );
    const unwritable = members.filter((_, at) => defects[at] === 'disk-unwritable');
    const others = defects.filter((defect) => defect !== undefined).length - unwritable.length;
    return unwritable.length > 0 && others < quorum ? unwritable.map(serverOf) : null;
  }

  /** Records and logs that this server gives up its role. */
  resign(impairment: Impairment): void {
    const { clock, logger } = this.#parts;
    const { syncMs, pausedPercent } = this.vitals;
    if (impairment === 'throttled') this.#resigned = { atMs: clock.monotonicMs(), pausedPercent };
    // If all links lose large packets, this server must not help to depose its successor.
    if (impairment === 'forwards-lost') this.#noticeAtMs = clock.monotonicMs() + REMEMBERED_MS;
    this.lastHandover = { reason: impairment, atMs: clock.monotonicMs() };
    logger.warn(
      { syncMs: Math.round(syncMs), pausedPercent },
      `handing over to another server: ${REASONS[impairment]}`,
    );
  }

  #findImpairment(): Impairment | null {
    const defect = this.#defect;
    const { slowdown } = this.vitals;
    if (slowdown === 'disk-stalled') return slowdown;
    if (this.#isStuck && [...this.#heard.keys()].some((peer) => this.isStarved(peer))) return 'entries-lost';
    if (defect !== 'none') return defect;
    return this.#parts.node.role === 'leader' && this.lostForwards.isOwnFault ? 'forwards-lost' : slowdown;
  }

  get #defect(): Defect {
    const { damage } = this.#hooks;
    if (damage.isQuarantined) return 'quarantined';
    if (this.#parts.space.refusal !== '') return 'disk-unwritable';
    if (!this.acceptsClients()) return 'certificate-expired';
    return damage.error === null ? 'none' : 'damaged';
  }

  get #isStuck(): boolean {
    const { node, options } = this.#parts;
    return node.role === 'leader' && this.commitWait.ms > options.electionTimeoutMs;
  }

  #recent(member: MemberId): Heard | undefined {
    const { clock, options } = this.#parts;
    const heard = this.#heard.get(member);
    return heard !== undefined && clock.monotonicMs() - heard.atMs <= options.electionTimeoutMs
      ? heard
      : undefined;
  }
}

const REASONS: Readonly<Record<Impairment, string>> = {
  damaged: 'the data is damaged',
  'certificate-expired': 'the certificate has expired',
  'disk-unwritable': 'the disk is not accepting writes',
  quarantined: 'the state is quarantined',
  'disk-stalled': 'a log write is taking too long',
  throttled: 'this process is paused most of the time',
  'disk-slow': 'the disk syncs slowly',
  'forwards-lost': 'the writes that other servers forward do not arrive; check the MTU of the network',
  'entries-lost': 'heartbeats reach the other servers, but log entries do not; check the MTU of the network',
};
