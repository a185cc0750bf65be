/**
 * The storage format of sessions: one entry per session under its id, followed by one entry per recorded
 * reply under the id and request number. A save therefore writes only what has changed.
 *
 * A large reply from release 4 is stored in parts. The key of each part after the first ends with the part's number.
 */
import { KvraftError } from '../../common/errors.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { parseSortableNumber, readUint53, sortableNumber, writeUint53 } from '../format/binary.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { decodeResults, encodeResults } from '../../api/replies.ts';
import type { HashedSession, RecordedResults } from '../format/state-hash.ts';

const FIELD_BYTES = 8;
/** A session has two fields, a third for an owner, or all five. Those that are left out are 0. */
const FIELD_COUNTS: readonly number[] = [2, 3, 5];
const SESSION_KEY_LENGTH = 1 + 8;
const REPLY_KEY_LENGTH = SESSION_KEY_LENGTH + 8;
/** MessagePack's nil, which stands for a reply without results. */
const NO_RESULTS = 0xc0;

export interface SavedSession extends HashedSession {
  readonly replies: (readonly [number: number, results: RecordedResults, partCount: number])[];
}

export function saveSession(storage: StateStorage, session: HashedSession): void {
  const { id, lastActivityMs, lowest, owner, acknowledgedMs, evictedThrough } = session;
  const fields = [lastActivityMs, lowest, owner, acknowledgedMs, evictedThrough];
  if (acknowledgedMs === 0 && evictedThrough === 0) fields.length = owner === 0 ? 2 : 3;
  const bytes = new Uint8Array(FIELD_BYTES * fields.length);
  for (const [at, field] of fields.entries()) writeUint53(bytes, FIELD_BYTES * at, field);
  storage.put(sessionKey(id), bytes);
}

export function saveReply(storage: StateStorage, id: number, number: number, results: RecordedResults): void {
  storage.put(replyKey(id, number), results === null ? Uint8Array.of(NO_RESULTS) : encodeResults(results));
}

export const deleteSession = (storage: StateStorage, id: number): void => storage.delete(sessionKey(id));

export function deleteReply(storage: StateStorage, id: number, number: number, partCount: number): void {
  for (let part = 0; part < partCount; part++) storage.delete(partKey(replyKey(id, number), part));
}

/** Returns all saved sessions in id order. Throws `STORE_DAMAGED`. */
export function loadSessions(storage: StateStorage): SavedSession[] {
  const sessions: SavedSession[] = [];
  const entries = storage.range(prefixRange(namespaces.session));
  for (const [key, bytes, partCount] of joinParts(entries)) {
    const id = parseSortableNumber(key, 1);
    if (key.length === SESSION_KEY_LENGTH && FIELD_COUNTS.includes(bytes.length / FIELD_BYTES)) {
      sessions.push(decodeSession(id, bytes));
      continue;
    }
    const session = sessions.at(-1);
    const results = key.length === REPLY_KEY_LENGTH ? decodeReply(bytes) : undefined;
    if (session?.id !== id || results === undefined) {
      const message = `the stored session ${id} is damaged: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    session.replies.push([parseSortableNumber(key, SESSION_KEY_LENGTH), results, partCount]);
  }
  return sessions;
}

/** Yields the entries, and joins each reply with its consecutive parts. */
function* joinParts(
  entries: Iterable<readonly [StateKey, Uint8Array]>,
): Generator<[key: StateKey, bytes: Uint8Array, partCount: number], void> {
  let first: StateKey = '';
  let parts: Uint8Array[] = [];
  const joined = (): Uint8Array => (parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts));
  for (const [key, bytes] of entries) {
    if (first.length === REPLY_KEY_LENGTH && key === partKey(first, parts.length)) parts.push(bytes);
    else {
      if (parts.length > 0) yield [first, joined(), parts.length];
      first = key;
      parts = [bytes];
    }
  }
  if (parts.length > 0) yield [first, joined(), parts.length];
}

function decodeSession(id: number, bytes: Uint8Array): SavedSession {
  const field = (at: number): number =>
    FIELD_BYTES * at < bytes.length ? readUint53(bytes, FIELD_BYTES * at) : 0;
  return {
    id,
    lastActivityMs: field(0),
    lowest: field(1),
    owner: field(2),
    acknowledgedMs: field(3),
    evictedThrough: field(4),
    replies: [],
  };
}

/** Returns undefined if the bytes are malformed. */
const decodeReply = (bytes: Uint8Array): RecordedResults | undefined =>
  bytes.length === 1 && bytes[0] === NO_RESULTS ? null : (decodeResults(bytes) ?? undefined);

const sessionKey = (id: number): StateKey => namespaces.session + sortableNumber(id);

const replyKey = (id: number, number: number): StateKey => sessionKey(id) + sortableNumber(number);

const partKey = (reply: StateKey, part: number): StateKey =>
  part === 0 ? reply : reply + sortableNumber(part);
