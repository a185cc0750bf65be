/**
 * The replicated part of publish/subscribe: how many subscribers each server has, so that PUBLISH returns the same count on every
 * replica, and which keyspace events are enabled. Messages are not stored. Each server delivers them when it applies their entry.
 *
 * All of it is kept in memory and written through to these entries, whose values are text:
 *
 *     (empty)                   the value of notify-keyspace-events
 *     <server> 0x20             the log time at which the server's counts expire
 *     <server> 0x20 <topic>     the number of the server's clients that subscribe to the topic
 */
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { StateHash } from '../format/state-hash.ts';
import { matchesGlob } from '../../base/glob.ts';
import { copyText } from '../../api/redis/encoding.ts';
import { CHANNELS_PREFIX, databasePrefix } from '../../api/redis/request.ts';

/** A topic is one of these letters, followed by a channel name or a pattern. */
export const CHANNEL = 'c';
export const PATTERN = 'p';
export const SHARD_CHANNEL = 's';
export type TopicKind = typeof CHANNEL | typeof PATTERN | typeof SHARD_CHANNEL;

/** The counts of a server expire unless it updates them within this log time. */
export const SUBSCRIPTIONS_TTL_MS = 10_000;

/** The key whose permissions, rate quotas and audit rules apply to a channel. */
export const channelKey = (channel: string): string => CHANNELS_PREFIX + channel;

/** The memory that every server needs for the count of one server's topic. */
export const replicatedBytesOf = (topic: string): number => 96 + topic.length;

/** What one update removes of expired counts, by `replicatedBytesOf`. This is replicated behavior, and more than an update adds. */
const SWEPT_BYTES_MAX = 512 * 1_024;

export interface Message {
  readonly kind: typeof CHANNEL | typeof SHARD_CHANNEL;
  readonly channel: string;
  readonly payload: string;
  /** For a keyspace notification: the key in the store, which a subscriber must be allowed to read, unless a rule grants the channel. */
  readonly key: string | null;
  /** Set if the server announces a change of the cluster. No client has published such a message. */
  readonly isSentinelEvent?: true;
}

/** A keyspace notification. `group` is the letter of its class in `notify-keyspace-events`. */
export interface KeyEvent {
  readonly group: string;
  readonly event: string;
  readonly database: number;
  readonly key: string;
}

interface ServerCounts {
  expiresAtMs: number;
  /** The sum of `replicatedBytesOf`. */
  bytes: number;
  readonly topics: Map<string, number>;
  /** The patterns among the topics, which each message is matched against. */
  readonly patterns: Set<string>;
  /** No topic below this one is stored. It only spares `#sweep` a scan of deleted entries. */
  sweptTo: string;
}

const SETTING_KEY = namespaces.pubsub;

/** What the service uses. Only log entries change the state. */
export type PubSubView = Pick<
  PubSub,
  | 'onMessage'
  | 'onCursors'
  | 'onLoad'
  | 'events'
  | 'subscribers'
  | 'names'
  | 'bytesExcept'
  | 'topicsOf'
  | 'isSweeping'
>;

export class PubSub {
  /** Called in the middle of applying an entry. */
  onMessage: (message: Message) => void = () => undefined;
  /** Like `onMessage`, for the SCAN cursors that a server publishes to all servers. */
  onCursors: (fields: readonly string[]) => void = () => undefined;
  /** Called when a snapshot has replaced the state, so that messages may have been skipped. */
  onLoad: () => void = () => undefined;
  /** Whether the last update has left expired counts for further updates to remove. */
  isSweeping = false;
  readonly #storage: StateStorage;
  readonly #hash: StateHash;
  readonly #servers = new Map<string, ServerCounts>();
  #events = '';

  constructor(storage: StateStorage, hash: StateHash) {
    this.#storage = storage;
    this.#hash = hash;
  }

  load(): void {
    this.#servers.clear();
    this.#events = '';
    for (const [key, bytes] of this.#storage.range(prefixRange(namespaces.pubsub))) {
      const value = textOf(bytes);
      const space = key.indexOf(' ');
      if (key === SETTING_KEY) this.#events = value;
      else this.#remember(key.slice(1, space), key.slice(space + 1), Number(value));
    }
    this.onLoad();
  }

  /** The value of `notify-keyspace-events`, as `normalizeEvents` returns it. */
  get events(): string {
    return this.#events;
  }

  setEvents(events: string): void {
    this.#events = events;
    this.#write(SETTING_KEY, events);
  }

  /** Publishes a keyspace event if its class is enabled. */
  readonly notify = ({ group, event, database, key: name }: KeyEvent): void => {
    const events = this.#events;
    if (!events.includes(group) && !(events.startsWith('A') && ALL_CLASSES.includes(group))) return;
    const key = databasePrefix(database) + name;
    if (events.includes('K'))
      this.onMessage({ kind: CHANNEL, channel: `__keyspace@${database}__:${name}`, payload: event, key });
    if (events.includes('E'))
      this.onMessage({ kind: CHANNEL, channel: `__keyevent@${database}__:${event}`, payload: name, key });
  };

  /**
   * Sets and renews the counts of a server. Without `isComplete` they are changes, and the result is false if the earlier counts have
   * expired. With it, the server starts to send all of its counts.
   */
  update(
    server: string,
    isComplete: boolean,
    counts: Iterable<readonly [string, number]>,
    nowMs: number,
  ): boolean {
    this.isSweeping = !this.#sweep(server, nowMs);
    if (!isComplete && (this.#servers.get(server)?.expiresAtMs ?? 0) <= nowMs) return false;
    this.#set(server, '', nowMs + SUBSCRIPTIONS_TTL_MS);
    for (const [topic, count] of counts) this.#set(server, topic, count);
    if (this.#servers.get(server)?.topics.size === 0) this.#forget(server);
    return true;
  }

  /** The number of clients of all servers that subscribe to exactly this topic. */
  subscribers(topic: string, nowMs: number): number {
    let count = 0;
    for (const { expiresAtMs, topics } of this.#servers.values())
      if (expiresAtMs > nowMs) count += topics.get(topic) ?? 0;
    return count;
  }

  /** The topics for which a server has a count. */
  topicsOf(server: string): Iterable<string> {
    return this.#servers.get(server)?.topics.keys() ?? [];
  }

  /** The number of counts of all servers, including expired ones. */
  get topicCount(): number {
    return [...this.#servers.values()].reduce((sum, { topics }) => sum + topics.size, 0);
  }

  /** The memory for the counts of the other servers. It omits expired ones, which updates remove faster than they add others. */
  bytesExcept(server: string, nowMs: number): number {
    let sum = 0;
    for (const [other, { expiresAtMs, bytes }] of this.#servers)
      if (other !== server && expiresAtMs > nowMs) sum += bytes;
    return sum;
  }

  /** The channel names or patterns that have subscribers, sorted. */
  names(kind: TopicKind, nowMs: number): string[] {
    const names = new Set<string>();
    for (const { expiresAtMs, topics, patterns } of this.#servers.values()) {
      if (expiresAtMs <= nowMs) continue;
      for (const topic of kind === PATTERN ? patterns : topics.keys())
        if (topic.startsWith(kind)) names.add(topic.slice(1));
    }
    return [...names].sort();
  }

  /** The number of pattern subscriptions that match a channel. `charge` receives the steps that matching takes. */
  patternSubscribers(channel: string, nowMs: number, charge: (steps: number) => void): number {
    let count = 0;
    for (const { expiresAtMs, topics, patterns } of this.#servers.values()) {
      if (expiresAtMs <= nowMs) continue;
      for (const topic of patterns) {
        charge(topic.length);
        if (matchesGlob(topic.slice(1), channel, charge)) count += topics.get(topic) ?? 0;
      }
    }
    return count;
  }

  /**
   * Removes a chunk of the expired counts, and returns true if none is left. Those of the updating server go first, because it is about
   * to renew them. The order is that of the storage, because that of the maps differs after a restart.
   */
  #sweep(updating: string, nowMs: number): boolean {
    let bytesLeft = SWEPT_BYTES_MAX;
    for (const server of new Set([updating, ...[...this.#servers.keys()].sort()])) {
      const counts = this.#servers.get(server);
      if (counts === undefined || counts.expiresAtMs > nowMs) continue;
      const prefix = `${namespaces.pubsub}${server} `;
      const topics: string[] = [];
      for (const [key] of this.#storage.range({ ...prefixRange(prefix), start: prefix + counts.sweptTo })) {
        if (bytesLeft <= 0) break;
        if (key === prefix) continue;
        const topic = key.slice(prefix.length);
        topics.push(topic);
        bytesLeft -= replicatedBytesOf(topic);
      }
      for (const topic of topics) this.#set(server, topic, 0);
      counts.sweptTo = topics.at(-1) ?? counts.sweptTo;
      if (counts.topics.size > 0) return false;
      this.#forget(server);
    }
    return true;
  }

  #forget(server: string): void {
    for (const topic of [...(this.#servers.get(server)?.topics.keys() ?? []), ''])
      this.#set(server, topic, 0);
    this.#servers.delete(server);
  }

  #set(server: string, topic: string, value: number): void {
    this.#remember(server, topic, value);
    this.#write(`${namespaces.pubsub}${server} ${topic}`, value === 0 ? '' : String(value));
  }

  #remember(server: string, topic: string, value: number): void {
    const counts = this.#servers.get(server) ?? {
      expiresAtMs: 0,
      bytes: 0,
      topics: new Map(),
      patterns: new Set(),
      sweptTo: '',
    };
    this.#servers.set(server, counts);
    if (topic === '') counts.expiresAtMs = value;
    else if (value === 0) {
      if (counts.topics.delete(topic)) counts.bytes -= replicatedBytesOf(topic);
      counts.patterns.delete(topic);
    } else if (counts.topics.has(topic)) counts.topics.set(topic, value);
    else {
      const copy = copyText(topic);
      counts.topics.set(copy, value);
      counts.sweptTo = '';
      counts.bytes += replicatedBytesOf(copy);
      if (copy.startsWith(PATTERN)) counts.patterns.add(copy);
    }
  }

  /** An empty value deletes the entry. */
  #write(key: string, value: string): void {
    this.#hash.replaceEntry(this.#storage, key, value === '' ? undefined : bytesOf(value));
  }
}

/** The event classes that `A` stands for. */
const ALL_CLASSES = 'g$lshzxetd';

/** Returns a value of `notify-keyspace-events` in the form that Redis reports, or null if it is invalid. */
export function normalizeEvents(text: string): string | null {
  if (!/^[Ag$lshzxetdnKEm]*$/.test(text)) return null;
  const given = (letters: string): string =>
    letters.replaceAll(/./g, (letter) => (text.includes(letter) ? letter : ''));
  const hasAll = text.includes('A') || given(ALL_CLASSES) === ALL_CLASSES;
  return (hasAll ? 'A' : given(ALL_CLASSES)) + given('nKEm');
}

class TooCostly extends Error {}

/** Returns what `run` does, or null as soon as `allows` refuses the steps that it charges. */
export function whileAllowed<T>(
  allows: (steps: number) => boolean,
  run: (charge: (steps: number) => void) => T,
): T | null {
  try {
    return run((steps) => {
      if (!allows(steps)) throw new TooCostly();
    });
  } catch (error) {
    if (error instanceof TooCostly) return null;
    throw error;
  }
}

/** Like `matchesGlob`, for work outside a request's budget. Returns null if the pattern needs far more steps than usual ones. */
export function matchesCheaply(pattern: string, text: string): boolean | null {
  let left = 8 * text.length + 256;
  return whileAllowed(
    (steps) => (left -= steps) >= 0,
    (charge) => matchesGlob(pattern, text, charge),
  );
}
