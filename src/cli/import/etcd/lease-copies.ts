import { EtcdRefusal, type EtcdCall, type EtcdClient } from './etcd-client.ts';

/** How often to check for leases that need renewal. etcd's minimum lease TTL is two seconds. */
export const RENEW_MS = 500;

type KeepAlive = EtcdCall<{ readonly ID: bigint }, unknown>;

interface Copy {
  /** The lease's ID in kvraft, or 0 if the lease has expired. */
  readonly id: Promise<bigint>;
  ttlMs: number;
  renewedMs: number;
}

/**
 * Copies etcd leases to kvraft under the same IDs. Each copy is kept alive while the original exists, so that
 * its client can migrate at any time and continue to use it.
 */
export class LeaseCopies {
  readonly #source: EtcdClient;
  readonly #target: EtcdClient;
  /** The leases that have been copied or are being copied, by ID. */
  readonly #copies = new Map<bigint, Copy>();
  #call: Promise<KeepAlive> | null = null;
  #isClosed = false;

  constructor(source: EtcdClient, target: EtcdClient) {
    this.#source = source;
    this.#target = target;
  }

  get count(): number {
    return this.#copies.size;
  }

  /** Copies a lease if necessary and returns its ID in kvraft. Returns 0 for no lease or an expired one. */
  copyOf(id: bigint): Promise<bigint> {
    if (id === 0n) return Promise.resolve(0n);
    const known = this.#copies.get(id);
    if (known !== undefined) return known.id;
    const copy: Copy = { id: this.#copy(id), ttlMs: Infinity, renewedMs: performance.now() };
    this.#copies.set(id, copy);
    return copy.id;
  }

  /** Renews the copies of all live etcd leases, and also copies leases that have no keys yet. */
  async renew(): Promise<void> {
    const { leases } = await this.#source.ask('etcdserverpb.Lease', 'LeaseLeases', {});
    const living = new Set(leases.map(({ ID }) => ID));
    for (const id of this.#copies.keys()) if (!living.has(id)) this.#copies.delete(id);
    await Promise.all([...living].map((id) => this.copyOf(id)));
    const nowMs = performance.now();
    const due = [...this.#copies].filter(([, { ttlMs, renewedMs }]) => nowMs - renewedMs >= ttlMs / 3);
    if (due.length === 0) return;
    this.#call ??= this.#open();
    const call = await this.#call;
    for (const [ID, copy] of due) {
      call.send({ ID });
      copy.renewedMs = nowMs;
    }
  }

  close(): void {
    this.#isClosed = true;
    void this.#call?.then((call) => call.close());
  }

  async #open(): Promise<KeepAlive> {
    const { choice } = this.#target;
    const call = await this.#target.open('etcdserverpb.Lease', 'LeaseKeepAlive');
    void this.#drain(call, choice);
    return call;
  }

  async #drain(call: KeepAlive, choice: number): Promise<void> {
    try {
      const answers = call.responses();
      while ((await answers.next()).done !== true);
    } catch (error) {
      if (error instanceof EtcdRefusal && !this.#isClosed) await this.#target.failOver(choice, error);
    }
    // The next `renew` opens a new stream and resends the keep-alives that may have been lost.
    for (const copy of this.#copies.values()) copy.renewedMs = -Infinity;
    this.#call = null;
  }

  async #copy(id: bigint): Promise<bigint> {
    const { TTL, grantedTTL } = await this.#source.ask('etcdserverpb.Lease', 'LeaseTimeToLive', { ID: id });
    if (TTL <= 0) return 0n;
    const known = await this.#target.ask('etcdserverpb.Lease', 'LeaseTimeToLive', { ID: id });
    if (known.TTL <= 0)
      await this.#target.ask('etcdserverpb.Lease', 'LeaseGrant', { ID: id, TTL: grantedTTL });
    const copy = this.#copies.get(id);
    if (copy !== undefined) copy.ttlMs = grantedTTL * 1_000;
    return id;
  }
}
