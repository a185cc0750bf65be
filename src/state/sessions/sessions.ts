import { assert } from '../../base/assert.ts';
import type { StateStorage } from '../../replication/store/store.ts';
import type { KvOptions } from '../options.ts';
import { type Linked, RecencyList } from './recency-list.ts';
import { failed, type OpResult, resultsBytes } from '../../api/replies.ts';
import type { SavedSession } from './session-storage.ts';
import { deleteReply, deleteSession, loadSessions, saveReply, saveSession } from './session-storage.ts';
import type { HashedSession, Share, StateHash } from '../state-hash.ts';

type SessionOptions = Pick<
  KvOptions,
  'sessionsMax' | 'sessionTtlMs' | 'sessionRepliesMax' | 'sessionReplyBytesMax'
>;

interface RecordedReply {
  readonly results: readonly OpResult[];
  readonly bytes: number;
  /** The reply's share of the state hash. */
  readonly share: Share;
  /** The number of entries that the reply takes in the storage, or 0 until it is written. */
  savedParts: number;
}

/** The state of one client's session. */
interface State extends HashedSession, Linked<State> {
  lastActivityMs: number;
  /** The lowest request number that the client has no reply for. */
  lowest: number;
  owner: number;
  /** The replies to executed requests, from `lowest` on. */
  readonly replies: Map<number, RecordedReply>;
  replyBytes: number;
  saved: boolean;
  dirty: boolean;
}

/** How a request is handled, given its number. */
export type SessionVerdict =
  | { readonly verdict: 'execute' }
  | { readonly verdict: 'repeated'; readonly results: readonly OpResult[] }
  | { readonly verdict: 'session-expired' | 'stale' | 'window-full' };

/**
 * The clients' sessions, which record the executed requests and their results. They are kept in memory and
 * written by `save`, so a reply that is acknowledged quickly is never written.
 */
export class Sessions {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #options: SessionOptions;
  readonly #sessions = new Map<number, State>();
  /** Ordered by last activity, so the oldest session is the first to expire. */
  #byActivity = new RecencyList<State>();
  readonly #dirty = new Set<State>();
  /** The sessions whose replies have reached `sessionReplyBytesMax` since the last save. */
  readonly #filled = new Set<State>();
  #lastId = 0;

  constructor(storage: StateStorage, hash: StateHash, options: SessionOptions) {
    this.#storage = storage;
    this.#hash = hash;
    this.#options = options;
  }

  get count(): number {
    return this.#sessions.size;
  }

  /** The most recently assigned id. Ids are never reused. */
  get lastId(): number {
    return this.#lastId;
  }

  /** True if the next save would write large replies that their client has not acknowledged yet. */
  get hasLargeUnsaved(): boolean {
    return this.#filled.size > 0;
  }

  /** If the large unsaved replies exceed `bytesMax`, returns those of their sessions that were not used after `usedMsMax`. */
  abandoned(bytesMax: number, usedMsMax: number): readonly Pick<State, 'id' | 'owner'>[] {
    const filled = [...this.#filled];
    const bytes = filled.reduce((sum, { replyBytes }) => sum + replyBytes, 0);
    return bytes > bytesMax ? filled.filter(({ lastActivityMs }) => lastActivityMs <= usedMsMax) : [];
  }

  /** True if the session's replies have reached `sessionReplyBytesMax`. */
  isFull(id: number): boolean {
    const session = this.#sessions.get(id);
    return session !== undefined && this.#isFull(session);
  }

  /** Makes new ids continue above this one. */
  raise(id: number): void {
    this.#lastId = Math.max(this.#lastId, id);
  }

  /**
   * Creates a session for `owner`, or for its first user if `owner` is 0. At the session limit, it evicts the
   * least recently used sessions, but none used within `sparedMs`. Returns null if none can be evicted.
   */
  register(stampMs: number, sparedMs = this.#options.sessionTtlMs, owner = 0): number | null {
    const { sessionsMax } = this.#options;
    if (this.#sessions.size >= sessionsMax) this.expireDue(stampMs);
    while (this.#sessions.size >= sessionsMax) {
      const { oldest } = this.#byActivity;
      if (oldest === null || oldest.lastActivityMs + sparedMs > stampMs) return null;
      this.#endUnusedSince(oldest.lastActivityMs);
    }
    const id = ++this.#lastId;
    const session = newState({ id, lastActivityMs: stampMs, lowest: 1, owner });
    this.#insert(session);
    this.#hash.addSession(session);
    this.#markDirty(session);
    return id;
  }

  /** True if the user owns the session or it does not exist. The user becomes the owner of an unowned session. */
  belongsTo(id: number, user: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined || session.owner === user) return true;
    if (session.owner !== 0) return false;
    this.#hash.removeSession(session);
    session.owner = user;
    this.#hash.addSession(session);
    this.#markDirty(session);
    return true;
  }

  /** Returns false if the session does not exist. */
  keepAlive(id: number, stampMs: number): boolean {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.#use(session, stampMs, session.lowest);
    return session !== undefined;
  }

  end(id: number): void {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.#remove(session);
  }

  /**
   * Returns the verdict for a request, marks the session as used, and drops the replies below `lowest`. An
   * overdue session that has not been ended yet survives, because none of its state was lost.
   */
  admit(id: number, number: number, lowest: number, stampMs: number): SessionVerdict {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.#use(session, stampMs, Math.max(lowest, session.lowest));
    return this.#judge(session, number, lowest);
  }

  /**
   * Predicts the verdict of `admit` before a request is proposed. The limit on numbers is exact, because it
   * depends only on the distance from the lowest. The limit on bytes ignores requests in flight.
   */
  preview(id: number, number: number, lowest: number): SessionVerdict['verdict'] {
    return this.#judge(this.#sessions.get(id), number, lowest).verdict;
  }

  /** Returns up to `limit` sessions with ids above `after`, in id order, for operators. */
  page(after: number, limit: number): readonly Pick<State, 'id' | 'owner' | 'lastActivityMs'>[] {
    const later = [...this.#sessions.values()].filter(({ id }) => id > after);
    return later.sort((a, b) => a.id - b.id).slice(0, limit);
  }

  /** Returns the recorded results of a request, or null. */
  recorded(id: number, number: number): readonly OpResult[] | null {
    return this.#sessions.get(id)?.replies.get(number)?.results ?? null;
  }

  /**
   * Records the results of an executed request. The size limit is checked beforehand, so the last results may
   * exceed it.
   */
  record(id: number, number: number, results: readonly OpResult[]): void {
    const session = this.#sessions.get(id);
    assert(
      session !== undefined && !session.replies.has(number),
      'a request is executed once, in its session',
    );
    const share = this.#hash.shareOfReply(id, number, results);
    const bytes = resultsBytes(results);
    session.replies.set(number, { results: lasting(results), bytes, share, savedParts: 0 });
    session.replyBytes += bytes;
    if (this.#isFull(session)) this.#filled.add(session);
    this.#hash.add(share);
    this.#markDirty(session);
  }

  /** The log time at which the next idle session expires, or null. */
  nextMs(): number | null {
    const { oldest } = this.#byActivity;
    return oldest === null ? null : oldest.lastActivityMs + this.#options.sessionTtlMs;
  }

  /** Ends all expired sessions (at most `sessionsMax`) and returns their number. */
  expireDue(stampMs: number): number {
    const before = this.count;
    this.#endUnusedSince(stampMs - this.#options.sessionTtlMs);
    return before - this.count;
  }

  /** Writes the changed sessions to the storage. The caller must save `lastId` separately. */
  save(release: number): void {
    for (const session of this.#dirty) {
      session.dirty = false;
      saveSession(this.#storage, session);
      session.saved = true;
      for (const [number, reply] of session.replies)
        reply.savedParts ||= saveReply(this.#storage, session.id, number, reply.results, release);
    }
    this.#dirty.clear();
    this.#filled.clear();
  }

  load(lastId: number): void {
    this.#lastId = lastId;
    this.#dirty.clear();
    this.#filled.clear();
    this.#sessions.clear();
    this.#byActivity = new RecencyList();
    const saved = loadSessions(this.#storage);
    // The order of sessions with the same activity time does not matter: see `#endUnusedSince`.
    saved.sort((a, b) => a.lastActivityMs - b.lastActivityMs);
    for (const session of saved) this.#insert(this.#restored(session));
  }

  /** Sessions with the same activity time end together, because their order differs between servers. */
  #endUnusedSince(lastActivityMs: number): void {
    for (let next = this.#byActivity.oldest; next !== null; next = this.#byActivity.oldest) {
      if (next.lastActivityMs > lastActivityMs) return;
      this.#remove(next);
    }
  }

  #isFull({ replyBytes }: State): boolean {
    return replyBytes >= this.#options.sessionReplyBytesMax;
  }

  #judge(session: State | undefined, number: number, lowest: number): SessionVerdict {
    if (session === undefined) return { verdict: 'session-expired' };
    if (number < session.lowest) return { verdict: 'stale' };
    const reply = session.replies.get(number);
    if (reply !== undefined) return { verdict: 'repeated', results: reply.results };
    // Limit by distance, because a count would depend on the order in which in-flight requests arrive.
    const first = Math.max(lowest, session.lowest);
    const far = number >= first + this.#options.sessionRepliesMax;
    // The lowest number is always accepted: later replies may fill the window, and only its own reply frees them.
    const full = this.#isFull(session) && number > first;
    return { verdict: far || full ? 'window-full' : 'execute' };
  }

  #use(session: State, stampMs: number, lowest: number): void {
    if (stampMs === session.lastActivityMs && lowest === session.lowest) return;
    this.#hash.removeSession(session);
    this.#dropReplies(session, lowest);
    session.lastActivityMs = stampMs;
    session.lowest = lowest;
    this.#hash.addSession(session);
    this.#markDirty(session);
    // Skip the relinking if the session is already the newest, as with the server's own session for
    // sessionless clients.
    if (session.newer === null) return;
    this.#byActivity.remove(session);
    this.#byActivity.push(session);
  }

  #dropReplies(session: State, lowest: number): void {
    const { replies } = session;
    if (lowest - session.lowest <= replies.size) {
      for (let number = session.lowest; number < lowest; number++) this.#dropReply(session, number);
    } else {
      for (const number of replies.keys()) if (number < lowest) this.#dropReply(session, number);
    }
  }

  #dropReply(session: State, number: number): void {
    const reply = session.replies.get(number);
    if (reply === undefined) return;
    session.replies.delete(number);
    session.replyBytes -= reply.bytes;
    if (this.hasLargeUnsaved && !this.#isFull(session)) this.#filled.delete(session);
    this.#hash.remove(reply.share);
    deleteReply(this.#storage, session.id, number, reply.savedParts);
  }

  #restored({ replies, ...saved }: SavedSession): State {
    const { id } = saved;
    const session = newState(saved);
    session.saved = true;
    for (const [number, results, savedParts] of replies) {
      const bytes = resultsBytes(results);
      const share = this.#hash.shareOfReply(id, number, results);
      session.replies.set(number, { results, bytes, share, savedParts });
      session.replyBytes += bytes;
    }
    return session;
  }

  #insert(session: State): void {
    this.#sessions.set(session.id, session);
    this.#byActivity.push(session);
  }

  #remove(session: State): void {
    for (const number of session.replies.keys()) this.#dropReply(session, number);
    this.#hash.removeSession(session);
    this.#sessions.delete(session.id);
    this.#byActivity.remove(session);
    this.#dirty.delete(session);
    if (session.saved) deleteSession(this.#storage, session.id);
  }

  #markDirty(session: State): void {
    if (session.dirty) return;
    session.dirty = true;
    this.#dirty.add(session);
  }
}

/** A large value in a buffer of its own, such as a Redis reply, retains nothing else, and a copy would double its memory. */
const isKept = (value: Uint8Array): boolean =>
  value.length >= 2 ** 20 && value.length === value.buffer.byteLength;

/**
 * Copies the values of a batch's results into one buffer of their own. A view or a pooled buffer would retain all the memory around
 * it until the client acknowledges the reply.
 */
function lasting(results: readonly OpResult[]): OpResult[] {
  let bytes = 0;
  for (const { value } of results) if (value !== undefined && !isKept(value)) bytes += value.length;
  let memory: Buffer | undefined;
  let at = 0;
  return results.map((result) => {
    const { status, version, flags, expiresAtMs, marks } = result;
    if (result.value === undefined)
      return result.accesses === undefined && result.exceedsSpaceQuota === undefined
        ? result
        : failed(status);
    let { value } = result;
    if (!isKept(value)) {
      memory ??= Buffer.allocUnsafeSlow(bytes);
      memory.set(value, at);
      value = memory.subarray(at, (at += value.length));
    }
    // The common case avoids a spread, which would cost more than the rest.
    if (flags !== undefined && expiresAtMs === undefined && marks === undefined)
      return { status, version, value, flags };
    const {
      outcome: _decoded,
      blocked: _blocked,
      accesses: _accesses,
      exceeded: _exceeded,
      ...stored
    } = result;
    return { ...stored, value };
  });
}

function newState({ id, lastActivityMs, lowest, owner }: HashedSession): State {
  return {
    ...{ id, lastActivityMs, lowest, owner, replies: new Map<number, RecordedReply>(), replyBytes: 0 },
    ...{ saved: false, dirty: false, older: null, newer: null },
  };
}
