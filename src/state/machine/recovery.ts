import { changeRecord, inLogTime, recordTimeBase, storedExpiryMs } from '../format/records.ts';
import type { Parts } from './parts.ts';

/**
 * Prepares a state that may lack its cluster's last writes for a new cluster. As after a restore, new versions and ids
 * continue above `version`, and all leases end: the missing writes may have given a lock to another client.
 */
export function recoverState(parts: Parts, version: number, stampMs: number): void {
  const { keys, history, sessions, leases } = parts;
  history.stampMs = stampMs;
  keys.raise(version);
  sessions.raise(version);
  leases.raise(version);
  for (const [id, { ttlMs }] of leases.living(stampMs)) {
    // The missing writes may also have renewed the lease, so its keys stay for a whole TTL.
    const endMs = Math.min(stampMs + ttlMs, Number.MAX_SAFE_INTEGER);
    for (const key of Array.from(leases.membersOf(id))) detach(parts, key, endMs);
    leases.revoke(id, stampMs);
  }
  keys.hasNewDeadlines = true;
}

/** Replaces a key's lease with a TTL. The key gets a new version, which invalidates its fencing token. */
function detach({ keys, clock }: Parts, key: string, endMs: number): void {
  const record = keys.visible(key);
  if (record === undefined) return;
  const ownEndMs = inLogTime(storedExpiryMs(record), recordTimeBase(record), clock.offsets);
  const changes = { lease: 0, version: keys.version + 1, expiresAtMs: Math.min(ownEndMs || endMs, endMs) };
  keys.put(key, record, changeRecord(record, changes));
}
