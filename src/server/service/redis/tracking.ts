import type { Clock, Timer } from '../../../base/clock.ts';
import type { KvraftError } from '../../../common/errors.ts';
import { databaseOf, REDIS_PREFIX } from '../../../api/redis/request.ts';
import { intersectionOf, rangeOf, type KeyRange } from '../../../api/transaction.ts';
import { ALL_PERMISSIONS, type Permissions } from '../../../state/access/permissions.ts';
import type { KeyObserver } from '../../../state/keys/key-observer.ts';
import type { WatchHub } from '../watch/hub.ts';
import { PrefixIndex } from '../watch/prefix-index.ts';
import { probeLag, type ProbedReplica } from './lag-probe.ts';
import { Tracker, type CacheOwner, type TrackedRequest, type TrackingOptions } from './tracker.ts';
import { TrackingTable } from './tracking-table.ts';

/** Tracking connections close after this many election timeouts without a leader, which is enough for most elections. */
const LEADERLESS_TIMEOUTS_MAX = 2;

const REDIS_KEYS = rangeOf(REDIS_PREFIX);

/**
 * Client-side caching for the Redis clients of one server. It observes the state machine, so it sees reads and changes in the order
 * in which they happen, whichever server or protocol they came through. See docs/adr/0052-caches-and-cursors.md.
 */
export class Tracking implements KeyObserver {
  readonly #hub: WatchHub;
  readonly #replica: ProbedReplica;
  readonly #clock: Clock;
  readonly #newId: () => string;
  /** All trackers, each with a description of the keys that it can read. */
  readonly #scopes = new Map<Tracker, string>();
  readonly #table: TrackingTable;
  readonly #broadcasts = new PrefixIndex<Tracker>();
  /** The unanswered requests, by their tags. */
  readonly #requests = new Map<string, TrackedRequest>();
  /** The request that is being executed and, with NOLOOP, the keys that it has read. */
  #current: TrackedRequest | undefined;
  readonly #currentReads = new Set<string>();
  readonly #unflushed = new Set<Tracker>();
  /** The ranges that have been hidden so far, during `hiding`. */
  #hiddenRanges: KeyRange[] | null = null;
  #lagProbe: Timer | null = null;
  #accessVersion = 0;
  /** True if a client may have cached a key since `leaderless` has cleared all caches. */
  #hasExecuted = false;

  /** `newId` returns a text that no server has used before. */
  constructor(hub: WatchHub, replica: ProbedReplica, clock: Clock, newId: () => string) {
    this.#hub = hub;
    this.#table = new TrackingTable(hub.memory);
    this.#replica = replica;
    this.#clock = clock;
    this.#newId = newId;
  }

  get totals(): Readonly<Record<'clients' | 'keys' | 'items' | 'prefixes', number>> {
    const { keyCount: keys, itemCount: items } = this.#table;
    return { clients: this.#scopes.size, keys, items, prefixes: this.#broadcasts.prefixCount };
  }

  /** Turns tracking on, or changes the options of `known`. A tracker and each of its prefixes count toward `limits.watchesMax`. */
  start(owner: CacheOwner, options: TrackingOptions, known: Tracker | null): Tracker | KvraftError {
    const added = watchesOf(options) - (known === null ? 0 : watchesOf(known.options));
    const refusal = this.#hub.reserve(owner.principal, added);
    if (refusal !== null) return refusal;
    const tracker = known ?? new Tracker(owner, options);
    flush(tracker);
    this.#broadcasts.delete(tracker);
    tracker.options = options;
    tracker.isRedirectBroken = false;
    this.#broadcasts.add(tracker);
    this.#scopes.set(tracker, scopeOf(tracker));
    this.#hub.machine.observeKeys(this);
    this.#lagProbe ??= probeLag(this.#replica, this.#clock, () => this.#closeAll());
    return tracker;
  }

  stop(tracker: Tracker): void {
    this.#scopes.delete(tracker);
    this.#broadcasts.delete(tracker);
    this.#table.removeReaders([tracker]);
    this.#hub.release(tracker.owner.principal, watchesOf(tracker.options));
    if (this.#scopes.size > 0) return;
    this.#hub.machine.observeKeys(null);
    this.#lagProbe?.cancel();
    this.#lagProbe = null;
  }

  /** Returns the tag for a request that is about to be submitted. The caller must call `answered` later. */
  submitting(tracker: Tracker, isCached: boolean): TrackedRequest {
    const request = { tag: this.#newId(), tracker, isCached, isAnswered: false };
    this.#requests.set(request.tag, request);
    return request;
  }

  /** Releases the invalidations behind a request, whose reply has been buffered or discarded. */
  answered(request: TrackedRequest): void {
    const { tag, tracker } = request;
    this.#requests.delete(tag);
    request.isAnswered = true;
    if (tracker.options.redirect === null) tracker.deliver();
    else this.#flushSoon(tracker);
  }

  /** Invalidates all keys of one client. */
  clear(tracker: Tracker): void {
    this.#table.removeReaders([tracker]);
    tracker.add(null);
    this.#flushSoon(tracker);
  }

  /** Clears a client's cache if its permissions have changed, because it gets no invalidations for keys that it cannot read. */
  checkPermissions(tracker: Tracker): void {
    const scope = scopeOf(tracker);
    if (scope === this.#scopes.get(tracker)) return;
    this.#scopes.set(tracker, scope);
    this.clear(tracker);
  }

  /** Called regularly while this server has no leader, and so may miss changes. Reads wait for a leader, so the caches stay empty. */
  leaderless(timeouts: number): void {
    if (timeouts === 0 || this.#hasExecuted) this.hidden(REDIS_KEYS);
    this.#hasExecuted = false;
    if (timeouts >= LEADERLESS_TIMEOUTS_MAX) this.#closeAll();
  }

  /** A client discards its cache when it loses its connection. */
  #closeAll(): void {
    this.#table.removeReaders([...this.#scopes.keys()]);
    for (const { owner, options } of this.#scopes.keys())
      for (const each of [owner, options.redirect]) each?.principal.guard.run(() => each.kill());
  }

  // The KeyObserver interface.

  executing<T>(tag: string, run: () => T): T {
    const request = this.#requests.get(tag);
    if (request === undefined) return run();
    request.tracker.holdFor(request);
    this.#hasExecuted = true;
    this.#current = request;
    try {
      return run();
    } finally {
      this.#current = undefined;
      if (this.#currentReads.size > 0) this.#currentReads.clear();
    }
  }

  read(prefix: string, name: string): void {
    if (this.#current?.isCached !== true) return;
    const { tracker } = this.#current;
    this.#table.add(prefix + name, tracker);
    if (tracker.options.isNoLoop) this.#currentReads.add(prefix + name);
    this.#evict();
  }

  changed(key: string, hasExpired: boolean): void {
    if (databaseOf(key, this.#hub.machine.reservedDatabases) === null) return;
    const writer = hasExpired ? undefined : this.#current?.tracker;
    const skipped = writer?.options.isNoLoop === true ? writer : null;
    for (const tracker of this.#table.take(key)) if (tracker !== skipped) this.#invalidate(key, tracker);
    // The writes of a block or a script are committed at its end, so its read may have returned the new value.
    if (skipped !== null && this.#currentReads.has(key)) this.#table.add(key, skipped);
    for (const tracker of this.#broadcasts.matching(nameOf(key)))
      if (tracker !== skipped && permissionsOf(tracker).mayUse('read', key)) this.#invalidate(key, tracker);
  }

  hidden(range: KeyRange): void {
    const part = intersectionOf(range, REDIS_KEYS);
    if (part === null) return;
    if (this.#hiddenRanges === null) this.#clearReadersOf([part]);
    else this.#hiddenRanges.push(part);
  }

  hiding<T>(run: () => T): T {
    const ranges: KeyRange[] = (this.#hiddenRanges = []);
    try {
      return run();
    } finally {
      this.#hiddenRanges = null;
      this.#clearReadersOf(ranges);
    }
  }

  applied(): void {
    this.#evict();
    const { version } = this.#hub.machine.access;
    if (version === this.#accessVersion) return;
    this.#accessVersion = version;
    for (const tracker of this.#scopes.keys()) this.checkPermissions(tracker);
  }

  loaded(): void {
    this.applied();
    this.hidden(REDIS_KEYS);
    // The snapshot can contain the replies to requests whose reads this server has not seen.
    for (const request of this.#requests.values()) {
      request.tracker.holdFor(request);
      request.tracker.add(null);
    }
  }

  #clearReadersOf(ranges: readonly KeyRange[]): void {
    // The clients of one user share their permissions.
    const trackers = [...Map.groupBy(this.#scopes.keys(), permissionsOf)].flatMap(([permissions, clients]) =>
      ranges.some((range) => canCacheIn(range, permissions)) ? clients : [],
    );
    this.#table.removeReaders(trackers);
    for (const tracker of trackers) this.clear(tracker);
  }

  #evict(): void {
    this.#table.evict(this.#hub.machine.settings.redisTrackedKeysMax || Infinity, this.#invalidate);
  }

  readonly #invalidate = (key: string, tracker: Tracker): void => {
    tracker.add(nameOf(key));
    this.#flushSoon(tracker);
  };

  #flushSoon(tracker: Tracker): void {
    if (this.#unflushed.size === 0) this.#clock.defer(this.#flushAll);
    this.#unflushed.add(tracker);
  }

  readonly #flushAll = (): void => {
    const trackers = [...this.#unflushed];
    this.#unflushed.clear();
    for (const tracker of trackers) tracker.owner.principal.guard.run(flush, tracker);
  };
}

function flush(tracker: Tracker): void {
  tracker.deliver();
  for (const each of [tracker.owner, tracker.options.redirect]) if (each?.isOpen === true) each.flush();
}

const watchesOf = ({ prefixes }: TrackingOptions): number => 1 + prefixes.length;

/** A key without its database's prefix. */
const nameOf = (key: string): string => key.slice(key.indexOf('/', REDIS_PREFIX.length) + 1);

const permissionsOf = ({ owner }: Tracker): Permissions =>
  owner.principal.enforcedPermissions ?? ALL_PERMISSIONS;

/** A pattern applies in every database. */
const canCacheIn = (range: KeyRange, permissions: Permissions): boolean =>
  permissions.hasKeyPatterns || permissions.rangesIn('read', range).length > 0;

const scopeOf = (tracker: Tracker): string => permissionsOf(tracker).scopeOf([REDIS_KEYS]);
