import { KvraftError } from '../base/errors.ts';
import { limits } from '../base/limits.ts';
import type { StateKey, StateStorage } from '../store/store.ts';
import { SETTINGS_KEY, type Access, type AccessSettings } from './access/access.ts';
import { isSavedAccess } from './access/saved-access.ts';
import { decodeBlock, type BackupEntry } from './backup-block.ts';
import type { ManagingCommand, RestoreCommand } from './commands.ts';
import type { KeySpace } from './key-space.ts';
import { namespaces } from './namespaces.ts';
import { Noted, notedIn } from './noted.ts';
import {
  changeRecord,
  decodeRecord,
  encodeRecord,
  hasHistory,
  isWhole,
  recordExpiresAtMs,
  recordLease,
  recordVersion,
} from './records.ts';
import { quotaOf, type Quotas } from './quotas.ts';
import type { Removal } from './removal.ts';
import type { Reply, RestoreReply } from './replies.ts';
import type { StateHash } from './state-hash.ts';

/** Why nothing is read or written now. */
export const halfRestored = (): KvraftError =>
  new KvraftError(
    'RESTORING',
    'only a part of a backup has been restored as yet: wait for the end of kvraft restore, or run it again',
    { retryable: true },
  );

const NAME = 'restore';

/** Whether a saved state is a part of a backup. */
export const isHalfRestored = (state: Pick<StateStorage, 'get'>): boolean =>
  notedIn<RestoreState>(state, NAME)?.isOver === false;

/** How far the restore has come that is under way, or which one came to its end last. */
interface RestoreState {
  /** Of the backup. */
  readonly backup: string;
  /** Drawn by the client that began: a copy of its command that comes late begins nothing. */
  readonly attempt: number;
  /** The number of the block that comes next. */
  readonly next: number;
  /** What the log time here is ahead of that in the backup. */
  readonly shiftMs: number;
  /** Whether users and roles come back, too: those of a cluster that has some stay. */
  readonly takesAccess: boolean;
  /** The same of quotas. */
  readonly takesQuotas: boolean;
  /** What counts for users and roles once all are there; null: has not come. */
  readonly access: AccessSettings | null;
  readonly isOver: boolean;
}

/** What a restore changes. */
interface RestoredParts {
  readonly storage: StateStorage;
  readonly hash: StateHash;
  readonly keys: KeySpace;
  readonly removal: Removal;
  readonly access: Access;
  readonly quotas: Quotas;
  /** Has ids of sessions and leases go on above this one. */
  readonly raiseIds: (above: number) => void;
}

/**
 * Fills an empty store with a backup, block by block, each a command of the log. Until the last one has come the store says that it is
 * being restored, and nobody reads or writes it: a half would pass for the whole.
 *
 * Keys come back with the versions that they had. New ones begin far above all that was written after the backup: who remembers a version
 * or a fencing token from then never finds it with something else.
 */
export class Restore {
  readonly #parts: RestoredParts;
  readonly #noted: Noted<RestoreState>;
  readonly #lastBackup: Noted<{ readonly takenAtMs: number }>;

  constructor(parts: RestoredParts) {
    this.#parts = parts;
    this.#noted = new Noted(parts.storage, parts.hash, NAME);
    this.#lastBackup = new Noted(parts.storage, parts.hash, 'backup');
  }

  /** The wall time of the last backup that somebody has, in milliseconds; null: none is known. */
  get lastBackupMs(): number | null {
    return this.#lastBackup.value?.takenAtMs ?? null;
  }

  /** Whether there is a part of a backup, and no whole. */
  get isInFlight(): boolean {
    return this.#noted.value?.isOver === false;
  }

  load(): void {
    this.#noted.load();
    this.#lastBackup.load();
  }

  run(command: Exclude<ManagingCommand, { command: 'compact' }>, stampMs: number): Reply {
    const { keys } = this.#parts;
    switch (command.command) {
      case 'note-backup':
        // Of backups that end at the same time the newest counts.
        this.#lastBackup.value = { takenAtMs: Math.max(command.takenAtMs, this.lastBackupMs ?? 0) };
        return { status: 'noted' };
      case 'raise-versions':
        if (this.isInFlight) return { status: 'half-restored' };
        keys.raise(command.above);
        return { status: 'noted' };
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

  #begin(
    { backup, attempt, version, logTimeMs }: Extract<RestoreCommand, { command: 'restore-begin' }>,
    stampMs: number,
  ): RestoreReply {
    const { keys, removal, access, quotas, raiseIds } = this.#parts;
    const state = this.#noted.value;
    if (state !== null && !state.isOver && state.backup === backup) return this.#reply();
    if (state?.attempt === attempt) return this.#reply();
    if (this.isInFlight) return { status: 'other-restore' };
    if (keys.count > 0) {
      return {
        status: 'not-empty',
        keys: keys.count,
        isRestored: state?.backup === backup && state.next > 0,
      };
    }
    if (keys.flushedCount > 0) return { status: 'purging', keys: keys.flushedCount };
    // One that was to come was about the keys of before.
    removal.flushAtMs = Infinity;
    keys.restart(version);
    raiseIds(version);
    this.#noted.value = {
      ...{ backup, attempt, next: 0, shiftMs: stampMs - logTimeMs, isOver: false },
      ...{ takesAccess: access.isEmpty, takesQuotas: quotas.isEmpty, access: null },
    };
    return this.#reply();
  }

  #take(
    { backup, number, block }: Extract<RestoreCommand, { command: 'restore-block' }>,
    stampMs: number,
  ): RestoreReply {
    const state = this.#noted.value;
    if (state === null || state.isOver || state.backup !== backup) return { status: 'no-restore' };
    // A copy, or one that has overtaken others: whoever sent it sees what is missing.
    if (number !== state.next) return this.#reply();
    const entries = decodeBlock(block);
    if (entries === null || !entries.every((entry) => this.#isSound(entry))) return { status: 'malformed' };
    let { access } = state;
    for (const [key, value] of entries) {
      if (key.startsWith(namespaces.record)) this.#restoreRecord(key.slice(1), value, state, stampMs);
      else if (key === SETTINGS_KEY)
        access = JSON.parse(Buffer.from(value).toString('utf8')) as AccessSettings;
      else if (key.startsWith(namespaces.quota)) this.#restoreQuota(key, value, state, stampMs);
      else if (state.takesAccess) this.#parts.access.restore(key, value, state.shiftMs);
    }
    this.#noted.value = { ...state, next: number + 1, access };
    return this.#reply();
  }

  #end({ backup, blocks }: Extract<RestoreCommand, { command: 'restore-end' }>): RestoreReply {
    const state = this.#noted.value;
    if (state === null || state.backup !== backup) return { status: 'no-restore' };
    if (state.next === blocks && !state.isOver) {
      if (state.takesAccess && state.access !== null) this.#parts.access.restored(state.access);
      this.#noted.value = { ...state, isOver: true };
    }
    return this.#reply();
  }

  /** Gives up what is under way: the store is empty again. */
  #drop(stampMs: number): RestoreReply {
    const state = this.#noted.value;
    if (state === null || state.isOver) return { status: 'no-restore' };
    this.#parts.removal.flush(stampMs);
    if (state.takesAccess) this.#parts.access.clear();
    if (state.takesQuotas) this.#parts.quotas.clear();
    // Whoever still fills it must not take this for the end.
    this.#noted.value = { ...state, next: 0, isOver: true };
    return this.#reply();
  }

  #reply(): RestoreReply {
    const { next = 0, isOver = true } = this.#noted.value ?? {};
    return { status: 'restoring', next, isOver };
  }

  #isSound([key, record]: BackupEntry): boolean {
    if (key.startsWith(namespaces.quota)) return quotaOf(key, record) !== null;
    if (!key.startsWith(namespaces.record)) return isSavedAccess(key, record);
    return (
      key.length > 1 &&
      key.length <= 1 + limits.keyBytesCeiling &&
      isWhole(record) &&
      recordVersion(record) <= this.#parts.keys.version
    );
  }

  #restoreQuota(key: StateKey, bytes: Uint8Array, { takesQuotas }: RestoreState, stampMs: number): void {
    const quota = quotaOf(key, bytes);
    if (takesQuotas && quota !== null) this.#parts.quotas.change(quota, stampMs);
  }

  #restoreRecord(key: string, stored: Uint8Array, { shiftMs }: RestoreState, stampMs: number): void {
    const { keys } = this.#parts;
    const storedEndMs = recordExpiresAtMs(stored);
    const endMs = storedEndMs === 0 ? 0 : storedEndMs + shiftMs;
    // The restore has taken longer than the key had left.
    if (endMs !== 0 && endMs <= stampMs) return;
    const isReady = endMs === 0 && hasHistory(stored);
    const record = isReady ? stored : changeRecord(stored, { expiresAtMs: endMs });
    if (recordLease(record) === 0) return keys.restore(key, record);
    // What hung on a lease, as a lock does, is nobody's: it gets another version, so that the token of whoever held it is void.
    const unheld = { ...decodeRecord(record), lease: 0, version: keys.version + 1 };
    const old = keys.stored(key);
    keys.put(key, old, encodeRecord(unheld, old));
  }
}
