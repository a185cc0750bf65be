/** Keeps part of the disk free, so that removing data still works when the rest is full (docs/adr/0042-space-reserve.md). */
import type { Logger } from '../../base/logger.ts';
import { supports } from '../../common/releases.ts';
import { SPACE_LEVELS, type SpaceLevel, type StateMachine } from '../../common/state-machine.ts';
import type { Transport } from '../net/transport.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import type { Store } from '../store/store.ts';
import type { Wal } from '../wal/wal-types.ts';
import type { ReplicaEngine } from './replica-engine.ts';

const MIB = 1024 * 1024;

/** The reserve is this share of the space that the server uses or could use, up to a maximum. */
const RESERVE_SHARE = 1 / 8;
const RESERVE_BYTES_MAX = 256 * MIB;
/** In multiples of the reserve: the space below which it is short, and the space at which a disk stops being nearly full. */
const SHORT_BELOW = 2;
const RECOVERED_FROM = 1.25;
/** A checkpoint writes its changes to a journal and to the database. */
const WRITTEN_PER_DIRTY = 2;
/** The log needs its current segment and the next one. */
const LOG_SEGMENTS_MIN = 2;
/** Only small values can use free database pages, so these count in part, and for at most a part of the reserve. */
const FREE_PAGES_WEIGHT = 1 / 4;
const FREE_PAGES_SHARE_MAX = 3 / 4;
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
}

export interface Assessment {
  readonly level: SpaceLevel;
  readonly reserveBytes: number;
  /** The part of the free space that the next checkpoint and the log will take. */
  readonly pendingBytes: number;
  /** How much more can be written before the log has to use as little space as it can. It may be negative. */
  readonly slackBytes: number;
}

/** Decides how full a disk is. `before` is its previous level. */
export function assess(usage: DiskUsage, before: SpaceLevel): Assessment {
  const { freeBytes, logBytes, segmentBytes, stateBytes, freePageBytes, dirtyBytes } = usage;
  const reserveBytes = Math.min(RESERVE_BYTES_MAX, RESERVE_SHARE * (freeBytes + logBytes + stateBytes));
  const pendingBytes =
    WRITTEN_PER_DIRTY * dirtyBytes + Math.max(0, LOG_SEGMENTS_MIN * segmentBytes - logBytes);
  const available = freeBytes - pendingBytes;
  const reusable = Math.min(FREE_PAGES_WEIGHT * freePageBytes, FREE_PAGES_SHARE_MAX * reserveBytes);
  const isNearlyFull = available + reusable < (before === 'nearly-full' ? RECOVERED_FROM : 1) * reserveBytes;
  const aboveShort = available - SHORT_BELOW * reserveBytes;
  const level = isNearlyFull ? 'nearly-full' : aboveShort < 0 ? 'short' : 'ample';
  // The log grows by a whole segment at a time.
  return { level, reserveBytes, pendingBytes, slackBytes: aboveShort - segmentBytes };
}

/** What helps a disk that lacks space: deleting keys and compacting, deleting keys alone, or only more space. */
export type SpaceRemedy = 'compact' | 'delete' | 'add-space';

export interface Shortage {
  readonly freeBytes: number;
  readonly remedy: SpaceRemedy;
}

/** `entryBytes` is the part of the database that is in use. The database shrinks only if a copy of that part fits. */
export function remedyFor(usage: DiskUsage, level: SpaceLevel, entryBytes: number): SpaceRemedy {
  const { freeBytes, stateBytes, freePageBytes } = usage;
  const isEnough = (freed: number): boolean =>
    assess({ ...usage, freeBytes: freeBytes + freed, stateBytes: stateBytes - freed, dirtyBytes: 0 }, level)
      .level !== level;
  if (!isEnough(stateBytes)) return 'add-space';
  const fileBytes = stateBytes - entryBytes - freePageBytes;
  return entryBytes < freeBytes + fileBytes || isEnough(fileBytes) ? 'compact' : 'delete';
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
  readonly wal: Pick<Wal, 'bytesOnDisk' | 'segmentBytes' | 'conserveSpace'>;
  readonly machine: Pick<StateMachine, 'space'>;
  readonly transport: Pick<Transport, 'send' | 'connected'>;
  readonly logger: Logger;
}

interface ReserveHooks {
  readonly engine: Pick<ReplicaEngine, 'members' | 'voters'>;
  /** Returns the cluster version. */
  readonly release: () => number;
}

/** Measures this server's disk, exchanges the result with its peers, and frees what it can while space is short. */
export class SpaceReserve {
  /** Null while the space is ample. */
  shortage: Shortage | null = null;
  readonly #parts: ReserveParts;
  readonly #hooks: ReserveHooks;
  #level: SpaceLevel = 'ample';
  /** The levels of the peers that lack space. */
  readonly #peerLevels = new Map<MemberId, SpaceLevel>();
  /** False while this server has only ever had ample space, which its peers assume. */
  #hasReported = false;
  /** True if any server lacked space at the last tick. */
  #wasAnyShort = false;
  #measureAtMs = 0;
  #repeatAtMs = 0;
  #logShortAtMs = 0;
  /** The applied index at which space was last reclaimed. */
  #reclaimedIndex = -1;

  constructor(parts: ReserveParts, hooks: ReserveHooks) {
    this.#parts = parts;
    this.#hooks = hooks;
  }

  get level(): SpaceLevel {
    return this.#level;
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#measureAtMs) this.#measure(nowMs);
    if (this.#hasReported && nowMs >= this.#repeatAtMs) {
      this.#repeatAtMs = nowMs + INTERVAL_MS;
      // A notice can be lost, and the cluster version can rise.
      for (const member of this.#hooks.engine.members) this.#notify(member);
      if (this.#level !== 'ample') this.#reclaim();
    }
    // While any server lacks space, the cluster's level also changes with the connections and the membership.
    const isAnyShort = this.#level !== 'ample' || this.#peerLevels.size > 0;
    if (isAnyShort || this.#wasAnyShort) this.#parts.machine.space?.report(this.#level, this.#clusterLevel());
    this.#wasAnyShort = isAnyShort;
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

  #measure(nowMs: number): void {
    const { store, wal, logger } = this.#parts;
    const freeBytes = store.files.freeBytes?.() ?? Infinity;
    this.#measureAtMs = nowMs + INTERVAL_MS;
    if (freeBytes === Infinity) return;
    const { bytesOnDisk: stateBytes, freePageBytes, dirtyBytes } = store;
    const { bytesOnDisk: logBytes, segmentBytes } = wal;
    const usage = { freeBytes, logBytes, segmentBytes, stateBytes, freePageBytes, dirtyBytes };
    const { level, reserveBytes, pendingBytes, slackBytes } = assess(usage, this.#level);
    this.#measureAtMs = nowMs + Math.min(INTERVAL_MS, slackBytes / WRITTEN_BYTES_PER_MS);
    wal.conserveSpace(slackBytes < 0);
    // Large checkpoints need much temporary space.
    if (slackBytes < 0 && dirtyBytes > reserveBytes / 8) store.checkpoint();
    this.shortage =
      level === 'ample'
        ? null
        : { freeBytes: Math.max(0, freeBytes), remedy: remedyFor(usage, level, store.entryBytesOnDisk) };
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
    const { store, machine } = this.#parts;
    if (store.position.index === this.#reclaimedIndex) return;
    this.#reclaimedIndex = store.position.index;
    machine.space?.reclaim();
    // Shrinking fails unless a copy of the database fits. Its free pages are then reused instead.
    store.whenDurable((error) => error === null && store.shrink(() => undefined));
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
