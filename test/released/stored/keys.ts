import { DEFAULT_SETTINGS, type StateSettingName } from '#dist/api/settings.js';
import { parseSortableNumber } from '#dist/state/format/binary.js';
import { checkState, checkValueFiles } from '#dist/state/saved/check-state.js';
import type { ChangeEvent } from '#dist/state/format/change-event.js';
import { decodeLease, type Lease } from '#dist/state/leases/leases.js';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import { namespaces, prefixRange } from '#dist/state/format/namespaces.js';
import { savedTombstones } from '#dist/state/keys/range-tombstones.js';
import { decodeRecord, isPagedString, mark, withPages, type RecordView } from '#dist/state/format/records.js';
import { joinPages } from '#dist/state/pages/string-pages.js';
import type { OpResult } from '#dist/api/replies.js';
import { loadSessions, type SavedSession } from '#dist/state/sessions/session-storage.js';
import { loadHeader } from '#dist/state/saved/state-header.js';
import type { StateStorage } from '#dist/storage/store/store.js';
import { listed, shown } from './shown.ts';

/** The whole state of the key-value store. Times are log time, unless a record names another time base. */
export interface KeyState {
  /** The timestamp of the last log entry. */
  readonly timeMs: number;
  readonly stateHash: string;
  /** The version of the last change. */
  readonly version: number;
  readonly records: readonly StoredRecord[];
  readonly leases: readonly (Lease & { readonly id: number })[];
  readonly sessions: readonly SavedSession[];
  /** The sessions before a migration. */
  readonly storedSessions?: readonly SavedSession[];
  readonly changes: readonly ChangeEvent[];
  /** The time of a scheduled flush of all keys, or 0 if there is none. */
  readonly flushAtMs: number;
  /** The last session and lease IDs issued. IDs are never reused. */
  readonly lastSession: number;
  readonly lastLease: number;
  /** The numbers of deleted ranges, and of collections and detached subtrees, whose records or pages are still stored. */
  readonly pending: { readonly ranges: number; readonly collections: number };
  /** The rest of the state, from release 4. */
  readonly metadata: object | null;
}

interface StoredRecord extends RecordView {
  readonly key: string;
  /** The key is no longer visible, but its record has not been purged. */
  readonly isGone: boolean;
}

/** Reads a saved state, and throws if it is inconsistent. The records of a `release` from 4 on describe more. The machine cannot be used afterwards. */
export function keyState(
  machine: KvStateMachine,
  below: StateStorage,
  timeMs: number,
  release: number,
): KeyState {
  const { version, changesCompactedThrough, flushAtMs, lastSession, lastLease } = loadHeader(below);
  const oldest = release >= 4 ? machine.oldestVersion : 0;
  const changes = machine.past.changes(Math.max(changesCompactedThrough + 1, oldest), Infinity);
  if (changes === 'compacted') throw new Error('the history lacks changes that the header lists as retained');
  const keys = entriesOf(below, namespaces.record).map(([key]) => key);
  const gone = new Set(keys.filter((key) => machine.get(key) === undefined));
  const metadata = release >= 4 ? describeMetadata(machine, timeMs) : null;
  // The checks open the history and the value files again, which closes them for the machine.
  const { stateHash, savedStateHash } = checkState(below);
  if (stateHash !== savedStateHash)
    throw new Error(`the state hash is ${stateHash}, but ${savedStateHash} was saved`);
  const storage = checkValueFiles(below);
  const withContents = (record: Uint8Array): Uint8Array =>
    isPagedString(record)
      ? withPages(new Uint8Array(record), () => joinPages(record, (page) => storage.get(page)))
      : record;
  return {
    timeMs,
    stateHash,
    version,
    records: entriesOf(storage, namespaces.record).map(([key, bytes]) => ({
      key,
      ...decodeRecord(withContents(bytes)),
      isGone: gone.has(key),
    })),
    leases: entriesOf(storage, namespaces.lease).map(([id, bytes]) => {
      const lease = decodeLease(bytes);
      if (lease === null) throw new Error('malformed lease record');
      return { id: parseSortableNumber(id, 0), ...lease };
    }),
    sessions: loadSessions(storage),
    changes: changes.filter((change) => change.type !== 'announcement'),
    flushAtMs,
    lastSession,
    lastLease,
    pending: {
      ranges: savedTombstones(storage).length,
      collections: entriesOf(storage, namespaces.discarded).length,
    },
    metadata,
  };
}

/** Omits what has its default value. */
function describeMetadata(machine: KvStateMachine, timeMs: number): object {
  const { epochMs, downtimeMs, backupSchedule, archived, importedDatabases, alarms, isNearlyFull } = machine;
  const { memory, backupReport, restoredFrom } = machine;
  const settings = Object.entries(machine.settings).filter(
    ([name, value]) => name in machine.chosenSettings && value !== DEFAULT_SETTINGS[name as StateSettingName],
  );
  const expiries = machine.redisDatabasesToVisit
    .map((database) => {
      const { expiring, averageTtlMs } = machine.redis.expiriesOf(database, timeMs);
      // The records of release 4 have no average TTL for the databases of an active import.
      return { database, expiring, ...(!importedDatabases.includes(database) && { averageTtlMs }) };
    })
    .filter(({ expiring }) => expiring > 0);
  return {
    epochMs,
    downtimeMs,
    oldestVersions: { all: machine.oldestVersionIn('all'), main: machine.oldestVersionIn('main') },
    ...(settings.length > 0 && { settings: Object.fromEntries(settings) }),
    ...(expiries.length > 0 && { expiries }),
    ...(backupSchedule !== null && { backupSchedule }),
    ...(archived !== null && { archived }),
    ...(importedDatabases.length > 0 && { importedDatabases }),
    ...(alarms.active.length > 0 && { alarms: alarms.active }),
    ...(isNearlyFull && { isNearlyFull }),
    ...(Number.isFinite(memory.smallestBytes) && { smallestMemoryBytes: memory.smallestBytes }),
    ...(backupReport !== null && { backupReport }),
    ...(restoredFrom !== null && { restoredFrom }),
  };
}

const entriesOf = (storage: StateStorage, namespace: string): [string, Uint8Array][] =>
  Array.from(storage.range(prefixRange(namespace)), ([key, value]) => [key.slice(namespace.length), value]);

/** Converts the state to readable JSON for comparison. */
export const describeKeys = (state: KeyState): object => ({
  stateHash: state.stateHash,
  timeMs: state.timeMs,
  version: state.version,
  keyCount: state.records.filter(({ isGone }) => !isGone).length,
  flushAtMs: state.flushAtMs,
  lastSession: state.lastSession,
  lastLease: state.lastLease,
  ...(state.pending.ranges + state.pending.collections > 0 && { pending: state.pending }),
  ...state.metadata,
  keys: listed(state.records, ({ key, isGone, ...record }) => ({
    key: shown(Buffer.from(key, 'latin1')),
    ...describeRecord(record),
    ...(isGone ? { isGone } : {}),
  })),
  leases: listed(state.leases, ({ id, ttlMs, expiresAtMs, hadGrace, clientName }) => ({
    id,
    ttlMs,
    expiresAtMs,
    hadGrace,
    clientName,
  })),
  sessions: listed(
    state.storedSessions ?? state.sessions,
    ({ id, lastActivityMs, lowest, acknowledgedMs, evictedThrough, replies }) => ({
      id,
      lastActivityMs,
      lowest,
      ...(acknowledgedMs > 0 && { acknowledgedMs }),
      ...(evictedThrough > 0 && { evictedThrough }),
      replies: replies.map(([number, results]) => ({
        number,
        results: results && listed(results, describeResult),
      })),
    }),
  ),
  changes: listed(state.changes, ({ version, type, key, record }) => ({
    version,
    [type]: shown(Buffer.from(key, 'latin1')),
    ...(record === null ? {} : describeRecord(record)),
  })),
});

/** Describes a record, omitting fields that have their default value. */
const describeRecord = ({
  value,
  version,
  flags,
  expiresAtMs,
  timeBase = 0,
  lease,
  marks = 0,
}: RecordView): object => ({
  value: shown(value),
  version,
  ...(flags === 0 ? {} : { flags }),
  ...(expiresAtMs === 0 ? {} : { expiresAtMs }),
  ...(timeBase === 0 ? {} : { timeBase }),
  ...(lease === 0 ? {} : { lease }),
  ...((marks & mark.stale) === 0 ? {} : { isStale: true }),
  ...((marks & mark.won) === 0 ? {} : { isWon: true }),
});

export const describeResult = ({ value, ...result }: OpResult): object =>
  value === undefined ? result : { ...result, value: shown(value) };
