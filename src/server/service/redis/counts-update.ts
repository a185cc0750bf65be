import type { Timer } from '../../../base/clock.ts';
import type { KvraftError } from '../../../common/errors.ts';
import { CHANNEL, PATTERN, SHARD_CHANNEL } from '../../../state/redis/pubsub.ts';

const PUBLISH = /^s?publish$/i;
const SCRIPT = /^eval(sha)?$/i;

export type Done = (error: KvraftError | null) => void;

/** The changes of subscriptions that take effect together, and the writes that must enter the log behind them. */
export class CountsUpdate {
  readonly topics = new Set<string>();
  readonly callbacks: Done[] = [];
  /** Each with the timer for its deadline. */
  readonly heldWrites = new Map<Done, Timer>();
  /** True once the last of its log entries has been proposed. */
  isProposed = false;
  #isAdding = false;
  #hasPatterns = false;

  add(topics: readonly string[], isAdding: boolean, done: Done): void {
    for (const topic of topics) this.topics.add(topic);
    this.#hasPatterns ||= topics.some((topic) => topic.startsWith(PATTERN));
    this.#isAdding ||= isAdding;
    this.callbacks.push(done);
  }

  /** Whether a command must wait for this update. With `hasEvents`, any write can publish a keyspace notification. */
  holds([name = '', channel = '']: readonly string[], hasEvents: boolean): boolean {
    if (this.isProposed || this.callbacks.length === 0) return false;
    if (!PUBLISH.test(name)) return this.#isAdding && (hasEvents || SCRIPT.test(name));
    // The reply to PUBLISH counts the subscribers, so it also waits for those that leave.
    return (
      this.#hasPatterns || this.topics.has(CHANNEL + channel) || this.topics.has(SHARD_CHANNEL + channel)
    );
  }

  releaseWrites(): void {
    this.isProposed = true;
    const held = [...this.heldWrites];
    this.heldWrites.clear();
    for (const [done, timer] of held) {
      timer.cancel();
      done(null);
    }
  }
}
