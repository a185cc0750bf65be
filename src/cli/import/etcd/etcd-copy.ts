/**
 * Copies data from etcd to kvraft. Both sides use the etcd protocol, so leases keep their IDs and clients can
 * continue to use them.
 */
import { bufferOf } from '../../../base/buffer-of.ts';
import { KvraftError } from '../../../base/errors.ts';
import { prefixEnd } from '../../../kv/range.ts';
import { grpcCode } from '../../../protocols/etcd/etcd-error.ts';
import { bytesOf, textOf } from '../../../protocols/etcd/kv/key-ranges.ts';
import type { ValueOf } from '../../../protocols/etcd/wire/message.ts';
import type { KeyValue } from '../../../protocols/etcd/wire/messages/header.ts';
import type { TxnRequest } from '../../../protocols/etcd/wire/messages/kv.ts';
import type { Draft } from '../../../protocols/etcd/wire/message.ts';
import { EtcdRefusal, type EtcdClient } from './etcd-client.ts';
import type { Note } from './import-notes.ts';
import { KeyNames } from '../key-names.ts';
import { Landmarks } from './landmarks.ts';
import { LeaseCopies } from './lease-copies.ts';
import { OtherKeys } from './other-keys.ts';

type Kv = ValueOf<typeof KeyValue>;

export interface CopyOptions {
  /** The prefix of the keys to copy, as a latin1 string. Empty for all keys. */
  readonly prefix: string;
  /** Whether to keep or replace a different value that kvraft already has. */
  readonly existing: 'keep' | 'replace';
  /** Whether to delete keys that etcd does not have. */
  readonly deletesOthers: boolean;
  /** The progress of an earlier import, or null if there was none. */
  readonly before: Note | null;
}

/** The number of keys by outcome. */
export interface CopyCounts {
  copied: number;
  /** Keys that were skipped because kvraft had a different value. */
  kept: number;
  /** Keys counted in `copied` that already had the same value in kvraft. */
  same: number;
}

const PAGE_KEYS = 500;
/** The maximum number of operations in one transaction. */
const OPS_MAX = 100;

const NOTHING_THERE =
  'etcd has no matching keys, so --delete-others would delete all matching keys in kvraft: check the endpoints and the prefix';

export class EtcdCopy {
  readonly counts: CopyCounts = { copied: 0, kept: 0, same: 0 };
  /**
   * Keys from an earlier import that kvraft clients have since deleted. They are restored only with
   * `existing: replace`.
   */
  readonly deletedHere = new KeyNames();
  /** Keys that had a different value in kvraft during the initial copy and kept it. */
  readonly kept = new KeyNames();
  /**
   * True if etcd has compacted the history of some kept keys, whose values may therefore come from an earlier import.
   */
  isCompacted = false;
  /** The approximate number of keys to copy. */
  total = 0;
  #revision = 0;
  #isWhole = false;
  readonly #landmarks = new Landmarks();
  /** The Unix time in milliseconds of the last change in etcd, or 0 if there has been none. */
  lastChangeMs = 0;
  readonly leases: LeaseCopies;
  readonly others: OtherKeys;
  readonly #source: EtcdClient;
  readonly #target: EtcdClient;
  readonly #options: CopyOptions;

  constructor(source: EtcdClient, target: EtcdClient, options: CopyOptions) {
    this.#source = source;
    this.#target = target;
    this.#options = options;
    this.leases = new LeaseCopies(source, target);
    this.others = new OtherKeys(target, { prefix: options.prefix, deletes: options.deletesOthers });
  }

  /** The progress of this import. */
  get note(): Note {
    return { revision: this.#revision, isWhole: this.#isWhole, landmarks: this.#landmarks.all };
  }

  /** Copies all keys at a single revision. `onBegin` is awaited before the first write. */
  async copyAll(signal: AbortSignal, onBegin: () => Promise<void>, onProgress: () => void): Promise<void> {
    const { prefix, deletesOthers } = this.#options;
    const range_end = bytesOf(prefixEnd(prefix) ?? '\0');
    let start = prefix === '' ? '\0' : prefix;
    for (;;) {
      signal.throwIfAborted();
      const range = { key: bytesOf(start), range_end, limit: PAGE_KEYS, revision: this.#revision };
      const page = await this.#source.ask('etcdserverpb.KV', 'Range', range);
      for (const kv of page.kvs) this.#mark(kv);
      if (this.#revision === 0) {
        this.#revision = page.header?.revision ?? 0;
        this.total = page.count;
        if (deletesOthers && page.count === 0) throw new KvraftError('INVALID_ARGUMENT', NOTHING_THERE);
        await onBegin();
      }
      await Promise.all(page.kvs.map((kv) => this.#copy(kv)));
      const last = page.more ? page.kvs.at(-1) : undefined;
      const next = last && `${textOf(last.key)}\0`;
      await this.others.checkRange(range.key, next === undefined ? range_end : bytesOf(next), page.kvs);
      onProgress();
      if (next === undefined) break;
      start = next;
    }
    this.#isWhole = true;
  }

  /** Replays all later changes until aborted. */
  async follow(signal: AbortSignal): Promise<void> {
    const { prefix } = this.#options;
    while (!signal.aborted) {
      const { choice } = this.#source;
      const call = await this.#source.open('etcdserverpb.Watch', 'Watch');
      const close = (): void => call.close();
      signal.addEventListener('abort', close, { once: true });
      const keys = {
        key: bytesOf(prefix === '' ? '\0' : prefix),
        range_end: bytesOf(prefixEnd(prefix) ?? '\0'),
      };
      call.send({ create_request: { ...keys, start_revision: this.#revision + 1, prev_kv: true } });
      try {
        for await (const { events, canceled, compact_revision, cancel_reason } of call.responses()) {
          if (canceled) throw new Error(lostChanges(compact_revision, cancel_reason));
          for (const changes of byRevision(events)) await this.#pass(changes);
          if (events.length > 0) this.lastChangeMs = Date.now();
        }
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof EtcdRefusal && error.isTransient)) throw error;
        await this.#source.failOver(choice, error);
      }
      signal.removeEventListener('abort', close);
    }
  }

  /** Replays the changes of one revision. */
  async #pass(changes: readonly Change[]): Promise<void> {
    await this.#repeat(changes);
    for (const { kv } of changes) this.#mark(kv as Kv);
    this.#revision = changes[0]?.kv?.mod_revision ?? this.#revision;
  }

  /**
   * Updates the sample of keys that identifies the etcd cluster. etcd reports a `create_revision` of 0 for a deleted
   * key.
   */
  #mark({ key, lease, create_revision }: Kv): void {
    this.#landmarks.note(key, lease === 0n ? create_revision : 0);
  }

  async #copy(kv: Kv): Promise<void> {
    const { key, value, lease, create_revision } = kv;
    const { existing, before } = this.#options;
    const put = { request_put: { key, value, lease: await this.leases.copyOf(lease) } };
    const isAbsent = { target: 'CREATE', result: 'EQUAL', key } as const;
    // A leased key may be missing only because its lease expired while no import was renewing it.
    const wasHere = before?.isWhole === true && create_revision <= before.revision && lease === 0n;
    if (existing === 'replace') {
      const isNew = await this.#txn({ compare: [isAbsent], success: [put], failure: [put] });
      if (isNew && wasHere) this.deletedHere.add(key);
    } else if (wasHere || !(await this.#txn({ compare: [isAbsent], success: [put] }))) {
      const here = await this.#valueOf(key);
      if (here === null && wasHere) return this.deletedHere.add(key);
      if (here?.equals(value) === true) this.counts.same++;
      else if (!(await this.#catchUp(kv, here, put))) {
        this.counts.kept++;
        return this.kept.add(key);
      }
    }
    this.counts.copied++;
  }

  /** Updates a key to etcd's current value if kvraft still has a value from an earlier import. */
  async #catchUp(kv: Kv, here: Buffer | null, put: Repeat['op']): Promise<boolean> {
    if (here === null || !(await this.#hadValue(kv, here))) return false;
    return this.#txn({
      compare: [{ target: 'VALUE', result: 'EQUAL', key: kv.key, value: here }],
      success: [put],
    });
  }

  /**
   * True if the key had this value in etcd at or after the recorded revision. An import may have copied
   * changes after its last progress record.
   */
  async #hadValue({ key, mod_revision }: Kv, value: Buffer): Promise<boolean> {
    const since = this.#options.before?.revision ?? Infinity;
    try {
      for (let changed = mod_revision; changed > since;) {
        const [earlier] = (await this.#source.ask('etcdserverpb.KV', 'Range', { key, revision: changed - 1 }))
          .kvs;
        if (earlier !== undefined && value.equals(earlier.value)) return true;
        // If the key was deleted in between, only its value at the recorded revision can be looked up.
        changed = earlier?.mod_revision ?? Math.min(changed - 1, since + 1);
      }
    } catch (error) {
      const cause = error instanceof KvraftError ? error.cause : null;
      if (!(cause instanceof EtcdRefusal && cause.code === grpcCode.outOfRange)) throw error;
      this.isCompacted = true;
    }
    return false;
  }

  /**
   * Replays one etcd transaction in kvraft. A key that differs from etcd's previous value is skipped, because
   * a client that has already migrated wrote it.
   */
  async #repeat(events: readonly Change[]): Promise<void> {
    const requests = await Promise.all(events.map((event) => this.#requestOf(event)));
    const isWhole = events.length <= OPS_MAX;
    const compare = requests.map(({ unchanged }) => unchanged);
    if (isWhole && (await this.#txn({ compare, success: requests.map(({ op }) => op) }))) {
      this.counts.copied += events.length;
      return;
    }
    for (const { unchanged, op } of requests) {
      const isDone =
        (await this.#txn({ compare: [unchanged], success: [op] })) ||
        // The write may have been applied before the connection was lost.
        (op.request_put !== undefined &&
          (await this.#valueOf(op.request_put.key))?.equals(op.request_put.value) === true);
      if (isDone) this.counts.copied++;
      else this.counts.kept++;
    }
  }

  async #requestOf({ type, kv, prev_kv }: Change): Promise<Repeat> {
    const { key, value, lease } = kv as Kv;
    const unchanged =
      prev_kv === undefined
        ? ({ target: 'CREATE', result: 'EQUAL', key } as const)
        : ({ target: 'VALUE', result: 'EQUAL', key, value: prev_kv.value } as const);
    if (type === 'DELETE') return { unchanged, op: { request_delete_range: { key } } };
    return { unchanged, op: { request_put: { key, value, lease: await this.leases.copyOf(lease) } } };
  }

  /** Returns a key's value in kvraft, or null if the key does not exist. */
  async #valueOf(key: Uint8Array): Promise<Buffer | null> {
    const { kvs } = await this.#target.ask('etcdserverpb.KV', 'Range', { key });
    return kvs[0] === undefined ? null : bufferOf(kvs[0].value);
  }

  async #txn(request: Draft<TxnRequest>): Promise<boolean> {
    return (await this.#target.ask('etcdserverpb.KV', 'Txn', request)).succeeded;
  }
}

interface Change {
  readonly type: 'PUT' | 'DELETE';
  readonly kv?: Kv;
  readonly prev_kv?: Kv;
}

interface Repeat {
  readonly unchanged: Draft<TxnRequest>['compare'] extends readonly (infer C)[] | undefined ? C : never;
  readonly op: {
    readonly request_put?: Pick<Kv, 'key' | 'value' | 'lease'>;
    readonly request_delete_range?: Pick<Kv, 'key'>;
  };
}

/** Groups changes by revision, that is, by transaction. */
function byRevision(events: readonly Change[]): Change[][] {
  const groups: Change[][] = [];
  for (const event of events) {
    const last = groups.at(-1);
    if (last?.[0]?.kv?.mod_revision === event.kv?.mod_revision) last?.push(event);
    else groups.push([event]);
  }
  return groups;
}

const lostChanges = (compactRevision: number, reason: string): string =>
  compactRevision > 0
    ? 'etcd has compacted changes that were not yet copied: run the import again with --existing replace'
    : `etcd cancelled the watch: ${reason}`;
