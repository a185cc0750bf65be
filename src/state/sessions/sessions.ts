import { assert } from '../../base/assert.ts';
import { limits } from '../../common/limits.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { KvOptions } from '../options.ts';
import { type Linked, RecencyList } from './recency-list.ts';
import { failed, fittingReply, type OpResult, resultsBytes, resultsOverhead } from '../../api/replies.ts';
import { type Holder, POOL, type Pool, type PoolOptions, ReplyPools, ReplySpace } from './reply-pools.ts';
import type { SavedSession } from './session-storage.ts';
import { deleteReply, deleteSession, loadSessions, saveReply, saveSession } from './session-storage.ts';
import type { HashedSession, RecordedResults, Share, StateHash } from '../format/state-hash.ts';

type SessionOptions = PoolOptions & Pick<KvOptions, 'sessionsMax' | 'sessionTtlMs' | 'sessionRepliesMax'>;

/** The memory of a recorded reply besides its results. */
const REPLY_OVERHEAD_BYTES = 192;
/** The share of the pools for small and medium replies that one server's session can take. */
const SERVER_SHARE = 1 / 8;

interface RecordedReply {
  readonly results: RecordedResults;
  /** What the reply takes in its pool. */
  readonly bytes: number;
  /** The reply's share of the state hash. */
  readonly share: Share;
  /** The number of entries that the reply takes in the storage, or 0 until it is written. */
  savedParts: number;
}

/** The state of one client's session. */
interface State extends HashedSession, Holder, Linked<State> {
  lastActivityMs: number;
  /** The lowest request number that the client has no reply for. */
  lowest: number;
  owner: number;
  acknowledgedMs: number;
  evictedThrough: number;
  /** The replies to executed requests, from `lowest` on. */
  readonly replies: Map<number, RecordedReply>;
  saved: boolean;
  dirty: boolean;
}

/** How a request is handled, given its number. */
export type SessionVerdict =
  | { readonly verdict: 'execute' }
  /** There are no results if all operations were deferred. */
  | { readonly verdict: 'repeated'; readonly results: readonly OpResult[] }
  | { readonly verdict: 'session-expired' | 'stale' | 'window-full' | 'results-lost' };

/**
 * The clients' sessions, which record the executed requests and their results. They are kept in memory and
 * written by `save`, so a reply that is acknowledged quickly is never written. The replies share a fixed space
 * (docs/adr/0069-bounded-replies.md).
 */
export class Sessions {
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #options: SessionOptions;
  readonly #sessions = new Map<number, State>();
  /** Ordered by last activity, so the oldest session is the first to expire. */
  #byActivity = new RecencyList<State>();
  readonly #dirty = new Set<State>();
  readonly #pools: ReplyPools<State>;
  /** The size of the large replies that the last admitted request has acknowledged. */
  #releasedBytes = 0;
  #lastId = 0;

  constructor(storage: StateStorage, hash: StateHash, options: SessionOptions) {
    this.#storage = storage;
    this.#hash = hash;
    this.#options = options;
    this.#pools = new ReplyPools(options, this.#sessions);
  }

  get count(): number {
    return this.#sessions.size;
  }

  /** The most recently assigned id. Ids are never reused. */
  get lastId(): number {
    return this.#lastId;
  }

  /** The accounted size of all recorded replies. */
  get replyBytes(): number {
    return this.#pools.bytes;
  }

  /** True if replies could be evicted after an outage, unless `resume` is called. */
  get isCrowded(): boolean {
    return this.#pools.isCrowded;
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
    const session = newState({
      id,
      lastActivityMs: stampMs,
      lowest: 1,
      owner,
      acknowledgedMs: 0,
      evictedThrough: 0,
    });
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
    this.#update(session, { owner: user });
    return true;
  }

  /** Drops the replies below `lowest`. Returns false if the session does not exist. */
  keepAlive(id: number, stampMs: number, lowest = 0): boolean {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.#use(session, stampMs, Math.max(lowest, session.lowest));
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
  admit(id: number, number: number, lowest: number, stampMs: number, isServer = false): SessionVerdict {
    const session = this.#sessions.get(id);
    if (session === undefined) return { verdict: 'session-expired' };
    const heldBytes = session.poolBytes[POOL.large];
    this.#use(session, stampMs, Math.max(lowest, session.lowest));
    this.#releasedBytes = heldBytes - session.poolBytes[POOL.large];
    return this.#judge(session, number, lowest, stampMs, isServer);
  }

  /**
   * Predicts the verdict of `admit` for a client's request before it is proposed. The limit on numbers is exact, because it
   * depends only on the distance from the lowest. The limit on bytes ignores requests in flight.
   */
  preview(id: number, number: number, lowest: number, stampMs: number): SessionVerdict['verdict'] {
    const session = this.#sessions.get(id);
    return session === undefined
      ? 'session-expired'
      : this.#judge(session, number, lowest, stampMs, false).verdict;
  }

  /**
   * Returns the space for the reply to the client's batch that was just admitted. It changes nothing:
   * `record` evicts what is necessary.
   */
  spaceFor(id: number, opCount: number, stampMs: number): ReplySpace {
    const session = this.#sessions.get(id) as State;
    const baseBytes = REPLY_OVERHEAD_BYTES + resultsOverhead(opCount);
    return new ReplySpace(this.#pools, session, baseBytes, this.#releasedBytes, stampMs);
  }

  /**
   * Whether a client whose reply of this size did not fit should try again: there is space now, or the client has to acknowledge
   * its own replies.
   */
  canRetry(id: number, bytes: number, stampMs: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined || session.poolBytes[this.#pools.poolOf(bytes)] > 0) return true;
    return this.#pools.fits(bytes, session, stampMs);
  }

  /** Gives all clients new time to acknowledge their replies, which they could not do during an outage. */
  resume(stampMs: number): void {
    if (!this.isCrowded) return;
    for (const session of this.#sessions.values())
      if (session.replies.size > 0) this.#update(session, { acknowledgedMs: stampMs });
  }

  /** Forgets the values in overdue replies, because they may be those of keys without a history. */
  forgetOverdueValues(stampMs: number): void {
    for (const session of this.#sessions.values())
      if (session.acknowledgedMs + this.#options.replySparedMs <= stampMs) this.#forgetValues(session);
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
   * Records the results of an executed request. A client's results have passed `spaceFor`. A server answers from its own execution
   * and needs the results only after it has installed a snapshot, so they are left out unless they are cheap to keep.
   */
  record(id: number, number: number, results: readonly OpResult[], stampMs: number, isServer = false): void {
    const session = this.#sessions.get(id);
    assert(
      session !== undefined && !session.replies.has(number),
      'a request is executed once, in its session',
    );
    if (session.replies.size === 0 && session.acknowledgedMs !== stampMs)
      this.#update(session, { acknowledgedMs: stampMs });
    let kept: RecordedResults = results;
    if (results[0]?.status === 'deferred') kept = [];
    else if (isServer) kept = this.#isCheap(session, bytesOf(results), stampMs) ? results : null;
    else if (results.some(isOversized)) kept = results.map(asSent);
    const bytes = bytesOf(kept);
    this.#evict(this.#pools.poolOf(bytes), bytes, session, stampMs);
    this.#add(session, number, kept && lasting(kept));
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
  save(): void {
    for (const session of this.#dirty) {
      session.dirty = false;
      saveSession(this.#storage, session);
      session.saved = true;
      for (const [number, reply] of session.replies)
        if (reply.savedParts === 0) {
          saveReply(this.#storage, session.id, number, reply.results);
          reply.savedParts = 1;
        }
    }
    this.#dirty.clear();
  }

  load(lastId: number): void {
    this.#lastId = lastId;
    this.#dirty.clear();
    this.#pools.clear();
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

  #judge(session: State, number: number, lowest: number, stampMs: number, isServer: boolean): SessionVerdict {
    if (number < session.lowest) return { verdict: 'stale' };
    const results = session.replies.get(number)?.results;
    if (results === null) return { verdict: 'results-lost' };
    if (results !== undefined) return { verdict: 'repeated', results };
    if (number <= session.evictedThrough) return { verdict: 'results-lost' };
    // Limit by distance, because a count would depend on the order in which in-flight requests arrive.
    const first = Math.max(lowest, session.lowest);
    const far = number >= first + this.#options.sessionRepliesMax;
    // The lowest number is always accepted: later replies may fill the window, and only its own reply frees them.
    const full = number > first && !isServer && this.#isFull(session, stampMs);
    return { verdict: far || full ? 'window-full' : 'execute' };
  }

  /** True if not even a small reply fits. */
  #isFull(session: State, stampMs: number): boolean {
    return !this.#pools.fits(this.#options.pooledReplyBytesMax[POOL.small], session, stampMs);
  }

  #isCheap(server: State, bytes: number, stampMs: number): boolean {
    const pool = this.#pools.poolOf(bytes);
    if (pool === POOL.large) return false;
    const isInShare = server.poolBytes[pool] + bytes <= SERVER_SHARE * this.#options.replyPoolBytes[pool];
    return isInShare && this.#pools.fits(bytes, server, stampMs);
  }

  /** Makes space in a pool for a reply of `holder`, as far as other sessions are overdue. */
  #evict(pool: Pool, bytes: number, holder: State, stampMs: number): void {
    for (const session of this.#pools.victims(pool, bytes, holder, stampMs)) {
      let { evictedThrough } = session;
      for (const [number, reply] of session.replies) {
        if (this.#pools.poolOf(reply.bytes) !== pool) continue;
        this.#dropReply(session, number);
        evictedThrough = Math.max(evictedThrough, number);
      }
      this.#update(session, { evictedThrough });
    }
  }

  /** Replaces the replies that have values with a marker, so that their requests still do not execute again. */
  #forgetValues(session: State): void {
    for (const [number] of [...session.replies].filter(([, { results }]) => results?.some(hasValue))) {
      this.#dropReply(session, number);
      this.#add(session, number, null);
    }
  }

  #add(session: State, number: number, results: RecordedResults): void {
    this.#hash.add(this.#hold(session, number, results, 0));
    this.#markDirty(session);
  }

  /** Keeps a reply in memory, and returns its share of the state hash. */
  #hold(session: State, number: number, results: RecordedResults, savedParts: number): Share {
    const share = this.#hash.shareOfReply(session.id, number, results);
    const bytes = bytesOf(results);
    session.replies.set(number, { results, bytes, share, savedParts });
    this.#pools.count(session, bytes, 1);
    return share;
  }

  #update(session: State, fields: Partial<HashedSession>): void {
    this.#hash.removeSession(session);
    Object.assign(session, fields);
    this.#hash.addSession(session);
    this.#markDirty(session);
  }

  #use(session: State, stampMs: number, lowest: number): void {
    if (stampMs === session.lastActivityMs && lowest === session.lowest) return;
    this.#hash.removeSession(session);
    const { size } = session.replies;
    this.#dropReplies(session, lowest);
    if (session.replies.size < size) session.acknowledgedMs = stampMs;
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
    this.#pools.count(session, reply.bytes, -1);
    this.#hash.remove(reply.share);
    deleteReply(this.#storage, session.id, number, reply.savedParts);
  }

  #restored({ replies, ...saved }: SavedSession): State {
    const session = newState(saved);
    session.saved = true;
    for (const [number, results, savedParts] of replies) this.#hold(session, number, results, savedParts);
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

const bytesOf = (results: RecordedResults): number => REPLY_OVERHEAD_BYTES + resultsBytes(results ?? []);

const hasValue = ({ value }: OpResult): boolean => value !== undefined;

const isOversized = ({ value }: OpResult): boolean => (value?.length ?? 0) > limits.rpcValueBytesMax;

/** A client gets an error in the place of an oversized value, so that is all that its session records. */
const asSent = (result: OpResult): OpResult =>
  result.value === undefined ? result : { ...result, value: fittingReply(result.value) };

/** A large value in a buffer of its own, such as a Redis reply, retains nothing else, and a copy would double its memory. */
const isKept = (value: Uint8Array): boolean =>
  value.length >= 2 ** 20 && value.length === value.buffer.byteLength;

/**
 * Copies the values of a batch's results into one buffer of their own. A view or a pooled buffer would retain all the memory around
 * it until the client acknowledges the reply. Consecutive results with the same value, as in a Redis pipeline, share its copy.
 */
function lasting(results: readonly OpResult[]): OpResult[] {
  let bytes = 0;
  for (const { value } of results) if (value !== undefined && !isKept(value)) bytes += value.length;
  let memory: Buffer | undefined;
  let at = 0;
  let copied: Uint8Array | undefined;
  let value: Uint8Array;
  return results.map((result) => {
    const { status, version, flags, expiresAtMs, marks } = result;
    if (result.value === undefined)
      return result.accesses === undefined && result.exceedsSpaceQuota === undefined
        ? result
        : failed(status);
    if (isKept(result.value)) value = result.value;
    else if (result.value !== copied) {
      memory ??= Buffer.allocUnsafeSlow(bytes);
      memory.set(result.value, at);
      value = memory.subarray(at, (at += result.value.length));
    }
    copied = result.value;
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

function newState(session: HashedSession): State {
  const { id, lastActivityMs, lowest, owner, acknowledgedMs, evictedThrough } = session;
  return {
    ...{ id, lastActivityMs, lowest, owner, acknowledgedMs, evictedThrough },
    ...{ replies: new Map<number, RecordedReply>(), saved: false, dirty: false, older: null, newer: null },
    poolBytes: [0, 0, 0],
  };
}
