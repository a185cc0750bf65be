/**
 * The transaction through which every operation reads and changes the state. See docs/adr/0030-one-transaction-object.md.
 *
 * The state machine has one such object and calls `open` for each batch. The batch calls `begin` or `beginSingle`, runs operations,
 * and ends with `commit` or `abort`; it may then begin again. Writes are buffered until `commit`, and reads see them. Results and
 * limits here are replicated behaviour: a change needs a new release.
 */

import { assert } from '../../base/assert.ts';
import type { Access } from '../access/access.ts';
import type { Alarms } from '../cluster/alarms.ts';
import type { Allowance, AtomicRemoval } from '../keys/atomic-removal.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Leases } from '../leases/leases.ts';
import type { BatchCommand, KeyOp, Op } from '../../api/ops.ts';
import type { KvOptions } from '../options.ts';
import type { ReplySpace } from '../sessions/reply-pools.ts';
import { addedBytes, type QuotaRule, type Quotas, type RecordChange } from '../keys/quotas.ts';
import { RANGE_TOMBSTONES_MAX } from '../keys/range-tombstones.ts';
import {
  pagedBytes,
  permanentRecord,
  recordExpiresAtMs,
  transientRecords,
  type RecordOptions,
} from '../format/records.ts';
import { removedBytes } from '../pages/pages.ts';
import type { RedisRequest } from '../../api/redis/request.ts';
import { RewriteBudget } from './rewrite-budget.ts';
import type { Removal } from '../keys/removal.ts';
import type { Settings } from '../cluster/settings.ts';
import { failed, type OpResult } from '../../api/replies.ts';
import { isInRange, type KeyRange } from '../../api/transaction.ts';

/** The maximum number of visible keys that one transaction may scan. More would stall all other requests. */
const SCANNED_KEYS_MAX = 100_000;

/** The parts of the state machine that transactions work on. */
interface TxnState {
  readonly options: KvOptions;
  readonly keys: KeySpace;
  readonly quotas: Quotas;
  readonly nearlyFull: { readonly value: boolean | null };
  readonly alarms: Alarms;
  readonly leases: Leases;
  readonly removal: Removal;
  readonly atomicRemoval: AtomicRemoval;
  readonly access: Access;
  readonly settings: Settings;
  /** See `DatabaseCount.prepare`. */
  readonly prepareDatabases: (count: number) => boolean;
  /** Passed in, so that the client, which imports the table of operations, does not load the Redis commands. */
  readonly runRedis: (request: RedisRequest) => OpResult;
  readonly redisScope: RedisScope;
}

/** Limits the lifetime of what Redis requests cache. `runRedis` is allowed only inside `run`. */
export interface RedisScope {
  /** Returns `apply(op)`, and then releases the cached keys and pages unless the batch's next operation can use them. */
  run(apply: (op: Op) => OpResult, op: Op, next: Op | undefined): OpResult;
}

/**
 * Decides how large values are charged to the rewrite budget.
 *
 * - `single`: one operation on one key. It is admitted before it runs, and charged if it changes the key.
 * - `steps`: operations that run through `step`. Each is admitted and charged as it runs.
 * - `whole`: all writes are admitted and charged together, by `commit`.
 * - `large`: like `whole`, but the first transaction of an entry is admitted whatever it costs.
 */
type Mode = 'single' | 'steps' | 'whole' | 'large';

interface Write extends RecordChange {
  /** A `touch` replaces the record without taking a version; a `lock` is a put that acquires a lock; `hide` has no key. */
  readonly kind: 'put' | 'lock' | 'touch' | 'delete' | 'hide';
  /** Only for `hide`. */
  readonly range?: KeyRange;
  /** The store's version after this write. */
  readonly version: number;
  /** The index of the `step` call that made this write. */
  readonly step: number;
}

interface Excess {
  readonly status: 'quota-exceeded' | 'no-space';
  readonly step: number;
}

type ScanCallback = (key: string, record: Uint8Array) => boolean;

export class Txn {
  readonly options: KvOptions;
  readonly alarms: Alarms;
  readonly #state: TxnState;
  readonly #keys: KeySpace;
  readonly #plainBudget: RewriteBudget;
  /** Atomic batches have their own budget, because a large one would never fit alongside other writes. */
  readonly #atomicBudget: RewriteBudget;
  readonly #singleRecordOptions: RecordOptions = { isAtomic: false, allocate: transientRecords() };

  /** The log time of the batch. */
  stampMs = 0;
  #budget: RewriteBudget;
  /** Bytes of the values in the batch's results so far. */
  #replyBytes = 0;
  /** Null if the batch's reply need not fit into its session. */
  replySpace: ReplySpace | null = null;

  /** The options with which operations must encode the records that they write. */
  recordOptions = this.#singleRecordOptions;
  #mode: Mode = 'single';
  /** Whether earlier batches of the entry have used the budget, so that a later entry would have more. */
  #mayDefer = false;
  #steps = 0;
  #scannedKeys = 0;
  readonly #writes: Write[] = [];
  /** The range of each `hide` write, in order. */
  readonly #hidden: KeyRange[] = [];
  /** The last write of each key among the first `#indexed` writes. Only a read after a write builds it. */
  #index: Map<string, Write> | null = null;
  #indexed = 0;
  /** Caches the last key read from the key space and its record, because a write reads its key again. */
  #readKey: string | null = null;
  #readRecord: Uint8Array | undefined = undefined;

  constructor(state: TxnState) {
    this.options = state.options;
    this.alarms = state.alarms;
    this.#state = state;
    this.#keys = state.keys;
    this.#budget = this.#plainBudget = new RewriteBudget(state.options);
    this.#atomicBudget = new RewriteBudget(state.options);
  }

  /** Called at the start of each log entry. */
  renewBudgets(): void {
    this.#plainBudget.renew();
    this.#atomicBudget.renew();
    this.#state.atomicRemoval.renew();
  }

  /** Prepares for a batch. Returns false if users or roles have changed since its permissions were checked: it must not run. */
  open({ atomic, access }: BatchCommand, stampMs: number): boolean {
    this.stampMs = stampMs;
    this.#budget = atomic ? this.#atomicBudget : this.#plainBudget;
    this.#replyBytes = 0;
    this.#state.atomicRemoval.expireLeases(stampMs);
    return (access?.version ?? 0) === this.#state.access.version;
  }

  /** The store's version before the buffered writes. */
  get baseVersion(): number {
    return this.#keys.version;
  }

  /** The store's version after the buffered writes. The next put or delete takes the one above. */
  get version(): number {
    const writes = this.#writes;
    return writes.length === 0 ? this.#keys.version : (writes[writes.length - 1] as Write).version;
  }

  /** True if the scans of the current transaction have exceeded their key limit. */
  get isScanExhausted(): boolean {
    return this.#scannedKeys > SCANNED_KEYS_MAX;
  }

  // Expiry takes effect immediately, and `abort` does not undo it.

  /** Hides all keys that have expired by `stampMs` from reads. */
  hideExpired(): void {
    this.#keys.hasNewDeadlines = true;
    if (this.#keys.goneThroughMs < this.stampMs) this.#state.atomicRemoval.expire(this.stampMs);
  }

  /** Removes the key's record if it has expired or was flushed; otherwise returns it. Expiry takes a version. See `StateStorage.get` for `forUpdate`. */
  removeIfExpired(key: string, forUpdate = false): Uint8Array | undefined {
    return this.#keys.current(key, this.stampMs, this.#keys.stored(key, forUpdate));
  }

  /**
   * Begins a transaction that puts only these keys. `isGrouped` means that it may make several changes, so
   * its records need space for the version of the last one.
   */
  begin(mode: Exclude<Mode, 'single'>, keys: readonly string[], isGrouped: boolean): void {
    this.#reset();
    for (const key of keys) this.#keys.current(key, this.stampMs, this.#keys.stored(key));
    this.#mode = mode;
    this.#mayDefer = !this.#budget.isUnused;
    this.recordOptions = { isAtomic: isGrouped, allocate: permanentRecord };
  }

  /**
   * The fast path: begins a transaction that writes one key at most once, with one storage read and no lasting record. Returns
   * false if the operation must be deferred. `isDiscarded`: nothing needs the old value, so the store may overwrite it.
   */
  beginSingle(key: string, isDiscarded: boolean): boolean {
    const stored = this.#keys.stored(key, isDiscarded);
    const cost = this.#budget.costOf(stored);
    if (!this.#budget.allows(cost)) return false;
    const record = this.#keys.current(key, this.stampMs, stored);
    // Removing an expired or flushed record costs as much as a delete.
    if (record !== stored) this.#budget.spend(cost);
    this.#mode = 'single';
    this.recordOptions = this.#singleRecordOptions;
    this.#readKey = key;
    this.#readRecord = record;
    return true;
  }

  /** The key's record; undefined if there is none. */
  get(key: string): Uint8Array | undefined {
    const write = this.#writes.length === 0 ? undefined : this.#lastWrites().get(key);
    if (write !== undefined) return write.record;
    if (this.#hidden.length > 0 && this.#isHidden(key)) return undefined;
    if (key !== this.#readKey) {
      this.#readKey = key;
      this.#readRecord = this.#keys.visible(key);
    }
    return this.#readRecord;
  }

  /**
   * Visits the keys of a range in order. Returns false if `visit` returned false or the scan budget ran out. `visit` must not
   * write.
   */
  scan(range: KeyRange, visit: ScanCallback): boolean {
    return this.#scan(range, visit, null);
  }

  /** Like `scan`, but also returns false once the range turns out to be too large to delete or return at once. */
  scanIfSmall(range: KeyRange, visit: ScanCallback): boolean {
    return this.#scan(range, visit, this.#state.atomicRemoval.allowance());
  }

  #scan(range: KeyRange, visit: ScanCallback, allowance: Allowance | null): boolean {
    const written = this.#lastWrites();
    const pending = [...written.values()].filter(({ key }) => isInRange(range, key));
    pending.sort((a, b) => (a.key < b.key ? 1 : -1));
    const visitPending = (through: string | null): boolean => {
      for (let next = pending.at(-1); next !== undefined; next = pending.at(-1)) {
        if (through !== null && next.key > through) break;
        pending.pop();
        if (next.record !== undefined && !visit(next.key, next.record)) return false;
      }
      return true;
    };
    const records = allowance === null ? this.#keys.visibleIn(range, () => true) : this.#keys.storedIn(range);
    for (const [key, record] of records) {
      if (allowance === null) {
        if (++this.#scannedKeys > SCANNED_KEYS_MAX) return false;
      } else {
        if (!allowance.take(removedBytes(record) + pagedBytes(record))) return false;
        if (!this.#keys.isVisible(record, key)) continue;
      }
      if (!visitPending(key)) return false;
      if (!written.has(key) && !this.#isHidden(key) && !visit(key, record)) return false;
    }
    return visitPending(null);
  }

  /** The record must have the next version. */
  put(key: string, record: Uint8Array, isLock = false): void {
    this.#write(isLock ? 'lock' : 'put', key, record, this.version + 1);
  }

  /** Replaces an existing record with one of the same version. Watches do not see this. */
  touch(key: string, record: Uint8Array): void {
    this.#write('touch', key, record, this.version);
  }

  /** The key must exist. */
  delete(key: string): void {
    this.#write('delete', key, undefined, this.version + 1);
  }

  /** Like `put`, or `delete` without a record, for a caller that already has the result of `get`. */
  replace(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined): void {
    const kind = record === undefined ? 'delete' : 'put';
    this.#writes.push({ kind, key, old, record, version: this.version + 1, step: this.#steps - 1 });
  }

  runRedis(request: RedisRequest): OpResult {
    return this.#state.runRedis(request);
  }

  get redisScope(): RedisScope {
    return this.#state.redisScope;
  }

  /**
   * Deletes all keys of a range, however many, with a tombstone that takes one version. Later writes can use the range again.
   * `commit` is deferred while there are too many tombstones.
   */
  hideRange(range: KeyRange): void {
    assert(this.#mode !== 'single', 'this transaction can delete a range');
    const version = this.version + 1;
    this.#hidden.push(range);
    this.#writes.push({
      kind: 'hide',
      range,
      key: '',
      old: undefined,
      record: undefined,
      version,
      step: this.#steps - 1,
    });
  }

  /** The log time at which a record expires, or 0 for never. */
  expiresAtMs(record: Uint8Array): number {
    return recordExpiresAtMs(record, this.#keys.clock.offsets);
  }

  leaseName(lease: number): bigint {
    return this.#state.leases.nameOf(lease);
  }

  isLeaseAlive(lease: number): boolean {
    return this.#state.leases.isAlive(lease, this.stampMs);
  }

  /**
   * Returns the state other than keys. Changes to it take effect immediately, so they cannot be part of an
   * atomic batch.
   */
  unbuffered(): Pick<
    TxnState,
    'leases' | 'removal' | 'atomicRemoval' | 'access' | 'quotas' | 'settings' | 'prepareDatabases'
  > {
    this.#keys.hasNewDeadlines = true;
    return this.#state;
  }

  /** Whether the batch's reply has space for a value of this size. The first value always fits. */
  fitsReply(bytes: number): boolean {
    const used = this.#replyBytes;
    if (bytes === 0) return true;
    if (used > 0 && used + bytes > this.options.sessionReplyBytesMax) return false;
    return this.replySpace?.allows(used + bytes) ?? true;
  }

  /** The result of an operation whose value `fitsReply` has refused. */
  get unfitReply(): OpResult {
    return failed((this.replySpace?.neededBytes ?? 0) > 0 ? 'deferred' : 'reply-too-large');
  }

  /**
   * Runs one of several operations. If it fails, it writes nothing, and the writes of the others stay buffered. Only an operation
   * that `rewrites` the old value is charged: charging replacements would make some batches fail forever.
   */
  step<O extends KeyOp>(op: O, run: (txn: Txn, op: O) => OpResult, rewrites: boolean): OpResult {
    this.#steps++;
    const cost = rewrites ? this.#budget.costOf(this.get(op.key)) : 0;
    if (!this.#budget.allows(cost)) return failed(this.#mayDefer ? 'deferred' : 'too-large');
    const savepoint = this.#writes.length;
    const result = run(this, op);
    const replyBytes = result.value?.length ?? 0;
    if (!this.fitsReply(replyBytes)) {
      this.#rollBack(savepoint);
      return this.unfitReply;
    }
    this.#replyBytes += replyBytes;
    if (this.#writes.length > savepoint) this.#budget.spend(cost);
    return result;
  }

  /** If a quota, an alarm or the disk space does not allow the buffered writes, returns the status and the index of the step to blame. */
  excess(rule: QuotaRule = 'enforced'): Excess | null {
    const { quotas, nearlyFull } = this.#state;
    if (this.alarms.active.length > 0) {
      const { isCorrupt } = this.alarms;
      const refused = this.#writes.find(
        ({ kind }) => isCorrupt || (rule === 'enforced' && (kind === 'put' || kind === 'lock')),
      );
      if (refused !== undefined) return { status: 'no-space', step: refused.step };
    }
    if (nearlyFull.value === true && rule === 'enforced') {
      const changes = this.#writes.filter(({ kind }) => kind !== 'touch');
      const put = changes.findLast(({ record }) => record !== undefined);
      // Even a value of the same size needs new disk space.
      if (put !== undefined && addedBytes(changes) >= 0) return { status: 'no-space', step: put.step };
    }
    const index = quotas.isEmpty ? null : quotas.firstExcess(this.#writes, rule);
    return index === null ? null : { status: 'quota-exceeded', step: (this.#writes[index] as Write).step };
  }

  /** Whether the buffered writes must be deferred until eviction has made space. */
  awaitsEviction(rule: QuotaRule = 'enforced'): boolean {
    const { quotas } = this.#state;
    if (quotas.evicting.length === 0 || rule === 'waived') return false;
    return quotas.mustWait(this.#writes, this.options.evictionHeadroom);
  }

  /** Applies the buffered writes and returns the result, or aborts and returns the limit that they or the result exceed. */
  commit(result: OpResult, quotaRule: QuotaRule = 'enforced'): OpResult {
    const excess = this.excess(quotaRule);
    if (excess !== null) return this.abort(this.#refusal(excess, quotaRule));
    if (this.awaitsEviction(quotaRule)) return this.abort(failed('deferred'));
    const replyBytes = result.value?.length ?? 0;
    if (!this.fitsReply(replyBytes)) return this.abort(this.unfitReply);
    const charged = this.#hidden.length === 0 ? this.#charge() : this.#chargeWithTombstones();
    if (charged !== 'ok') return this.abort(failed(charged));
    this.#replyBytes += replyBytes;
    const keys = this.#keys;
    keys.beginTransaction(this.version - keys.version);
    for (const { kind, key, old, record, range } of this.#writes) {
      if (range !== undefined) keys.deleteRange(range);
      else if (record === undefined) keys.delete(key, old as Uint8Array);
      else if (kind === 'touch') keys.touch(key, old as Uint8Array, record);
      // A put into a range that this transaction has hidden replaces the hidden record.
      else keys.put(key, this.#hidden.length > 0 ? keys.unflushed(key) : old, record, kind === 'lock');
    }
    this.#reset();
    return result;
  }

  /** Discards the buffered writes and returns its argument. */
  abort<Result>(result: Result): Result {
    this.#reset();
    return result;
  }

  #refusal({ status }: Excess, rule: QuotaRule): OpResult {
    const { quotas, settings } = this.#state;
    const isReported = status === 'quota-exceeded' && settings.values.etcdQuotaAlarm === 1;
    return isReported && quotas.exceedsOnlySpace(this.#writes, rule)
      ? { status, version: 0, exceedsSpaceQuota: true }
      : failed(status);
  }

  #charge(): 'ok' | 'deferred' | 'too-large' {
    if (this.#mode === 'steps') return 'ok';
    let cost = 0;
    for (const { old } of this.#writes) cost += this.#budget.costOf(old);
    if (this.#mode === 'whole') return this.#budget.take(cost);
    if (this.#mode === 'large' && !this.#budget.allows(cost)) return 'deferred';
    this.#budget.spend(cost);
    return 'ok';
  }

  /** A transaction waits until earlier tombstones are gone if it would exceed their limit. */
  #chargeWithTombstones(): 'ok' | 'deferred' | 'too-large' {
    const others = this.#keys.tombstones.countOutside(this.#hidden);
    return others > 0 && others + this.#hidden.length > RANGE_TOMBSTONES_MAX ? 'deferred' : this.#charge();
  }

  #isHidden(key: string): boolean {
    for (const range of this.#hidden) if (isInRange(range, key)) return true;
    return false;
  }

  #write(kind: Write['kind'], key: string, record: Uint8Array | undefined, version: number): void {
    this.#writes.push({ kind, key, old: this.get(key), record, version, step: this.#steps - 1 });
  }

  #lastWrites(): ReadonlyMap<string, Write> {
    const index = (this.#index ??= new Map<string, Write>());
    for (; this.#indexed < this.#writes.length; this.#indexed++) {
      const write = this.#writes[this.#indexed] as Write;
      if (write.range === undefined) index.set(write.key, write);
      else for (const key of index.keys()) if (isInRange(write.range, key)) index.delete(key);
    }
    return index;
  }

  /** Discards all writes except the first `count`. */
  #rollBack(count: number): void {
    // Unlike setting the length, this keeps the array's memory.
    while (this.#writes.length > count) if (this.#writes.pop()?.kind === 'hide') this.#hidden.pop();
    if (this.#indexed <= count) return;
    this.#index = null;
    this.#indexed = 0;
  }

  #reset(): void {
    this.#rollBack(0);
    this.#steps = 0;
    this.#scannedKeys = 0;
    this.#readKey = null;
    this.#readRecord = undefined;
  }
}
