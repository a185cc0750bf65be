import { CHANNEL, type Message } from '../../../../state/redis/pubsub.ts';
import type { Endpoint, RedisServer } from '../cluster-view.ts';
import { nameOf, reachable, runIdOf, sentinelOf, type Recipient } from './addresses.ts';

/** Builds a payload, given the function that adapts an address to the subscriber. */
type Describe = (adapt: (endpoint: Endpoint) => Endpoint) => string;

/** The parts of a client that determine which events it gets. */
interface Listener {
  readonly libraryName: string;
  readonly topics: { readonly [CHANNEL]: ReadonlySet<string> } | null;
  /** The monotonic time at which it connected. */
  readonly sinceMs: number;
}

/** A server that an event names. Without a `runId`, its Sentinel is identified by its address. */
export type Subject = Pick<RedisServer, 'data' | 'sentinel'> & { readonly runId?: string };

type Audience = (client: Listener) => boolean;

export const isIoredis = (libraryName: string): boolean => libraryName.startsWith('ioredis');

/** Before version 5.8, ioredis does not send its name. It subscribes to just one channel of a Sentinel. */
export const mayBeIoredis: Audience = ({ libraryName, topics }) =>
  libraryName === '' ? topics?.[CHANNEL].size === 1 : isIoredis(libraryName);

const words = ({ host, port }: Endpoint): string => `${host} ${port}`;

/** A message from a Sentinel to its subscribers. */
export class SentinelEvent implements Message {
  readonly kind = CHANNEL;
  readonly key = null;
  readonly isSentinelEvent = true;
  readonly channel: string;
  readonly payload: string;
  readonly describe: Describe;
  readonly isFor: Audience;

  private constructor(channel: string, describe: Describe, isFor: Audience = () => true) {
    this.channel = channel;
    this.describe = describe;
    this.isFor = isFor;
    this.payload = describe((endpoint) => endpoint);
  }

  /** Returns this event for some of the subscribers only. */
  restrictedTo(audience: Audience): SentinelEvent {
    return new SentinelEvent(this.channel, this.describe, audience);
  }

  static switchMaster(masterName: string, from: Subject, to: Subject): SentinelEvent {
    const describe: Describe = (adapt) => `${masterName} ${words(adapt(from.data))} ${words(adapt(to.data))}`;
    return new SentinelEvent('+switch-master', describe);
  }

  static about(
    channel: string,
    role: 'master' | 'slave' | 'sentinel',
    server: Subject,
    masterName: string,
    master: Subject,
  ): SentinelEvent {
    return new SentinelEvent(channel, (adapt) => {
      const at = adapt(role === 'sentinel' ? sentinelOf(server) : server.data);
      if (role === 'master') return `master ${masterName} ${words(at)}`;
      const name = role === 'slave' ? nameOf(at) : (server.runId ?? runIdOf(sentinelOf(server)));
      return `${role} ${name} ${words(at)} @ ${masterName} ${words(adapt(master.data))}`;
    });
  }
}

/** The message as a subscriber gets it, or null. A Sentinel port delivers only events, and the data port beside it none. */
export function messageFor(client: Listener & Recipient, message: Message): Message | null {
  const { mode } = client.setup.cluster;
  if (!(message instanceof SentinelEvent)) return mode === 'sentinel' ? null : message;
  if (mode === 'data' || !message.isFor(client)) return null;
  const { kind, channel, key } = message;
  return { kind, channel, key, payload: message.describe((endpoint) => reachable(client, endpoint)) };
}
