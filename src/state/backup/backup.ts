import { NO_IMPORT, type ImportStatus } from '../../api/redis/import.ts';
import type { RpcBackup } from '../../api/rpc/rpc-replies.ts';
import type { HeldState, SavedState } from '../../storage/store/store.ts';
import { accessEntries } from '../access/access.ts';
import { savedOffsets } from '../cluster/clock.ts';
import {
  encodeBlock,
  encodeSwitched,
  entryBytes,
  RESERVED_KEY,
  SWITCHED_KEY,
  type BackupEntry,
} from './backup-block.ts';
import { liveRecords, type LiveRecord } from './live-records.ts';
import { readMetadata } from '../format/metadata.ts';
import { quotaEntries } from '../keys/quotas.ts';
import { REPLICATED_SETTINGS_KEY } from '../cluster/settings.ts';
import {
  changeRecord,
  isPagedString,
  rebaseFields,
  recordLease,
  recordTimeBase,
  timeBase,
  unpaged,
  withPages,
} from '../format/records.ts';
import { libraryEntries } from '../redis/libraries.ts';
import { livePages } from '../redis/saved-pages.ts';
import { halfRestored, isHalfRestored } from './restore.ts';
import { loadHeader } from '../saved/state-header.ts';
import { withValues } from '../values/saved-values.ts';
import { joinPages } from '../pages/string-pages.ts';

/** One block skips at most this many bytes of hidden records, each counting at least the minimum, so that it does not stall the server. */
const SKIPPED_BYTES_MAX = 4 * 1024 * 1024;
const SKIPPED_RECORD_BYTES_MIN = 512;

/** An entry of the backup, or the size of a hidden record that was skipped. */
type Step = BackupEntry | number;

/** The metadata of a backup, which precedes its first block. */
export type BackupFacts = Omit<RpcBackup, 'backup'>;

/** TTLs count from the log time `stampMs`. Throws `RESTORING` if the state is itself a partly restored backup. */
export function factsOf(held: HeldState, stampMs: number): BackupFacts {
  return held.read((stored) => {
    const state = withValues(stored);
    if (isHalfRestored(state)) throw halfRestored();
    const { version, keyCount: keys } = loadHeader(state);
    const epochMs = savedOffsets(state)[timeBase.wall];
    return { version, keys, logTimeMs: stampMs, ...(epochMs !== 0 && { wallTimeMs: stampMs + epochMs }) };
  });
}

/** Reads the user data of a saved state block by block, as of the moment when the state was saved. */
export class StateBackup {
  readonly facts: BackupFacts;
  readonly #held: HeldState;
  readonly #entries: Iterator<Step>;

  /** See `factsOf` for `stampMs` and the error. */
  constructor(held: HeldState, stampMs = held.position.stampMs) {
    this.#held = held;
    this.facts = factsOf(held, stampMs);
    this.#entries = takenEntries(held.read(withValues), stampMs);
  }

  /** Returns the next block of about `blockBytes`, or null after the last. A block can be empty. Throws `SNAPSHOT_EXPIRED`. */
  next(blockBytes: number): Buffer | null {
    return this.#held.read(() => {
      const entries: BackupEntry[] = [];
      for (let bytes = 0, skipped = 0; bytes < blockBytes;) {
        if (skipped >= SKIPPED_BYTES_MAX) return encodeBlock(entries);
        const step = this.#entries.next();
        if (step.done === true) break;
        if (typeof step.value === 'number') skipped += Math.max(step.value, SKIPPED_RECORD_BYTES_MIN);
        else {
          entries.push(step.value);
          bytes += entryBytes(step.value);
        }
      }
      return entries.length === 0 ? null : encodeBlock(entries);
    });
  }

  close(): void {
    this.#held.close();
  }
}

/**
 * Yields the entries that a backup contains: keys, function libraries, users and roles, quotas, replicated settings and completed imports. The pages of a collection precede its record. Indexes are rebuilt on
 * restore. Sessions, leases and changes belong to the clients of one cluster, and the replica's own entries
 * describe its members.
 */
function* takenEntries(state: SavedState, stampMs: number): Generator<Step, undefined> {
  const reserved = state.get(RESERVED_KEY);
  if (reserved !== undefined) yield [RESERVED_KEY, reserved];
  const offsets = savedOffsets(state);
  for (const live of liveRecords(state, stampMs)) {
    if (typeof live === 'number') {
      yield live;
      continue;
    }
    const record = rebaseFields(withEndInLogTime(live), timeBase.log, offsets);
    if (isPagedString(record)) yield [live.key, withValue(state, record)];
    else {
      yield* livePages(state, record);
      yield [live.key, record];
    }
  }
  yield* libraryEntries(state);
  yield* accessEntries(state);
  yield* quotaEntries(state);
  const settings = state.get(REPLICATED_SETTINGS_KEY);
  if (settings !== undefined) yield [REPLICATED_SETTINGS_KEY, settings];
  const { switched } = readMetadata<ImportStatus>(state, 'redisImport') ?? NO_IMPORT;
  if (switched.length > 0) yield [SWITCHED_KEY, encodeSwitched(switched)];
  return undefined;
}

/** A backup has a paged string as an ordinary value. */
const withValue = (state: SavedState, record: Uint8Array): Uint8Array =>
  unpaged(withPages(new Uint8Array(record), () => joinPages(record, (key) => state.get(key))));

/** All expiry times in a backup are in log time, and a leased key expires no later than its lease. */
function withEndInLogTime({ record, endMs }: LiveRecord): Uint8Array {
  const isUnchanged = recordLease(record) === 0 && recordTimeBase(record) === timeBase.log;
  return isUnchanged ? record : changeRecord(record, { expiresAtMs: endMs });
}
