import type { Clock, Timer } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import {
  CHANNEL,
  channelKey,
  matchesCheaply,
  PATTERN,
  SUBSCRIPTIONS_TTL_MS,
  type Message,
  type TopicKind,
} from '../../../state/redis/pubsub.ts';
import { ALL_PERMISSIONS, type Permissions } from '../../../state/access/permissions.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Stalls } from '../../../replication/replica/stalls/stalls.ts';
import type { Principal } from '../access/principal.ts';
import type { WatchHub } from '../watch/hub.ts';
import { CountsUpdate, type Done } from './counts-update.ts';
import type { SubscriptionMemory } from './subscription-memory.ts';
import { TopicIndex } from './topic-index.ts';

/** The time budget for deliveries in one event-loop iteration. */
const TURN_MS_MAX = 5;
/** Beyond this backlog, deliveries ignore the time budget, which slows down the publishers. */
const BACKLOG_BYTES_MAX = 64 * 1_024 * 1_024;
const MESSAGE_OVERHEAD_BYTES = 128;
const RENEW_EVERY_MS = SUBSCRIPTIONS_TTL_MS / 4;
/** The approximate size of the counts in one log entry. Applying them takes a few milliseconds. */
const PART_BYTES_MAX = 256 * 1_024;
const COUNT_OVERHEAD_BYTES = 64;

/** The channels that Sentinel clients subscribe to. */
const FAILOVER_CHANNELS: readonly string[] = [
  ...['+switch-master', '+sdown', '-sdown', '+odown', '-odown', '+slave', '+sentinel', '+reboot'],
  ...['+slave-reconf-done', '+replica-reconf-done'],
];

/** Whether a user can subscribe to a channel for its Sentinel events, without a permission. One who has only ACL rules needs a rule, as in Redis. */
export const isOpenChannel = (permissions: Permissions, kind: TopicKind, channel: string): boolean =>
  kind === CHANNEL && !permissions.hasOnlyRules && FAILOVER_CHANNELS.includes(channel);

/** Whether a subscription to the topic receives some of the `FAILOVER_CHANNELS`. */
export function isFailoverTopic(topic: string): boolean {
  const name = topic.slice(1);
  return topic.startsWith(PATTERN)
    ? FAILOVER_CHANNELS.some((channel) => matchesCheaply(name, channel) === true)
    : topic.startsWith(CHANNEL) && FAILOVER_CHANNELS.includes(name);
}

export interface Subscriber {
  readonly principal: Principal;
  /** Buffers a message. `pattern` is null for a subscription to the channel itself. */
  deliver(message: Message, pattern: string | null): void;
  /** Sends the buffered messages. */
  flush(): void;
  /** Closes the connection, because it would otherwise miss messages without noticing. */
  kill(): void;
}

/** Proposes `PubSub.update` for this server. Calls back with its result, before any later entry is applied. */
export type ProposeCounts = (
  isComplete: boolean,
  counts: readonly (readonly [topic: string, count: number])[],
  done: (result: boolean | KvraftError) => void,
) => void;

export type TimeoutClock = Pick<Stalls, 'timeoutClockMs'>;

/**
 * The subscriptions of one server's Redis clients. A subscription begins and ends at the log entry that updates this server's
 * replicated counts, so a client receives exactly the messages between those two entries, also on a lagging server.
 */
export class Subscriptions {
  readonly #hub: WatchHub;
  /** This server's name in the replicated counts. */
  readonly #server: string;
  readonly #memory: SubscriptionMemory;
  readonly #clock: Clock;
  readonly #stalls: TimeoutClock;
  readonly #propose: ProposeCounts;
  /** The subscribers that receive messages, by topic. */
  readonly #channels = new TopicIndex<Subscriber>();
  readonly #patterns = new TopicIndex<Subscriber>();
  /** The counts including the changes that are still on their way through the log. */
  readonly #counts = new Map<string, number>();
  #count = 0;
  /** The number of `#counts` of each kind. */
  readonly #topicCounts: Record<string, number> = {};
  #failoverTopicCount = 0;
  /** The update in flight, and the one that collects the changes meanwhile. */
  #current: CountsUpdate | null = null;
  #next = new CountsUpdate();
  /** False if the replicated counts may differ in more than the topics of those updates. */
  #isInSync = false;
  #renewal: Timer | null = null;
  /** Messages and completed updates, in log order. */
  readonly #backlog = new RingQueue<Message | (() => void)>();
  #backlogBytes = 0;
  #isDeliveryDue = false;
  readonly #unflushed = new Set<Subscriber>();

  constructor(
    hub: WatchHub,
    server: string,
    memory: SubscriptionMemory,
    clock: Clock,
    stalls: TimeoutClock,
    propose: ProposeCounts,
  ) {
    this.#hub = hub;
    this.#server = server;
    this.#memory = memory;
    this.#clock = clock;
    this.#stalls = stalls;
    this.#propose = propose;
    hub.machine.pubsub.onMessage = (message) => this.publishLocally(message);
    hub.machine.pubsub.onLoad = () => {
      if (this.#count === 0) return;
      // The backlog can hold the confirmations of subscribers that have missed messages too.
      this.#enqueue(() => {
        const all = new Set<Subscriber>();
        for (const index of [this.#channels, this.#patterns])
          for (const topic of index.topics()) for (const subscriber of index.get(topic)) all.add(subscriber);
        killAll(all);
      });
    };
  }

  /** The number of subscriptions. */
  get count(): number {
    return this.#count;
  }

  /** The number of distinct channels or patterns that this server's clients subscribe to. */
  topicCount(kind: string): number {
    return this.#topicCounts[kind] ?? 0;
  }

  get hasFailoverSubscribers(): boolean {
    return this.#failoverTopicCount > 0;
  }

  /**
   * Subscribes to topics that are new for the subscriber. Returns an error if they do not fit into memory. Otherwise the caller must
   * `remove` them later, even if `done` reports an error.
   */
  add(subscriber: Subscriber, topics: readonly string[], done: Done): KvraftError | null {
    const distinct = topics.filter((topic) => !this.#counts.has(topic));
    const refusal = this.#memory.refusal(subscriber, topics, distinct);
    if (refusal !== null) {
      subscriber.principal.refused('subscriptions', { command: 'subscribe' });
      return refusal;
    }
    this.#memory.charge(subscriber, topics, distinct, 1);
    this.#change(topics, 1, (error) => {
      for (const topic of topics) this.#indexOf(topic).add(topic, subscriber);
      subscriber.principal.guard.run(done, error);
    });
    return null;
  }

  remove(subscriber: Subscriber, topics: readonly string[], done: Done): void {
    const distinct = topics.filter((topic) => this.#counts.get(topic) === 1);
    this.#change(topics, -1, (error) => {
      for (const topic of topics) this.#indexOf(topic).delete(topic, subscriber);
      this.#memory.charge(subscriber, topics, distinct, -1);
      subscriber.principal.guard.run(done, error);
    });
  }

  /** Whether a write could publish a message ahead of a subscription that has reached this server, but is not fully in the log. */
  wouldOvertake({ commands }: RedisRequest): boolean {
    const current = this.#current;
    if (current === null) return false;
    const hasEvents = this.#hub.machine.pubsub.events !== '';
    return commands.some((args) => current.holds(args, hasEvents) || this.#next.holds(args, hasEvents));
  }

  /** Calls back when a write that `wouldOvertake` can be submitted, or with an error at its deadline. */
  holdWrite(deadlineMs: number, done: Done): void {
    const update = this.#lastUpdate;
    if (update === null || update.isProposed) return done(null);
    const leftMs = (): number => deadlineMs - this.#stalls.timeoutClockMs(this.#clock.monotonicMs());
    const wait = (): void =>
      void update.heldWrites.set(done, this.#clock.setTimer(Math.max(1, leftMs()), expire));
    const expire = (): void => {
      if (leftMs() > 0) return wait();
      update.heldWrites.delete(done);
      const message = 'an earlier change of subscriptions was not committed within the request timeout';
      done(new KvraftError('TIMEOUT', message, { retryable: true }));
    };
    wait();
  }

  /** Calls back, possibly at once, when the replicated counts include all changes so far. */
  afterUpdates(done: () => void): void {
    const update = this.#lastUpdate;
    if (update === null) done();
    else update.callbacks.push(done);
  }

  /** Delivers a message to the subscribers of this server, after this call. */
  publishLocally(message: Message): void {
    if (this.#count === 0 && this.#channels.size + this.#patterns.size === 0) return;
    this.#backlogBytes += bytesOf(message);
    this.#enqueue(message);
  }

  /** The number of this server's subscriptions that match a message. */
  localReceivers({ kind, channel }: Message): number {
    const matches = (topic: string): boolean => matchesCheaply(topic.slice(1), channel) === true;
    const patterns = kind === CHANNEL ? [...this.#patterns.topics()].filter(matches) : [];
    return [kind + channel, ...patterns].reduce((sum, topic) => sum + (this.#counts.get(topic) ?? 0), 0);
  }

  get #lastUpdate(): CountsUpdate | null {
    return this.#next.callbacks.length > 0 ? this.#next : this.#current;
  }

  #indexOf(topic: string): TopicIndex<Subscriber> {
    return topic.startsWith(PATTERN) ? this.#patterns : this.#channels;
  }

  #change(topics: readonly string[], step: 1 | -1, done: Done): void {
    this.#count += step * topics.length;
    this.#hub.setHasSubscribers(this.#count > 0);
    for (const topic of topics) {
      const before = this.#counts.get(topic) ?? 0;
      if (before + step === 0) this.#counts.delete(topic);
      else this.#counts.set(topic, before + step);
      if (before !== 0 && before + step !== 0) continue;
      const kind = topic.charAt(0);
      this.#topicCounts[kind] = this.topicCount(kind) + step;
      if (isFailoverTopic(topic)) this.#failoverTopicCount += step;
    }
    this.#next.add(topics, step === 1, done);
    this.#update();
  }

  /** One update is in flight at a time. Without changes, it only renews the counts, and removes some that have expired. */
  readonly #update = (): void => {
    if (this.#current !== null) return;
    this.#renewal?.cancel();
    this.#current = this.#next;
    this.#next = new CountsUpdate();
    this.#send(this.#current);
  };

  #send(update: CountsUpdate): void {
    const topics = this.#isInSync ? [...update.topics] : [...this.#counts.keys()];
    const isComplete = !this.#isInSync;
    update.isProposed = false;
    this.#proposeFrom(0, isComplete, topics, update, (result) => {
      // The state machine forgets a server without counts.
      const [anyTopic] = this.#hub.machine.pubsub.topicsOf(this.#server);
      this.#isInSync = result === true && anyTopic !== undefined;
      if (result === false) return this.#send(update);
      if (result === true && isComplete) this.#removeOutdated();
      this.#current = null;
      for (const done of update.callbacks) this.#enqueue(() => done(result === true ? null : result));
      update.releaseWrites();
      if (this.#next.callbacks.length > 0 || (result === true && this.#hub.machine.pubsub.isSweeping))
        this.#update();
      else if (this.#counts.size > 0 && (result === true || result.code !== 'STOPPED'))
        this.#renewal = this.#clock.setTimer(RENEW_EVERY_MS, this.#update);
    });
  }

  /** Proposes the counts of the topics from an index on, in as many log entries as they need. */
  #proposeFrom(
    from: number,
    isComplete: boolean,
    topics: readonly string[],
    update: CountsUpdate,
    done: Parameters<ProposeCounts>[2],
  ): void {
    const counts: (readonly [string, number])[] = [];
    let next = from;
    for (let bytes = 0; next < topics.length && bytes < PART_BYTES_MAX; next++) {
      const topic = topics[next] as string;
      counts.push([topic, this.#counts.get(topic) ?? 0]);
      bytes += COUNT_OVERHEAD_BYTES + topic.length;
    }
    const isLast = next === topics.length;
    this.#propose(isComplete, counts, (result) =>
      result === true && !isLast ? this.#proposeFrom(next, false, topics, update, done) : done(result),
    );
    if (isLast) update.releaseWrites();
  }

  /** Adds the replicated counts that have no subscriber to the next update. Call it when this server has applied all of its own. */
  #removeOutdated(): void {
    const topics = [...this.#hub.machine.pubsub.topicsOf(this.#server)].filter(
      (topic) => !this.#counts.has(topic),
    );
    if (topics.length > 0) this.#next.add(topics, false, () => undefined);
  }

  #enqueue(item: Message | (() => void)): void {
    this.#backlog.push(item);
    if (this.#isDeliveryDue) return;
    this.#isDeliveryDue = true;
    this.#clock.defer(this.#deliverBacklog);
  }

  readonly #deliverBacklog = (): void => {
    const endMs = this.#clock.monotonicMs() + TURN_MS_MAX;
    for (let item = this.#backlog.shift(); item !== undefined; item = this.#backlog.shift()) {
      if (typeof item === 'function') item();
      else this.#deliver(item);
      if (this.#backlogBytes <= BACKLOG_BYTES_MAX && this.#clock.monotonicMs() >= endMs) break;
    }
    for (const subscriber of this.#unflushed) subscriber.principal.guard.run(() => subscriber.flush());
    this.#unflushed.clear();
    this.#isDeliveryDue = this.#backlog.length > 0;
    if (this.#isDeliveryDue) this.#clock.nextTurn(this.#deliverBacklog);
  };

  #deliver(message: Message): void {
    const { kind, channel } = message;
    this.#backlogBytes -= bytesOf(message);
    this.#deliverTo(this.#channels.get(kind + channel), message, null);
    if (kind !== CHANNEL) return;
    for (const topic of this.#patterns.topics()) {
      const matches = matchesCheaply(topic.slice(1), channel);
      if (matches === null) killAll(this.#patterns.get(topic));
      else if (matches) this.#deliverTo(this.#patterns.get(topic), message, topic.slice(1));
    }
  }

  /** A pattern skips the channels that the user cannot read. A subscriber that has lost its login or its channel is closed. */
  #deliverTo(subscribers: Iterable<Subscriber>, message: Message, pattern: string | null): void {
    const { kind, channel, key } = message;
    const guardedBy = channelKey(channel);
    const deliver = (subscriber: Subscriber): void => {
      const { principal } = subscriber;
      const permissions = principal.enforcedPermissions ?? ALL_PERMISSIONS;
      const isReadable = permissions.mayUse('read', guardedBy);
      const isOpen = !isReadable && isOpenChannel(permissions, kind, channel);
      if (!principal.isAuthenticated || (!isReadable && !isOpen && pattern === null)) subscriber.kill();
      else if (
        (isReadable || (isOpen && message.isSentinelEvent === true)) &&
        (key === null || permissions.mayUse('read', key) || permissions.matchesChannel(guardedBy))
      ) {
        subscriber.deliver(message, pattern);
        this.#unflushed.add(subscriber);
      }
    };
    for (const subscriber of subscribers) subscriber.principal.guard.run(deliver, subscriber);
  }
}

const bytesOf = ({ channel, payload }: Message): number =>
  channel.length + payload.length + MESSAGE_OVERHEAD_BYTES;

function killAll(subscribers: Iterable<Subscriber>): void {
  for (const subscriber of subscribers) subscriber.principal.guard.run(() => subscriber.kill());
}
