import { memcachedLimits } from './wire/memcached-requests.ts';
import type { Listener } from '../../listeners/listener.ts';
import { connectMemcached, type MemcachedConnectionSetup } from './memcached-connection.ts';
import { MemcachedStats, type MemcachedFacts } from './memcached-stats.ts';
import {
  defaultInFlightBytesMax,
  defaultUnsentBytesMax,
  withSizesOf,
  type RequestListenerOptions,
} from '../../listeners/request-connection.ts';
import { SocketListener } from '../../listeners/socket-listener.ts';

export interface MemcachedListenerOptions extends RequestListenerOptions {
  readonly facts: MemcachedFacts;
}

/** Serves memcached's protocols on one port. */
export function memcachedListener(options: MemcachedListenerOptions): Listener {
  const setup: MemcachedConnectionSetup = {
    ...options,
    requestLimits: withSizesOf(memcachedLimits, options.settings),
    stats: new MemcachedStats(options.facts),
    inFlightBytesMax: defaultInFlightBytesMax,
    unsentBytesMax: defaultUnsentBytesMax,
  };
  return new SocketListener({
    ...options,
    connect: (stream) => connectMemcached(setup, stream),
    refusal: Buffer.from('ERROR Too many open connections\r\n', 'latin1'),
  });
}
