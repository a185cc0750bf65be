/** Keeps part of the disk free, so that removing data still works when the rest is full (docs/adr/0042-space-reserve.md). */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { SpaceLevel, StateMachine } from '../../../common/state-machine.ts';
import type { SpaceNotice, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { DiskSpace } from './disk-space.ts';
import { Freeing } from './freeing.ts';
import type { LaggingFollowers } from './lagging-followers.ts';
import {
  assess,
  changeLimitOf,
  changeLimitOfQuorum,
  levelOfQuorum,
  remedyFor,
  RESERVE_BYTES_MAX,
  RESERVE_FREE_SHARE,
  reusableBytesOf,
  spaceLevelOf,
  type ServerLevel,
  type Shortage,
  type SpaceRemedy,
} from './space-levels.ts';
import type { MemberView } from '../members/voters.ts';

const MIB = 1024 * 1024;

/** The reserve must hold a few of the largest entries even if another program leaves little. This is a share of the largest log segment. */
const RESERVE_SEGMENT_SHARE_MIN = 1 / 8;
/** A log segment takes at most these shares of the usable space, and of the space that the state leaves. */
const SEGMENT_SHARE = 1 / 64;
const SEGMENT_FREE_SHARE = 1 / 8;
/** The log of a cache follows the size of the state, so its segments take at most this share of that, or these bytes. */
const SEGMENT_CACHE_SHARE = 1 / 32;
const SEGMENT_CACHE_BYTES = 4 * MIB;
/** The log that a full disk keeps, and the share of it that limits segments. They can stay at twice their limit, so two of them fill it. */
const KEPT_LOG_BYTES_MAX = 8 * MIB;
const KEPT_SEGMENT_SHARE = 1 / 4;
/** If the next entry could leave less than this share of the reserve free, garbage is collected before any more entries are applied. */
const URGENT_SHARE = 1 / 2;
/** A checkpoint starts early once its changes exceed these shares of the reserve and of the slack. */
const DIRTY_RESERVE_SHARE = 1 / 8;
const DIRTY_SLACK_SHARE = 1 / 4;
/** The changes and the entries that wait for a checkpoint, and the log kept for a handover, can each take this share of the space above the reserve. */
const SPARE_SHARE = 1 / 4;
/** The limits of memory apply long before changes take this much. */
const SPARE_BYTES_UNLIMITED = 1024 * MIB;
/** Without such space, the entries that wait to be applied can take this share of what is left of the reserve. */
const BACKLOG_RESERVE_SHARE = 1 / 8;
/** Writes keep waiting for a server that gains at least this share of its reserve at a time. */
const GAIN_RESERVE_SHARE = 1 / 64;
/** The checkpoint that finds the disk full can fail, but its replacement uses the held space. Entries wait for these retries, or they would outgrow it. */
const HELD_ATTEMPTS = 2;
/** With less free space than this, another program is taking all that is freed, and removals must not wait for a gain. */
const FREEING_BYTES_MIN = 64 * 1024;
/** With less space in the log, a removal would wait there instead of being refused. */
const REMOVAL_LOG_BYTES_MIN = 4 * 1024;
/** A disk that is still full after this long has nothing more to free. */
const STUCK_AFTER_MS = 20_000;
/** The free space is measured before writes at this rate could use it up, and at least once per interval. */
const WRITTEN_BYTES_PER_MS = MIB;
const INTERVAL_MS = 1_000;
/** A disk can become short before every checkpoint, so this is logged at most once per interval. */
const SHORT_LOG_INTERVAL_MS = 600_000;

interface ReserveParts {
  readonly node: Pick<CoreNode, 'id' | 'role'>;
  readonly store: Store;
  readonly wal: Pick<
    Wal,
    | 'entries'
    | 'bytesOnDisk'
    | 'unusedBytes'
    | 'segmentBytes'
    | 'newSegmentBytes'
    | 'limitSegments'
    | 'conserveSpace'
  >;
  readonly space: Pick<DiskSpace, 'isFull' | 'refusal'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly machine: Pick<StateMachine, 'space' | 'limitChanges'>;
  readonly transport: Pick<Transport, 'send' | 'connected'>;
  readonly logger: Logger;
}

interface ReserveHooks {
  readonly engine: MemberView;
  readonly followers: Pick<LaggingFollowers, 'absent' | 'lentBytes' | 'awaitOrAbandon'>;
}

/** What a server reports to its peers about its disk. */
interface DiskReport {
  readonly level: ServerLevel;
  readonly changeBytesMax: number;
}

/** Peers assume this until they get a report. */
const PLENTY: DiskReport = { level: 'ample', changeBytesMax: Infinity };

const isPlenty = ({ level, changeBytesMax }: DiskReport): boolean =>
  level === 'ample' && changeBytesMax === Infinity;

/** Measures this server's disk, exchanges the result with its peers, and frees what it can while space is short. */
export class SpaceReserve {
  /** The space that this server uses or could use, or Infinity if that is unknown. */
  usableBytes = Infinity;
  reserveBytes = RESERVE_BYTES_MAX;
  /** True while the space is short, or soon could be. */
  isConserving = false;
  /** True if this server's disk stays full while a quorum has space. Not even their removals can then reach it. */
  isStuck = false;
  /** Called repeatedly while `isStuck`. */
  onStuck: () => void = () => undefined;
  readonly #parts: ReserveParts;
  readonly #hooks: ReserveHooks;
  #level: ServerLevel = 'ample';
  #quorumLevel: ServerLevel = 'ample';
  /** True if commits depend on a server that is freeing space. */
  #awaitsQuorum = false;
  /** Null while the space is ample. */
  #remedy: SpaceRemedy | null = null;
  /** Null unless the level is `freeing`, and no follower holds space. */
  #freeing: Freeing | null = null;
  #freeingSinceMs = Infinity;
  /** True once the current attempt to free space has dropped the history. */
  #hasShed = false;
  /** See `SPARE_SHARE`. It is negative below the reserve. */
  #spareBytes = Infinity;
  #freeBytes = Infinity;
  #changeBytesMax = Infinity;
  /** The most that an entry which waits to be applied can change. Its limit was set before the entries ahead of it took their space. */
  #waitingChangeBytes = 0;
  /** The reports other than `PLENTY`. */
  readonly #peers = new Map<MemberId, DiskReport>();
  /** False while this server has only ever had plenty of space. */
  #hasReported = false;
  /** True if any server lacked space at the last tick. */
  #wasAnyShort = false;
  /** True if a write had failed for lack of space at the last measurement. */
  #wasFull = false;
  #measureAtMs = 0;
  #repeatAtMs = 0;
  #logShortAtMs = 0;
  #fullSinceMs = Infinity;
  /** The conditions under which space was last reclaimed. Until one changes, there is nothing more to gain. */
  #reclaimedState = '';
  /** True until the checkpoint that follows is durable. */
  #isReclaiming = false;
  /** The durable index at which the store last began to shrink, and when it can begin again. */
  #shrunkIndex = -1;
  #shrinkAtMs = 0;

  constructor(parts: ReserveParts, hooks: ReserveHooks) {
    this.#parts = parts;
    this.#hooks = hooks;
  }

  get level(): SpaceLevel {
    return spaceLevelOf(this.#level);
  }

  /** See `SPARE_SHARE`. */
  get spareBytes(): number {
    return this.#spareBytes;
  }

  /** Null while the space is ample. */
  get shortage(): Shortage | null {
    return this.#remedy === null ? null : { freeBytes: this.#freeBytes, remedy: this.#remedy };
  }

  /**
   * True if the leader must keep proposals waiting, until it and a quorum have either freed enough space or are nearly full. Its own
   * disk counts because it would refuse them once that is full.
   */
  get holdsProposals(): boolean {
    return this.#awaitsQuorum || this.#level === 'freeing';
  }

  /**
   * True if the disk is full or about to be, and no better server can take over. Refused writes would then use up the log's
   * files, so only those that are known to remove data are proposed.
   */
  get acceptsOnlyRemovals(): boolean {
    const { space, machine } = this.#parts;
    if (machine.space === undefined) return false;
    if (this.#hasJustFilled) return this.#quorumLevelOf(this.#reports('nearly-full')) === 'nearly-full';
    if (this.#quorumLevel !== 'nearly-full' || this.#remedy === null) return false;
    return space.isFull || this.#freeBytes < RESERVE_FREE_SHARE * this.#reserveBytesMin;
  }

  /** Why proposals are rejected, or empty. Removals are accepted on a full disk, because they can make the next checkpoint fit. */
  get refusal(): string {
    const { space } = this.#parts;
    const { refusal } = space;
    if (refusal === '' || !space.isFull || !this.acceptsOnlyRemovals) return refusal;
    return this.#hasLogSpace
      ? ''
      : `${refusal}; not even removals fit, so free some megabytes outside the data directory`;
  }

  /** Why this many bytes of entries are rejected, or empty. A removal that does not fit into the log of a full disk would block all later ones. */
  sizeRefusal(bytes: number): string {
    if (!this.acceptsOnlyRemovals) return '';
    const { wal, space } = this.#parts;
    // Until a write has failed, the log can still grow, as while garbage collection takes most of the free space.
    const logBytes = wal.unusedBytes + (space.isFull ? 0 : this.#freeBytes / 2);
    // The logs of the other servers may have less space.
    const bytesMax = Math.floor(Math.max(logBytes, REMOVAL_LOG_BYTES_MIN) / 2);
    return bytes > bytesMax
      ? `the disk is full, so delete data first, with at most ${bytesMax} bytes of requests at a time`
      : '';
  }

  /**
   * True if applying entries must wait for a checkpoint, so that it fits. Even removals need space until then, and could use up the
   * reserve faster than they free any. If checkpoints keep failing they do not wait, because the next may fit only with them.
   */
  get mustWait(): boolean {
    if (this.#spareBytes === Infinity) return false;
    const { store, machine } = this.#parts;
    const mayFitHeld = store.checkpointFailures <= HELD_ATTEMPTS && store.files.isFull === true;
    if (store.checkpointError !== null && !(mayFitHeld && store.holdsPages)) return false;
    if (this.#dirtyBytes > Math.max(DIRTY_RESERVE_SHARE * this.#workingBytes, this.#spareBytes)) return true;
    if (this.#replayBytes > this.backlogBytesMax) return true;
    return this.#isUrgent && machine.space?.isDefragmenting === true;
  }

  /**
   * How much of the log can wait to be committed, how much to be applied, and how much for a checkpoint. No such part can be
   * compacted, so they would take the space that the checkpoint and removals need.
   */
  get backlogBytesMax(): number {
    return this.#spareBytes === Infinity ? Infinity : Math.max(this.#backlogBytesMin, this.#spareBytes);
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#measureAtMs || this.mustWait || this.#hasJustFilled) this.#measure(nowMs);
    const isFreeing = this.#level === 'freeing';
    if ((isFreeing || this.#isUrgent) && !this.#isReclaiming) this.#reclaim();
    if (this.#hasReported && nowMs >= this.#repeatAtMs) {
      this.#repeatAtMs = nowMs + INTERVAL_MS;
      // A notice can be lost, and the cluster version can rise.
      for (const member of this.#hooks.engine.members) this.#notify(member);
      if (this.#level !== 'ample') {
        this.#reclaim();
        this.#shrink(nowMs);
      }
    }
    // While any server lacks space, the cluster's level also changes with the connections and the membership.
    const isAnyShort = this.#level !== 'ample' || this.#changeBytesMax < Infinity || this.#peers.size > 0;
    if (isAnyShort || this.#wasAnyShort) this.#assessCluster();
    this.#wasAnyShort = isAnyShort;
    this.#checkStuck(nowMs);
  }

  onNotice(from: MemberId, { level, isFreeing, changeBytesMax = Infinity }: Omit<SpaceNotice, 'type'>): void {
    const report: DiskReport = { level: isFreeing === true ? 'freeing' : level, changeBytesMax };
    if (isPlenty(report)) this.#peers.delete(from);
    else this.#peers.set(from, report);
  }

  /** The peer may have restarted with more space, in which case it reports nothing. */
  onConnected(peer: MemberId): void {
    this.#peers.delete(peer);
    if (this.#hasReported) this.#notify(peer);
  }

  #checkStuck(nowMs: number): void {
    const isAlone =
      this.#level === 'nearly-full' && this.#quorumLevel !== 'nearly-full' && this.#parts.space.isFull;
    this.#fullSinceMs = isAlone ? Math.min(this.#fullSinceMs, nowMs) : Infinity;
    this.isStuck = nowMs - this.#fullSinceMs >= STUCK_AFTER_MS;
    if (this.isStuck) this.onStuck();
  }

  /** True from a failed write until the next tick, when the levels are still those of before. */
  get #hasJustFilled(): boolean {
    return this.#parts.space.isFull && !this.#wasFull;
  }

  /** Whether garbage must be collected before the next entry, which might otherwise leave too little space to do so. */
  get #isUrgent(): boolean {
    if (this.#parts.machine.space?.hasSpares === true) return false;
    const entryBytes = this.#waitingChangeBytes;
    return this.#freeBytes - entryBytes < Math.max(URGENT_SHARE * this.reserveBytes, entryBytes);
  }

  /** The reserve that checkpoints are sized for. On a full disk they have only the space that the store holds. */
  get #workingBytes(): number {
    const isFull = this.#parts.store.files.isFull === true;
    return isFull ? this.#reserveBytesMin : this.reserveBytes;
  }

  get #backlogBytesMin(): number {
    const leftBytes = Math.min(this.#freeBytes, this.reserveBytes);
    // Even a full disk must let removals through.
    return BACKLOG_RESERVE_SHARE * Math.max(leftBytes, RESERVE_FREE_SHARE * this.#workingBytes);
  }

  get #dirtyBytes(): number {
    const { store, machine } = this.#parts;
    return store.dirtyBytes + (machine.space?.unsavedBytes ?? 0);
  }

  /** The size of the entries applied since the last checkpoint. Refused writes add to it, but not to the dirty bytes. */
  get #replayBytes(): number {
    const { store, wal } = this.#parts;
    return wal.entries.bytesBetween(store.durablePosition.index, store.position.index);
  }

  get #reserveBytesMin(): number {
    return RESERVE_SEGMENT_SHARE_MIN * this.#parts.wal.segmentBytes;
  }

  get #hasLogSpace(): boolean {
    return this.#parts.wal.unusedBytes >= REMOVAL_LOG_BYTES_MIN;
  }

  #measure(nowMs: number): void {
    const { store, wal, space, machine } = this.#parts;
    const freeBytes = store.files.freeBytes?.() ?? Infinity;
    this.#wasFull = space.isFull;
    this.#measureAtMs = nowMs + INTERVAL_MS;
    // If the space has only just become unknown, the limits from the last measurement must be lifted.
    if (freeBytes === Infinity && this.usableBytes === Infinity) return wal.limitSegments(Infinity);
    store.holdSpace();
    const { bytesOnDisk: stateBytes, freePageBytes, heldBytes } = store;
    const dirtyBytes = this.#dirtyBytes;
    const logBytes = wal.bytesOnDisk;
    this.usableBytes = Math.max(0, freeBytes + logBytes + stateBytes + heldBytes);
    const affordable = Math.min(
      SEGMENT_SHARE * this.usableBytes,
      SEGMENT_FREE_SHARE * (freeBytes + logBytes),
      machine.space?.hasCache === true
        ? Math.max(SEGMENT_CACHE_SHARE * stateBytes, SEGMENT_CACHE_BYTES)
        : Infinity,
    );
    // On a full disk, the log would not get back what it frees. It gives way only to checkpoints that have no space of their own.
    const keepsLog = (space.isFull || store.files.isFull === true) && store.holdsPages;
    const keptBytes = keepsLog ? KEPT_SEGMENT_SHARE * Math.min(logBytes, KEPT_LOG_BYTES_MAX) : 0;
    wal.limitSegments(Math.max(space.isFull ? 0 : affordable, keptBytes));
    const segmentBytes = wal.newSegmentBytes;
    const reserveBytesMin = this.#reserveBytesMin;
    const usage = {
      freeBytes,
      logBytes,
      segmentBytes,
      stateBytes,
      freePageBytes,
      heldBytes,
      dirtyBytes,
      reserveBytesMin,
    };
    const lentBytes = this.#level === 'ample' ? 0 : this.#hooks.followers.lentBytes(this.reserveBytes);
    const { level, reserveBytes, pendingBytes, slackBytes } = assess(usage, this.level, lentBytes);
    this.#measureAtMs = nowMs + Math.min(INTERVAL_MS, slackBytes / WRITTEN_BYTES_PER_MS);
    this.reserveBytes = reserveBytes;
    this.#freeBytes = Math.max(0, freeBytes);
    const spareBytes = SPARE_SHARE * (freeBytes - reserveBytes);
    this.#spareBytes = spareBytes < SPARE_BYTES_UNLIMITED ? spareBytes : Infinity;
    this.isConserving = slackBytes < 0;
    wal.conserveSpace(this.isConserving);
    machine.space?.fitTo(this.usableBytes, reusableBytesOf(usage));
    if (level === 'ample') this.#remedy = null;
    else this.#remedy = !space.isFull || this.#hasLogSpace ? remedyFor(usage, level) : 'add-space';
    // Large checkpoints need much temporary space.
    const isDue =
      dirtyBytes > Math.max(DIRTY_RESERVE_SHARE * this.#workingBytes, DIRTY_SLACK_SHARE * slackBytes);
    if (isDue || this.#replayBytes > Math.max(this.#backlogBytesMin, spareBytes / 2)) store.checkpoint();
    this.#limitChanges(changeLimitOf(usage, this.#workingBytes, this.#changeBytesMax), nowMs);
    const next = level === 'nearly-full' ? this.#levelBelowReserve(nowMs) : level;
    if (next !== this.#level) this.#changeLevel(next, nowMs, pendingBytes);
  }

  #limitChanges(bytesMax: number, nowMs: number): void {
    const earlierBytes = this.mustWait ? this.#waitingChangeBytes : 0;
    this.#waitingChangeBytes = Math.max(earlierBytes, bytesMax === Infinity ? 0 : bytesMax);
    if (bytesMax === this.#changeBytesMax) return;
    this.#changeBytesMax = bytesMax;
    this.#hasReported = true;
    this.#repeatAtMs = nowMs;
  }

  #levelBelowReserve(nowMs: number): ServerLevel {
    const { store, clock, space } = this.#parts;
    if (this.#level === 'nearly-full' || space.refusal !== '') return 'nearly-full';
    if (store.files.isFull === true && this.#freeBytes < FREEING_BYTES_MIN) return 'nearly-full';
    this.#freeingSinceMs = Math.min(this.#freeingSinceMs, nowMs);
    if (this.#hooks.followers.awaitOrAbandon(nowMs - this.#freeingSinceMs, this.reserveBytes)) {
      this.#freeing = null;
      return 'freeing';
    }
    this.#freeing ??= new Freeing(store, clock);
    const gainBytesMin = GAIN_RESERVE_SHARE * this.reserveBytes;
    if (!this.#freeing.hasFailed(nowMs, this.#freeBytes, gainBytesMin)) return 'freeing';
    return this.#shedsHistory() ? 'freeing' : 'nearly-full';
  }

  /**
   * Drops this server's history before writes fail for it, and returns whether there was any. The leader compacts nothing if a quorum
   * has space, or if it has dropped its own history.
   */
  #shedsHistory(): boolean {
    const { node, machine } = this.#parts;
    const affectsWrites = node.role === 'leader' || this.#quorumLevel !== 'ample';
    if (this.#hasShed || !affectsWrites || machine.space?.hasHistory !== true) return false;
    machine.space.shed();
    [this.#freeing, this.#reclaimedState, this.#hasShed] = [null, '', true];
    return true;
  }

  #changeLevel(level: ServerLevel, nowMs: number, pendingBytes: number): void {
    const { logger } = this.#parts;
    const fields = { freeBytes: this.#freeBytes, pendingBytes, reserveBytes: Math.round(this.reserveBytes) };
    if (level !== 'freeing') [this.#freeing, this.#freeingSinceMs, this.#hasShed] = [null, Infinity, false];
    if (level === 'nearly-full')
      logger.warn(fields, 'the disk is nearly full: remove data or add disk space');
    else if (this.#level === 'nearly-full') logger.info(fields, 'the disk is no longer nearly full');
    else if (level !== 'ample' && nowMs >= this.#logShortAtMs) {
      this.#logShortAtMs = nowMs + SHORT_LOG_INTERVAL_MS;
      logger.warn(fields, 'the disk is low on space, so the history may be compacted early');
    }
    this.#level = level;
    this.#hasReported = true;
    this.#repeatAtMs = nowMs;
  }

  #notify(member: MemberId): void {
    const { node, transport } = this.#parts;
    if (member === node.id) return;
    const isFreeing = this.#level === 'freeing';
    const notice = { type: 'DiskSpace', level: isFreeing ? 'nearly-full' : this.level } as const;
    const limit = this.#changeBytesMax < Infinity && { changeBytesMax: this.#changeBytesMax };
    transport.send(member, { ...notice, isFreeing, ...limit });
  }

  #reclaim(): void {
    const { store, machine, space } = this.#parts;
    const isPinned = store.snapshotCount > 0;
    const state = `${store.position.index} ${space.isFull} ${isPinned}`;
    if (state === this.#reclaimedState) return;
    this.#reclaimedState = state;
    // The history keeps the pages that removals replace, and the leader compacts it more slowly than they can.
    const leftBytes = this.#freeBytes - this.#waitingChangeBytes;
    if (space.isFull || leftBytes < RESERVE_FREE_SHARE * this.reserveBytes) machine.space?.shed();
    // A backup or a snapshot keeps the files that it reads, so rewriting them would only take more space.
    if (!isPinned) machine.space?.reclaim(this.#isUrgent);
    this.#isReclaiming = true;
    store.whenDurable(() => (this.#isReclaiming = false));
  }

  #shrink(startMs: number): void {
    const { store, clock } = this.#parts;
    // A reader would keep the pages that shrinking replaces.
    if (store.snapshotCount > 0) this.#shrunkIndex = -1;
    if (
      store.snapshotCount > 0 ||
      startMs < this.#shrinkAtMs ||
      store.durablePosition.index === this.#shrunkIndex
    )
      return;
    this.#shrunkIndex = store.durablePosition.index;
    this.#shrinkAtMs = Infinity;
    // A copy of the database must not be the reason why writes are refused.
    const spareBytes = (this.#level === 'short' ? 1 : RESERVE_FREE_SHARE) * this.reserveBytes;
    store.shrink((error) => {
      if (error !== null || store.snapshotCount > 0) this.#shrunkIndex = -1;
      // Shrinking reads the whole database, so it pauses for as long as it took.
      const nowMs = clock.monotonicMs();
      this.#shrinkAtMs = nowMs + (nowMs - startMs);
    }, spareBytes);
  }

  /** The reports of the connected voters, if this server has the given level. */
  #reports(level: ServerLevel): (DiskReport & { readonly member: MemberId })[] {
    const { node, transport } = this.#parts;
    const own = { level, changeBytesMax: this.#changeBytesMax };
    return this.#hooks.engine.voters.members
      .filter((member) => member === node.id || transport.connected(serverOf(member)))
      .map((member) => ({ member, ...(member === node.id ? own : (this.#peers.get(member) ?? PLENTY)) }));
  }

  /** Writes can continue as long as the servers that have space can commit them. */
  #quorumLevelOf(reports: readonly DiskReport[]): ServerLevel {
    const levels = reports.map(({ level }) => level);
    return levelOfQuorum(levels, this.#hooks.engine.voters.quorum);
  }

  #assessCluster(): void {
    const { machine } = this.#parts;
    const { quorum } = this.#hooks.engine.voters;
    const reports = this.#reports(this.#level);
    this.#quorumLevel = this.#quorumLevelOf(reports);
    // The space of a follower that is still catching up is of no use for commits. It is left out only here, because every follower is
    // absent just after an election, which must not cause refusals.
    const absent = reports.some(({ level }) => level === 'freeing') ? this.#hooks.followers.absent : [];
    const present = reports.flatMap(({ member, level }) => (absent.includes(member) ? [] : level));
    this.#awaitsQuorum = this.#quorumLevel === 'freeing' || levelOfQuorum(present, quorum) === 'freeing';
    machine.space?.report(this.level, spaceLevelOf(this.#quorumLevel));
    const limits = reports.map(({ changeBytesMax }) => changeBytesMax);
    machine.limitChanges?.(changeLimitOfQuorum(limits, quorum));
  }
}
