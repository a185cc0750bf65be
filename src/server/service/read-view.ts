import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { KeyRange, ShownQuota } from '../../api/access-change.ts';
import type { EvictionPolicy } from '../../api/eviction-policies.ts';
import type { KeyChange } from '../../state/past/key-changes.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { KEYS_ONLY, type RangePage, type RangeQuery, type ReadOptions } from '../../state/keys/range.ts';
import { timeBase, viewBytes, type RecordView } from '../../state/format/records.ts';
import type { Permissions } from '../../state/access/permissions.ts';
import type { DatabaseExpiries } from '../../state/redis/expiry-totals.ts';
import { polledKeys, usesScripts } from '../../state/redis/table.ts';
import { describeRedis, keysReadBy } from '../../state/machine/describe.ts';
import { onlyKeyOf, rangeOf } from '../../api/transaction.ts';
import type { Activity } from './activity/activity.ts';
import type { Context } from '../../state/redis/context.ts';
import type { RedisAnswer } from '../../state/redis/executor.ts';
import { channelKey, type TopicKind } from '../../state/redis/pubsub.ts';
import {
  databasePrefix,
  hasManyArguments,
  REDIS_PREFIX,
  type RedisRequest,
  type RequestOrigin,
  type WatchedKey,
} from '../../api/redis/request.ts';
import type { Past } from '../../api/rpc/rpc-requests.ts';
import type { AccessPage } from '../../api/wire/access-page.ts';
import { accessPage } from './access/access-pages.ts';
import type { Gate } from './access/gate.ts';
import type { Policy } from './access/policy.ts';
import type { EffectiveSettings } from './effective-settings.ts';
import type { Principal } from './access/principal.ts';
import { readableRange } from './access/readable-range.ts';
import { versionOf } from './past-versions.ts';
import type { RangeCounts } from './range-counts.ts';
import { AUTHENTICATED, type AccessOptions, type AccessRequest, type RangeOptions } from './requests.ts';

/** The dependencies that all reads of a server share. */
export interface ReadSource {
  readonly settings: EffectiveSettings;
  readonly machine: KvStateMachine;
  readonly policy: Policy;
  readonly gate: Gate;
  readonly activity: Activity;
  readonly counts: RangeCounts;
  /** The version of each open scan that reads a fixed one. */
  readonly held: Map<Scan, number>;
  readonly clock: Clock;
  readonly originOf: (principal: Principal) => RequestOrigin;
  /** See `Replica.runLong`. */
  readonly runLong: <T>(read: () => T, isLarge: boolean) => T;
}

export type ReadOutcome = ReadView | { readonly ok: false; readonly error: KvraftError };

/** What the Redis requests of a group share. */
interface RedisReader {
  /** False if the policy has to decide on each request. */
  readonly isAdmitted: boolean;
  readonly context: Context;
}

const MAY_READ: AccessRequest = { type: 'any', right: 'read' };

/**
 * The local state, as one principal is allowed to read it. Many requests can share a view, and with it one read barrier. Each method
 * that returns data is one request: it runs the policy first and throws the refusal. Reads within one turn see one state.
 */
export class ReadView {
  readonly ok = true;
  /** The log time that remaining lifetimes are counted from. */
  readonly stampMs: number;
  readonly #source: ReadSource;
  readonly #principal: Principal;
  /** The version of the store when the view was created. */
  readonly #version: number;
  /** The Redis requests that were admitted and then given up. */
  #admitted: Set<RedisRequest> | null = null;
  /** Present during `redisGroup`. */
  #group: RedisReader | null = null;

  constructor(source: ReadSource, principal: Principal, stampMs: number) {
    this.#source = source;
    this.#principal = principal;
    this.stampMs = stampMs;
    this.#version = source.machine.version;
  }

  /** The current record of a key. Its `expiresAtMs` is in log time, and takes its lease into account. */
  get(key: string, options?: AccessOptions): RecordView | undefined {
    this.#admit({ ...options, type: 'keys', keys: [key] });
    return this.#get(key, null);
  }

  /** Admits all keys or none, and maps their records. Throws `COMPACTED` if `at` is no longer in the history. */
  getAll<T>(keys: readonly string[], at: number | null, map: (record: RecordView | undefined) => T): T[] {
    this.#admit({ type: 'keys', keys });
    return keys.map((key) => map(this.#get(key, at)));
  }

  /**
   * The key's metadata, from which a protocol chooses between a read and a write. A key that the principal cannot read
   * appears absent.
   */
  metadata(key: string): Pick<RecordView, 'expiresAtMs' | 'marks'> | undefined {
    const record = this.#principal.can('read', key) ? this.#current(key, KEYS_ONLY) : undefined;
    return record && { expiresAtMs: record.expiresAtMs, marks: record.marks ?? 0 };
  }

  /** Runs a Redis request whose commands are all read-only, or a poll for which `Polls.findsNothing` is true in this turn. */
  redis(request: RedisRequest): RedisAnswer {
    const isLarge = hasManyArguments(request);
    if (this.#group !== null && !isLarge) return this.#redis(request, false);
    return this.#source.runLong(() => this.#redis(request, false), isLarge);
  }

  /** Runs `reads`, whose Redis requests share what is the same for all. It must not change the principal or the state. */
  redisGroup<T>(reads: () => T): T {
    this.#group = this.#redisReader();
    try {
      return this.#source.runLong(reads, false);
    } finally {
      this.#group = null;
    }
  }

  /** Like `redis`, but gives up and returns null as soon as the request turns out to be long. It is not admitted a second time. */
  redisIfShort(request: RedisRequest): RedisAnswer | null {
    if (hasManyArguments(request)) return null;
    const answer = this.#redis(request, true);
    if (!answer.isLong) return answer;
    (this.#admitted ??= new Set()).add(request);
    return null;
  }

  /** What a later MULTI block needs to detect a change of this key. */
  watchedKey(key: string): WatchedKey {
    this.#admit({ type: 'keys', keys: [key], action: 'watch', redis: {} });
    const existed = this.#current(key, KEYS_ONLY) !== undefined;
    return { key, version: this.#source.machine.version, existed };
  }

  /** The channels or patterns that clients of any server subscribe to, as far as the principal can read them or a rule allows the command. */
  redisTopics(kind: TopicKind, command: string): string[] {
    const permissions = this.#principal.enforcedPermissions;
    this.#admit(permissions?.hasRules === true ? AUTHENTICATED : MAY_READ);
    const names = this.#source.machine.pubsub.names(kind, this.stampMs);
    if (permissions === null || permissions.grants(command)) return names;
    return names.filter((name) => permissions.mayUse('read', channelKey(name)));
  }

  /** The number of subscribers of each channel, on all servers. */
  redisSubscribers(kind: TopicKind, channels: readonly string[], command: string): number[] {
    const isGranted = this.#principal.enforcedPermissions?.grants(command) === true;
    this.#admit({
      type: 'keys',
      keys: isGranted ? [] : channels.map(channelKey),
      action: 'pubsub',
      redis: {},
    });
    return channels.map((name) => this.#source.machine.pubsub.subscribers(kind + name, this.stampMs));
  }

  /** The value of `notify-keyspace-events`. */
  get redisEvents(): string {
    this.#admit(AUTHENTICATED);
    return this.#source.machine.pubsub.events;
  }

  /** The quota on all Redis keys, or null if there is none or the principal is not allowed to see it. */
  get redisQuota(): ShownQuota | null {
    this.#admit(AUTHENTICATED);
    return this.#seesQuotasOf(REDIS_PREFIX) ? this.#source.machine.quotas.find(REDIS_PREFIX) : null;
  }

  /** The policy of a quota that can evict any key of a Redis database, if the principal is allowed to see it. */
  redisEviction(database: number): EvictionPolicy | undefined {
    this.#admit(AUTHENTICATED);
    const prefix = databasePrefix(database);
    return this.#seesQuotasOf(prefix) ? this.#source.machine.quotas.evictionOf(prefix) : undefined;
  }

  #seesQuotasOf(prefix: string): boolean {
    const permissions = this.#principal.enforcedPermissions;
    if (permissions === null || permissions.mayReadSome(prefix)) return true;
    return ['info', 'config|get', 'config|set'].some((command) => permissions.administers(command));
  }

  get redisScriptCounts(): Readonly<Record<'scripts' | 'functions' | 'libraries', number>> {
    this.#admit(AUTHENTICATED);
    const { scriptCount, libraries } = this.#source.machine.redis;
    const { catalog } = libraries;
    return { scripts: scriptCount, functions: catalog.functionCount, libraries: catalog.libraries.length };
  }

  /** The sizes of the Redis databases that have keys. Unless the principal runs INFO as an administrator, it must be able to read all of one. */
  redisDatabases(): (DatabaseExpiries & Readonly<Record<'database' | 'keys' | 'expiringHashes', number>>)[] {
    this.#admit(AUTHENTICATED);
    const { machine, originOf } = this.#source;
    const permissions = this.#principal.enforcedPermissions;
    return machine.redisDatabasesToVisit.flatMap((database) => {
      const { start, end } = rangeOf(databasePrefix(database));
      if (permissions?.mayRange('read', start, end) === false && !permissions.administers('info')) return [];
      // The user's permissions do not apply, because a role that denies DBSIZE does not deny INFO.
      const request = { database, resp: 2, commands: [['dbsize']] } as const;
      const { reply: keys } = machine.redis.read(request, originOf(this.#principal), this.stampMs, null);
      return typeof keys === 'number' && keys > 0
        ? {
            database,
            keys,
            expiringHashes: machine.redis.expiringHashesIn(database),
            ...machine.redis.expiriesOf(database, this.stampMs),
          }
        : [];
    });
  }

  /** The permissions of all users if the principal runs this Redis command as an administrator, and otherwise only its own. */
  userPermissions(command: string): Map<string, Permissions> {
    this.#admit(AUTHENTICATED);
    const { access } = this.#source.machine;
    const { enforcedPermissions, user } = this.#principal;
    const names = enforcedPermissions?.administers(command) === false ? [user] : [...access.users.keys()];
    return new Map(names.map((name) => [name, access.permissionsOf(name)]));
  }

  /** The last changes of a key below version `before`, newest first. */
  history(key: string, before: number, limit: number): KeyChange[] {
    this.#admit({ type: 'keys', keys: [key] });
    const { machine, clock, activity } = this.#source;
    const beganMs = clock.monotonicMs();
    const changes = machine.past.changesOf(key, before, limit);
    activity.read(this.#principal, 'history', key, beganMs, 1, 0);
    return changes;
  }

  /** Admits a scan, which can continue in later turns. If its request began before this view, see `ReadOptions` for `since`. */
  scan(range: KeyRange, options: RangeOptions = {}, since = this.#version): Scan {
    this.#admit({ ...options, type: 'range', range });
    return new Scan(this.#source, range, this.#principal, options.isPartial === true, since);
  }

  /** Admits an administrator's scan of all keys. */
  scanAll(action: string): Scan {
    this.#admit({ type: 'admin', action });
    return new Scan(this.#source, { start: '', end: null }, this.#principal, false, this.#version);
  }

  lease(id: number): ReturnType<KvStateMachine['lease']> {
    this.#admit(MAY_READ);
    return this.#source.machine.lease(id);
  }

  /** The principal's own leases; all leases if it can read all keys. */
  leaseIds(): number[] {
    this.#admit(MAY_READ);
    const { enforcedPermissions: permissions, userId } = this.#principal;
    const seesAll = permissions?.mayAll('read') !== false;
    return this.#source.machine
      .leases()
      .flatMap(([id, { owner }]) => (seesAll || owner === userId ? [id] : []));
  }

  /** The keys of a lease that the principal can read. A denial would reveal that the lease has others. */
  leaseKeys(id: number): string[] {
    const { machine, runLong } = this.#source;
    // The keys of a lease have no history, so they must be read in one turn.
    const keys = runLong(() => [...machine.leaseKeys(id)], false).filter((key) =>
      this.#principal.can('read', key),
    );
    this.#admit({ type: 'keys', keys, action: 'lease-keys' });
    return keys;
  }

  /** The users, roles and quotas that the principal is allowed to see, starting after a cursor. */
  accessPage(after: string): AccessPage {
    const { gate, machine, settings } = this.#source;
    // The page lists anonymous clients, and must not count its own reader among them.
    if (gate.access.isOn || !this.#principal.isAuthenticated) this.#admit(AUTHENTICATED);
    const page = accessPage(gate, this.#principal, after, Math.floor(this.stampMs));
    const { smallestBytes } = machine.memory;
    return {
      ...page,
      settings: settings.values,
      settingSources: settings.sources,
      ...(smallestBytes !== Infinity && { requestMemoryBytes: smallestBytes }),
    };
  }

  /** The log time at which a record from the history would end, or 0 for never. */
  endsAtMs(record: RecordView): number {
    return this.#source.machine.endsAtMs(record);
  }

  /** The version of the store at an earlier moment. Throws `COMPACTED` for a time that is no longer in the history. */
  versionAt(past: Past): number {
    return versionOf(past, this.#source.machine, this.stampMs);
  }

  #redisReader(): RedisReader {
    const { machine, policy, originOf } = this.#source;
    const principal = this.#principal;
    const isAdmitted = policy.admitsAllRedis(principal);
    const context = machine.redis.readContext(
      originOf(principal),
      this.stampMs,
      principal.enforcedPermissions,
    );
    return { isAdmitted, context };
  }

  /** Diagnostics show only the requests that a client has sent. */
  #redis(request: RedisRequest, stopsIfLong: boolean): RedisAnswer {
    const { machine, policy, gate, clock, activity } = this.#source;
    const principal = this.#principal;
    const { isAdmitted, context } = this.#group ?? this.#redisReader();
    if (this.#admitted?.delete(request) !== true && !isAdmitted)
      this.#admit(
        polledKeys(request) === null
          ? { type: 'redis', request }
          : { type: 'write', ops: [{ op: 'redis', request }] },
      );
    // Rate quotas need to learn which keys a script uses.
    if (machine.quotas.limitsRates && usesScripts(request)) machine.redis.reportAccesses();
    const beganMs = clock.monotonicMs();
    const answer = machine.redis.readIn(context, request, stopsIfLong);
    if (stopsIfLong && answer.isLong) return answer;
    activity.read(principal, request, '', beganMs, keysReadBy(request), answer.encoded.length);
    if (answer.accesses !== null) {
      gate.auditor?.recordAccesses(principal, request, answer.accesses);
      policy.countUndeclared(principal, request, answer.accesses);
    }
    if (answer.exceeded !== undefined) principal.refused(answer.exceeded, describeRedis(request));
    return answer;
  }

  #get(key: string, at: number | null): RecordView | undefined {
    const { machine, clock, activity } = this.#source;
    const beganMs = clock.monotonicMs();
    const record = at === null ? this.#current(key) : machine.get(key, { at });
    activity.read(this.#principal, 'get', key, beganMs, 1, viewBytes(record));
    return record;
  }

  #current(key: string, options?: ReadOptions): RecordView | undefined {
    const { machine } = this.#source;
    const record = machine.get(key, options);
    if (record === undefined || (record.lease === 0 && record.timeBase === undefined)) return record;
    return { ...record, expiresAtMs: machine.endsAtMs(record), timeBase: timeBase.log };
  }

  #admit(request: AccessRequest): void {
    const refusal = this.#source.policy.decide(this.#principal, request, true);
    if (refusal !== null) throw refusal;
  }
}

/** An admitted read of one range. It cannot return keys outside that range. */
export class Scan {
  readonly #source: ReadSource;
  readonly #range: KeyRange;
  readonly #principal: Principal;
  /** In a partial scan, each page is filtered by this principal's permissions at that time. */
  readonly #reader: Principal | null;
  readonly #since: number;
  #pinned: { readonly pin: ReturnType<KvStateMachine['pin']>; readonly timer: { cancel(): void } } | null =
    null;
  /** Whether a page was filtered. The reader's permissions can have changed since. */
  #wasFiltered = false;

  constructor(source: ReadSource, range: KeyRange, principal: Principal, isPartial: boolean, since: number) {
    this.#since = since;
    this.#source = source;
    this.#range = range;
    this.#principal = principal;
    this.#reader = isPartial ? principal : null;
  }

  /** The version that reads without `at` see. */
  get version(): number {
    return (this.#pinned?.pin ?? this.#source.machine).version;
  }

  /** Whether no key of the range is left out. */
  get isComplete(): boolean {
    const { start, end } = this.#range;
    return !this.#wasFiltered && this.#reader?.enforcedPermissions?.mayRange('read', start, end) !== false;
  }

  /**
   * Holds the current state for reads until `unpin`. Throws `OVERLOADED` if too many states are held. Later reads throw
   * `SNAPSHOT_EXPIRED` after `pinMsMax`, after too many changes, or after the server has installed a snapshot.
   */
  pin(): void {
    const { machine, clock } = this.#source;
    const { pinsMax, pinMsMax } = limits;
    if (machine.pinned.count >= pinsMax) {
      const message = `too many scans in progress: the limit is ${pinsMax} per server`;
      throw new KvraftError('OVERLOADED', message, { retryable: true });
    }
    const pin = machine.pin();
    const timer = clock.setTimer(pinMsMax, () => pin.end(`it was held for ${pinMsMax / 1_000} s`));
    this.#pinned = { pin, timer };
    this.hold(pin.version);
  }

  /** Asks `kvraft compact` to keep the history from this version on, until `unpin`. */
  hold(version: number): void {
    this.#source.held.set(this, version);
  }

  /** Idempotent. */
  unpin(): void {
    this.#source.held.delete(this);
    this.#pinned?.timer.cancel();
    this.#pinned?.pin.end('it was closed');
    this.#pinned = null;
  }

  /** Throws `COMPACTED` if `at` is no longer in the history. */
  page(query: RangeQuery, options?: Omit<ReadOptions, 'withHistory'>): RangePage {
    assert(this.#contains(query), 'a scan stays within the admitted range');
    this.#wasFiltered ||= !this.isComplete;
    const read = (part: RangeQuery): RangePage =>
      this.#pinned?.pin.range(part) ?? this.#source.machine.range(part, this.#asOfStart(options));
    const { clock, activity } = this.#source;
    const beganMs = clock.monotonicMs();
    const page = readableRange(this.#reader?.enforcedPermissions ?? null, query, read);
    let bytes = 0;
    for (const { key, record } of page.entries) bytes += key.length + viewBytes(record);
    // A client continues after a key by appending a zero byte to it. That position is no key.
    const { start } = this.#range;
    const named = start.endsWith('\0') ? (page.entries[0]?.key ?? '') : start;
    activity.read(this.#principal, 'range', named, beganMs, page.entries.length, bytes);
    return page;
  }

  get(key: string, options?: ReadOptions): RecordView | undefined {
    const { start, end } = this.#range;
    assert(key >= start && (end === null || key < end), 'a scan stays within the admitted range');
    if (this.#reader?.can('read', key) === false) return undefined;
    const { machine, clock, activity } = this.#source;
    const beganMs = clock.monotonicMs();
    const record =
      this.#pinned === null ? machine.get(key, this.#asOfStart(options)) : this.#pinned.pin.get(key);
    // In a longer range, a page has already counted the key.
    if (onlyKeyOf(this.#range) !== null)
      activity.read(this.#principal, 'get', key, beganMs, 1, viewBytes(record));
    return record;
  }

  /** The log time at which the key of a record or its lease expires; 0 if neither does. */
  endsAtMs(record: RecordView): number {
    return this.#source.machine.endsAtMs(record);
  }

  /** The number of keys in the range at a version; null if they have to be counted. */
  knownCount(at: number): number | null {
    const { machine, counts } = this.#source;
    if (!this.isComplete) return null;
    const isAll = this.#range.start === '' && this.#range.end === null && at === machine.version;
    return (isAll ? machine.readableCount : null) ?? counts.find(this.#range, at);
  }

  /** Caches the number of keys from `start` to the end of the range, as counted after `knownCount` returned null. */
  cacheCount(at: number, count: number, start = this.#range.start): void {
    if (this.isComplete) this.#source.counts.learn({ start, end: this.#range.end }, at, count);
  }

  #asOfStart(options?: ReadOptions): ReadOptions | undefined {
    return options?.at === undefined ? options : { since: this.#since, ...options };
  }

  #contains({ start, end }: KeyRange): boolean {
    const own = this.#range;
    return start >= own.start && (own.end === null || (end !== null && end <= own.end));
  }
}
