import { grpcCode } from '../../server/protocols/etcd/etcd-error.ts';
import { EtcdRefusal, unlessRefused, type EtcdClient } from './etcd-client.ts';

/** How often to check for leases that need renewal. etcd's minimum lease TTL is two seconds. */
export const RENEW_MS = 500;
/** The number of renewals on one stream. A server limits the requests that it has not answered yet. */
const STREAM_LEASES_MAX = 1_000;

interface Held {
  readonly ttlMs: number;
  /** When the last successful grant or renewal was sent. The lease lives for at least `ttlMs` from then. */
  renewedMs: number;
}

/** Creates leases with given ids in the target of a copy, and keeps them alive. */
export class LeaseKeeper {
  readonly #target: EtcdClient;
  readonly #onExpired: (id: bigint) => void;
  readonly #held = new Map<bigint, Held>();

  /** `onExpired` is called for a lease that was renewed too late, but not for one that a client revoked. */
  constructor(target: EtcdClient, onExpired: (id: bigint) => void = () => undefined) {
    this.#target = target;
    this.#onExpired = onExpired;
  }

  get count(): number {
    return this.#held.size;
  }

  has(id: bigint): boolean {
    return this.#held.has(id);
  }

  /** Creates the lease, or takes over an existing one with this id. */
  async grant(ID: bigint, TTL: number): Promise<void> {
    const renewedMs = performance.now();
    const grant = this.#target.ask('etcdserverpb.Lease', 'LeaseGrant', { ID, TTL, kvraft_shared: true });
    const isNew = (await unlessRefused(grant, /already exists/)) !== null;
    this.#held.set(ID, { ttlMs: TTL * 1_000, renewedMs: isNew ? renewedMs : -Infinity });
  }

  /** Stops renewing a lease. */
  release(id: bigint): void {
    this.#held.delete(id);
  }

  /** Renews each lease after a third of its TTL, until the client is closed. */
  async run(): Promise<never> {
    for (;;) {
      const nowMs = performance.now();
      await this.renew(
        [...this.#held].flatMap(([id, held]) => (nowMs - held.renewedMs >= held.ttlMs / 3 ? [id] : [])),
      );
      await this.#target.pause(RENEW_MS);
    }
  }

  /** Renews leases now, and releases those that have ended. */
  async renew(ids: readonly bigint[] = [...this.#held.keys()]): Promise<void> {
    for (let at = 0; at < ids.length; at += STREAM_LEASES_MAX)
      await this.#target.retry(() => this.#renewOnce(ids.slice(at, at + STREAM_LEASES_MAX)));
  }

  async #renewOnce(ids: readonly bigint[]): Promise<void> {
    const waiting = new Map(ids.map((id) => [id, this.#held.get(id)]));
    const call = await this.#target.open('etcdserverpb.Lease', 'LeaseKeepAlive');
    const sentMs = performance.now();
    for (const ID of waiting.keys()) call.send({ ID });
    call.end();
    for await (const { ID, TTL } of call.responses()) {
      const held = waiting.get(ID);
      waiting.delete(ID);
      // The lease may have been released or granted again in the meantime.
      if (held === undefined || held !== this.#held.get(ID)) continue;
      if (TTL > 0) held.renewedMs = sentMs;
      else {
        this.release(ID);
        if (performance.now() - held.renewedMs >= held.ttlMs) this.#onExpired(ID);
      }
    }
    if (waiting.size > 0) throw new EtcdRefusal(grpcCode.unavailable, 'the server did not renew all leases');
  }
}
