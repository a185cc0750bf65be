import type { Clock, Timer } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import {
  CHANNEL,
  channelKey,
  matchesCheaply,
  PATTERN,
  SUBSCRIPTIONS_TTL_MS,
  type Message,
} from '../../../state/redis/pubsub.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Stalls } from '../../../replication/replica/stalls.ts';
import type { Principal } from '../access/principal.ts';
import type { WatchHub } from '../watch/hub.ts';

/** The time budget for deliveries in one event-loop iteration. */
const TURN_MS_MAX = 5;
/** Beyond this backlog, deliveries ignore the time budget, which slows down the publishers. */
const BACKLOG_BYTES_MAX = 64 * 1_024 * 1_024;
const MESSAGE_OVERHEAD_BYTES = 128;
const RENEW_EVERY_MS = SUBSCRIPTIONS_TTL_MS / 4;
const PUBLISH = /^s?publish$/i;
const SCRIPT = /^eval(sha)?$/i;

/** The channels that Sentinel clients subscribe to. They need no permission. */
export const FAILOVER_CHANNELS: readonly string[] = [
  ...['+switch-master', '+sdown', '-sdown', '+odown', '-odown', '+slave', '+sentinel', '+reboot'],
  ...['+slave-reconf-done', '+replica-reconf-done'],
];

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

/** The patterns of one subscriber, and the size of all its topics. */
interface Usage {
  readonly patterns: number;
  readonly bytes: number;
}

export type TimeoutClock = Pick<Stalls, 'timeoutClockMs'>;

type Done = (error: KvraftError | null) => void;

/**
 * The subscriptions of one server's Redis clients. A subscription begins and ends at the log entry that updates this server's
 * replicated counts, so a client receives exactly the messages between those two entries, also on a lagging server.
 */
export class Subscriptions {
  readonly #hub: WatchHub;
  readonly #clock: Clock;
  readonly #stalls: TimeoutClock;
  readonly #propose: ProposeCounts;
  /** The subscribers that receive messages, by topic. */
  readonly #channels = new Map<string, Set<Subscriber>>();
  readonly #patterns = new Map<string, Set<Subscriber>>();
  /** The counts including the changes that are still on their way through the log. */
  readonly #counts = new Map<string, number>();
  #count = 0;
  #topicBytes = 0;
  #patternCount = 0;
  readonly #usages = new WeakMap<Subscriber, Usage>();
  /** The topics and callbacks for the next update. */
  readonly #changed = new Set<string>();
  #waiting: Done[] = [];
  /** Whether the next update adds a subscription. */
  #isAdding = false;
  /** The callbacks of the update in flight, or null if there is none. */
  #updating: Done[] | null = null;
  /** The writes that must enter the log behind the next update, each with the timer for its deadline. */
  readonly #heldWrites = new Map<Done, Timer>();
  /** False if the replicated counts may differ in more than the `#changed` topics. */
  #isInSync = false;
  #renewal: Timer | null = null;
  /** Messages and completed updates, in log order. */
  readonly #backlog = new RingQueue<Message | (() => void)>();
  #backlogBytes = 0;
  #isDeliveryDue = false;
  readonly #unflushed = new Set<Subscriber>();

  constructor(hub: WatchHub, clock: Clock, stalls: TimeoutClock, propose: ProposeCounts) {
    this.#hub = hub;
    this.#clock = clock;
    this.#stalls = stalls;
    this.#propose = propose;
    hub.machine.pubsub.onMessage = (message) => this.publishLocally(message);
    hub.machine.pubsub.onLoad = () => {
      if (this.#count === 0) return;
      // The backlog can hold the confirmations of subscribers that have missed messages too.
      this.#enqueue(() => {
        const all = [...this.#channels.values(), ...this.#patterns.values()].flatMap((set) => [...set]);
        killAll(new Set(all));
      });
    };
  }

  /** The number of subscriptions. Each counts toward `limits.watchesMax`. */
  get count(): number {
    return this.#count;
  }

  /** The number of distinct channels or patterns that this server's clients subscribe to. */
  topicCount(kind: string): number {
    let count = 0;
    for (const topic of this.#counts.keys()) if (topic.startsWith(kind)) count++;
    return count;
  }

  hasSubscribers(channel: string): boolean {
    return (
      this.#channels.has(CHANNEL + channel) ||
      [...this.#patterns.keys()].some((topic) => matchesCheaply(topic.slice(1), channel))
    );
  }

  /**
   * Subscribes to topics that are new for the subscriber. Returns an error if they exceed a limit. Otherwise the caller must
   * `remove` them later, even if `done` reports an error.
   */
  add(subscriber: Subscriber, topics: readonly string[], done: Done): KvraftError | null {
    const excess = this.#excess(topics) ?? this.#excessOf(subscriber, topics);
    if (excess !== null) subscriber.principal.refused('watches', { command: 'subscribe' });
    const refusal = excess ?? this.#hub.reserve(subscriber.principal, topics.length);
    if (refusal !== null) return refusal;
    this.#usages.set(subscriber, this.#usageWith(subscriber, topics, 1));
    this.#change(topics, 1, (error) => {
      for (const topic of topics) {
        const index = this.#indexOf(topic);
        index.set(topic, (index.get(topic) ?? new Set<Subscriber>()).add(subscriber));
      }
      subscriber.principal.guard.run(done, error);
    });
    return null;
  }

  remove(subscriber: Subscriber, topics: readonly string[], done: Done): void {
    this.#usages.set(subscriber, this.#usageWith(subscriber, topics, -1));
    this.#change(topics, -1, (error) => {
      for (const topic of topics) {
        const index = this.#indexOf(topic);
        index.get(topic)?.delete(subscriber);
        if (index.get(topic)?.size === 0) index.delete(topic);
      }
      this.#hub.release(subscriber.principal, topics.length);
      subscriber.principal.guard.run(done, error);
    });
  }

  /** Whether a write could publish a message ahead of a subscription that has reached this server, but waits for the next update. */
  wouldOvertake({ commands }: RedisRequest): boolean {
    if (this.#waiting.length === 0) return false;
    const has = (pattern: RegExp): boolean => commands.some(([name = '']) => pattern.test(name));
    // The reply to PUBLISH counts the subscribers, so it also waits for those that leave.
    return has(PUBLISH) || (this.#isAdding && (this.#hub.machine.pubsub.events !== '' || has(SCRIPT)));
  }

  /** Calls back when a write that `wouldOvertake` can be submitted, or with an error at its deadline. */
  holdWrite(deadlineMs: number, done: Done): void {
    const leftMs = (): number => deadlineMs - this.#stalls.timeoutClockMs(this.#clock.monotonicMs());
    const expire = (): void => {
      if (leftMs() > 0) return this.holdWrite(deadlineMs, done);
      this.#heldWrites.delete(done);
      const message = 'an earlier change of subscriptions was not committed within the request timeout';
      done(new KvraftError('TIMEOUT', message, { retryable: true }));
    };
    this.#heldWrites.set(done, this.#clock.setTimer(Math.max(1, leftMs()), expire));
  }

  /** Calls back, possibly at once, when the replicated counts include all changes so far. */
  afterUpdates(done: () => void): void {
    const callbacks = this.#waiting.length > 0 ? this.#waiting : this.#updating;
    if (callbacks === null) done();
    else callbacks.push(done);
  }

  /** Delivers a message to the subscribers of this server, after this call. */
  publishLocally(message: Message): void {
    if (this.#count === 0 && this.#channels.size + this.#patterns.size === 0) return;
    this.#backlogBytes += bytesOf(message);
    this.#enqueue(message);
  }

  #indexOf(topic: string): Map<string, Set<Subscriber>> {
    return topic.startsWith(PATTERN) ? this.#patterns : this.#channels;
  }

  #excess(topics: readonly string[]): KvraftError | null {
    const { redisTopicBytesMax, redisPatternsMax } = limits;
    const added = topics.filter((topic) => !this.#counts.has(topic));
    const bytes = added.reduce((sum, topic) => sum + topic.length, this.#topicBytes);
    const patterns = this.#patternCount + added.filter((topic) => topic.startsWith(PATTERN)).length;
    if (bytes <= redisTopicBytesMax && patterns <= redisPatternsMax) return null;
    const message = `too many subscriptions: a server accepts ${redisPatternsMax} patterns and ${redisTopicBytesMax} bytes of names`;
    return new KvraftError('OVERLOADED', message, { retryable: true });
  }

  /** One connection gets half of the server's patterns and of the memory for names. */
  #excessOf(subscriber: Subscriber, topics: readonly string[]): KvraftError | null {
    const [patternsMax, bytesMax] = [limits.redisPatternsMax / 2, limits.redisTopicBytesMax / 2];
    const { patterns, bytes } = this.#usageWith(subscriber, topics, 1);
    if (patterns <= patternsMax && bytes <= bytesMax) return null;
    const message = `too many subscriptions: a connection can have ${patternsMax} patterns and ${bytesMax} bytes of names`;
    return new KvraftError('OVERLOADED', message, { retryable: true });
  }

  #usageWith(subscriber: Subscriber, topics: readonly string[], step: 1 | -1): Usage {
    let { patterns, bytes } = this.#usages.get(subscriber) ?? { patterns: 0, bytes: 0 };
    for (const topic of topics) {
      bytes += step * topic.length;
      if (topic.startsWith(PATTERN)) patterns += step;
    }
    return { patterns, bytes };
  }

  #change(topics: readonly string[], step: 1 | -1, done: Done): void {
    this.#count += step * topics.length;
    for (const topic of topics) {
      const before = this.#counts.get(topic) ?? 0;
      if (before + step === 0) this.#counts.delete(topic);
      else this.#counts.set(topic, before + step);
      this.#changed.add(topic);
      if (before !== 0 && before + step !== 0) continue;
      this.#topicBytes += step * topic.length;
      if (topic.startsWith(PATTERN)) this.#patternCount += step;
    }
    this.#waiting.push(done);
    this.#isAdding ||= step === 1;
    this.#update();
  }

  /** One update is in flight at a time. Without changes, it only renews the counts. */
  readonly #update = (): void => {
    if (this.#updating !== null) return;
    this.#renewal?.cancel();
    const waiting = (this.#updating = this.#waiting);
    const topics = this.#isInSync ? [...this.#changed] : [...this.#counts.keys()];
    const isEmpty = this.#counts.size === 0;
    this.#waiting = [];
    this.#isAdding = false;
    this.#changed.clear();
    const counts = topics.map((topic) => [topic, this.#counts.get(topic) ?? 0] as const);
    this.#propose(!this.#isInSync, counts, (result) => {
      this.#updating = null;
      // The state machine forgets a server without subscriptions.
      this.#isInSync = result === true && !isEmpty;
      if (result === false) this.#waiting = [...waiting, ...this.#waiting];
      else for (const done of waiting) this.#enqueue(() => done(result === true ? null : result));
      if (result === false || this.#waiting.length > 0) this.#update();
      else if (!isEmpty && (result === true || result.code !== 'STOPPED'))
        this.#renewal = this.#clock.setTimer(RENEW_EVERY_MS, this.#update);
    });
    const held = [...this.#heldWrites];
    this.#heldWrites.clear();
    for (const [done, timer] of held) {
      timer.cancel();
      done(null);
    }
  };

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
    for (const [topic, subscribers] of this.#patterns) {
      const matches = matchesCheaply(topic.slice(1), channel);
      if (matches === null) killAll(subscribers);
      else if (matches) this.#deliverTo(subscribers, message, topic.slice(1));
    }
  }

  /** A pattern skips the channels that the user cannot read. A subscriber that has lost its login or its channel is closed. */
  #deliverTo(subscribers: Iterable<Subscriber> | undefined, message: Message, pattern: string | null): void {
    const { channel, key } = message;
    const guardedBy = FAILOVER_CHANNELS.includes(channel) ? null : channelKey(channel);
    const deliver = (subscriber: Subscriber): void => {
      const { principal } = subscriber;
      const isReadable = guardedBy === null || principal.can('read', guardedBy);
      if (!principal.isAuthenticated || (!isReadable && pattern === null)) subscriber.kill();
      else if (isReadable && (key === null || principal.can('read', key))) {
        subscriber.deliver(message, pattern);
        this.#unflushed.add(subscriber);
      }
    };
    for (const subscriber of subscribers ?? []) subscriber.principal.guard.run(deliver, subscriber);
  }
}

const bytesOf = ({ channel, payload }: Message): number =>
  channel.length + payload.length + MESSAGE_OVERHEAD_BYTES;

function killAll(subscribers: Iterable<Subscriber>): void {
  for (const subscriber of subscribers) subscriber.principal.guard.run(() => subscriber.kill());
}
