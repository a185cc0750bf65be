import type { EtcdClient } from './etcd-client.ts';
import { forEach } from './etcd-keys.ts';
import { LeaseKeeper, RENEW_MS } from './lease-keeper.ts';

/**
 * Copies etcd leases to kvraft under the same IDs. Each copy is kept alive while the original exists, so that
 * its client can migrate at any time and continue to use it.
 */
export class LeaseCopies {
  readonly #source: EtcdClient;
  readonly #keeper: LeaseKeeper;
  /** The result of `copyOf` for each lease that has been copied or is being copied. */
  readonly #copies = new Map<bigint, Promise<bigint>>();
  readonly #expired = new Set<bigint>();

  constructor(source: EtcdClient, target: EtcdClient) {
    this.#source = source;
    this.#keeper = new LeaseKeeper(target, (id) => {
      this.#copies.delete(id);
      this.#expired.add(id);
    });
  }

  get count(): number {
    return this.#keeper.count;
  }

  /** Copies a lease if necessary and returns its ID in kvraft. Returns 0 for no lease or an expired one. */
  copyOf(id: bigint): Promise<bigint> {
    if (id === 0n) return Promise.resolve(0n);
    const copy = this.#copies.get(id) ?? this.#copy(id);
    this.#copies.set(id, copy);
    return copy;
  }

  /** Copies the leases that have no keys yet, and stops renewing those that have ended in etcd. */
  async copyAll(): Promise<void> {
    const known = [...this.#copies.keys()];
    const { leases } = await this.#source.ask('etcdserverpb.Lease', 'LeaseLeases', {});
    const living = new Set(leases.map(({ ID }) => ID));
    for (const id of known.filter((id) => !living.has(id))) {
      this.#copies.delete(id);
      this.#keeper.release(id);
    }
    await forEach([...living], (id) => this.copyOf(id));
  }

  /** Runs until the clients are closed. The two loops are separate, so that a silent etcd server delays no renewal. */
  run(): Promise<never> {
    const list = async (): Promise<never> => {
      for (;;) {
        await this.copyAll();
        await this.#source.pause(RENEW_MS);
      }
    };
    return Promise.race([list(), this.#keeper.run()]);
  }

  /** Finds out which of these copies have ended in kvraft, so that `copyOf` creates them again. */
  async forgetEnded(ids: readonly bigint[]): Promise<void> {
    await this.#keeper.renew(ids.filter((id) => this.#keeper.has(id)));
    for (const id of ids) if (!this.#keeper.has(id)) this.#copies.delete(id);
  }

  /** Returns the copies that were renewed too late since the last call. They have lost their keys. */
  takeExpired(): bigint[] {
    const ids = [...this.#expired];
    this.#expired.clear();
    return ids;
  }

  async #copy(ID: bigint): Promise<bigint> {
    // The remaining TTL is rounded down, so it is 0 for a lease that can still be renewed.
    const { TTL, grantedTTL } = await this.#source.ask('etcdserverpb.Lease', 'LeaseTimeToLive', { ID });
    if (TTL < 0) return 0n;
    await this.#keeper.grant(ID, grantedTTL);
    return ID;
  }
}
