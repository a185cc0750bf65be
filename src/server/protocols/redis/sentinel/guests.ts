/**
 * Guests are the clients of a public Sentinel that have not logged in. They learn only addresses, and which servers are down. Their
 * subscriptions stay out of the log and of the memory for subscribers, and receive only the Sentinel's own events.
 */
import type { CommandRow } from '../../../../state/redis/command.ts';
import { CHANNEL, matchesCheaply, PATTERN } from '../../../../state/redis/pubsub.ts';
import type { RedisError } from '../../../../api/redis/reply.ts';
import type { Subscriber } from '../../../service/redis/subscriptions.ts';
import type { RedisCluster } from '../cluster-view.ts';
import { error } from '../wire/resp-replies.ts';
import type { SentinelEvent } from './events.ts';

/** These fit into the memory of an idle connection. */
const TOPICS_MAX = 32;
const NAME_BYTES_MAX = 64;

export const admitsGuests = ({ hasPublicSentinel, mode }: RedisCluster): boolean =>
  hasPublicSentinel === true && mode !== 'data';

/** Whether a guest of this port is allowed to run a command. */
export const isForGuests = (cluster: RedisCluster, { flags }: CommandRow): boolean =>
  admitsGuests(cluster) &&
  (flags.has('guest') || (cluster.mode === 'sentinel' && flags.has('sentinel_guest')));

export class GuestSubscriptions {
  readonly #topics = new Map<Subscriber, Set<string>>();

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  has(guest: Subscriber, topic: string): boolean {
    return this.#topics.get(guest)?.has(topic) === true;
  }

  /** Returns an error if the topics exceed the limits of a guest. */
  add(guest: Subscriber, topics: readonly string[]): RedisError | null {
    const all = new Set([...(this.#topics.get(guest) ?? []), ...topics]);
    if (all.size > TOPICS_MAX || topics.some(({ length }) => length > 1 + NAME_BYTES_MAX))
      return error(
        `NOAUTH Authentication required for more than ${TOPICS_MAX} subscriptions of ${NAME_BYTES_MAX} bytes.`,
      );
    if (all.size > 0) this.#topics.set(guest, all);
    return null;
  }

  /** Returns the topics that were not subscribed to as a guest. */
  remove(guest: Subscriber, topics: readonly string[]): readonly string[] {
    const own = this.#topics.get(guest);
    if (own === undefined) return topics;
    const others = topics.filter((topic) => !own.delete(topic));
    if (own.size === 0) this.#topics.delete(guest);
    return others;
  }

  publish(event: SentinelEvent): void {
    for (const [guest, topics] of this.#topics)
      guest.principal.guard.run(() => {
        if (topics.has(CHANNEL + event.channel)) guest.deliver(event, null);
        for (const topic of topics)
          if (topic.startsWith(PATTERN) && matchesCheaply(topic.slice(1), event.channel) === true)
            guest.deliver(event, topic.slice(1));
        guest.flush();
      });
  }
}
