import { EventEmitter } from 'node:events';
import { invalid, KvraftError } from '../common/errors.ts';
import {
  parseReply,
  typeOfMarks,
  type RpcKeyChange,
  type RpcRangeEntry,
  type RpcRecord,
} from '../api/rpc/rpc-replies.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';
import type { Op } from '../api/rpc/rpc-requests.ts';
import { AccessManager, QuotaManager, SettingsManager } from './access-manager.ts';
import type { Access } from './access.ts';
import type { Quotas } from './quotas.ts';
import type { Settings } from './settings.ts';
import type {
  BatchResult,
  Client,
  ClusterStatus,
  DeletePrefixResult,
  DeleteResult,
  GetsetResult,
  IncrementResult,
  KeyChange,
  PutHashResult,
  Range,
  Watch,
  WriteResult,
} from './client.ts';
import type {
  Election,
  ElectionOptions,
  HeldLock,
  Lease,
  LeaseOptions,
  LockOptions,
  Registration,
  TryLockResult,
} from './coordination.ts';
import { deletePrefix } from './delete-prefix.ts';
import type { Entry, KeyEntry } from './entry.ts';
import { asOf, EntryView, keyEntryOf, ValueView } from './entry-view.ts';
import type { ClientEvents } from './events.ts';
import { HeldLease, leaseTtlMs } from './held.ts';
import {
  batchOps,
  bytesOf,
  casOp,
  checkOptions,
  deleteOp,
  incrementOp,
  keyText,
  lastingTtlMs,
  positiveInteger,
  putOp,
  valueBytes,
  versionNumber,
} from './input.ts';
import type { LiveMap } from './live.ts';
import { FollowedKeys } from './live-map.ts';
import { KeyElection, withLock, withLockIfFree } from './locks.ts';
import { optionNames } from './option-names.ts';
import type {
  BatchOperation,
  Bytes,
  CallOptions,
  CasOptions,
  DeleteOptions,
  HistoryOptions,
  IncrementOptions,
  PutOptions,
  RangeOptions,
  ReadOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';
import type { ClientParts } from './parts.ts';
import { RangeReader } from './range-reader.ts';
import { RegisteredKey } from './registration.ts';
import { isStale, pastOf, rangeBounds, watchStart } from './selection.ts';
import { counterOf, Sender } from './sender.ts';
import { Watcher } from './watcher.ts';

const NOTHING = new Uint8Array(0);

const changeOf = ({ version, type, agoMs, record, previous }: RpcKeyChange): KeyChange => ({
  ...{ version, type, ago: agoMs, value: record && new ValueView(record) },
  previous: previous && new ValueView(previous),
  ...(previous !== null && previous.ttlMs > 0 && { previousTtl: previous.ttlMs }),
});

/** The promise-based client, built on a connected `ClientCore`. */
export class KvClient extends EventEmitter<ClientEvents> implements Client {
  readonly #parts: ClientParts;
  readonly #sender: Sender;
  readonly access: Access;
  readonly quotas: Quotas;
  readonly settings: Settings;
  #closing: Promise<void> | null = null;

  constructor(parts: ClientParts) {
    super();
    this.#parts = parts;
    this.#sender = new Sender(parts);
    this.access = new AccessManager(this.#sender);
    this.quotas = new QuotaManager(this.#sender);
    this.settings = new SettingsManager(this.#sender);
  }

  /** Returns a client's internals, for CLI commands that need requests outside the public API. */
  static partsOf(client: Client): ClientParts {
    if (!(client instanceof KvClient)) throw invalid('expected a client returned by connect()');
    return client.#parts;
  }

  /**
   * Returns a view of the client for restoring earlier data, which may exceed the current key and value size limits.
   */
  static bringingBack(client: Client): Client {
    return new KvClient({ ...KvClient.partsOf(client), bringsBack: true });
  }

  get clusterId(): string {
    return this.#parts.core.clusterId;
  }

  get keyBytesMax(): number {
    return this.#parts.core.keyBytesMax;
  }

  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<WriteResult> {
    checkOptions(options, optionNames.put);
    return this.#writeOne(putOp(key, value, options), options);
  }

  async append(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<WriteResult> {
    checkOptions(options, optionNames.write);
    const op = { op: 'append', key: keyText(key), value: valueBytes(value), when: 'always' } as const;
    return this.#writeOne(op, options);
  }

  async cas(key: Bytes, version: number, value: Bytes, options: CasOptions = {}): Promise<WriteResult> {
    checkOptions(options, optionNames.cas);
    return this.#writeOne(casOp(key, version, value, options), options);
  }

  async delete(key: Bytes, options: DeleteOptions = {}): Promise<DeleteResult> {
    checkOptions(options, optionNames.delete);
    const op = deleteOp(key, options.ifVersion);
    const { status } = await this.#sender.write(op, options);
    return { deleted: status === 'deleted' };
  }

  async deletePrefix(prefix: Bytes, options: WriteOptions = {}): Promise<DeletePrefixResult> {
    checkOptions(options, optionNames.write);
    return deletePrefix(this, prefix, options);
  }

  async increment(key: Bytes, by = 1, options: IncrementOptions = {}): Promise<IncrementResult> {
    checkOptions(options, optionNames.increment);
    const result = await this.#sender.write(incrementOp(key, by, options.ttl), options);
    return { version: result.version, value: counterOf(result) };
  }

  async getset(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<GetsetResult> {
    checkOptions(options, optionNames.write);
    const op = { op: 'getset', key: keyText(key), value: valueBytes(value) } as const;
    const { version, value: previous, flags = 0 } = await this.#sender.write(op, options);
    return { version, previous: previous === undefined ? null : new ValueView({ value: previous, flags }) };
  }

  async touch(key: Bytes, ttl: number | null, options: WriteOptions = {}): Promise<Entry | null> {
    checkOptions(options, optionNames.write);
    const op = { op: 'touch', key: keyText(key), ttlMs: lastingTtlMs(ttl) } as const;
    const { status, version, value = NOTHING, flags = 0, marks = 0 } = await this.#sender.write(op, options);
    if (status === 'not-found') return null;
    const collection = typeOfMarks(marks);
    return new EntryView(op.key, { ...op, version, value, flags, ...(collection && { collection }) });
  }

  async putHash(key: Bytes, value: Bytes, options: WriteOptions = {}): Promise<PutHashResult> {
    checkOptions(options, optionNames.write);
    const op = { op: 'put-hash', key: keyText(key), value: valueBytes(value) } as const;
    const { version, value: previous } = await this.#sender.write(op, options);
    return { version, previous: new Uint8Array(previous ?? []) };
  }

  async batch(operations: readonly BatchOperation[], options: WriteOptions = {}): Promise<BatchResult> {
    checkOptions(options, optionNames.write);
    const ops = batchOps(operations);
    if (ops.length === 0) return { versions: [], values: [] };
    return this.#sender.batch(ops, options);
  }

  async get(key: Bytes, options: ReadOptions = {}): Promise<Entry | null> {
    const [entry = null] = await this.#read([key], options);
    return entry;
  }

  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(Entry | null)[]> {
    if (!Array.isArray(keys)) throw invalid('getMany requires an array of keys');
    return keys.length === 0 ? [] : this.#read(keys, options);
  }

  range(options: RangeOptions = {}): Range {
    return this.#range(options, false, (entry) => asOf(options.at, new EntryView(entry.key, entry)));
  }

  keys(options: RangeOptions = {}): Range<KeyEntry> {
    return this.#range(options, true, (entry) => asOf(options.at, keyEntryOf(entry.key, entry)));
  }

  async history(key: Bytes, options: HistoryOptions = {}): Promise<KeyChange[]> {
    checkOptions(options, optionNames.history);
    const { limit, beforeVersion } = options;
    const wanted = limit === undefined ? rpcLimits.historyChangesMax : positiveInteger(limit, 'limit');
    const found: KeyChange[] = [];
    let before = beforeVersion === undefined ? 0 : versionNumber(beforeVersion, 'beforeVersion');
    while (found.length < wanted) {
      const changesMax = Math.min(wanted - found.length, rpcLimits.historyChangesMax);
      const request = { type: 'history', key: keyText(key), before, changesMax } as const;
      // A reply with large values can be truncated, so only an empty reply marks the end.
      const changes = await this.#sender.ask(request, parseReply.history, options);
      const last = changes.at(-1);
      if (last === undefined) break;
      found.push(...changes.map(changeOf));
      before = last.version;
    }
    return found;
  }

  watch(options: WatchOptions = {}): Watch {
    checkOptions(options, optionNames.watch);
    return new Watcher(this.#parts.core, { ...watchStart(options), signal: options.signal });
  }

  async live(prefix: Bytes, options: CallOptions = {}): Promise<LiveMap> {
    checkOptions(options, optionNames.call);
    const watch = (asked: WatchOptions = {}): Watch => {
      const startDeadlineMs = this.#sender.deadlineMs(options);
      return new Watcher(this.#parts.core, { ...watchStart(asked), signal: asked.signal, startDeadlineMs });
    };
    return FollowedKeys.open({ range: (asked) => this.range(asked), watch }, prefix, options);
  }

  async lease(options: LeaseOptions = {}): Promise<Lease> {
    checkOptions(options, optionNames.lease);
    const deadlineMs = this.#sender.deadlineMs(options);
    const ttl = leaseTtlMs(options.ttl);
    return this.#parts.traced(['lease'], () => HeldLease.grant(this.#parts, ttl, deadlineMs, options.signal));
  }

  lock<T>(name: Bytes, options: LockOptions, run: (lock: HeldLock) => T | Promise<T>): Promise<T> {
    return withLock(this.#parts, name, options, run);
  }

  tryLock<T>(
    name: Bytes,
    options: LockOptions,
    run: (lock: HeldLock) => T | Promise<T>,
  ): Promise<TryLockResult<T>> {
    return withLockIfFree(this.#parts, name, options, run);
  }

  async register(key: Bytes, value: Bytes, options: LeaseOptions = {}): Promise<Registration> {
    checkOptions(options, optionNames.lease);
    const entry = { key: bytesOf(keyText(key)), value: valueBytes(value), ttlMs: leaseTtlMs(options.ttl) };
    return RegisteredKey.open(this.#parts, this, entry, this.#sender.deadlineMs(options), options.signal);
  }

  election(name: Bytes, options: ElectionOptions = {}): Election {
    return new KeyElection(this.#parts, this, name, options);
  }

  async status(options: CallOptions = {}): Promise<ClusterStatus> {
    checkOptions(options, optionNames.call);
    const { servers, ...status } = await this.#sender.ask({ type: 'status' }, parseReply.status, options);
    return {
      ...status,
      servers: servers.map((server) => ({ ...server, isLeader: server.id === status.leaderId })),
    };
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => this.#parts.core.close(resolve));
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #writeOne(op: Op, options: WriteOptions): Promise<WriteResult> {
    const { version } = await this.#sender.write(op, options);
    return { version };
  }

  async #read(keys: readonly Bytes[], options: ReadOptions): Promise<(Entry | null)[]> {
    checkOptions(options, optionNames.read);
    const texts = keys.map(keyText);
    const stale = isStale(options.consistency);
    const request = { type: 'get', stale, keys: texts, ...pastOf(options.at) } as const;
    const records = await this.#sender.ask<(RpcRecord | null)[]>(request, parseReply.get, options);
    if (records.length !== texts.length) {
      throw new KvraftError(
        'PROTOCOL',
        `the server returned ${records.length} records for ${texts.length} keys`,
      );
    }
    return texts.map((key, i) => {
      const record = records[i] ?? null;
      return record === null ? null : asOf(options.at, new EntryView(key, record));
    });
  }

  #range<Item>(
    options: RangeOptions,
    keysOnly: boolean,
    itemOf: (entry: RpcRangeEntry) => Item,
  ): Range<Item> {
    checkOptions(options, optionNames.range);
    const reading = {
      ...rangeBounds(options),
      ...pastOf(options.at),
      stale: isStale(options.consistency),
      keysOnly,
      timeoutMs: this.#sender.timeoutMs(options),
      signal: options.signal,
    };
    return new RangeReader(this.#parts, reading, itemOf);
  }
}
