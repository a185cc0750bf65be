import { assert } from '../base/assert.ts';
import { Access, type AccessView } from './access/access.ts';
import type { StateMachine } from '../base/state-machine.ts';
import type { StateStorage } from '../store/store.ts';
import type { ChangeEvent } from './change-event.ts';
import { ChangeLog } from './legacy/change-log.ts';
import { type Command, type ManagingCommand, decodeCommand, encodeCommand } from './commands.ts';
import { describeCommand } from './describe-command.ts';
import { History, type HistoryLimits } from './history/history.ts';
import { changesOfKey, type KeyChange } from './history/changes.ts';
import { lastingPin } from './history/lasting-pin.ts';
import { OldKeys, refusalAt, type HistoryParts } from './history/old-keys.ts';
import { Holdings } from './holdings.ts';
import { KeySpace } from './key-space.ts';
import { KnownChanges } from './known-changes.ts';
import { type Lease, Leases } from './leases.ts';
import { type StateHeader, hashedCounters, loadChanges, loadHeader, saveHeader } from './state-header.ts';
import type { BatchCommand } from './ops.ts';
import { type KvOptions, defaultKvOptions } from './options.ts';
import { Migration } from './legacy/migration.ts';
import type { KeyPin } from './pinned-keys.ts';
import { Quotas, type QuotaView } from './quotas.ts';
import type { RangePage, RangeQuery, ReadOptions } from './range.ts';
import type { RecordView } from './records.ts';
import { decodeRecord, decodeWithHistory } from './records.ts';
import { Removal } from './removal.ts';
import { Restore } from './restore.ts';
import type { OpResult, Reply } from './replies.ts';
import { runBatch } from './batch.ts';
import { type SessionVerdict, Sessions } from './sessions.ts';
import { StateHash } from './state-hash.ts';
import { withOutcomes } from './transactions/transaction-codec.ts';
import { Txn } from './txn.ts';
import { Upkeep } from './upkeep.ts';

/**
 * The replicated key-value state. Its only inputs are commands and the stamps of their entries, which never fall.
 * Records stand in the storage; sessions, the change log and counters are kept in memory between `load` and `save`.
 */
export class KvStateMachine implements StateMachine<Reply> {
  readonly #storage: StateStorage;
  readonly #options: KvOptions;
  readonly #hash = new StateHash();
  readonly #changes: ChangeLog;
  readonly #history: History;
  readonly #past: HistoryParts;
  readonly #known: KnownChanges;
  readonly #leases: Leases;
  readonly #keys: KeySpace;
  readonly #removal: Removal;
  readonly #migration: Migration;
  readonly #restore: Restore;
  readonly #sessions: Sessions;
  readonly #access: Access;
  readonly #quotas: Quotas;
  readonly #upkeep: Upkeep;
  readonly #txn: Txn;
  /** Of the last entry since `load`. */
  #stampMs = 0;
  #release = 1;

  /** Called when `version` has changed, within the call that changed it: `apply` or `load`. */
  onChange: () => void = () => undefined;
  /** Whether anybody wants to know of that. */
  isWatched = false;
  /** Called for each change, in the middle of it: with its version and its key, which is empty for a flush. */
  onKeyChange: (version: number, key: string) => void = () => undefined;

  readonly describe = describeCommand;
  /** Users and what they may do, as of the last applied entry. */
  readonly access: AccessView;
  /** What may be stored under which prefixes, and what is. */
  readonly quotas: QuotaView;
  /** Who holds what, for people. */
  readonly holdings: Holdings;
  /** How many keys were read here, for people. */
  readCount = 0;

  /** The state is empty until `load`. */
  constructor(storage: StateStorage, options: Partial<KvOptions> = {}, limits: HistoryLimits = ENDLESS) {
    this.#storage = storage;
    this.#options = { ...defaultKvOptions, ...options };
    this.#changes = new ChangeLog(storage, this.#options.changeLogBytesMax);
    this.#history = new History(storage, limits, this.#options.changeLogBytesMax);
    this.#leases = new Leases(storage, this.#hash, this.#history, this.#options);
    this.#past = { storage, history: this.#history, leases: this.#leases };
    this.#known = new KnownChanges(this.#changes, this.#past);
    this.#quotas = new Quotas(storage);
    this.quotas = this.#quotas;
    this.#keys = new KeySpace({
      storage,
      hash: this.#hash,
      changes: this.#changes,
      history: this.#history,
      leases: this.#leases,
      quotas: this.#quotas,
      onChange: (version, key) => this.onKeyChange(version, key),
    });
    this.#removal = new Removal(storage, this.#keys, this.#leases);
    this.#migration = new Migration(storage, this.#hash);
    this.#sessions = new Sessions(storage, this.#hash, this.#options);
    this.holdings = new Holdings(storage, this.#leases, this.#sessions);
    this.#access = new Access(storage, this.#hash);
    this.access = this.#access;
    this.#txn = new Txn({
      ...{ options: this.#options, keys: this.#keys, quotas: this.#quotas },
      ...{ leases: this.#leases, removal: this.#removal, access: this.#access },
    });
    this.#upkeep = new Upkeep({
      ...{ storage, options: this.#options, keys: this.#keys, history: this.#history, known: this.#known },
      ...{ removal: this.#removal, migration: this.#migration, quotas: this.#quotas },
      ...{ sessions: this.#sessions, access: this.#access },
    });
    this.#restore = new Restore({
      storage,
      hash: this.#hash,
      keys: this.#keys,
      removal: this.#removal,
      access: this.#access,
      quotas: this.#quotas,
      raiseIds: (above) => {
        this.#sessions.raise(above);
        this.#leases.raise(above);
      },
    });
  }

  apply(bytes: Uint8Array, stampMs: number, beginsEntry = true): Reply {
    assert(stampMs >= this.#stampMs, 'stamps never fall along the log');
    this.#stampMs = stampMs;
    this.#history.stampMs = stampMs;
    if (beginsEntry) this.#txn.renewBudgets();
    const { version } = this;
    if (this.#removal.flushAtMs <= stampMs) this.#removal.flush(stampMs);
    const command = decodeCommand(bytes, this.#release);
    const reply: Reply = command === null ? { status: 'malformed' } : this.#execute(command, stampMs);
    if (this.version !== version) this.onChange();
    return reply;
  }

  upgrade(release: number, stampMs: number): void {
    if (this.#release < 2 && release >= 2) {
      this.#migration.begin(stampMs);
      this.#keys.hasNewDeadlines = true;
      this.#keys.beginHistory();
    }
    this.#release = Math.max(this.#release, release);
  }

  /** At which the cluster stands: what is newer may not be proposed yet. */
  get release(): number {
    return this.#release;
  }

  /** Whether records of an earlier release still wait for the form of this one. */
  get isMigrating(): boolean {
    return this.#migration.nextMs !== null;
  }

  /** Whether there is only a part of a backup as yet, which is not to be read. */
  get isHalfRestored(): boolean {
    return this.#restore.isInFlight;
  }

  /** The wall time of the last backup that somebody has, in milliseconds; null: none is known. */
  get lastBackupMs(): number | null {
    return this.#restore.lastBackupMs;
  }

  /**
   * The key as of the last applied entry: see `ExpiryIndex` for why reads do not go by log time. Throws `COMPACTED` for a version that is
   * not known any more.
   */
  get(key: string, { at, withHistory = false }: ReadOptions = NOW): RecordView | undefined {
    this.readCount++;
    const record = this.#keysAt(at).visible(key);
    if (record === undefined) return undefined;
    return withHistory ? decodeWithHistory(record) : decodeRecord(record);
  }

  /** The same, but also a key whose time is over and that is not removed yet: what an operation has left behind. */
  stored(key: string): RecordView | undefined {
    const record = this.#keys.read(key);
    return record === undefined ? undefined : decodeRecord(record);
  }

  /** A page of the keys as of the last applied entry. Throws as `get` does. */
  range(query: RangeQuery, { at }: Pick<ReadOptions, 'at'> = NOW): RangePage {
    return this.#keysAt(at).range(query);
  }

  /** Whether it is kept what keys were, as it is from release 2 on. */
  get hasHistory(): boolean {
    return this.#history.isOn;
  }

  /** The lowest version that can be read at, and whose change is known with what was there before. */
  get oldestVersion(): number {
    return this.#history.isOn ? this.#history.oldestVersion : this.version + 1;
  }

  /** The version that the keys stood at, at a log time; null: that is longer ago than the history. */
  versionAt(logTimeMs: number): number | null {
    return this.#history.isOn ? this.#history.versionAt(logTimeMs) : null;
  }

  /** The log time at which the change of this version was made; null: that is longer ago than the history. */
  readonly madeAtMs = (version: number): number | null => this.#history.madeAtMs(version);

  /** Pins the keys as of the last applied entry, for reads over many turns; see `PinnedKeys`. */
  pin(): KeyPin {
    const pin = this.#keys.pin();
    return this.#history.isOn ? lastingPin(pin, this.#past) : pin;
  }

  /** Pins that are held, and bytes that they hold. */
  get pinned(): { readonly count: number; readonly bytes: number } {
    return this.#keys.pinned;
  }

  /** A lease as of the last applied entry. One that was revoked is none. */
  lease(id: number): Lease | undefined {
    return this.#leases.isAlive(id, this.#keys.goneThroughMs) ? this.#leases.get(id) : undefined;
  }

  /** The id of the lease that is called so; 0: there is none. One that its client has not named is called by its id. */
  leaseId(name: bigint): number {
    return this.#leases.find(name, this.#keys.goneThroughMs);
  }

  leaseName(id: number): bigint {
    return this.#leases.nameOf(id);
  }

  /** All leases, the first to end first. */
  leases(): readonly (readonly [id: number, lease: Lease])[] {
    return this.#leases.living(this.#keys.goneThroughMs);
  }

  /** The keys that end with a lease. */
  *leaseKeys(id: number): Generator<string, undefined> {
    for (const key of this.#leases.membersOf(id)) if (this.get(key)?.lease === id) yield key;
    return undefined;
  }

  /** The log time from which on the key of this record is due to go, by its own time or with its lease; 0: it stays. */
  endsAtMs({ expiresAtMs, lease }: RecordView): number {
    if (lease === 0) return expiresAtMs;
    // Where the lease has ended since the record was read, the key is due.
    const leaseEndsAtMs = this.lease(lease)?.expiresAtMs ?? 1;
    return expiresAtMs === 0 ? leaseEndsAtMs : Math.min(expiresAtMs, leaseEndsAtMs);
  }

  get leaseCount(): number {
    return this.#leases.count;
  }

  /** The log time of the last entry that was applied since `load`. */
  get stampMs(): number {
    return this.#stampMs;
  }

  get keyCount(): number {
    return this.#keys.count;
  }

  /** Of the keys that `range` gives; null: that takes a walk. */
  get readableCount(): number | null {
    return this.#keys.readableCount;
  }

  /** The version of the last change of any key. */
  get version(): number {
    return this.#keys.version;
  }

  get sessionCount(): number {
    return this.#sessions.count;
  }

  /** How long a session lives without use, in log time. */
  get sessionTtlMs(): number {
    return this.#options.sessionTtlMs;
  }

  /**
   * What would become of a batch with these numbers now: to refuse it before it is proposed. The limit on replies
   * holds exactly, the limit on their bytes as far as requests are applied.
   */
  preview(session: number, number: number, lowest: number): SessionVerdict['verdict'] {
    return this.#sessions.preview(session, number, lowest);
  }

  /** Of a batch that was executed, as long as its client has no answer; else null. */
  recordedResults(session: number, number: number): readonly OpResult[] | null {
    return this.#sessions.recorded(session, number);
  }

  /**
   * Changes from version `from` on, at most `limit`; `compacted` if the first of them is no longer kept. On request they come with what was
   * there before, and which of them were made together.
   */
  changes(
    from: number,
    limit: number,
    bytesMax = Infinity,
    { withPrevious = false } = {},
  ): ChangeEvent[] | 'compacted' {
    return this.#known.read({ from, limit, bytesMax, withPrevious });
  }

  /** The last changes of a key before a version, the newest first, at most `limit`, as far as they are known. */
  changesOf(key: string, before: number, limit: number): KeyChange[] {
    return this.#history.isOn ? changesOfKey(this.#past, key, before, limit) : [];
  }

  /** The versions of the transaction that made a change, which must be between `oldestVersion` and `version`. */
  transactionOf(version: number): ReturnType<History['transactionOf']> {
    return this.#history.transactionOf(version);
  }

  /** The keys of the changes from version `from` on, at most `limit`, empty for a flush; `compacted` if the first of them is no longer kept. */
  changedKeys(from: number, limit = Infinity): readonly string[] | 'compacted' {
    return this.#known.keys(from, limit);
  }

  /** What the changes count as that are kept in memory. */
  get changeLogBytes(): number {
    return this.#changes.bytes;
  }

  /** Whoever has seen the changes up to here can resume for a while yet. */
  get safeFrom(): number {
    return this.#known.safeFrom;
  }

  save(bytesMax = Infinity): boolean {
    if (!this.#changes.save(bytesMax)) return false;
    this.#sessions.save();
    this.#quotas.save();
    this.#history.save();
    saveHeader(this.#storage, this.#header());
    return true;
  }

  /** Throws `STORE_DAMAGED`. */
  load(): void {
    const header = loadHeader(this.#storage);
    this.#stampMs = 0;
    this.#hash.restore(header.sums);
    this.#leases.load(header.lastLease);
    this.#keys.load(header);
    this.#removal.load(header);
    this.#migration.load(header.migration);
    this.#release = header.release;
    this.#sessions.load(header.lastSession);
    this.#restore.load();
    loadChanges(this.#changes, header);
    if (this.#release >= 2) this.#history.load(header, header.historyFrom);
    else this.#history.end();
    this.#access.load();
    this.#quotas.load();
    this.onChange();
  }

  stateHash(): string {
    return this.#hash.digest([...hashedCounters(this.#header()), ...this.#quotas.counters]);
  }

  nextDeadlineMs(): number | null {
    return this.#upkeep.nextMs();
  }

  deadlineCommand(nowMs = this.#stampMs): Uint8Array {
    return encodeCommand(this.#upkeep.command(nowMs, this.#release));
  }

  #execute(command: Command, stampMs: number): Reply {
    if (command.command === 'batch') return this.#batch(command, stampMs);
    this.#keys.hasNewDeadlines = true;
    switch (command.command) {
      case 'register': {
        const session = this.#sessions.register(stampMs, command.sparedMs, command.user);
        return session === null ? { status: 'too-many-sessions' } : { status: 'registered', session };
      }
      case 'keep-alive': {
        const isAlive = this.#mayUse(command) && this.#sessions.keepAlive(command.session, stampMs);
        return { status: isAlive ? 'kept-alive' : 'session-expired' };
      }
      case 'end-session':
        if (this.#mayUse(command)) this.#sessions.end(command.session);
        return { status: 'ended' };
      case 'expire':
        return this.#upkeep.run(command, stampMs);
      default:
        return this.#manage(command, stampMs);
    }
  }

  #manage(command: ManagingCommand, stampMs: number): Reply {
    // Whoever asks for it may have lost the right to it since somebody looked.
    if ((command.access ?? 0) !== this.#access.version) return { status: 'access-changed' };
    if (command.command !== 'compact') return this.#restore.run(command, stampMs);
    this.#known.compact(command.version);
    return { status: 'compacted', version: this.oldestVersion };
  }

  /** The keys of now, or as they were. */
  #keysAt(version: number | undefined): Pick<KeySpace, 'visible' | 'range'> {
    if (version === undefined || (version === this.version && !this.#history.isOn)) return this.#keys;
    const refusal = refusalAt(version, this);
    if (refusal !== null) throw refusal;
    return new OldKeys(this.#past, this.#history.after(version));
  }

  /** Nobody uses another one's session, once everybody is asked who he is. */
  #mayUse({ session, user = 0 }: { readonly session: number; readonly user?: number }): boolean {
    return !this.#access.isOn || (user !== 0 && this.#sessions.belongsTo(session, user));
  }

  #batch(batch: BatchCommand, stampMs: number): Reply {
    this.#upkeep.writtenMs = stampMs;
    if (this.isHalfRestored) return { status: 'half-restored' };
    const { session, number, lowest, access } = batch;
    if (!this.#mayUse({ session, user: access?.user ?? 0 })) {
      // Who sent it while there were no users may ask again, unless that was done then: nobody could say whose the results are.
      const isUndone = this.#sessions.preview(session, number, lowest) === 'execute';
      return { status: access === undefined && isUndone ? 'access-changed' : 'session-expired' };
    }
    const admission = this.#sessions.admit(session, number, lowest, stampMs);
    if (admission.verdict === 'repeated')
      return { status: 'ok', results: withOutcomes(batch.ops, admission.results) };
    if (admission.verdict !== 'execute') return { status: admission.verdict };
    if (!this.#txn.open(batch, stampMs, this.#release)) return { status: 'access-changed' };
    const results = runBatch(this.#txn, batch);
    this.#sessions.record(session, number, results);
    return { status: 'ok', results };
  }

  #header(): StateHeader {
    return {
      ...this.#keys.state,
      ...this.#removal.state,
      release: this.#release,
      migration: this.#migration.state,
      lastSession: this.#sessions.lastId,
      lastLease: this.#leases.lastId,
      changesCompactedThrough: this.#changes.compactedThrough,
      historyFrom: this.#history.compactedTo,
      sums: this.#hash.sums,
    };
  }
}

const NOW: ReadOptions = {};
const ENDLESS: HistoryLimits = { bytesMax: Infinity, msMax: Infinity };
