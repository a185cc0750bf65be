/** Decides how full a disk and a cluster are (docs/adr/0042-space-reserve.md). */
import type { SpaceLevel } from '../../../common/state-machine.ts';

const MIB = 1024 * 1024;

/** The reserve is a share of the space that the server uses or could use. Beyond a base, a smaller share is enough. */
const RESERVE_SHARE = 1 / 8;
const RESERVE_BASE_BYTES = 32 * MIB;
const RESERVE_SHARE_BEYOND_BASE = 1 / 24;
export const RESERVE_BYTES_MAX = 256 * MIB;
/** In multiples of the reserve: the space below which it is short, and the space at which a disk stops being nearly full. */
export const SHORT_BELOW = 2;
const RECOVERED_FROM = 1.25;
/** A checkpoint writes its changes to a journal and to the database. */
const WRITTEN_PER_DIRTY = 2;
/** The log needs its current segment and the next one. */
const LOG_SEGMENTS_MIN = 2;
/** Only small values can use free database pages, so these count in part, and this share of the reserve must be free anyway. */
const FREE_PAGES_WEIGHT = 1 / 2;
export const RESERVE_FREE_SHARE = 1 / 4;
/** Values use the space that the store holds only on a full disk, so it replaces at most this share of the reserve. */
const HELD_SHARE_MAX = 1 / 4;
/** While space is short, the log takes this share of the reserve for a reader that is not catching up. */
export const READER_RESERVE_SHARE = 1 / 8;
/** One entry can change at most this share of the free space. The changes that already wait for a checkpoint can take half of it. */
const CHANGE_FREE_SHARE = 1 / 3;
/** Each new limit takes a log entry, so it is set to this share of what is possible, and rises only by this factor or more. */
const CHANGE_LIMIT_SHARE = 3 / 4;
const CHANGE_LIMIT_RISE = 1.5;

/** The levels of a server, best first. One that is `freeing` is below its reserve, but is still recovering space by itself. */
const SERVER_LEVELS = ['ample', 'short', 'freeing', 'nearly-full'] as const;
export type ServerLevel = (typeof SERVER_LEVELS)[number];

/** Nothing is refused while a server is freeing space, so its state machine and its operator see it as short. */
export const spaceLevelOf = (level: ServerLevel): SpaceLevel => (level === 'freeing' ? 'short' : level);

/** A measurement of one server's disk. */
export interface DiskUsage {
  readonly freeBytes: number;
  readonly logBytes: number;
  readonly segmentBytes: number;
  readonly stateBytes: number;
  /** The part of `stateBytes` that free database pages take. */
  readonly freePageBytes: number;
  /** See `Store.heldBytes`. */
  readonly heldBytes: number;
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

/** Decides how full a disk is. `before` is its previous level. Writes can use `lentBytes` of the reserve. */
export function assess(usage: DiskUsage, before: SpaceLevel, lentBytes = 0): Assessment {
  const { freeBytes, logBytes, segmentBytes, stateBytes, freePageBytes, heldBytes, dirtyBytes } = usage;
  const reserveBytes = Math.max(
    usage.reserveBytesMin,
    reserveOf(freeBytes + logBytes + stateBytes + heldBytes),
  );
  const pendingBytes =
    WRITTEN_PER_DIRTY * dirtyBytes + Math.max(0, LOG_SEGMENTS_MIN * segmentBytes - logBytes);
  const available = freeBytes - pendingBytes;
  const countedBytes = Math.min(heldBytes, HELD_SHARE_MAX * reserveBytes);
  const margin = before === 'nearly-full' ? RECOVERED_FROM : 1;
  // The smallest reserve is for large entries, and the log cannot use free pages.
  const freeBytesMin = Math.max(RESERVE_FREE_SHARE * reserveBytes, usage.reserveBytesMin);
  const isNearlyFull =
    available + lentBytes <
    Math.max(margin * reserveBytes - countedBytes - FREE_PAGES_WEIGHT * freePageBytes, margin * freeBytesMin);
  const aboveShort = available + countedBytes - SHORT_BELOW * reserveBytes;
  const level = isNearlyFull ? 'nearly-full' : aboveShort < 0 ? 'short' : 'ample';
  // The log grows by a whole segment at a time.
  return { level, reserveBytes, pendingBytes, slackBytes: aboveShort - segmentBytes };
}

/** The space that new data can use. Free pages count only while the smallest reserve is free beside them, because the log needs that. */
export const reusableBytesOf = ({ freeBytes, freePageBytes, reserveBytesMin }: DiskUsage): number =>
  Math.max(0, freeBytes) + (freeBytes >= reserveBytesMin ? freePageBytes : 0);

/** What helps a disk that lacks space: deleting keys, or only more space. */
export type SpaceRemedy = 'delete' | 'add-space';

export interface Shortage {
  readonly freeBytes: number;
  readonly remedy: SpaceRemedy;
}

/** Deleting helps if the disk would have a better level without the state. */
export function remedyFor(usage: DiskUsage, level: SpaceLevel): SpaceRemedy {
  const freeBytes = usage.freeBytes + usage.stateBytes + usage.heldBytes;
  const emptied = { ...usage, freeBytes, stateBytes: 0, freePageBytes: 0, heldBytes: 0, dirtyBytes: 0 };
  return assess(emptied, level).level === level ? 'add-space' : 'delete';
}

/** The best value that a quorum of servers reaches. With fewer servers than that, it is the worst of their values. */
const ofQuorum = <T>(
  values: readonly T[],
  quorum: number,
  isBetter: (a: T, b: T) => boolean,
): T | undefined => values.toSorted((a, b) => (isBetter(a, b) ? -1 : 1))[Math.min(quorum, values.length) - 1];

export const levelOfQuorum = (levels: readonly ServerLevel[], quorum: number): ServerLevel =>
  ofQuorum(levels, quorum, (a, b) => SERVER_LEVELS.indexOf(a) < SERVER_LEVELS.indexOf(b)) ?? 'ample';

export const changeLimitOfQuorum = (limits: readonly number[], quorum: number): number =>
  ofQuorum(limits, quorum, (a, b) => a > b) ?? Infinity;

/** How many bytes one entry can change on a disk, or Infinity if it could rewrite the whole state. `before` is the previous result. */
export function changeLimitOf(usage: DiskUsage, reserveBytes: number, before: number): number {
  // Even a full disk must let small removals through.
  const bytesMin = Math.ceil(RESERVE_FREE_SHARE * reserveBytes);
  const possible = Math.max(bytesMin, CHANGE_FREE_SHARE * usage.freeBytes);
  if (possible >= (before === Infinity ? 1 : 2) * (usage.stateBytes + usage.dirtyBytes)) return Infinity;
  const wanted = Math.max(bytesMin, Math.round(CHANGE_LIMIT_SHARE * possible));
  return wanted < CHANGE_LIMIT_RISE * before && CHANGE_LIMIT_SHARE * before <= wanted ? before : wanted;
}
