/**
 * The space for recorded replies. A reply belongs to one of three pools by its size, so that large replies never delay small writes.
 * See docs/adr/0069-bounded-replies.md.
 */
import { limits } from '../../common/limits.ts';
import type { KvOptions } from '../options.ts';

/** The indexes of the pools. */
export const POOL = { small: 0, medium: 1, large: 2 } as const;
export type Pool = (typeof POOL)[keyof typeof POOL];
const POOLS: readonly Pool[] = Object.values(POOL);

/** A number of bytes for each pool. */
export type PoolBytes = [number, number, number];

/** A full pool frees this share of its size beyond what is needed, so that it does not search the sessions for every reply. */
const EVICTED_SHARE = 1 / 8;

const NONE: readonly never[] = [];

/** A session, as far as the pools are concerned. */
export interface Holder {
  readonly id: number;
  /** When the client last acknowledged a reply, or got one when it had no other, in log time. */
  readonly acknowledgedMs: number;
  readonly poolBytes: PoolBytes;
}

export type PoolOptions = Pick<KvOptions, 'replyPoolBytes' | 'pooledReplyBytesMax' | 'replySparedMs'>;

export class ReplyPools<H extends Holder> {
  readonly #options: PoolOptions;
  readonly #holders: ReadonlyMap<number, H>;
  readonly #used: PoolBytes = [0, 0, 0];

  constructor(options: PoolOptions, holders: ReadonlyMap<number, H>) {
    this.#options = options;
    this.#holders = holders;
  }

  get bytes(): number {
    return this.#used[POOL.small] + this.#used[POOL.medium] + this.#used[POOL.large];
  }

  /** True if some pool is full enough that a single reply could cause an eviction. */
  get isCrowded(): boolean {
    return POOLS.some((pool) => this.#used[pool] > this.#options.replyPoolBytes[pool] / 2);
  }

  poolOf(bytes: number): Pool {
    const { pooledReplyBytesMax } = this.#options;
    if (bytes <= pooledReplyBytesMax[POOL.small]) return POOL.small;
    return bytes <= pooledReplyBytesMax[POOL.medium] ? POOL.medium : POOL.large;
  }

  /** Counts a reply of this size, or with a `sign` of −1, removes it. */
  count(holder: H, bytes: number, sign: 1 | -1): void {
    const pool = this.poolOf(bytes);
    this.#used[pool] += sign * bytes;
    holder.poolBytes[pool] += sign * bytes;
  }

  clear(): void {
    this.#used.fill(0);
  }

  /** By how much a reply of this size would overfill its pool. Its first byte decides, or smaller replies could starve it. */
  excess(bytes: number, pool = this.poolOf(bytes)): number {
    return this.#used[pool] + Math.min(bytes, 1) - this.#options.replyPoolBytes[pool];
  }

  /** The bytes of a pool that can be evicted for a reply of `holder`. */
  evictableBytes(pool: Pool, holder: H, stampMs: number): number {
    return this.#overdue(pool, holder, stampMs).reduce((sum, { poolBytes }) => sum + poolBytes[pool], 0);
  }

  /** Whether a reply of this size fits, if necessary after an eviction. */
  fits(bytes: number, holder: H, stampMs: number): boolean {
    const excess = this.excess(bytes);
    return excess <= 0 || excess <= this.evictableBytes(this.poolOf(bytes), holder, stampMs);
  }

  /** Returns the sessions whose replies in a pool have to make way for one of this size, in the same order on every server. */
  victims(pool: Pool, bytes: number, holder: H, stampMs: number): readonly H[] {
    let excess = this.excess(bytes, pool);
    if (excess <= 0) return NONE;
    excess += EVICTED_SHARE * this.#options.replyPoolBytes[pool];
    const overdue = this.#overdue(pool, holder, stampMs);
    overdue.sort((a, b) => a.acknowledgedMs - b.acknowledgedMs || a.id - b.id);
    const last = overdue.findIndex(({ poolBytes }) => (excess -= poolBytes[pool]) <= 0);
    return last === -1 ? overdue : overdue.slice(0, last + 1);
  }

  /** A session never evicts its own replies, because its client is evidently alive. */
  #overdue(pool: Pool, spared: H, stampMs: number): H[] {
    const dueMs = stampMs - this.#options.replySparedMs;
    const overdue: H[] = [];
    for (const holder of this.#holders.values())
      if (holder.poolBytes[pool] > 0 && holder.acknowledgedMs <= dueMs && holder !== spared)
        overdue.push(holder);
    return overdue;
  }
}

/** The space for the reply to one batch of a client. */
export class ReplySpace<H extends Holder = Holder> {
  /** The size of the reply that was not allowed, or 0. */
  neededBytes = 0;
  readonly #pools: ReplyPools<H>;
  readonly #holder: H;
  readonly #baseBytes: number;
  readonly #releasedBytes: number;
  readonly #stampMs: number;
  /** For each pool that has turned out to be full, the bytes that can be evicted. */
  #evictable: (number | undefined)[] | null = null;

  /**
   * `baseBytes` is the size of the reply without its values. `releasedBytes` is the size of the large replies that the batch has
   * acknowledged. It cannot take that space again, because a busy client could otherwise keep it from all others.
   */
  constructor(pools: ReplyPools<H>, holder: H, baseBytes: number, releasedBytes: number, stampMs: number) {
    this.#pools = pools;
    this.#holder = holder;
    this.#baseBytes = baseBytes;
    this.#releasedBytes = releasedBytes;
    this.#stampMs = stampMs;
  }

  /** Whether the reply can be recorded if its values have this total size. */
  allows(valueBytes: number): boolean {
    // A value that RPC cannot send is recorded as a short error.
    const bytes = this.#baseBytes + (valueBytes > limits.rpcValueBytesMax ? 0 : valueBytes);
    const pool = this.#pools.poolOf(bytes);
    // The admission of the batch has covered a small reply.
    if (pool === POOL.small) return true;
    const excess = this.#pools.excess(bytes, pool) + (pool === POOL.large ? this.#releasedBytes : 0);
    if (excess <= 0) return true;
    const evictable = (this.#evictable ??= []);
    if (excess <= (evictable[pool] ??= this.#pools.evictableBytes(pool, this.#holder, this.#stampMs)))
      return true;
    this.neededBytes = bytes;
    return false;
  }
}
