import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { memcachedLimits } from './wire/memcached-requests.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { Listener } from '../../listeners/listener.ts';
import { connectMemcached, type MemcachedConnectionSetup } from './memcached-connection.ts';
import { MemcachedStats, type MemcachedFacts } from './memcached-stats.ts';
import { defaultInFlightBytesMax, defaultUnsentBytesMax } from '../../listeners/request-connection.ts';
import { SocketListener } from '../../listeners/socket-listener.ts';
import type { ClientThreads } from '../../listeners/threads/client-threads.ts';
import type { TlsEntrance } from '../../listeners/tls-acceptor.ts';

export interface MemcachedListenerOptions {
  readonly service: KvService;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  /** 0: any free one. */
  readonly port: number;
  /** The address or name of this machine to listen at; null: all of them. */
  readonly host: string | null;
  /** Null: clients do not speak TLS. */
  readonly tls?: TlsEntrance | null;
  /** Hold the sockets; null: the serving thread does. */
  readonly threads?: ClientThreads | null;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** How long a request may take before it is answered with an error. */
  readonly requestTimeoutMs: number;
  readonly facts: MemcachedFacts;
}

/** Serves memcached's protocols on one port. */
export function memcachedListener(options: MemcachedListenerOptions): Listener {
  const { service, clock, logger, admission, port, host, tls = null, threads = null } = options;
  const { keyBytesMax, valueBytesMax, requestTimeoutMs } = options;
  const setup: MemcachedConnectionSetup = {
    service,
    clock,
    admission,
    requestTimeoutMs,
    requestLimits: { ...memcachedLimits, keyBytesMax, valueBytesMax },
    stats: new MemcachedStats(options.facts),
    inFlightBytesMax: defaultInFlightBytesMax,
    unsentBytesMax: defaultUnsentBytesMax,
  };
  return new SocketListener({
    clock,
    logger,
    admission,
    port,
    host,
    tls,
    threads,
    connect: (stream) => connectMemcached(setup, stream),
    refusal: Buffer.from('ERROR Too many open connections\r\n', 'latin1'),
  });
}
