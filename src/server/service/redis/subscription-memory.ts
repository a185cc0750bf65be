/** Decides which subscriptions fit into memory (docs/adr/0070-memory-accounts.md). */
import { KvraftError } from '../../../common/errors.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';
import { PATTERN, replicatedBytesOf } from '../../../state/redis/pubsub.ts';

/** What one connection can take of the memory that the others have left. */
const CONNECTION_SHARE = 3 / 4;
/** What the replicated counts of all servers can take, as a share of the memory that the smallest member has for a request. */
const REPLICATED_SHARE = 1 / 3;

/** The entries of a subscription in its connection and its server, and two copies of its name. */
const subscriptionBytesOf = (topic: string): number => 256 + 2 * topic.length;

/** Every message is matched against each distinct pattern. This charge stands for that time, not for memory, and makes patterns scarcer than channels. */
const matchingBytesOf = (topic: string): number =>
  topic.startsWith(PATTERN) ? 4_096 + 256 * topic.length : 0;

const sum = (topics: readonly string[], bytesOf: (topic: string) => number): number =>
  topics.reduce((bytes, topic) => bytes + bytesOf(topic), 0);

/** The state that all servers share. */
export interface ReplicatedMemory {
  /** `redisRequestMemoryBytesMax`. */
  requestBytesMax(): number;
  /** What the counts of the other servers take. */
  othersBytes(): number;
}

export class SubscriptionMemory {
  readonly #account: MemoryAccount;
  readonly #replicated: ReplicatedMemory;
  /** What each subscriber would take if it shared no pattern. */
  readonly #heldBy = new WeakMap<object, number>();
  #bytes = 0;
  #replicatedBytes = 0;

  constructor(account: MemoryAccount, replicated: ReplicatedMemory) {
    this.#account = account;
    this.#replicated = replicated;
  }

  /** Why a subscriber cannot add these topics, or null. The `distinct` ones have no subscriber on this server yet. */
  refusal(subscriber: object, topics: readonly string[], distinct: readonly string[]): KvraftError | null {
    if (topics.length === 0) return null;
    const bytesMax = this.#account.shareOf('subscriptions');
    const left = bytesMax - this.#bytes - sum(topics, subscriptionBytesOf) - sum(distinct, matchingBytesOf);
    if (left < 0) return tooMany(`they would exceed the ${bytesMax} bytes that this server has for them`);
    const held = (this.#heldBy.get(subscriber) ?? 0) + heldBytesOf(topics);
    if (held > CONNECTION_SHARE * (held + left))
      return tooMany(
        `a connection can take three quarters of what others leave of this server's ${bytesMax} bytes for them`,
      );
    const replicatedMax = Math.floor(REPLICATED_SHARE * this.#replicated.requestBytesMax());
    const replicated =
      this.#replicated.othersBytes() + this.#replicatedBytes + sum(distinct, replicatedBytesOf);
    return distinct.length > 0 && replicated > replicatedMax
      ? tooMany(
          `those of all servers would exceed ${replicatedMax} bytes, a third of redisRequestMemoryBytesMax`,
        )
      : null;
  }

  /** Charges or releases topics. The `distinct` ones gain their first subscriber on this server, or lose their last. */
  charge(subscriber: object, topics: readonly string[], distinct: readonly string[], step: 1 | -1): void {
    const bytes = step * (sum(topics, subscriptionBytesOf) + sum(distinct, matchingBytesOf));
    this.#bytes += bytes;
    this.#account.charge(bytes);
    this.#replicatedBytes += step * sum(distinct, replicatedBytesOf);
    this.#heldBy.set(subscriber, (this.#heldBy.get(subscriber) ?? 0) + step * heldBytesOf(topics));
  }
}

const heldBytesOf = (topics: readonly string[]): number =>
  sum(topics, subscriptionBytesOf) + sum(topics, matchingBytesOf);

const tooMany = (reason: string): KvraftError =>
  new KvraftError('OVERLOADED', `too many subscriptions: ${reason}`, { retryable: true });
