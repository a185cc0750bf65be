import type { DatedReport } from '../../api/redis/import.ts';
import { withTexts, type BackupReport, type RestoreOrigin } from '../../api/backup-notes.ts';
import type { RestoreStatus } from '../../api/restore-status.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { assert } from '../../base/assert.ts';
import { KvraftError } from '../../common/errors.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import type { AccessView } from '../access/access.ts';
import type { Alarms } from '../cluster/alarms.ts';
import type { ClockReading, Outage, StateMachine } from '../../common/state-machine.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import type { Archived, BackupSchedule } from '../backup/restore.ts';
import { BulkLoad } from './bulk-load.ts';
import { ChangeFeed, type ChangeListener } from './change-feed.ts';
import { decodeCommand, encodeCommand, type Command } from '../commands.ts';
import { describeCommand } from './describe.ts';
import { execute } from './execute.ts';
import type { HistoryLimits } from '../history/history.ts';
import { lastingPin } from '../past/lasting-pin.ts';
import { formerLeaseName } from '../past/old-keys.ts';
import { PastReads } from '../past/past-reads.ts';
import type { WithheldValues } from '../past/withheld-values.ts';
import type { Eviction } from '../eviction/eviction.ts';
import { Revisions } from '../past/revisions.ts';
import type { HistoryScope } from '../format/history-shares.ts';
import type { KeyUses } from '../keys/key-uses.ts';
import type { FileSpace } from './file-space.ts';
import type { MemberMemory } from '../cluster/member-memory.ts';
import { Listings } from './listings.ts';
import type { KeyObserver } from '../keys/key-observer.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Lease } from '../leases/leases.ts';
import { type StateHeader, hashedCounters, loadHeader, saveHeader } from '../saved/state-header.ts';
import { type KvOptions, defaultKvOptions } from '../options.ts';
import { createParts, type Parts } from './parts.ts';
import { StatePrefetch } from './prefetch.ts';
import type { KeyPin } from '../keys/pinned-keys.ts';
import type { QuotaView } from '../keys/quotas.ts';
import { KEYS_ONLY, type RangePage, type RangeQuery, type ReadOptions } from '../keys/range.ts';
import type { RecordView } from '../format/records.ts';
import { decodeRecord, decodeWithHistory, inLogTime, timeBase, valueBytes } from '../format/records.ts';
import { recoverState } from './recovery.ts';
import type { RedisExecutor } from '../redis/executor.ts';
import { luaEngine } from '../redis/lua/load.ts';
import type { PubSubView } from '../redis/pubsub.ts';
import { backlogsOf, type Backlogs } from '../redis/stream-backlog.ts';
import type { ChosenSettings, SettingValues } from '../../api/settings.ts';
import type { OpResult, Reply } from '../../api/replies.ts';
import type { OperationGate, OperationTimer } from '../txn/batch.ts';
import type { SessionVerdict } from '../sessions/sessions.ts';
import { type UsageQuery, UsageScan } from '../usage/usage-scan.ts';

/** What can be asked about the keys while the frozen machine applies a log. */
export type ReplayedState = Pick<
  KvStateMachine,
  'version' | 'stampMs' | 'epochMs' | 'get' | 'endsAtMs' | 'access' | 'quotas'
> & { readonly redis: Pick<KvStateMachine['redis'], 'peek'> };

/**
 * The replicated key-value state machine. Its only inputs are commands and the timestamps of their entries,
 * which never decrease. Records live in the storage. Sessions and counters are kept in memory
 * between `load` and `save`.
 */
export class KvStateMachine implements StateMachine<Reply> {
  readonly #parts: Parts;
  /** The timestamp of the last entry applied since `load`. */
  #stampMs = 0;
  /** The number of changes that time has caused, and no client. */
  #timedChanges = 0;
  #release = OLDEST_RELEASE;

  /** Called synchronously by `apply` or `load` when `version` has changed. */
  onChange: () => void = () => undefined;
  /** True if there is a listener that needs change notifications. */
  isWatched = false;
  /** Called in the middle of each change, with its version and its key (empty for a flush). */
  onKeyChange: (version: number, key: string) => void = () => undefined;
  /** Called synchronously by `apply` or `load` when `chosenSettings` may have changed. */
  onSettingsChange: () => void = () => undefined;

  /** Set by the server while a `BulkLoad` is incomplete or can still be discarded. It is not replicated. */
  isLoading = false;

  /** No entry after this one has raised `writeCount`. Infinity after `load`, unless the server knows better. It is not replicated. */
  changedIndex = Infinity;

  /** Set only by a `RequestGuard`. */
  gate: OperationGate | null = null;
  timer: OperationTimer | null = null;

  readonly describe = describeCommand;
  /** Users and their permissions, as of the last applied entry. */
  readonly access: AccessView;
  /** The quotas on key prefixes, and their current usage. */
  readonly quotas: QuotaView;
  /** The reads that eviction takes into account. They are not replicated. */
  readonly keyUses: Pick<KeyUses, 'takeReads' | 'addReads' | 'bytes'>;
  readonly alarms: Pick<Alarms, 'active' | 'isCorrupt' | 'refuses'>;
  /** Lists of sessions, leases and leased keys, for operators. */
  readonly listings: Listings;
  /** Answers read-only Redis requests. */
  readonly redis: Pick<
    RedisExecutor,
    | 'read'
    | 'flushes'
    | 'readContext'
    | 'readIn'
    | 'has'
    | 'peek'
    | 'scriptOf'
    | 'cursors'
    | 'scriptCount'
    | 'libraries'
    | 'keyStatistics'
    | 'expiriesOf'
    | 'expiringHashesIn'
    | 'countExpiries'
    | 'reportAccesses'
    | 'onException'
  >;
  readonly pubsub: PubSubView;
  /** Reads keys as encoded records (`keys/records.ts`), without the policy of a server. */
  readonly records: Pick<KeySpace, 'stored' | 'storedIn' | 'visible' | 'visibleIn'>;
  readonly past: PastReads;
  readonly revisions: Revisions;
  readonly withheld: WithheldValues;
  readonly eviction: Pick<Eviction, 'lastForDisk'>;
  readonly memory: Omit<MemberMemory, 'load' | 'set'>;
  readonly #prefetch: StatePrefetch | null;

  /** The state is empty until `load`. Before that, it can only be inspected, which does not touch the storage's files. */
  constructor(storage: StateStorage, options: Partial<KvOptions> = {}, limits: HistoryLimits = ENDLESS) {
    const parts = createParts(storage, { ...defaultKvOptions, ...options }, limits, {
      release: () => this.#release,
      onChange: (version, key) => this.onKeyChange(version, key),
      onSettingsChange: () => this.onSettingsChange(),
    });
    this.#parts = parts;
    this.access = parts.access;
    this.quotas = parts.quotas;
    this.keyUses = parts.keys.uses;
    this.alarms = parts.alarms;
    this.redis = parts.redisExecutor;
    this.records = parts.keys;
    this.past = new PastReads(parts);
    this.revisions = new Revisions(parts.past, parts.keys);
    this.withheld = parts.withheld;
    this.eviction = parts.eviction;
    this.listings = new Listings(parts.storage, parts.leases, parts.sessions);
    this.memory = parts.settings.memberMemory;
    this.#prefetch = storage.prefetcher === undefined ? null : new StatePrefetch(storage.prefetcher, parts);
    this.pubsub = parts.redis.pubsub;
  }

  apply(bytes: Uint8Array, stampMs: number, beginsEntry = true, index = 0): Reply {
    assert(stampMs >= this.#stampMs, 'timestamps never decrease along the log');
    this.#stampMs = stampMs;
    this.#parts.history.stampMs = stampMs;
    if (this.#parts.keys.expiry.advanceTo(stampMs)) this.#parts.keys.hasNewDeadlines = true;
    if (beginsEntry) {
      this.#parts.txn.renewBudgets();
      this.#parts.redisExecutor.beginEntry(index);
    }
    const { version, writeCount } = this;
    if (this.#parts.removal.flushAtMs <= stampMs) this.#parts.removal.flush(stampMs);
    const command = decodeCommand(bytes, this.#release);
    this.timer?.begin();
    const reply: Reply = command === null ? { status: 'malformed' } : this.#execute(command, stampMs);
    if (this.writeCount !== writeCount) this.changedIndex = index;
    if (this.version !== version) this.onChange();
    this.#parts.redis.observer?.applied();
    return reply;
  }

  /** True while another machine is in charge of the state, and this one must not be read. See `MigratingMachine`. */
  get isFrozen(): boolean {
    return false;
  }

  /** The machine that is in charge. */
  get replayed(): ReplayedState {
    return this;
  }

  /** The disk space of the history and the value files. */
  get space(): FileSpace {
    return this.#parts.space;
  }

  /** Null if the storage never waits for a disk. */
  get prefetch(): StatePrefetch | null {
    return this.#prefetch;
  }

  /** The version of the last change of a key, plus the number of changes of function libraries. */
  get writeCount(): number {
    return this.version + this.#parts.redis.libraries.changeCount;
  }

  /** Like `writeCount`, but the expiries and evictions that this process applies do not increase it. */
  get clientWriteCount(): number {
    return this.writeCount - this.#timedChanges;
  }

  /** Sets or removes the only observer. */
  observeKeys(observer: KeyObserver | null): void {
    this.#parts.redis.observer = observer;
  }

  /** Opens the only change feed, for the keys with this prefix. Call this after `load`. */
  openChangeFeed(prefix: string, listener: ChangeListener): ChangeFeed {
    return new ChangeFeed(this.#parts, prefix, listener);
  }

  upgrade(release: number, _stampMs?: number): void {
    this.#release = Math.max(this.#release, release);
  }

  /** See `recoverState`. This is not a command: the caller must ensure that other replicas start from a snapshot. */
  recover(version: number, stampMs: number): void {
    recoverState(this.#parts, version, stampMs);
  }

  /** Does the work that would otherwise delay the first script, and all requests behind it. Throws if Lua cannot be loaded. */
  loadLua(): void {
    luaEngine(() => undefined, this.settings.redisScriptBytesMax);
  }

  /** See `BulkLoad`. Like `recover`, this is not a command. */
  beginLoad(user: string): BulkLoad {
    return new BulkLoad(this.#parts, user);
  }

  /** The key of the store must be a visible stream. */
  backlogsOf(key: string): Backlogs {
    const { redis, keys } = this.#parts;
    return backlogsOf(redis.pages, keys.visible(key) as Uint8Array);
  }

  /** Direct access to the storage and the caches, only for tests. */
  get internals(): Pick<Parts, 'storage' | 'redis'> {
    return this.#parts;
  }

  /** The cluster version. Commands from newer releases must not be proposed yet. */
  get release(): number {
    return this.#release;
  }

  /** The replicated settings, as of the last applied entry. */
  get settings(): SettingValues {
    return this.#parts.settings.values;
  }

  /** The replicated settings that an administrator has set. */
  get chosenSettings(): ChosenSettings {
    return this.#parts.settings.chosen;
  }

  get logBytesMax(): number | undefined {
    return this.chosenSettings.logBytesMax;
  }

  /** The size limit of the history on this server's disk. */
  get historyBytesMax(): number {
    return this.#parts.history.bytesMax;
  }

  /** True while records from an earlier release are being migrated to the current format. */
  get isMigrating(): boolean {
    return this.#parts.migration.nextMs !== null;
  }

  /** True while writes that add data are refused, because the servers' disks are nearly full. */
  get isNearlyFull(): boolean {
    return this.#parts.nearlyFull.value === true;
  }

  limitChanges(bytesMax: number): void {
    this.#parts.changeLimit.wantedBytes = bytesMax;
  }

  /** The byte quota on all keys, or null if there is none. */
  get spaceQuota(): number | null {
    return this.#parts.quotas.matching('')[0]?.limits.bytes ?? null;
  }

  /** True from the first step of a restore to its end. Clients must not read the state meanwhile. */
  get isHalfRestored(): boolean {
    return this.#parts.restore.isInFlight;
  }

  get restoreStage(): RestoreStatus['stage'] {
    return this.#parts.restore.stage;
  }

  get restoreStatus(): RestoreStatus {
    return this.#parts.restore.status;
  }

  /** See `Restore.restoredVersion`. */
  get restoredVersion(): number {
    return this.#parts.restore.restoredVersion;
  }

  /** Identifies the last restore; 0 if there has been none. */
  get restoreAttempt(): number {
    return this.#parts.restore.attempt;
  }

  /** The wall-clock time of the last backup in milliseconds, or null if none is known. */
  get lastBackupMs(): number | null {
    return this.#parts.restore.lastBackupMs;
  }

  get backupSchedule(): BackupSchedule | null {
    return this.#parts.restore.schedule;
  }

  /** The Redis databases that a live import keeps read-only. */
  get importedDatabases(): readonly number[] {
    return this.#parts.liveImport.databases;
  }

  /** See `LiveImport.report`. */
  get importReport(): DatedReport | null {
    return this.#parts.liveImport.report;
  }

  /** What the backup commands have reported, or null. */
  get backupReport(): BackupReport | null {
    const { report } = this.#parts.restore;
    return report && withTexts(report, decodeUtf8);
  }

  get restoredFrom(): RestoreOrigin | null {
    return this.#parts.restore.origin;
  }

  /** The progress of the continuous backup, or null if there has been none. */
  get archived(): Archived | null {
    return this.#parts.restore.archived;
  }

  /** Returns the key as of the last applied entry, or at version `at` (`PastReads`). See `ExpiryIndex` for why reads ignore log time. */
  get(key: string, options: ReadOptions = NOW): RecordView | undefined {
    const { at, withHistory = false, keysOnly } = options;
    const record = at === undefined ? this.#parts.keys.visible(key) : this.past.record(key, at, options);
    if (record === undefined) return undefined;
    return withHistory ? decodeWithHistory(record, keysOnly) : decodeRecord(record, keysOnly);
  }

  /** Like `get`, but also returns an expired key that has not been removed yet, to show what an operation wrote. */
  stored(key: string): RecordView | undefined {
    const record = this.#parts.keys.read(key);
    return record === undefined ? undefined : decodeRecord(record);
  }

  /** The size of the value that `stored` returns, without reading it. */
  valueBytes(key: string): number {
    const record = this.#parts.keys.read(key);
    return record === undefined ? 0 : valueBytes(record);
  }

  /** Like `get`, for a page of keys. */
  range(query: RangeQuery, options: Omit<ReadOptions, 'withHistory'> = NOW): RangePage {
    const { at } = options;
    return at === undefined ? this.#parts.keys.range(query) : this.past.range(query, at, options);
  }

  /** Starts to measure keys by prefix, at log time `nowMs`. */
  scanUsage(query: UsageQuery, nowMs: number): UsageScan {
    return new UsageScan(this.#parts, query, nowMs);
  }

  /** True while the records or pages of deleted keys are still being removed. */
  get isRemoving(): boolean {
    const { keys, redis } = this.#parts;
    return keys.flushedCount + keys.tombstones.list.length + redis.pages.discardedCount > 0;
  }

  /** The lowest version at which all keys can be read, and whose change is available with its previous record. */
  get oldestVersion(): number {
    return this.oldestVersionIn('all');
  }

  oldestVersionIn(scope: HistoryScope): number {
    return this.past.oldestVersionIn(scope);
  }

  /** The total time for which log time has stood still. */
  get downtimeMs(): number {
    return this.#parts.clock.offsets[timeBase.elapsed];
  }

  /** Pins the keys as of the last applied entry, for reads that span event-loop iterations. See `PinnedKeys`. */
  pin(): KeyPin {
    return lastingPin(this.#parts.keys.pin(), this.#parts.past);
  }

  /** The number of open pins and the bytes that they hold. */
  get pinned(): { readonly count: number; readonly bytes: number } {
    return this.#parts.keys.pinned;
  }

  /** Returns a lease as of the last applied entry, or undefined if it has expired or was revoked. */
  lease(id: number): Lease | undefined {
    return this.#parts.leases.isAlive(id, this.#parts.keys.goneThroughMs)
      ? this.#parts.leases.get(id)
      : undefined;
  }

  /** Returns the id of the lease with this name, or 0 if there is none. An unnamed lease has its id as its name. */
  leaseId(name: bigint): number {
    return this.#parts.leases.find(name, this.#parts.keys.goneThroughMs);
  }

  leaseName(id: number): bigint {
    const isRemoved = this.#parts.leases.get(id) === undefined;
    return (
      (isRemoved ? formerLeaseName(this.#parts.history, id) : undefined) ?? this.#parts.leases.nameOf(id)
    );
  }

  /** Returns all live leases, ordered by expiry. */
  leases(): readonly (readonly [id: number, lease: Lease])[] {
    return this.#parts.leases.living(this.#parts.keys.goneThroughMs);
  }

  /** Yields the visible keys attached to a lease. */
  *leaseKeys(id: number): Generator<string, undefined> {
    for (const key of this.#parts.leases.membersOf(id)) if (this.get(key, KEYS_ONLY)?.lease === id) yield key;
    return undefined;
  }

  /** Returns the log time at which the record expires through its TTL or its lease, or 0 for never. */
  endsAtMs({ expiresAtMs: storedMs, timeBase: base = timeBase.log, lease }: RecordView): number {
    const expiresAtMs = inLogTime(storedMs, base, this.#parts.clock.offsets);
    if (lease === 0) return expiresAtMs;
    // If the lease has ended since the record was read, the key has already expired.
    const leaseEndsAtMs = this.lease(lease)?.expiresAtMs ?? 1;
    return expiresAtMs === 0 ? leaseEndsAtMs : Math.min(expiresAtMs, leaseEndsAtMs);
  }

  get leaseCount(): number {
    return this.#parts.leases.count;
  }

  /** The log time of the last entry that was applied since `load`. */
  get stampMs(): number {
    return this.#stampMs;
  }

  /** The wall-clock time at log time 0, or null if it is unknown. */
  get epochMs(): number | null {
    return this.#parts.clock.epochMs ?? (this.#parts.redis.epochMs || null);
  }

  get epochMsMax(): number {
    return this.#parts.clock.epochMsMax;
  }

  /** See `KeySpace.changeCount`. */
  get changeCount(): number {
    return this.#parts.keys.changeCount;
  }

  get keyCount(): number {
    return this.#parts.keys.count;
  }

  /** The number of keys in a Redis database, including expired ones that are still stored. Null while they are not counted. */
  redisKeyCount(database: number): number | null {
    return this.#parts.redis.keyCount(database);
  }

  /** See `RedisState.databasesToVisit`. */
  get redisDatabasesToVisit(): number[] {
    return this.#parts.redis.databasesToVisit(this.settings.redisDatabases);
  }

  /** See `RedisState.reservedDatabases`. */
  get reservedDatabases(): number {
    return this.#parts.redis.reservedDatabases;
  }

  /** The number of keys that `range` would return, or null if finding it out needs a scan. */
  get readableCount(): number | null {
    return this.#parts.keys.readableCount;
  }

  /** The version of the last change of any key. */
  get version(): number {
    return this.#parts.keys.version;
  }

  get sessionCount(): number {
    return this.#parts.sessions.count;
  }

  /** How long an idle session lives, in log time. */
  get sessionTtlMs(): number {
    return this.#parts.options.sessionTtlMs;
  }

  /**
   * Predicts the verdict for a batch with these numbers, so that it can be rejected before it is proposed.
   * The limit on the number of replies is exact. The limit on their size counts only applied requests.
   */
  preview(session: number, number: number, lowest: number): SessionVerdict['verdict'] {
    return this.#parts.sessions.preview(session, number, lowest, this.#stampMs);
  }

  /** See `Sessions.canRetry`. `nowMs` is the current log time. */
  canRetry(session: number, replyBytes: number, nowMs: number): boolean {
    return this.#parts.sessions.canRetry(session, replyBytes, nowMs);
  }

  /** The accounted size of the replies that all sessions have recorded. */
  get recordedReplyBytes(): number {
    return this.#parts.sessions.replyBytes;
  }

  /** Returns the results of an executed batch until they are acknowledged or evicted, and null otherwise. */
  recordedResults(session: number, number: number): readonly OpResult[] | null {
    return this.#parts.sessions.recorded(session, number);
  }

  /** The memory that the changes of release 1 take. See `ChangeLog`. */
  get changeLogBytes(): number {
    return this.#parts.changes.bytes;
  }

  /** The memory of `RecentValues`. */
  get cachedValueBytes(): number {
    return this.#parts.storage.cachedBytes;
  }

  /** See `History.memoryBytes`. */
  get historyMemoryBytes(): number {
    return this.#parts.history.memoryBytes;
  }

  get replayMs(): number {
    return this.#parts.redisExecutor.spentMs;
  }

  save(bytesMax = Infinity): boolean {
    this.#parts.changes.save();
    if (!this.#parts.redis.pages.save(bytesMax) || !this.#parts.keys.expiry.save(bytesMax)) return false;
    this.space.shedIfFull();
    const { main, redis } = this.#parts.history;
    if (!this.#parts.storage.separate(bytesMax, main.start, redis.start)) return false;
    this.#parts.sessions.save();
    this.#parts.quotas.save();
    this.#parts.redis.save();
    this.#parts.redisExecutor.spentMs = 0;
    this.#parts.history.save();
    saveHeader(this.#parts.storage, this.#header());
    this.#parts.storage.save();
    this.#parts.redis.pages.endSave();
    return true;
  }

  /** Replaces the in-memory state with the one saved in the storage. Throws `STORE_DAMAGED`. */
  load(): void {
    this.#parts.storage.load();
    const header = loadHeader(this.#parts.storage);
    if (header.release < OLDEST_RELEASE) {
      const message = `the key-value state unexpectedly has cluster version ${header.release}: rebuild this server from the others`;
      throw new KvraftError('STORE_DAMAGED', message);
    }
    this.#stampMs = 0;
    this.changedIndex = Infinity;
    this.#parts.hash.restore(header.sums);
    this.#parts.leases.load(header.lastLease);
    this.#parts.clock.load();
    this.#parts.keys.load(header);
    this.#parts.expiryMigration.load();
    this.#parts.removal.load(header);
    this.#parts.migration.load(header.migration);
    this.#release = header.release;
    this.#parts.sessions.load(header.lastSession);
    this.#parts.restore.load();
    this.#parts.changes.load(header.changesCompactedThrough);
    this.#parts.history.load(header, header.historyFrom);
    this.#parts.access.load();
    this.#parts.quotas.load();
    this.#parts.settings.load();
    this.#parts.nearlyFull.load();
    this.#parts.changeLimit.load();
    this.#parts.alarms.load();
    this.#parts.redis.load();
    this.#parts.redis.observer?.loaded();
    this.#parts.liveImport.load();
    this.onChange();
  }

  stateHash(): string {
    this.#parts.redis.pages.updateHash();
    return this.#parts.hash.digest([
      ...hashedCounters(this.#header()),
      ...this.#parts.quotas.counters,
      ...this.#parts.redis.counters,
    ]);
  }

  nextDeadlineMs(): number | null {
    return this.#parts.maintenance.nextMs();
  }

  deadlineCommand(nowMs = this.#stampMs): Uint8Array {
    return encodeCommand(this.#parts.maintenance.command(nowMs));
  }

  resumeCommand(outage: Outage, isBehind: boolean): Uint8Array | null {
    const isNeeded = isBehind || this.#parts.leases.count > 0 || this.#parts.sessions.isCrowded;
    return isNeeded ? encodeCommand({ command: 'resume', ...outage }) : null;
  }

  clockCommand(reading: ClockReading): Uint8Array {
    return encodeCommand({ command: 'clock', ...reading });
  }

  #execute(command: Command, stampMs: number): Reply {
    const { version } = this;
    const reply = execute(this.#parts, this, command, stampMs);
    if (command.command === 'expire' || command.command === 'clock')
      this.#timedChanges += this.version - version;
    return reply;
  }

  #header(): StateHeader {
    return {
      ...this.#parts.keys.state,
      ...this.#parts.removal.state,
      release: this.#release,
      migration: this.#parts.migration.state,
      lastSession: this.#parts.sessions.lastId,
      lastLease: this.#parts.leases.lastId,
      changesCompactedThrough: this.#parts.changes.compactedThrough,
      historyFrom: this.#parts.history.compactedTo,
      sums: this.#parts.hash.sums,
    };
  }
}

const NOW: ReadOptions = {};
const ENDLESS: HistoryLimits = { bytesMax: Infinity, msMax: Infinity };
