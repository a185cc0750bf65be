import { EtcdRefusal, type EtcdCall, type EtcdClient } from './etcd-client.ts';

/** How often it is looked which copies are to be kept alive: etcd makes no lease that lives less than two seconds. */
export const RENEW_MS = 500;

type KeepAlive = EtcdCall<{ readonly ID: bigint }, unknown>;

interface Copy {
  /** Its id in kvraft; 0: the lease has ended. */
  readonly id: Promise<bigint>;
  ttlMs: number;
  renewedMs: number;
}

/**
 * Leases of etcd that kvraft has under the same ids. Each is kept alive there as long as it lives in etcd: its client may come any time, and
 * goes on with it.
 */
export class LeaseCopies {
  readonly #source: EtcdClient;
  readonly #target: EtcdClient;
  /** What is being copied, or was. */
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

  /** The id of the lease in kvraft, which has it from now on; 0: it has ended, or is none. */
  copyOf(id: bigint): Promise<bigint> {
    if (id === 0n) return Promise.resolve(0n);
    const known = this.#copies.get(id);
    if (known !== undefined) return known.id;
    const copy: Copy = { id: this.#copy(id), ttlMs: Infinity, renewedMs: performance.now() };
    this.#copies.set(id, copy);
    return copy.id;
  }

  /** Copies those, too, that no key hangs on yet, and keeps all alive that live in etcd. */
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
      if (error instanceof EtcdRefusal && !this.#isClosed) await this.#target.goOn(choice, error);
    }
    // The next round opens another one, and says again what may have been lost.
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
