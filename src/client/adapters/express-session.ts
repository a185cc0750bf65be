import { callbackify, isDeepStrictEqual } from 'node:util';
import { Store, type SessionData } from 'express-session';
import { nodeClock } from '../../base/node-clock.ts';
import { KvraftError, type Client, type Entry } from '../index.ts';
import { isHashed, keyOf } from './keys.ts';
import { merge } from './merge.ts';

export interface KvraftSessionOptions {
  /** The key prefix for sessions. Default: `sess:`. */
  readonly prefix?: string;
  /** The lifetime in milliseconds of a session whose cookie has no `maxAge`. Default: one day. */
  readonly ttl?: number;
}

const DAY_MS = 86_400_000;
/** The resolution of a cookie's `Expires` attribute. */
const EXPIRES_RESOLUTION_MS = 1_000;

/** A session as JSON. Like MemoryStore, this store accepts one without a cookie. */
interface StoredSession {
  /** Only under a hashed key, which does not contain the session's ID. */
  kvraftSessionId?: string;
  cookie?: { expires?: string | number | false | null; maxAge?: unknown } | null;
}

/** The stored session that a request's copy is based on. */
interface Origin {
  /** The prefix and the session ID. */
  readonly name: string;
  readonly version: number;
  /** The session's JSON as this request last read or wrote it. */
  readonly own: string;
  /** The JSON in the store, which includes changes by other requests. */
  readonly stored: string;
}

type Callback<T = void> = (error: unknown, value?: T) => void;
type Loaded = ReturnType<Store['createSession']>;

const nothing = (): void => undefined;

/**
 * A store for express-session: `session({ store: new KvraftSessionStore(client), … })`. The caller must close
 * the client.
 *
 * Concurrent requests in one session do not overwrite each other: their changes are merged field by field. If
 * one request destroys the session, the others do not recreate it.
 */
export class KvraftSessionStore extends Store {
  readonly #client: Client;
  readonly #prefix: string;
  readonly #ttl: number;
  /** The origin of each session object that this store has read or written. */
  readonly #origins = new WeakMap<object, Origin>();

  constructor(client: Client, { prefix = 'sess:', ttl = DAY_MS }: KvraftSessionOptions = {}) {
    super();
    this.#client = client;
    this.#prefix = prefix;
    this.#ttl = ttl;
  }

  override get(id: string, callback: Callback<SessionData | null>): void {
    callbackify(() => this.#read(id))(callback);
  }

  override set(id: string, session: SessionData, callback: Callback = nothing): void {
    callbackify(() => this.#set(this.#name(id), session))(callback);
  }

  override destroy(id: string, callback: Callback = nothing): void {
    callbackify(async () => {
      await this.#client.delete(keyOf(this.#client, this.#name(id)));
    })(callback);
  }

  /** Stores the session's cookie, and with it a new expiry. Leaves the other fields as they are. */
  override touch(id: string, session: SessionData, callback: () => void = nothing): void {
    callbackify(() => this.#touch(this.#name(id), session))(callback);
  }

  /** Lists the sessions, each with its `id`, as connect-redis does. */
  override all(callback: Callback<(SessionData & { id?: string })[]>): void {
    callbackify(async () => {
      const sessions: SessionData[] = [];
      for await (const entry of this.#client.range({ prefix: this.#prefix }))
        sessions.push({ ...(JSON.parse(textOf(entry)) as SessionData), ...this.#idOf(entry) });
      return sessions;
    })(callback);
  }

  override length(callback: Callback<number>): void {
    callbackify(async () => {
      let length = 0;
      for await (const _ of this.#client.keys({ prefix: this.#prefix })) length++;
      return length;
    })(callback);
  }

  override clear(callback: Callback = nothing): void {
    callbackify(async () => {
      await this.#client.deletePrefix(this.#prefix);
    })(callback);
  }

  /** Builds a request's session object from the result of `get`, and carries its origin over. */
  override createSession(...[request, data]: Parameters<Store['createSession']>): Loaded {
    const origin = this.#origins.get(data);
    const loaded = super.createSession(request, data);
    if (origin !== undefined) this.#origins.set(loaded, origin);
    return loaded;
  }

  async #read(id: string): Promise<SessionData | null> {
    const origin = await this.#fetch(this.#name(id));
    if (origin === null) return null;
    const data = JSON.parse(origin.stored) as SessionData;
    this.#origins.set(data, origin);
    return data;
  }

  async #fetch(name: string): Promise<Origin | null> {
    const entry = await this.#client.get(keyOf(this.#client, name));
    if (entry === null) return null;
    const text = textOf(entry);
    return { name, version: entry.version, own: text, stored: text };
  }

  async #set(name: string, session: SessionData): Promise<void> {
    const own = JSON.stringify(session);
    let origin = this.#originOf(name, session);
    while (!(await this.#write(name, session, own, origin))) {
      const current = await this.#fetch(name);
      if (current === null) return;
      origin = { ...current, own: origin?.own ?? own };
    }
  }

  async #touch(name: string, session: SessionData): Promise<void> {
    const { cookie } = parse(JSON.stringify({ cookie: session.cookie }));
    const known = this.#originOf(name, session);
    let origin = known ?? (await this.#fetch(name));
    if (origin === null) return;
    const own = JSON.stringify({ ...parse(origin.own), cookie });
    // A session that was not read from this key has none of its fields, and must not be merged with them later.
    const owner = known === null ? {} : session;
    while (!(await this.#write(name, owner, own, origin))) {
      const current = await this.#fetch(name);
      // Parallel requests of one browser would otherwise all retry to store the same expiry.
      if (current === null || isSameCookie(parse(current.stored), parse(own))) return;
      origin = { ...current, own: origin.own };
    }
  }

  /** Writes `own`, merged with the changes of other requests. Returns false if the session has changed or ended since `origin`. */
  async #write(name: string, session: object, own: string, origin: Origin | null): Promise<boolean> {
    const stored = origin === null ? own : merged(origin.own, own, origin.stored);
    const condition = origin === null ? {} : { ifVersion: origin.version };
    const ttl = this.#ttlOf(parse(stored));
    const key = keyOf(this.#client, name);
    try {
      if (ttl <= 0) {
        const { deleted } = await this.#client.delete(key, condition);
        if (deleted) this.#origins.delete(session);
      } else {
        const value =
          key === name
            ? stored
            : JSON.stringify({ ...parse(stored), kvraftSessionId: name.slice(this.#prefix.length) });
        const { version } = await this.#client.put(key, value, { ttl, ...condition });
        this.#origins.set(session, { name, version, own, stored });
      }
      return true;
    } catch (error) {
      const isConflict =
        error instanceof KvraftError && ['NOT_FOUND', 'VERSION_MISMATCH'].includes(error.code);
      if (origin === null || !isConflict) throw error;
      return false;
    }
  }

  /** Null for a new session, and for one that is copied to another id. */
  #originOf(name: string, session: SessionData): Origin | null {
    const origin = this.#origins.get(session);
    return origin?.name === name ? origin : null;
  }

  #ttlOf(session: StoredSession): number {
    const expiresMs = expiresMsOf(session);
    if (expiresMs !== null) return expiresMs - nodeClock.wallMs();
    return typeof session.cookie?.maxAge === 'number' ? session.cookie.maxAge : this.#ttl;
  }

  /** Versions up to 0.3.0 stored no ID under a hashed key. Such a session gets it with its next request. */
  #idOf(entry: Entry): { id?: string } {
    const id = isHashed(entry.keyBytes)
      ? parse(entry.string()).kvraftSessionId
      : entry.key.slice(this.#prefix.length);
    return id === undefined ? {} : { id };
  }

  #name(id: string): string {
    return `${this.#prefix}${id}`;
  }
}

const parse = (text: string): StoredSession => JSON.parse(text) as StoredSession;

/** Null if the cookie lasts until the browser is closed. */
function expiresMsOf({ cookie }: StoredSession): number | null {
  // oxlint-disable-next-line no-restricted-globals -- parses a time, and does not read the clock
  const expiresMs = cookie?.expires ? new Date(cookie.expires).getTime() : NaN;
  return Number.isNaN(expiresMs) ? null : expiresMs;
}

/**
 * Versions up to 0.2.0 extended only the key's TTL in `touch`, so a live session may have an expired cookie. Such a
 * cookie gets the key's expiry.
 */
function textOf(entry: Entry): string {
  const value = entry.string();
  const { kvraftSessionId, ...session } = parse(value);
  const text = kvraftSessionId === undefined ? value : JSON.stringify(session);
  const nowMs = nodeClock.wallMs();
  if ((expiresMsOf(session) ?? Infinity) > nowMs || entry.ttl === null) return text;
  // oxlint-disable-next-line no-restricted-globals -- formats a time, and does not read the clock
  const expires = new Date(nowMs + entry.ttl);
  return JSON.stringify({ ...session, cookie: { ...session.cookie, expires } });
}

const isSameCookie = (a: StoredSession, b: StoredSession): boolean =>
  Math.abs((expiresMsOf(a) ?? 0) - (expiresMsOf(b) ?? 0)) < EXPIRES_RESOLUTION_MS &&
  isDeepStrictEqual({ ...a.cookie, expires: null }, { ...b.cookie, expires: null });

const merged = (base: string, ours: string, theirs: string): string =>
  base === theirs ? ours : JSON.stringify(merge(JSON.parse(base), JSON.parse(ours), JSON.parse(theirs)));
