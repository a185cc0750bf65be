import { CHANNEL, type Message } from '../../../../state/redis/pubsub.ts';
import type { Endpoint, RedisServer } from '../cluster-view.ts';
import { nameOf, reachable, runIdOf, sentinelOf, type Recipient } from './addresses.ts';

/** Builds a payload, given the function that adapts an address to the subscriber. */
type Describe = (adapt: (endpoint: Endpoint) => Endpoint) => string;

const words = ({ host, port }: Endpoint): string => `${host} ${port}`;

/** A message from a Sentinel to its subscribers. */
export class SentinelEvent implements Message {
  readonly kind = CHANNEL;
  readonly key = null;
  readonly channel: string;
  readonly payload: string;
  readonly describe: Describe;

  private constructor(channel: string, describe: Describe) {
    this.channel = channel;
    this.describe = describe;
    this.payload = describe((endpoint) => endpoint);
  }

  static switchMaster(masterName: string, from: RedisServer, to: RedisServer): SentinelEvent {
    const describe: Describe = (adapt) => `${masterName} ${words(adapt(from.data))} ${words(adapt(to.data))}`;
    return new SentinelEvent('+switch-master', describe);
  }

  static about(
    channel: string,
    role: 'master' | 'slave' | 'sentinel',
    server: RedisServer,
    masterName: string,
    master: RedisServer,
  ): SentinelEvent {
    return new SentinelEvent(channel, (adapt) => {
      const at = adapt(role === 'sentinel' ? sentinelOf(server) : server.data);
      if (role === 'master') return `master ${masterName} ${words(at)}`;
      const name = role === 'slave' ? nameOf(at) : runIdOf(sentinelOf(server));
      return `${role} ${name} ${words(at)} @ ${masterName} ${words(adapt(master.data))}`;
    });
  }
}

/** The message as a subscriber gets it, or null. A Sentinel port delivers only events, and the data port beside it none. */
export function messageFor(client: Recipient, message: Message): Message | null {
  const { mode } = client.setup.cluster;
  if (!(message instanceof SentinelEvent)) return mode === 'sentinel' ? null : message;
  if (mode === 'data') return null;
  const { kind, channel, key } = message;
  return { kind, channel, key, payload: message.describe((endpoint) => reachable(client, endpoint)) };
}
