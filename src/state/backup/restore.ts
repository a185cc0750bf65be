import { withNote, type BackupReport, type RestoreOrigin } from '../../api/backup-notes.ts';
import type { RestorePreparation, RestoreStatus } from '../../api/restore-status.ts';
import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { limits } from '../../common/limits.ts';
import { supports } from '../../common/releases.ts';
import { AWAITING_RESTORE, SETTINGS_KEY, type Access, type AccessSettings } from '../access/access.ts';
import { isSavedAccess, tokenIdsIn } from '../access/saved-access.ts';
import {
  decodeBlock,
  decodeReserved,
  decodeSwitched,
  RESERVED_KEY,
  SWITCHED_KEY,
  type BackupEntry,
} from './backup-block.ts';
import type { ArchiveProgress, ManagingCommand, RestoreCommand } from '../commands.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Leases } from '../leases/leases.ts';
import { namespaces } from '../format/namespaces.ts';
import { MetadataEntry, readMetadata } from '../format/metadata.ts';
import {
  keyOfRecord,
  changeRecord,
  collectionId,
  collectionType,
  decodeRecord,
  encodeRecord,
  hasExpiringFields,
  hasHistory,
  hasSoundFieldTimes,
  isExpiredAt,
  isPagedString,
  isWhole,
  rebaseFields,
  recordLease,
  recordVersion,
  storedExpiryMs,
  timeBase,
} from '../format/records.ts';
import { quotaOf, type Quotas } from '../keys/quotas.ts';
import { releaseOfChanges } from '../../api/settings.ts';
import { REPLICATED_SETTINGS_KEY, savedSettings, type Settings } from '../cluster/settings.ts';
import { collectionOfPage, isWholePage, PAGE_KEY_BYTES } from '../pages/pages.ts';
import type { DatabaseCount } from '../redis/database-count.ts';
import { Catalog, decodeLibrary, LIBRARY_ROWS, type Library } from '../redis/libraries.ts';
import type { LiveImport } from '../redis/live-import.ts';
import type { RedisState } from '../redis/state.ts';
import type { Removal } from '../keys/removal.ts';
import type { Reply, RestoreReply } from '../../api/replies.ts';
import type { StateHash } from '../format/state-hash.ts';

/** The error for reads and writes during a restore. */
export const halfRestored = (): KvraftError =>
  new KvraftError(
    'RESTORING',
    'a backup is only partly restored: wait for kvraft restore to finish, or run it again',
    { retryable: true },
  );

const NAME = 'restore';

/** Collection ids must leave room for later ones, as versions do. */
const isId = (id: number): boolean => id <= limits.restoredVersionMax;

/** True if a saved state is a partly restored backup. */
export const isHalfRestored = (state: Pick<StateStorage, 'get'>): boolean =>
  readMetadata<RestoreState>(state, NAME)?.isOver === false;

/** The progress of the current restore, or the final state of the last one. */
interface RestoreState {
  /** The id of the backup. It is empty between `clear` and the begin command. */
  readonly backup: string;
  /** Chosen at random by the client, so that a late duplicate of its begin command does not start another restore. */
  readonly attempt: number;
  /** The number of the next expected block. */
  readonly next: number;
  /** How far this cluster's log time is ahead of the backup's. */
  readonly shiftMs: number;
  /** The age of the backup, which counts against the TTLs of Redis keys. */
  readonly ageMs?: number;
  /** Whether users and roles are restored. A cluster that has its own keeps them. */
  readonly takesAccess: boolean;
  /** Present if they may replace the cluster's own at the end. Until then they wait here, as text with one character per byte. */
  readonly staged?: readonly (readonly [StateKey, string])[] | undefined;
  /** Whether quotas are restored. A cluster that has its own keeps them. */
  readonly takesQuotas: boolean;
  /** Set if the store had no function libraries, so that an abort removes them all. */
  readonly takesLibraries?: true;
  /** The access settings to apply when the restore completes, or null until their block arrives. */
  readonly access: AccessSettings | null;
  readonly isOver: boolean;
  /** The id of a collection whose pages have arrived, but not yet its record. */
  readonly collection?: number | undefined;
  /** Set if the restore replaces earlier data. The cluster then keeps its users, quotas and settings. From release 7. */
  readonly replaces?: true;
  /** The note of `clear`. */
  readonly note?: string;
}

/** The latest hold. It stays after its end, so that a late duplicate of its command has no effect. */
interface Hold extends Pick<RestorePreparation, 'attempt' | 'note'> {
  readonly isOver: boolean;
}

/** The recorded progress of a continuous backup. */
export interface Archived extends ArchiveProgress {
  /** The wall-clock time of its first report. */
  readonly startedMs: number;
}

/** The last backup that a schedule has taken, and the interval of that schedule. */
export interface BackupSchedule {
  readonly takenAtMs: number;
  readonly everyMs: number;
}

/** The parts of the state machine that a restore changes. */
interface RestoredParts {
  readonly storage: StateStorage;
  readonly hash: StateHash;
  readonly keys: KeySpace;
  readonly removal: Removal;
  readonly leases: Leases;
  readonly access: Access;
  readonly quotas: Quotas;
  readonly settings: Settings;
  readonly redis: RedisState;
  readonly liveImport: LiveImport;
  readonly databaseCount: DatabaseCount;
  /** Returns the cluster version. */
  readonly release: () => number;
  /** Makes new session and lease ids continue above this number. */
  readonly raiseIds: (above: number) => void;
}

/**
 * Restores a backup into an empty store, with one log command per block. Reads and writes are rejected until
 * the restore completes, so that partial data is never mistaken for the whole. A store with data is first held,
 * so that the client can copy it, and then cleared.
 *
 * Keys keep their versions. New versions start far above anything written after the backup was taken, so a
 * version or fencing token that a client remembers from that time never matches different data.
 */
export class Restore {
  readonly #parts: RestoredParts;
  readonly #metadata: MetadataEntry<RestoreState>;
  readonly #hold: MetadataEntry<Hold>;
  readonly #restoredVersion: MetadataEntry<number>;
  readonly #lastBackup: MetadataEntry<{ readonly takenAtMs: number }>;
  readonly #archived: MetadataEntry<Archived | null>;
  readonly #schedule: MetadataEntry<BackupSchedule | null>;
  readonly #report: MetadataEntry<BackupReport | null>;
  readonly #origin: MetadataEntry<RestoreOrigin | null>;

  constructor(parts: RestoredParts) {
    this.#parts = parts;
    this.#metadata = new MetadataEntry(parts.storage, parts.hash, NAME);
    this.#hold = new MetadataEntry(parts.storage, parts.hash, 'restoreHold');
    this.#restoredVersion = new MetadataEntry(parts.storage, parts.hash, 'restoredVersion');
    this.#lastBackup = new MetadataEntry(parts.storage, parts.hash, 'backup');
    this.#archived = new MetadataEntry(parts.storage, parts.hash, 'archived');
    this.#schedule = new MetadataEntry(parts.storage, parts.hash, 'backupSchedule');
    this.#report = new MetadataEntry(parts.storage, parts.hash, 'backupReport');
    this.#origin = new MetadataEntry(parts.storage, parts.hash, 'restoredFrom');
  }

  /** Its texts are byte strings. */
  get report(): BackupReport | null {
    return this.#report.value;
  }

  get origin(): RestoreOrigin | null {
    return this.#origin.value;
  }

  get schedule(): BackupSchedule | null {
    return this.#schedule.value;
  }

  get archived(): Archived | null {
    return this.#archived.value;
  }

  /** The wall-clock time of the last backup of any kind in milliseconds, or null if none is known. */
  get lastBackupMs(): number | null {
    const takenAtMs = this.#lastBackup.value?.takenAtMs ?? null;
    const archivedMs = this.archived?.timeMs ?? 0;
    return archivedMs > (takenAtMs ?? 0) ? archivedMs : takenAtMs;
  }

  /** True while the store refuses clients. */
  get isInFlight(): boolean {
    return this.stage !== 'none';
  }

  get stage(): RestoreStatus['stage'] {
    if (this.#metadata.value?.isOver === false) return 'partial';
    return this.#hold.value?.isOver === false ? 'held' : 'none';
  }

  /** True between `clear` and the begin command, which waits for the removal of the earlier records. */
  get isClearing(): boolean {
    return this.stage === 'partial' && this.#metadata.value?.backup === '';
  }

  /** The version at which the last restore ended, or 0. Restored keys have lower versions, although they have changed then. */
  get restoredVersion(): number {
    return this.#restoredVersion.value ?? 0;
  }

  get status(): RestoreStatus {
    const { keys, redis, liveImport } = this.#parts;
    const { stage, attempt } = this;
    const { backup = '', note = '' } = (stage === 'partial' && this.#metadata.value) || {};
    const databases = redis
      .databasesToVisit(redis.reservedDatabases)
      .map((database) => [database, redis.keyCount(database) ?? 0] as const);
    return {
      stage,
      attempt,
      backup,
      note: stage === 'held' ? (this.#hold.value as Hold).note : note,
      version: keys.version,
      isImporting: liveImport.isActive,
      keys: keys.count,
      databases: databases.filter(([, count]) => count > 0),
      libraries: redis.libraries.catalog.libraries.length,
    };
  }

  /** Identifies the last restore; 0 if there has been none. */
  get attempt(): number {
    return this.#metadata.value?.attempt ?? 0;
  }

  load(): void {
    this.#metadata.load();
    this.#hold.load();
    this.#restoredVersion.load();
    this.#lastBackup.load();
    this.#archived.load();
    this.#schedule.load();
    this.#report.load();
    this.#origin.load();
  }

  run(command: Exclude<ManagingCommand, { command: 'compact' }>, stampMs: number): Reply {
    const { keys } = this.#parts;
    switch (command.command) {
      case 'note-backup':
        // Concurrent backups may finish in any order, so keep the newest time.
        this.#lastBackup.value = {
          takenAtMs: Math.max(command.takenAtMs, this.#lastBackup.value?.takenAtMs ?? 0),
        };
        if (command.everyMs !== undefined)
          this.#schedule.value = { takenAtMs: command.takenAtMs, everyMs: command.everyMs };
        return { status: 'noted' };
      case 'note-archive':
        this.#noteArchive(command, stampMs + (keys.clock.epochMs ?? 0));
        return { status: 'noted' };
      case 'note-backups':
        this.#report.value = withNote(this.report ?? {}, command, stampMs + (keys.clock.epochMs ?? 0));
        return { status: 'noted' };
      case 'raise-versions':
        if (this.isInFlight) return { status: 'half-restored' };
        keys.raise(command.above);
        return { status: 'noted' };
      case 'restore-prepare':
        return this.#prepare(command, stampMs);
      case 'restore-begin':
        return this.#begin(command, stampMs);
      case 'restore-block':
        return this.#take(command, stampMs);
      case 'restore-end':
        return this.#end(command);
      case 'restore-drop':
        return this.#drop(stampMs);
    }
  }

  #noteArchive({ index, timeMs }: ArchiveProgress, nowMs: number): void {
    const { timeMs: earlierMs = 0, startedMs = nowMs } = this.archived ?? {};
    this.#archived.value =
      index === 0 ? null : { index, timeMs: Math.min(timeMs || earlierMs, nowMs), startedMs };
    // Retiring also ends a schedule. One that is still running records itself again with its next backup.
    if (index === 0 && this.schedule !== null) this.#schedule.value = null;
    if (index === 0 && this.report !== null) this.#report.value = null;
  }

  #prepare(preparation: RestorePreparation, stampMs: number): RestoreReply {
    const { step, attempt, note } = preparation;
    if (step === 'clear') return this.#clear(preparation, stampMs);
    const isOwn = this.#hold.value?.attempt === attempt;
    if (step === 'release') {
      // A hold that has timed out can still arrive after its release.
      if (isOwn || this.stage !== 'held') this.#hold.value = { attempt, note: '', isOver: true };
    } else if (!isOwn) {
      if (this.stage === 'partial') return { status: 'other-restore' };
      if (this.#parts.liveImport.isActive) return { status: 'importing' };
      this.#hold.value = { attempt, note, isOver: false };
    }
    return this.#reply();
  }

  #release(): void {
    this.#hold.value = { attempt: (this.#hold.value as Hold).attempt, note: '', isOver: true };
  }

  #clear({ attempt, after, note }: RestorePreparation, stampMs: number): RestoreReply {
    const { keys, removal, redis, leases } = this.#parts;
    const { stage } = this;
    const state = this.#metadata.value;
    if (this.attempt === attempt) return this.#reply();
    // The sender's copy is complete only if its hold has lasted until now.
    if (stage === 'held' ? this.#hold.value?.attempt !== attempt : this.attempt !== after)
      return { status: 'other-restore' };
    if (stage === 'none' && keys.count > 0)
      return { status: 'not-empty', keys: keys.count, isRestored: false };
    if (stage === 'partial') this.#drop(stampMs);
    if (stage === 'held') {
      this.#release();
      removal.flush(stampMs);
      redis.libraries.replace(new Catalog());
      for (const [id] of leases.living(stampMs)) leases.revoke(id, stampMs);
    }
    const replaces = stage === 'held' || (stage === 'partial' && state?.replaces === true);
    this.#metadata.value = {
      ...{ backup: '', attempt, next: 0, shiftMs: 0, isOver: false },
      ...{ takesAccess: false, takesQuotas: false, access: null, note },
      ...(replaces && { replaces }),
    };
    return this.#reply();
  }

  #begin(
    {
      backup,
      attempt,
      version,
      logTimeMs,
      takenAtMs,
      source,
    }: Extract<RestoreCommand, { command: 'restore-begin' }>,
    stampMs: number,
  ): RestoreReply {
    const { keys, removal, access, quotas, redis, raiseIds } = this.#parts;
    const state = this.#metadata.value;
    if (state !== null && !state.isOver && state.backup === backup) return this.#reply();
    if (state?.attempt === attempt) return this.#reply();
    const cleared = this.isClearing ? state : null;
    if (this.isInFlight && cleared === null) return { status: 'other-restore' };
    if (keys.count > 0) {
      return {
        status: 'not-empty',
        keys: keys.count,
        isRestored: state?.backup === backup && state.next > 0,
      };
    }
    if (keys.flushedCount + redis.pages.discardedCount > 0)
      return { status: 'purging', keys: keys.flushedCount };
    // Cancel any delayed flush, which was meant for the previous keys.
    removal.flushAtMs = Infinity;
    const { replaces = false, note } = cleared ?? {};
    const stages = !replaces && !access.isEmpty && (keys.version === 0 || access.roles.has(AWAITING_RESTORE));
    keys.restart(version);
    if (redis.isOn) redis.turnOn(keys.state, []);
    raiseIds(version);
    const nowMs = stampMs + (keys.clock.epochMs ?? 0);
    if (source !== undefined || this.origin !== null)
      this.#origin.value = source === undefined ? null : { clusterId: source, atMs: nowMs };
    this.#metadata.value = {
      ...{ backup, attempt, next: 0, shiftMs: stampMs - logTimeMs, isOver: false },
      ...{ takesAccess: !replaces && access.isEmpty, takesQuotas: !replaces && quotas.isEmpty, access: null },
      ...(redis.libraries.catalog.libraries.length === 0 && { takesLibraries: true }),
      ...(stages && { staged: [] }),
      ...(takenAtMs !== undefined && { ageMs: Math.max(0, nowMs - takenAtMs) }),
      ...(replaces && { replaces }),
      ...(note !== undefined && { note }),
    };
    return this.#reply();
  }

  #take(
    { backup, number, block }: Extract<RestoreCommand, { command: 'restore-block' }>,
    stampMs: number,
  ): RestoreReply {
    const state = this.#metadata.value;
    if (state === null || state.isOver || state.backup !== backup) return { status: 'no-restore' };
    // The block is a duplicate or out of order. The reply tells the sender which block is expected.
    if (number !== state.next) return this.#reply();
    const entries = decodeBlock(block);
    if (entries === null || !entries.every((entry) => this.#isSound(entry))) return { status: 'malformed' };
    let { access, collection } = state;
    const staged = state.staged && [...state.staged];
    const libraries: Library[] = [];
    for (const [key, value] of entries) {
      collection = key.startsWith(namespaces.page) ? collectionOfPage(key) : undefined;
      if (collection !== undefined) this.#pages(collection).replace(key, value);
      else if (key.startsWith(namespaces.record))
        this.#restoreRecord(keyOfRecord(key), value, state, stampMs);
      else if (key.startsWith(LIBRARY_ROWS)) libraries.push(decodeLibrary(key, value) as Library);
      else if (key === SETTINGS_KEY)
        access = JSON.parse(Buffer.from(value).toString('utf8')) as AccessSettings;
      else if (key.startsWith(namespaces.quota)) this.#restoreQuota(key, value, state, stampMs);
      else if (key === REPLICATED_SETTINGS_KEY) this.#restoreSettings(value, state);
      else if (key === SWITCHED_KEY) this.#parts.liveImport.restore(decodeSwitched(value) ?? []);
      else if (key === RESERVED_KEY) this.#parts.databaseCount.reserve(decodeReserved(value) ?? 0);
      else if (state.takesAccess) this.#parts.access.restore(key, value, state.shiftMs);
      else staged?.push([key, Buffer.from(value).toString('latin1')]);
    }
    if (libraries.length > 0) this.#parts.redis.libraries.restore(libraries);
    this.#metadata.value = { ...state, next: number + 1, access, collection, staged };
    return this.#reply();
  }

  #end({ backup, blocks }: Extract<RestoreCommand, { command: 'restore-end' }>): RestoreReply {
    const state = this.#metadata.value;
    if (state === null || state.backup !== backup) return { status: 'no-restore' };
    if (state.next === blocks && !state.isOver) {
      if (state.takesAccess && state.access !== null) this.#parts.access.restored(state.access);
      if (state.staged !== undefined) this.#replaceAccess(state, state.staged);
      this.#parts.databaseCount.afterRestore();
      this.#metadata.value = { ...state, isOver: true, staged: undefined };
      if (supports(this.#parts.release(), 'replacingRestores')) this.#publish();
    }
    return this.#reply();
  }

  /** Starts the history at the restored keys. The skipped version wakes all watches and blocked commands. */
  #publish(): void {
    const { keys } = this.#parts;
    keys.raise(keys.version + 1);
    // The history has the state after each of its changes, so without this one, the first write of a client could not be undone.
    keys.beginTransaction(1);
    keys.announce(null);
    this.#restoredVersion.value = keys.version;
  }

  /** Replaces the users in one step, if they only stand in for those of the backup. Authentication stays enabled. */
  #replaceAccess(
    { access: settings, shiftMs }: RestoreState,
    staged: NonNullable<RestoreState['staged']>,
  ): void {
    const { access } = this.#parts;
    const entries = staged.map(([key, text]) => [key, Buffer.from(text, 'latin1')] as const);
    const saved = entries.flatMap(([key, bytes]) => tokenIdsIn(key, bytes));
    const isAwaited = access.roles.has(AWAITING_RESTORE);
    if (settings?.on === true && (isAwaited || saved.some((id) => access.ownerOf(id) !== undefined))) {
      access.clear();
      for (const [key, bytes] of entries) access.restore(key, bytes, shiftMs);
      access.restored(settings);
    } else if (isAwaited) access.change({ action: 'remove-role', role: AWAITING_RESTORE }, 0);
  }

  /** Aborts the restore in progress and empties the store. A held store keeps its data. */
  #drop(stampMs: number): RestoreReply {
    if (this.stage === 'held') {
      this.#release();
      return this.#reply();
    }
    const state = this.#metadata.value;
    if (state === null || state.isOver) return { status: 'no-restore' };
    this.#parts.removal.flush(stampMs);
    if (state.collection !== undefined) this.#parts.redis.pages.discard(state.collection, Infinity);
    this.#parts.databaseCount.afterRestore();
    if (state.takesAccess) this.#parts.access.clear();
    if (state.takesQuotas) this.#parts.quotas.clear();
    if (state.takesLibraries) this.#parts.redis.libraries.replace(new Catalog());
    if (this.origin !== null) this.#origin.value = null;
    // Reset `next`, so that a client that is still sending blocks does not mistake this for completion.
    this.#metadata.value = { ...state, next: 0, isOver: true, staged: undefined };
    return this.#reply();
  }

  #reply(): RestoreReply {
    const { next = 0, isOver = true } = this.#metadata.value ?? {};
    return { status: 'restoring', next, isOver };
  }

  #isSound([key, record]: BackupEntry): boolean {
    if (key.startsWith(namespaces.quota)) return quotaOf(key, record)?.action === 'set-quota';
    if (key === REPLICATED_SETTINGS_KEY) {
      const saved = savedSettings(record);
      return saved !== null && releaseOfChanges(saved) <= this.#parts.release();
    }
    if (key.startsWith(LIBRARY_ROWS)) return decodeLibrary(key, record) !== null;
    if (key === RESERVED_KEY) return decodeReserved(record) !== null;
    if (key === SWITCHED_KEY) return decodeSwitched(record) !== null;
    if (key.startsWith(namespaces.page))
      return key.length === PAGE_KEY_BYTES && isId(collectionOfPage(key)) && isWholePage(record);
    if (!key.startsWith(namespaces.record)) return isSavedAccess(key, record);
    if (isPagedString(record) || (hasExpiringFields(record) && !hasSoundFieldTimes(record))) return false;
    if (collectionType(record) !== undefined && !isId(collectionId(record))) return false;
    return (
      key.length > 1 &&
      key.length <= 1 + limits.keyBytesCeiling &&
      isWhole(record) &&
      recordVersion(record) <= this.#parts.keys.version
    );
  }

  /** Returns the store of pages, in which this collection id is now taken. */
  #pages(id: number): RedisState['pages'] {
    const { keys, redis } = this.#parts;
    keys.turnOnRedis();
    redis.pages.lastId = Math.max(redis.pages.lastId, id);
    return redis.pages;
  }

  #restoreSettings(bytes: Uint8Array, { replaces }: RestoreState): void {
    if (replaces !== true) this.#parts.settings.restore(savedSettings(bytes) ?? {});
  }

  #restoreQuota(key: StateKey, bytes: Uint8Array, { takesQuotas }: RestoreState, stampMs: number): void {
    const quota = quotaOf(key, bytes);
    if (takesQuotas && quota !== null) this.#parts.quotas.change(quota, stampMs);
  }

  #restoreRecord(
    key: string,
    stored: Uint8Array,
    { shiftMs, ageMs = 0 }: RestoreState,
    stampMs: number,
  ): void {
    const { keys } = this.#parts;
    const storedEndMs = storedExpiryMs(stored);
    const lostMs = this.#parts.redis.databaseOf(key) === null ? 0 : ageMs;
    const endMs = storedEndMs === 0 ? 0 : storedEndMs + shiftMs - lostMs;
    const id = collectionId(stored);
    const pages = id === 0 ? null : this.#pages(id);
    // The key has expired since the backup, or during the restore.
    if ((endMs !== 0 || (storedEndMs !== 0 && lostMs > 0)) && endMs <= stampMs)
      return pages?.discard(id, Infinity);
    const isReady = endMs === 0 && hasHistory(stored);
    const { offsets } = keys.clock;
    const timed = isReady ? stored : changeRecord(stored, { expiresAtMs: endMs });
    const record = rebaseFields(timed, timeBase.elapsed, offsets, shiftMs - lostMs);
    // The same for all fields of a hash.
    if (hasExpiringFields(record) && isExpiredAt(record, stampMs, offsets))
      return pages?.discard(id, Infinity);
    if (recordLease(record) === 0) return keys.restore(key, record);
    // A leased key, such as a lock, loses its lease and gets a new version, which invalidates the holder's
    // fencing token.
    const unheld = { ...decodeRecord(record), lease: 0, version: keys.version + 1 };
    const old = keys.stored(key);
    keys.put(key, old, encodeRecord(unheld, old));
  }
}
