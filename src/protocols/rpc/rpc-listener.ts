import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { encodeRefusal } from './wire/rpc-handshake.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { RpcService } from './rpc-service.ts';
import { SocketListener } from '../../listeners/socket-listener.ts';
import type { ClientThreads } from '../../listeners/threads/client-threads.ts';
import type { TlsEntrance } from '../../listeners/tls-acceptor.ts';

export interface RpcListenerOptions {
  readonly service: RpcService;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly admission: Admission;
  /** 0: any free one. */
  readonly port: number;
  /** The address or name of this machine to listen at; null: all of them. */
  readonly host: string | null;
  /** Null: clients do not speak TLS. */
  readonly tls: TlsEntrance | null;
  /** Hold the sockets; null: the serving thread does. */
  readonly threads?: ClientThreads | null;
}

/** What a client is told that the server has no room for. */
export const rpcRefusal: Uint8Array = encodeRefusal({
  code: 'OVERLOADED',
  message: 'this server has as many connections as it may',
  retryable: true,
});

/** Serves RPC, and nothing else, on one port. */
export const rpcListener = ({ service, ...options }: RpcListenerOptions): Listener =>
  new SocketListener({
    ...options,
    connect: (stream) => service.connect(stream),
    refusal: rpcRefusal,
  });
