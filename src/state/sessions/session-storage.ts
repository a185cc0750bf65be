/**
 * The storage format of sessions: one entry per session under its id, followed by one entry per recorded
 * reply under the id and request number. A save therefore writes only what has changed. A large reply
 * continues in further entries, whose keys end with a part number.
 */
import { KvraftError } from '../../common/errors.ts';
import { supports } from '../../common/releases.ts';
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
const REPLY_KEY_LENGTH = SESSION_KEY_LENGTH + 8;
/** An entry is read and sent in one step, so a very large one would stall a leader for longer than an election timeout. */
export const REPLY_PART_BYTES = 1024 * 1024;

export interface SavedSession extends HashedSession {
  readonly replies: (readonly [number: number, results: readonly OpResult[], partCount: number])[];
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

/** Returns the number of entries that the reply takes. */
export function saveReply(
  storage: StateStorage,
  id: number,
  number: number,
  results: readonly OpResult[],
  release: number,
): number {
  const bytes = encodeResults(results);
  const partBytes = supports(release, 'splitReplies') ? REPLY_PART_BYTES : bytes.length;
  let part = 0;
  for (let at = 0; at < bytes.length; at += partBytes)
    storage.put(replyKey(id, number, part++), bytes.subarray(at, at + partBytes));
  return part;
}

export const deleteSession = (storage: StateStorage, id: number): void => storage.delete(sessionKey(id));

export function deleteReply(storage: StateStorage, id: number, number: number, partCount: number): void {
  for (let part = 0; part < partCount; part++) storage.delete(replyKey(id, number, part));
}

/** Returns all saved sessions in id order. Throws `STORE_DAMAGED`. */
export function loadSessions(storage: StateStorage): SavedSession[] {
  const sessions: SavedSession[] = [];
  for (const { key, parts } of groupedEntries(storage)) {
    const id = parseSortableNumber(key, 1);
    const bytes = parts.length === 1 ? parts[0] : Buffer.concat(parts);
    if (key.length === SESSION_KEY_LENGTH && isSession(bytes)) {
      const owner = bytes.length === SESSION_BYTES ? 0 : readUint53(bytes, 16);
      const times = { lastActivityMs: readUint53(bytes, 0), lowest: readUint53(bytes, 8) };
      sessions.push({ id, ...times, owner, replies: [] });
      continue;
    }
    const session = sessions.at(-1);
    const results = key.length === REPLY_KEY_LENGTH ? decodeResults(bytes) : null;
    if (session?.id !== id || results === null) {
      const message = `the stored session ${id} is damaged: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    session.replies.push([parseSortableNumber(key, SESSION_KEY_LENGTH), results, parts.length]);
  }
  return sessions;
}

interface EntryGroup {
  readonly key: StateKey;
  readonly parts: [Uint8Array, ...Uint8Array[]];
}

/** Yields each stored session, and each reply together with its consecutive parts. */
function* groupedEntries(storage: StateStorage): Generator<EntryGroup, void> {
  let group: EntryGroup | undefined;
  for (const [key, bytes] of storage.range(prefixRange(namespaces.session))) {
    if (group?.key.length === REPLY_KEY_LENGTH && key === group.key + sortableNumber(group.parts.length)) {
      group.parts.push(bytes);
      continue;
    }
    if (group !== undefined) yield group;
    group = { key, parts: [bytes] };
  }
  if (group !== undefined) yield group;
}

const isSession = ({ length }: Uint8Array): boolean =>
  length === SESSION_BYTES || length === OWNED_SESSION_BYTES;

const sessionKey = (id: number): StateKey => namespaces.session + sortableNumber(id);

const replyKey = (id: number, number: number, part: number): StateKey =>
  sessionKey(id) + sortableNumber(number) + (part === 0 ? '' : sortableNumber(part));
