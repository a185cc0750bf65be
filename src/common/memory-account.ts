import { limits } from './limits.ts';

/** The most that each holder can take of the account. The shares overlap, because the holders rarely peak together. */
const SHARES = {
  /** Unanswered requests and unsent replies. Beyond it, connections stop reading. */
  connections: 1 / 3,
  /** The writes that wait for the log. They outlive a client that gives up, and so its connection's memory. Beyond it, they are refused. */
  writes: 1,
  /** One etcd response while it is being collected. */
  response: 2 / 3,
  /** The changes that one watch holds back until their transaction is complete. Beyond it, they are sent in fragments. */
  transaction: 1 / 3,
  /** The keys that Redis clients may have cached. Beyond it, the oldest are invalidated. */
  trackedKeys: 1 / 6,
  /** The channels and patterns of Redis subscribers. Beyond it, further ones are refused. */
  subscriptions: 1 / 2,
  /** The positions of SCAN cursors. Beyond it, the oldest are forgotten. */
  cursors: 1 / 24,
} as const;

/** The reply to a write exists before its size is known, so several writes in flight can exceed the account, but only by this factor. */
const OVERRUN_FACTOR = 1.5;

/**
 * The memory that a server holds for its clients (docs/adr/0070-memory-accounts.md). Connections and caches keep within their shares.
 * Responses and watches take what is left, and are refused or fragmented without it.
 */
export class MemoryAccount {
  readonly bytesMax: number;
  bytes = 0;

  constructor(bytesMax: number = limits.clientBytesMax) {
    this.bytesMax = bytesMax;
  }

  shareOf(holder: keyof typeof SHARES): number {
    return Math.floor(SHARES[holder] * this.bytesMax);
  }

  fits(bytes: number): boolean {
    return this.bytes + bytes <= this.bytesMax;
  }

  /** True if even the reply to a write must be dropped, because clients have left so many others unread. */
  isOverrunBy(replyBytes: number): boolean {
    return !this.fits(0) && this.bytes + replyBytes > OVERRUN_FACTOR * this.bytesMax;
  }

  /** Releases memory if `bytes` is negative. */
  charge(bytes: number): void {
    this.bytes += bytes;
  }
}
