/**
 * Copies data from etcd to kvraft. Both sides use the etcd protocol, so leases keep their IDs and clients can
 * continue to use them.
 */
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import { grpcCode } from '../../server/protocols/etcd/etcd-error.ts';
import { KeyNames } from '../key-names.ts';
import type { Ends } from './ends.ts';
import { refusalOf, type EtcdClient } from './etcd-client.ts';
import {
  after,
  batchesOf,
  fitsTransaction,
  isSame,
  pagesOf,
  rangeOfPrefix,
  readKey,
  type Kv,
} from './etcd-keys.ts';
import type { Change } from './follower.ts';
import type { Note } from './import-notes.ts';
import { Landmarks } from './landmarks.ts';
import { LeaseCopies } from './lease-copies.ts';
import { OtherKeys } from './other-keys.ts';

export interface CopyOptions {
  /** The prefix of the keys to copy, as a latin1 string. Empty for all keys. */
  readonly prefix: string;
  /** Whether to keep or replace a different value that kvraft already has. */
  readonly existing: 'keep' | 'replace';
  /** Whether to delete keys that etcd does not have. */
  readonly deletesOthers: boolean;
  /** The progress of an earlier import, or null if there was none. */
  readonly before: Note | null;
  /** Whether the changes after the initial copy will be replayed. */
  readonly follows: boolean;
}

/** The number of keys by outcome. */
export interface CopyCounts {
  copied: number;
  /** Keys that were skipped because kvraft had a different value. */
  kept: number;
  /** Keys counted in `copied` that already had the same value in kvraft. */
  same: number;
}

/** A put or a delete that applies only while the key in kvraft has this `mod_revision`, or is absent for 0. */
interface Write extends Pick<Kv, 'key' | 'value' | 'lease' | 'mod_revision'> {
  readonly isDelete?: boolean;
}

/** The most that a put adds to its key and value: field tags, lengths and a lease. etcd's own overhead is larger. */
const PUT_BYTES = 18;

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
  /** Keys that exceed kvraft's limits. */
  readonly tooLarge = new KeyNames();
  /** The target's limit on a request, which is known once the copy has begun. */
  requestBytesMax: number = limits.etcdRequestBytesMax;
  /** The approximate number of keys to copy. */
  total = 0;
  /** The etcd revision up to which all changes have been copied. */
  revision = 0;
  #isWhole = false;
  readonly #landmarks = new Landmarks();
  readonly leases: LeaseCopies;
  readonly others: OtherKeys;
  readonly #source: EtcdClient;
  readonly #target: EtcdClient;
  readonly #options: CopyOptions;
  /** Keeps a restored key from overtaking the replay of its deletion. */
  readonly #exclusive = oneAtATime((task: () => Promise<void>) => task());

  constructor({ source, target }: Ends, options: CopyOptions) {
    this.#source = source;
    this.#target = target;
    this.#options = options;
    this.leases = new LeaseCopies(source, target);
    this.others = new OtherKeys(target, { prefix: options.prefix, deletes: options.deletesOthers });
  }

  /** The progress of this import. */
  get note(): Note {
    return { revision: this.revision, isWhole: this.#isWhole, landmarks: this.#landmarks.all };
  }

  /** `count` is the number of matching keys in etcd. */
  refuseToEmpty(count: number): void {
    if (this.#options.deletesOthers && count === 0) throw invalid(NOTHING_THERE);
  }

  /** Copies all keys at a single revision. `onBegin` is awaited before the first write. */
  async copyAll(signal: AbortSignal, onBegin: () => Promise<void>, onProgress: () => void): Promise<void> {
    const { prefix } = this.#options;
    const status = await this.#target.ask('etcdserverpb.Maintenance', 'Status', {});
    if (status.kvraft_request_bytes_max > 0) this.requestBytesMax = status.kvraft_request_bytes_max;
    const range = rangeOfPrefix(prefix);
    let start = range.key;
    for await (const page of pagesOf(this.#source, range, { isOneRevision: true })) {
      for (const kv of page.kvs) this.#mark(kv);
      if (this.revision === 0) {
        this.revision = page.header?.revision ?? 0;
        this.total = page.count;
        this.refuseToEmpty(page.count);
        await onBegin();
      }
      for (const batch of batchesOf(page.kvs)) {
        signal.throwIfAborted();
        await Promise.all(batch.map((kv) => this.#copy(kv)));
      }
      const last = page.more ? page.kvs.at(-1) : undefined;
      const end = last === undefined ? range.range_end : after(last.key);
      await this.others.checkRange(start, end, page.kvs);
      start = end;
      onProgress();
    }
    this.#isWhole = true;
  }

  /** Replays the changes of one revision, atomically if they fit in one transaction. */
  replay(changes: readonly Change[]): Promise<void> {
    return this.#exclusive(async () => {
      for (const batch of batchesOf(changes.filter((change) => this.#admit(change))))
        await this.#repeat(batch);
      for (const change of changes) this.#mark(change);
      this.revision = changes[0]?.mod_revision ?? this.revision;
    });
  }

  /** Copies the keys again whose leases expired in kvraft because a server delayed their renewal. */
  restoreExpired(): Promise<void> {
    const prefix = Buffer.from(this.#options.prefix, 'latin1');
    return this.#exclusive(async () => {
      for (const ID of this.leases.takeExpired()) {
        const { keys } = await this.#source.ask('etcdserverpb.Lease', 'LeaseTimeToLive', { ID, keys: true });
        for (const key of keys.filter((key) => isSame(key.subarray(0, prefix.length), prefix))) {
          const kv = await readKey(this.#source, key);
          if (kv?.lease === ID && this.#fits(kv) && (await this.leases.copyOf(ID)) !== 0n)
            await this.#write([{ ...kv, mod_revision: 0 }]);
        }
      }
    });
  }

  #fits({ key, value }: Kv): boolean {
    return (
      key.length <= limits.keyBytesCeiling && key.length + value.length + PUT_BYTES <= this.requestBytesMax
    );
  }

  #admit(kv: Kv): boolean {
    if (!this.#fits(kv)) this.tooLarge.add(kv.key);
    return this.#fits(kv);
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
    const { existing, before, follows } = this.#options;
    if (!this.#admit(kv)) return;
    // The lease has ended since the key was read. If its deletion is not replayed, the key would stay forever.
    if (!follows && lease !== 0n && (await this.leases.copyOf(lease)) === 0n) return;
    // A leased key may be missing only because its lease expired while no import was renewing it.
    const wasHere = before?.isWhole === true && create_revision <= before.revision && lease === 0n;
    let here = wasHere ? await readKey(this.#target, key) : undefined;
    if (wasHere && here === undefined) {
      this.deletedHere.add(key);
      if (existing === 'keep') return;
    }
    for (;;) {
      if (here !== undefined && existing === 'keep') {
        if (isSame(here.value, value)) {
          this.counts.same++;
          break;
        }
        if (!(await this.#hadValue(kv, here.value))) {
          this.counts.kept++;
          return this.kept.add(key);
        }
      }
      if (await this.#write([{ ...kv, mod_revision: here?.mod_revision ?? 0 }])) break;
      here = await readKey(this.#target, key);
    }
    this.counts.copied++;
  }

  /**
   * True if the key had this value in etcd at or after the recorded revision. An import may have copied
   * changes after its last progress record.
   */
  async #hadValue({ key, mod_revision }: Kv, value: Uint8Array): Promise<boolean> {
    const since = this.#options.before?.revision ?? Infinity;
    try {
      for (let changed = mod_revision; changed > since;) {
        const [earlier] = (await this.#source.ask('etcdserverpb.KV', 'Range', { key, revision: changed - 1 }))
          .kvs;
        if (earlier !== undefined && isSame(value, earlier.value)) return true;
        // If the key was deleted in between, only its value at the recorded revision can be looked up.
        changed = earlier?.mod_revision ?? Math.min(changed - 1, since + 1);
      }
    } catch (error) {
      if (refusalOf(error)?.code !== grpcCode.outOfRange) throw error;
      this.isCompacted = true;
    }
    return false;
  }

  /**
   * Replays changes in one transaction. A key that differs from etcd's previous value is skipped, because a client that
   * has already migrated wrote it. The values are compared here, since a request has no space for both.
   */
  async #repeat(changes: readonly Change[]): Promise<void> {
    for (;;) {
      const found = await Promise.all(changes.map(({ key }) => readKey(this.#target, key)));
      const writes: Write[] = [];
      let kept = 0;
      for (const [i, change] of changes.entries()) {
        const here = found[i];
        if (isSame(here?.value, change.previous))
          writes.push({ ...change, mod_revision: here?.mod_revision ?? 0 });
        // The change may have been applied just before a connection was lost.
        else if (!isSame(here?.value, change.isDelete ? undefined : change.value)) kept++;
      }
      if (writes.length > 0 && !(await this.#write(writes))) continue;
      this.counts.copied += changes.length - kept;
      this.counts.kept += kept;
      return;
    }
  }

  /** Applies one batch of writes atomically. Returns false if one of the keys has changed. */
  async #write(writes: readonly Write[]): Promise<boolean> {
    try {
      return await this.#send(writes);
    } catch (error) {
      if (refusalOf(error)?.code !== grpcCode.notFound) throw error;
      await this.leases.forgetEnded(writes.map(({ lease }) => lease));
      return this.#send(writes);
    }
  }

  async #send(writes: readonly Write[]): Promise<boolean> {
    const success = await Promise.all(
      writes.map(async ({ key, value, lease, isDelete }) =>
        isDelete === true
          ? { request_delete_range: { key } }
          : { request_put: { key, value, lease: await this.leases.copyOf(lease) } },
      ),
    );
    const [first] = writes as [Write];
    if (!fitsTransaction(first)) {
      // This value leaves no space for a condition, so the check and the put are separate requests.
      if (((await readKey(this.#target, first.key))?.mod_revision ?? 0) !== first.mod_revision) return false;
      await this.#target.ask('etcdserverpb.KV', 'Put', { ...success[0]?.request_put });
      return true;
    }
    const compare = writes.map(
      ({ key, mod_revision }) => ({ target: 'MOD', result: 'EQUAL', key, mod_revision }) as const,
    );
    return (await this.#target.ask('etcdserverpb.KV', 'Txn', { compare, success })).succeeded;
  }
}
