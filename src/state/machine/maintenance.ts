import type { StateStorage } from '../../storage/store/store.ts';
import type { Access } from '../access/access.ts';
import type { AtomicRemoval } from '../keys/atomic-removal.ts';
import type { Restore } from '../backup/restore.ts';
import type { ExpireCommand } from '../commands.ts';
import type { DiskLimit } from '../eviction/disk-limit.ts';
import type { Eviction } from '../eviction/eviction.ts';
import type { FileSpace } from './file-space.ts';
import type { History } from '../history/history.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { KnownChanges } from '../past/known-changes.ts';
import type { ExpiryMigration } from '../keys/expiry-migration.ts';
import type { Migration } from '../keys/record-migration.ts';
import type { MetadataEntry } from '../format/metadata.ts';
import type { KvOptions } from '../options.ts';
import type { Quotas } from '../keys/quotas.ts';
import type { ChangeLimit } from '../redis/change-limit.ts';
import type { RedisState } from '../redis/state.ts';
import type { Removal } from '../keys/removal.ts';
import type { Reply } from '../../api/replies.ts';
import type { Sessions } from '../sessions/sessions.ts';

/**
 * The purge batch size while clients are writing. A write may queue behind two batches, and the first batches
 * take 40 µs per record before the code is optimized. An idle leader uses full batches, because it starts
 * only one per tick.
 */
const PURGED_DURING_WRITES = 200;
const QUIET_AFTER_MS = 250;
/** A restore refuses all clients until the replaced data is removed, so one command then removes this many batches. */
const CLEARING_BATCHES = 4;

interface MaintenanceParts {
  readonly storage: StateStorage;
  readonly options: KvOptions;
  readonly keys: KeySpace;
  readonly history: History;
  readonly known: KnownChanges;
  readonly removal: Removal;
  readonly atomicRemoval: AtomicRemoval;
  readonly migration: Migration;
  readonly expiryMigration: ExpiryMigration;
  readonly quotas: Quotas;
  readonly eviction: Eviction;
  readonly diskLimit: DiskLimit;
  readonly sessions: Sessions;
  readonly access: Access;
  readonly redis: RedisState;
  readonly space: FileSpace;
  readonly nearlyFull: MetadataEntry<boolean>;
  readonly changeLimit: ChangeLimit;
  readonly restore: Pick<Restore, 'isClearing'>;
}

/**
 * Periodic maintenance through expire commands: when the next one is due, what the leader puts in it, and how
 * it is applied.
 */
export class Maintenance {
  readonly #parts: MaintenanceParts;
  /** Caches the next of the rarely changing deadlines, and whether those of scans were included. */
  #found = { nextMs: Infinity, mayScan: true };
  /** The log time of the last batch. It may differ between servers. */
  writtenMs = -Infinity;

  constructor(parts: MaintenanceParts) {
    this.#parts = parts;
  }

  /** The log time of the next deadline, or null. */
  nextMs(): number | null {
    const { keys, removal, access, migration, quotas, sessions, history, redis, diskLimit } = this.#parts;
    if (this.#hasSpaceChanged || this.#parts.changeLimit.due !== null || this.#parts.eviction.isDue) return 0;
    const mayScan = this.#mayScan;
    if (keys.hasNewDeadlines || mayScan !== this.#found.mayScan) {
      const nextMs = earliest(
        keys.nextDueMs,
        keys.nextFieldDueMs,
        removal.nextMs,
        access.nextMs(),
        redis.nextMs,
      );
      const scans = [
        removal.nextPurgeMs,
        migration.nextMs,
        this.#parts.expiryMigration.nextMs,
        quotas.nextMs,
      ];
      this.#found = { nextMs: mayScan ? earliest(nextMs, ...scans) : nextMs, mayScan };
      keys.hasNewDeadlines = false;
    }
    // The session and history deadlines change with every write, so they are not cached.
    const nextMs = earliest(this.#found.nextMs, sessions.nextMs(), history.nextMs(), diskLimit.nextMs);
    return nextMs === Infinity ? null : nextMs;
  }

  /** Builds the expire command for log time `nowMs`. */
  command(nowMs: number): ExpireCommand {
    const { history, removal, space, eviction, diskLimit } = this.#parts;
    const changeBytesMax = this.#parts.changeLimit.due;
    const purgesLess = removal.nextPurgeMs !== null && nowMs < this.writtenMs + QUIET_AFTER_MS;
    return {
      command: 'expire',
      ...(this.#mayScan ? {} : { scans: false }),
      ...history.dueCompaction(nowMs),
      ...(this.#hasSpaceChanged ? { isNearlyFull: space.isNearlyFull } : {}),
      ...(changeBytesMax === null ? {} : { changeBytesMax }),
      ...(eviction.isDue ? { victims: eviction.choose(nowMs) } : {}),
      ...((diskLimit.nextMs ?? Infinity) <= nowMs ? { diskLimit: diskLimit.wantedBytes } : {}),
      ...(purgesLess ? { purges: PURGED_DURING_WRITES } : {}),
    };
  }

  run(
    {
      scans,
      oldest,
      oldestRedis,
      isNearlyFull,
      changeBytesMax,
      diskLimit,
      purges = Infinity,
      victims = [],
    }: ExpireCommand,
    stampMs: number,
  ): Reply {
    const { options, keys, known, removal, access, migration, quotas, sessions, redis } = this.#parts;
    if (isNearlyFull !== undefined) this.#parts.nearlyFull.value = isNearlyFull;
    if (changeBytesMax !== undefined) this.#parts.changeLimit.set(changeBytesMax);
    if (oldest !== undefined) known.compact(oldest);
    if (oldestRedis !== undefined) this.#parts.history.compactRedis(oldestRedis);
    const before = keys.count;
    this.#parts.atomicRemoval.expire(stampMs);
    const batches = this.#parts.restore.isClearing ? CLEARING_BATCHES : 1;
    removal.run(stampMs, options, scans === false ? 0 : purges, batches);
    this.#parts.eviction.run(victims, stampMs);
    if (diskLimit !== undefined) this.#parts.diskLimit.set(diskLimit, stampMs);
    access.expireDue(stampMs);
    redis.removeDiscarded(stampMs, batches);
    if (scans !== false) {
      migration.run(stampMs, options);
      this.#parts.expiryMigration.run(stampMs, options);
      quotas.run(stampMs, options, keys);
    }
    return { status: 'expired', keys: before - keys.count, sessions: sessions.expireDue(stampMs) };
  }

  get #hasSpaceChanged(): boolean {
    const { space, nearlyFull } = this.#parts;
    return space.isNearlyFull !== (nearlyFull.value === true);
  }

  /** True if the local storage can scan a batch in time proportional to the records that it returns. */
  get #mayScan(): boolean {
    return this.#parts.storage.isPrepared !== false;
  }
}

function earliest(...deadlines: readonly (number | null)[]): number {
  let earliestMs = Infinity;
  for (const deadline of deadlines) earliestMs = Math.min(earliestMs, deadline ?? Infinity);
  return earliestMs;
}
