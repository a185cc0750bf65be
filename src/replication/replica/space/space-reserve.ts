/** Keeps part of the disk free, so that removing data still works when the rest is full (docs/adr/0042-space-reserve.md). */
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { supports } from '../../../common/releases.ts';
import { SPACE_LEVELS, type SpaceLevel, type StateMachine } from '../../../common/state-machine.ts';
import type { Transport } from '../../net/transport.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Store } from '../../store/store.ts';
import type { Wal } from '../../wal/wal-types.ts';
import type { DiskSpace } from './disk-space.ts';
import type { MemberView } from '../members/voters.ts';

const MIB = 1024 * 1024;

/** The reserve is a share of the space that the server uses or could use. Beyond a base, a smaller share is enough. */
const RESERVE_SHARE = 1 / 8;
const RESERVE_BASE_BYTES = 32 * MIB;
const RESERVE_SHARE_BEYOND_BASE = 1 / 24;
const RESERVE_BYTES_MAX = 256 * MIB;
/** It must hold a few of the largest entries even if another program leaves little. This is a share of the largest log segment. */
const RESERVE_SEGMENT_SHARE_MIN = 1 / 8;
/** A log segment takes at most these shares of the usable space, and of the space that the state leaves. */
const SEGMENT_SHARE = 1 / 64;
const SEGMENT_FREE_SHARE = 1 / 8;
/** In multiples of the reserve: the space below which it is short, and the space at which a disk stops being nearly full. */
const SHORT_BELOW = 2;
const RECOVERED_FROM = 1.25;
/** A checkpoint writes its changes to a journal and to the database. */
const WRITTEN_PER_DIRTY = 2;
/** The log needs its current segment and the next one. */
const LOG_SEGMENTS_MIN = 2;
/** Only small values can use free database pages, so these count in part, and this share of the reserve must be free anyway. */
const FREE_PAGES_WEIGHT = 1 / 2;
const RESERVE_FREE_SHARE = 1 / 4;
/** With less than this share of the reserve free, garbage is collected before any more entries are applied. */
const URGENT_SHARE = 1 / 2;
/** A checkpoint starts early once its changes exceed these shares of the reserve and of the slack. */
const DIRTY_RESERVE_SHARE = 1 / 8;
const DIRTY_SLACK_SHARE = 1 / 4;
/** While space is short, the entries that wait to be applied may take this share of what is left of the reserve. */
const BACKLOG_RESERVE_SHARE = 1 / 8;
/** With less space in the log, a removal would wait there instead of being refused. */
const REMOVAL_LOG_BYTES_MIN = 4 * 1024;
/** A disk that is still full after this long has nothing more to free. */
const STUCK_AFTER_MS = 20_000;
/** The free space is measured before writes at this rate could use it up, and at least once per interval. */
const WRITTEN_BYTES_PER_MS = MIB;
const INTERVAL_MS = 1_000;
/** A disk can become short before every checkpoint, so this is logged at most once per interval. */
const SHORT_LOG_INTERVAL_MS = 600_000;

/** A measurement of one server's disk. */
export interface DiskUsage {
  readonly freeBytes: number;
  readonly logBytes: number;
  readonly segmentBytes: number;
  readonly stateBytes: number;
  /** The part of `stateBytes` that free database pages take. */
  readonly freePageBytes: number;
  readonly dirtyBytes: number;
  readonly reserveBytesMin: number;
}

export interface Assessment {
  readonly level: SpaceLevel;
  readonly reserveBytes: number;
  /** The part of the free space that the next checkpoint and the log will take. */
  readonly pendingBytes: number;
  /** How much more can be written before the log has to use as little space as it can. It may be negative. */
  readonly slackBytes: number;
}

const reserveOf = (usableBytes: number): number =>
  Math.min(
    RESERVE_SHARE * usableBytes,
    RESERVE_BASE_BYTES + RESERVE_SHARE_BEYOND_BASE * usableBytes,
    RESERVE_BYTES_MAX,
  );

/** Decides how full a disk is. `before` is its previous level. */
export function assess(usage: DiskUsage, before: SpaceLevel): Assessment {
  const { freeBytes, logBytes, segmentBytes, stateBytes, freePageBytes, dirtyBytes } = usage;
  const reserveBytes = Math.max(usage.reserveBytesMin, reserveOf(freeBytes + logBytes + stateBytes));
  const pendingBytes =
    WRITTEN_PER_DIRTY * dirtyBytes + Math.max(0, LOG_SEGMENTS_MIN * segmentBytes - logBytes);
  const available = freeBytes - pendingBytes;
  const margin = before === 'nearly-full' ? RECOVERED_FROM : 1;
  // The smallest reserve is for large entries, and the log cannot use free pages.
  const freeBytesMin = Math.max(RESERVE_FREE_SHARE * reserveBytes, usage.reserveBytesMin);
  const isNearlyFull =
    available < Math.max(margin * reserveBytes - FREE_PAGES_WEIGHT * freePageBytes, margin * freeBytesMin);
  const aboveShort = available - SHORT_BELOW * reserveBytes;
  const level = isNearlyFull ? 'nearly-full' : aboveShort < 0 ? 'short' : 'ample';
  // The log grows by a whole segment at a time.
  return { level, reserveBytes, pendingBytes, slackBytes: aboveShort - segmentBytes };
}

/** What helps a disk that lacks space: deleting keys, or only more space. */
export type SpaceRemedy = 'delete' | 'add-space';

export interface Shortage {
  readonly freeBytes: number;
  readonly remedy: SpaceRemedy;
}

/** Deleting helps if the disk would have a better level without the state. */
export function remedyFor(usage: DiskUsage, level: SpaceLevel): SpaceRemedy {
  const freeBytes = usage.freeBytes + usage.stateBytes;
  const emptied = { ...usage, freeBytes, stateBytes: 0, freePageBytes: 0, dirtyBytes: 0 };
  return assess(emptied, level).level === level ? 'add-space' : 'delete';
}

/** The best level that a quorum of servers has. With fewer servers than that, it is the worst of their levels. */
export function levelOfQuorum(levels: readonly SpaceLevel[], quorum: number): SpaceLevel {
  let missing = Math.min(quorum, levels.length);
  for (const candidate of SPACE_LEVELS) {
    for (const level of levels) if (level === candidate) missing--;
    if (missing <= 0) return candidate;
  }
  return 'nearly-full';
}

interface ReserveParts {
  readonly node: { readonly id: MemberId };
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
  readonly machine: Pick<StateMachine, 'space'>;
  readonly transport: Pick<Transport, 'send' | 'connected'>;
  readonly logger: Logger;
}

interface ReserveHooks {
  readonly engine: MemberView;
  /** Returns the cluster version. */
  readonly release: () => number;
}

/** Measures this server's disk, exchanges the result with its peers, and frees what it can while space is short. */
export class SpaceReserve {
  /** Null while the space is ample. */
  shortage: Shortage | null = null;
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
  #level: SpaceLevel = 'ample';
  #quorumLevel: SpaceLevel = 'ample';
  /** The levels of the peers that lack space. */
  readonly #peerLevels = new Map<MemberId, SpaceLevel>();
  /** False while this server has only ever had ample space, which its peers assume. */
  #hasReported = false;
  /** True if any server lacked space at the last tick. */
  #wasAnyShort = false;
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
    return this.#level;
  }

  /**
   * True if the disk is full or about to be, and no better server can take over. Refused writes would then use up the log's
   * files, so only those that are known to remove data are proposed.
   */
  get acceptsOnlyRemovals(): boolean {
    if (this.#quorumLevel !== 'nearly-full' || this.shortage === null) return false;
    const { space, machine } = this.#parts;
    const isFull = space.isFull || this.shortage.freeBytes < RESERVE_FREE_SHARE * this.#reserveBytesMin;
    return isFull && machine.space !== undefined;
  }

  /** Why proposals are rejected, or empty. Removals are accepted on a full disk, because they can make the next checkpoint fit. */
  get refusal(): string {
    const { space } = this.#parts;
    return this.acceptsOnlyRemovals && space.isFull && this.#hasLogSpace ? '' : space.refusal;
  }

  /** Why this many bytes of entries are rejected, or empty. A removal that does not fit into the log of a full disk would block all later ones. */
  sizeRefusal(bytes: number): string {
    if (!this.acceptsOnlyRemovals) return '';
    // The logs of the other servers may have less space.
    const bytesMax = Math.floor(Math.max(this.#parts.wal.unusedBytes, REMOVAL_LOG_BYTES_MIN) / 2);
    return bytes > bytesMax
      ? `the disk is full, so delete data first, with at most ${bytesMax} bytes of requests at a time`
      : '';
  }

  /**
   * True if applying entries must wait for a checkpoint. Removals need space until then, and could use up the reserve faster than
   * they free any. On a full disk they do not wait, because the checkpoint may fit only with them.
   */
  get mustWait(): boolean {
    if (this.shortage === null) return false;
    const { store, space, machine } = this.#parts;
    if (store.checkpointError !== null || space.isFull) return false;
    const spareBytes = DIRTY_SLACK_SHARE * (this.shortage.freeBytes - this.reserveBytes);
    if (this.#dirtyBytes > Math.max(DIRTY_RESERVE_SHARE * this.reserveBytes, spareBytes)) return true;
    if (this.#replayBytes > Math.max(this.backlogBytesMax, spareBytes)) return true;
    return this.#isBelow(URGENT_SHARE) && machine.space?.isDefragmenting === true;
  }

  /**
   * How much of the log may wait to be applied, and how much may then wait for a checkpoint. Neither part can be compacted, so
   * they would take the space that removals need.
   */
  get backlogBytesMax(): number {
    if (this.shortage === null) return Infinity;
    const leftBytes = Math.min(this.shortage.freeBytes, this.reserveBytes);
    // Even a full disk must let removals through.
    return BACKLOG_RESERVE_SHARE * Math.max(leftBytes, RESERVE_FREE_SHARE * this.reserveBytes);
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#measureAtMs) this.#measure(nowMs);
    if (this.#isBelow(URGENT_SHARE) && !this.#isReclaiming) this.#reclaim();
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
    const isAnyShort = this.#level !== 'ample' || this.#peerLevels.size > 0;
    if (isAnyShort || this.#wasAnyShort) {
      this.#quorumLevel = this.#clusterLevel();
      this.#parts.machine.space?.report(this.#level, this.#quorumLevel);
    }
    this.#wasAnyShort = isAnyShort;
    this.#checkStuck(nowMs);
  }

  onNotice(from: MemberId, level: SpaceLevel): void {
    if (level === 'ample') this.#peerLevels.delete(from);
    else this.#peerLevels.set(from, level);
  }

  /** The peer may have restarted with more space, in which case it reports nothing. */
  onConnected(peer: MemberId): void {
    this.#peerLevels.delete(peer);
    if (this.#hasReported) this.#notify(peer);
  }

  #checkStuck(nowMs: number): void {
    const isAlone =
      this.#level === 'nearly-full' && this.#quorumLevel !== 'nearly-full' && this.#parts.space.isFull;
    this.#fullSinceMs = isAlone ? Math.min(this.#fullSinceMs, nowMs) : Infinity;
    this.isStuck = nowMs - this.#fullSinceMs >= STUCK_AFTER_MS;
    if (this.isStuck) this.onStuck();
  }

  /** Whether less than this share of the reserve is free. */
  #isBelow(share: number): boolean {
    return this.shortage !== null && this.shortage.freeBytes < share * this.reserveBytes;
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
    const { store, wal, space, machine, logger } = this.#parts;
    const freeBytes = store.files.freeBytes?.() ?? Infinity;
    this.#measureAtMs = nowMs + INTERVAL_MS;
    if (freeBytes === Infinity) return wal.limitSegments(Infinity);
    const { bytesOnDisk: stateBytes, freePageBytes } = store;
    const dirtyBytes = this.#dirtyBytes;
    const logBytes = wal.bytesOnDisk;
    this.usableBytes = Math.max(0, freeBytes + logBytes + stateBytes);
    const affordable = Math.min(
      SEGMENT_SHARE * this.usableBytes,
      SEGMENT_FREE_SHARE * (freeBytes + logBytes),
    );
    // On a full disk, the unused part of the log makes space for a checkpoint.
    wal.limitSegments(space.isFull ? 0 : affordable);
    const segmentBytes = wal.newSegmentBytes;
    const reserveBytesMin = this.#reserveBytesMin;
    const usage = {
      freeBytes,
      logBytes,
      segmentBytes,
      stateBytes,
      freePageBytes,
      dirtyBytes,
      reserveBytesMin,
    };
    const { level, reserveBytes, pendingBytes, slackBytes } = assess(usage, this.#level);
    this.#measureAtMs = nowMs + Math.min(INTERVAL_MS, slackBytes / WRITTEN_BYTES_PER_MS);
    this.reserveBytes = reserveBytes;
    this.isConserving = slackBytes < 0;
    wal.conserveSpace(this.isConserving);
    machine.space?.fitTo(this.usableBytes);
    this.shortage =
      level === 'ample'
        ? null
        : {
            freeBytes: Math.max(0, freeBytes),
            remedy: !space.isFull || this.#hasLogSpace ? remedyFor(usage, level) : 'add-space',
          };
    // Large checkpoints need much temporary space.
    const isDue = dirtyBytes > Math.max(DIRTY_RESERVE_SHARE * reserveBytes, DIRTY_SLACK_SHARE * slackBytes);
    if (isDue || this.#replayBytes > this.backlogBytesMax) store.checkpoint();
    if (level === this.#level) return;
    const fields = {
      freeBytes: Math.max(0, freeBytes),
      pendingBytes,
      reserveBytes: Math.round(reserveBytes),
    };
    if (level === 'nearly-full')
      logger.warn(fields, 'the disk is nearly full: remove data or add disk space');
    else if (this.#level === 'nearly-full') logger.info(fields, 'the disk is no longer nearly full');
    else if (level === 'short' && nowMs >= this.#logShortAtMs) {
      this.#logShortAtMs = nowMs + SHORT_LOG_INTERVAL_MS;
      logger.warn(fields, 'the disk is low on space, so the history may be compacted early');
    }
    this.#level = level;
    this.#hasReported = true;
    this.#repeatAtMs = nowMs;
  }

  #notify(member: MemberId): void {
    const { node, transport } = this.#parts;
    if (member !== node.id && supports(this.#hooks.release(), 'spaceReserve'))
      transport.send(member, { type: 'DiskSpace', level: this.#level });
  }

  #reclaim(): void {
    const { store, machine, space } = this.#parts;
    const isPinned = store.pinned !== null;
    const state = `${store.position.index} ${space.isFull} ${isPinned}`;
    if (state === this.#reclaimedState) return;
    this.#reclaimedState = state;
    if (space.isFull || this.#isBelow(RESERVE_FREE_SHARE)) machine.space?.shed();
    // A backup keeps the files that it reads, so rewriting them would only take more space.
    if (!isPinned) machine.space?.reclaim(this.#isBelow(URGENT_SHARE));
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

  /** Writes can continue as long as the servers that have space can commit them. */
  #clusterLevel(): SpaceLevel {
    const { node, transport } = this.#parts;
    if (!supports(this.#hooks.release(), 'spaceReserve')) return 'ample';
    const { members, quorum } = this.#hooks.engine.voters;
    const levels = members
      .filter((member) => member === node.id || transport.connected(serverOf(member)))
      .map((member) => (member === node.id ? this.#level : (this.#peerLevels.get(member) ?? 'ample')));
    return levelOfQuorum(levels, quorum);
  }
}
