import { parseSortableNumber } from '#dist/kv/binary.js';
import { checkState } from '#dist/kv/check-state.js';
import type { ChangeEvent } from '#dist/kv/change-event.js';
import { decodeLease, type Lease } from '#dist/kv/leases.js';
import type { KvStateMachine } from '#dist/kv/machine.js';
import { namespaces, prefixRange } from '#dist/kv/namespaces.js';
import { decodeRecord, mark, type RecordView } from '#dist/kv/records.js';
import type { OpResult } from '#dist/kv/replies.js';
import { loadSessions, type SavedSession } from '#dist/kv/session-storage.js';
import { loadHeader } from '#dist/kv/state-header.js';
import type { StateStorage } from '#dist/store/store.js';
import { listed, shown } from './shown.ts';

/** The whole state of the key-value store. Times are the cluster's own. */
export interface KeyState {
  /** Of the last entry of the log. */
  readonly timeMs: number;
  readonly stateHash: string;
  /** Of the last change. */
  readonly version: number;
  readonly records: readonly StoredRecord[];
  readonly leases: readonly (Lease & { readonly id: number })[];
  readonly sessions: readonly SavedSession[];
  readonly changes: readonly ChangeEvent[];
  /** When all keys are to be removed; 0: never. */
  readonly flushAtMs: number;
  /** The last ids that were given out: none is given twice. */
  readonly lastSession: number;
  readonly lastLease: number;
}

interface StoredRecord extends RecordView {
  readonly key: string;
  /** Nobody sees the key any more, though its record still takes space. */
  readonly isGone: boolean;
}

/** Reads a saved state, and throws if it is inconsistent. */
export function keyState(machine: KvStateMachine, storage: StateStorage, timeMs: number): KeyState {
  const { stateHash, savedStateHash } = checkState(storage);
  if (stateHash !== savedStateHash)
    throw new Error(`the state hash is ${stateHash}, and was ${savedStateHash}`);
  const { version, changesCompactedThrough, flushAtMs, lastSession, lastLease } = loadHeader(storage);
  const changes = machine.changes(changesCompactedThrough + 1, Infinity);
  if (changes === 'compacted') throw new Error('changes are missing that the state says are kept');
  return {
    timeMs,
    stateHash,
    version,
    records: entriesOf(storage, namespaces.record).map(([key, bytes]) => ({
      key,
      ...decodeRecord(bytes),
      isGone: machine.get(key) === undefined,
    })),
    leases: entriesOf(storage, namespaces.lease).map(([id, bytes]) => {
      const lease = decodeLease(bytes);
      if (lease === null) throw new Error('a lease that is none');
      return { id: parseSortableNumber(id, 0), ...lease };
    }),
    sessions: loadSessions(storage),
    changes,
    flushAtMs,
    lastSession,
    lastLease,
  };
}

const entriesOf = (storage: StateStorage, namespace: string): [string, Uint8Array][] =>
  Array.from(storage.range(prefixRange(namespace)), ([key, value]) => [key.slice(namespace.length), value]);

/** The same for people, and to be compared. */
export const describeKeys = (state: KeyState): object => ({
  stateHash: state.stateHash,
  timeMs: state.timeMs,
  version: state.version,
  keyCount: state.records.filter(({ isGone }) => !isGone).length,
  flushAtMs: state.flushAtMs,
  lastSession: state.lastSession,
  lastLease: state.lastLease,
  keys: listed(state.records, ({ key, isGone, ...record }) => ({
    key: shown(Buffer.from(key, 'latin1')),
    ...describeRecord(record),
    ...(isGone ? { isGone } : {}),
  })),
  leases: listed(state.leases, ({ id, ttlMs, expiresAtMs }) => ({ id, ttlMs, expiresAtMs })),
  sessions: listed(state.sessions, ({ id, lastActivityMs, lowest, replies }) => ({
    id,
    lastActivityMs,
    lowest,
    replies: replies.map(([number, results]) => ({ number, results: listed(results, describeResult) })),
  })),
  changes: listed(state.changes, ({ version, type, key, record }) => ({
    version,
    [type]: shown(Buffer.from(key, 'latin1')),
    ...(record === null ? {} : describeRecord(record)),
  })),
});

/** Fields that have their usual value are left out. */
const describeRecord = ({ value, version, flags, expiresAtMs, lease, marks = 0 }: RecordView): object => ({
  value: shown(value),
  version,
  ...(flags === 0 ? {} : { flags }),
  ...(expiresAtMs === 0 ? {} : { expiresAtMs }),
  ...(lease === 0 ? {} : { lease }),
  ...((marks & mark.stale) === 0 ? {} : { isStale: true }),
  ...((marks & mark.won) === 0 ? {} : { isWon: true }),
});

export const describeResult = ({ value, ...result }: OpResult): object =>
  value === undefined ? result : { ...result, value: shown(value) };
