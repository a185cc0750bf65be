/**
 * The storage format of sessions: one entry per session under its id, followed by one entry per recorded
 * reply under the id and request number. A save therefore writes only what has changed.
 */
import { KvraftError } from '../../base/errors.ts';
import type { StateKey, StateStorage } from '../../replication/store/store.ts';
import { parseSortableNumber, readUint53, sortableNumber, writeUint53 } from '../binary.ts';
import { namespaces, prefixRange } from '../namespaces.ts';
import type { OpResult } from '../../api/replies.ts';
import { decodeResults, encodeResults } from '../../api/replies.ts';
import type { HashedSession } from '../state-hash.ts';

const SESSION_BYTES = 16;
/** The encoded size of a session with an owner. */
const OWNED_SESSION_BYTES = 24;
const SESSION_KEY_LENGTH = 1 + 8;

export interface SavedSession extends HashedSession {
  readonly replies: (readonly [number: number, results: readonly OpResult[]])[];
}

export function saveSession(
  storage: StateStorage,
  { id, lastActivityMs, lowest, owner }: HashedSession,
): void {
  const bytes = new Uint8Array(owner === 0 ? SESSION_BYTES : OWNED_SESSION_BYTES);
  writeUint53(bytes, 0, lastActivityMs);
  writeUint53(bytes, 8, lowest);
  if (owner !== 0) writeUint53(bytes, 16, owner);
  storage.put(sessionKey(id), bytes);
}

export function saveReply(
  storage: StateStorage,
  id: number,
  number: number,
  results: readonly OpResult[],
): void {
  storage.put(replyKey(id, number), encodeResults(results));
}

export const deleteSession = (storage: StateStorage, id: number): void => storage.delete(sessionKey(id));

export const deleteReply = (storage: StateStorage, id: number, number: number): void =>
  storage.delete(replyKey(id, number));

/** Returns all saved sessions in id order. Throws `STORE_DAMAGED`. */
export function loadSessions(storage: StateStorage): SavedSession[] {
  const sessions: SavedSession[] = [];
  for (const [key, bytes] of storage.range(prefixRange(namespaces.session))) {
    const id = parseSortableNumber(key, 1);
    if (key.length === SESSION_KEY_LENGTH && isSession(bytes)) {
      const owner = bytes.length === SESSION_BYTES ? 0 : readUint53(bytes, 16);
      const times = { lastActivityMs: readUint53(bytes, 0), lowest: readUint53(bytes, 8) };
      sessions.push({ id, ...times, owner, replies: [] });
      continue;
    }
    const session = sessions.at(-1);
    const results = decodeResults(bytes);
    if (session?.id !== id || results === null) {
      const message = `the stored session ${id} is damaged: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    session.replies.push([parseSortableNumber(key, SESSION_KEY_LENGTH), results]);
  }
  return sessions;
}

const isSession = ({ length }: Uint8Array): boolean =>
  length === SESSION_BYTES || length === OWNED_SESSION_BYTES;

const sessionKey = (id: number): StateKey => namespaces.session + sortableNumber(id);

const replyKey = (id: number, number: number): StateKey => sessionKey(id) + sortableNumber(number);
