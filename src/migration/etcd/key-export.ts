/** Copies the keys and leases of a saved state to etcd, and compares the two afterwards. */
import { textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { revisionOf } from '../../server/protocols/etcd/etcd-backend.ts';
import { grpcCode } from '../../server/protocols/etcd/etcd-error.ts';
import { KeyNames } from '../key-names.ts';
import type { SavedKey, SavedState } from '../saved-state.ts';
import type { Ends } from './ends.ts';
import { refusalOf, unlessRefused, type EtcdClient } from './etcd-client.ts';
import { batchesOf, forEach, isSame, pagesOf, rangeOfPrefix, type Kv } from './etcd-keys.ts';
import { LeaseKeeper } from './lease-keeper.ts';

/** etcd's limit on the TTL of a lease. */
const TTL_S_MAX = 9_000_000_000;
/** How etcd and its gRPC server refuse a request above `--max-request-bytes`. */
const TOO_LARGE = /request is too large|message larger than max/;

export interface KeyExportOptions {
  /** A latin1 string. Empty for all keys. */
  readonly prefix: string;
  readonly signal: AbortSignal;
}

export class KeyExport {
  /** The number of keys in the state, and of those written to etcd so far. */
  total = 0;
  copied = 0;
  /** Keys that were copied, but with a lease in place of their own TTL, or without their flags. */
  readonly timed = new KeyNames();
  readonly flagged = new KeyNames();
  /** Keys that were not copied. */
  readonly collections = new KeyNames();
  readonly tooLarge = new KeyNames();
  readonly leases: LeaseKeeper;
  readonly #source: EtcdClient;
  readonly #target: EtcdClient;
  readonly #state: SavedState;
  readonly #options: KeyExportOptions;
  /** The etcd id of each lease that has keys, by the store's own id. */
  readonly #ids = new Map<number, bigint>();
  /** The TTL of each lease in seconds, by its etcd id. */
  readonly #ttls = new Map<bigint, number>();
  /** The leases that stand in for the TTLs of keys, by the seconds from the saved state to their end. */
  readonly #timers = new Map<number, Promise<bigint>>();
  readonly #refused = new Set<string>();

  constructor({ source, target }: Ends, state: SavedState, options: KeyExportOptions) {
    this.#source = source;
    this.#target = target;
    this.#state = state;
    this.#options = options;
    this.leases = new LeaseKeeper(target);
  }

  /** Reads the whole state once, and asks kvraft for the ids and TTLs of leases, which a backup lacks. Writes nothing. */
  async prepare(): Promise<void> {
    const holders = new Map<number, Pick<SavedKey, 'key' | 'ttlMs'>>();
    for await (const keys of this.#state.keys()) {
      this.#options.signal.throwIfAborted();
      this.total += keys.length;
      for (const { lease, key, ttlMs, isCollection } of keys)
        if (lease !== 0 && !isCollection) holders.set(lease, { key, ttlMs });
    }
    const revision = revisionOf(this.#state.version);
    await forEach([...holders], async ([lease, { key, ttlMs }]) => {
      const request = this.#source.ask('etcdserverpb.KV', 'Range', { key, revision, keys_only: true });
      const found = await unlessRefused(request, /compacted/);
      if (found === null)
        throw new KvraftError(
          'ABORTED',
          'the history was compacted while the leases were being read: run the export again',
        );
      const id = found.kvs[0]?.lease ?? BigInt(lease);
      this.#ids.set(lease, id);
      // A lease that has ended since is copied with the time that it had left.
      this.#ttls.set(id, Math.ceil(ttlMs / 1_000));
    });
    // Leases without keys belong to no prefix.
    const { leases } =
      this.#options.prefix === ''
        ? await this.#source.ask('etcdserverpb.Lease', 'LeaseLeases', {})
        : { leases: [] };
    await forEach([...new Set([...this.#ttls.keys(), ...leases.map(({ ID }) => ID)])], async (ID) => {
      const { TTL, grantedTTL } = await this.#source.ask('etcdserverpb.Lease', 'LeaseTimeToLive', { ID });
      if (TTL >= 0) this.#ttls.set(ID, grantedTTL);
    });
  }

  /** The caller must run `leases` from here until the end of `verify`. */
  async copy(onProgress: (keys: number) => void): Promise<void> {
    await forEach([...this.#ttls], ([id, ttl]) => this.leases.grant(id, Math.min(ttl, TTL_S_MAX)));
    let done = 0;
    for await (const keys of this.#state.keys()) {
      for (const batch of batchesOf(keys)) {
        this.#options.signal.throwIfAborted();
        // Each key gets its own revision, because etcd's locks and elections order their keys by revision.
        await Promise.all(batch.map((saved) => this.#put(saved)));
        onProgress((done += batch.length));
      }
    }
  }

  /** Returns the keys that etcd lacks or has with another value or lease, and those that only etcd has. */
  async verify(): Promise<{ readonly wrong: KeyNames; readonly others: KeyNames }> {
    const wrong = new KeyNames();
    const others = new KeyNames();
    const inEtcd = this.#keysInEtcd();
    let next = (await inEtcd.next()).value;
    for await (const keys of this.#state.keys()) {
      this.#options.signal.throwIfAborted();
      for (const saved of keys) {
        if (saved.isCollection || this.#refused.has(textOf(saved.key))) continue;
        for (; next !== undefined && saved.key.compare(next.key) > 0; next = (await inEtcd.next()).value)
          others.add(next.key);
        const found = isSame(next?.key, saved.key) ? next : undefined;
        if (found !== undefined) next = (await inEtcd.next()).value;
        const isRight =
          found === undefined
            ? this.#hasExpired(saved)
            : isSame(found.value, saved.value) && found.lease === (await this.#leaseOf(saved));
        if (!isRight) wrong.add(saved.key);
      }
    }
    for (; next !== undefined; next = (await inEtcd.next()).value) others.add(next.key);
    return { wrong, others };
  }

  /** Renews all leases, so that their clients have a full TTL to switch. Returns the ids of those that etcd lacks. */
  async verifyLeases(): Promise<bigint[]> {
    await this.leases.renew();
    return [...this.#ttls.keys()].filter((id) => !this.leases.has(id));
  }

  async *#keysInEtcd(): AsyncGenerator<Kv, undefined> {
    for await (const { kvs } of pagesOf(this.#target, rangeOfPrefix(this.#options.prefix))) yield* kvs;
    return undefined;
  }

  async #put(saved: SavedKey): Promise<void> {
    const { key, value, flags } = saved;
    if (saved.isCollection) return this.collections.add(key);
    try {
      const put = this.#target.ask('etcdserverpb.KV', 'Put', {
        key,
        value,
        lease: await this.#leaseOf(saved),
      });
      if ((await unlessRefused(put, TOO_LARGE)) === null) {
        this.#refused.add(textOf(key));
        return this.tooLarge.add(key);
      }
    } catch (error) {
      if (refusalOf(error)?.code === grpcCode.notFound && this.#hasExpired(saved)) return;
      throw error;
    }
    this.copied++;
    if (saved.lease === 0 && saved.ttlMs !== Infinity) this.timed.add(key);
    if (flags !== 0) this.flagged.add(key);
  }

  #hasExpired({ lease, ttlMs }: SavedKey): boolean {
    return lease === 0 && performance.now() >= this.#state.savedMs + ttlMs;
  }

  /** Keys whose TTLs differ by less than 1% share a lease, which bounds the number of leases. */
  async #leaseOf({ lease, ttlMs }: SavedKey): Promise<bigint> {
    if (lease !== 0 || ttlMs === Infinity) return this.#ids.get(lease) ?? 0n;
    const seconds = Math.ceil(ttlMs / 1_000);
    const step = 10 ** Math.max(0, String(seconds).length - 3);
    const endS = Math.ceil(seconds / step) * step;
    const timer = this.#timers.get(endS) ?? this.#grantUntil(endS);
    this.#timers.set(endS, timer);
    return timer;
  }

  async #grantUntil(endS: number): Promise<bigint> {
    const leftS = Math.ceil(endS - (performance.now() - this.#state.savedMs) / 1_000);
    const TTL = Math.min(Math.max(leftS, 1), TTL_S_MAX);
    return (await this.#target.ask('etcdserverpb.Lease', 'LeaseGrant', { TTL })).ID;
  }
}
