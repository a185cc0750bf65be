import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { RPC_PREAMBLE } from '../rpc/wire/rpc-handshake.ts';
import type { TextDialect } from './wire/text-dialects.ts';
import { textRequestLimits } from './wire/text-requests.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { Redirects } from '../../listeners/redirects.ts';
import { defaultInFlightBytesMax, defaultUnsentBytesMax } from '../../listeners/request-connection.ts';
import type { RpcService } from '../rpc/rpc-service.ts';
import { FirstByteConnection } from '../first-byte-connection.ts';
import { SocketListener } from '../../listeners/socket-listener.ts';
import { TextConnection, type TextConnectionSetup } from './text-connection.ts';
import type { ClientThreads } from '../../listeners/threads/client-threads.ts';
import type { TlsEntrance } from '../../listeners/tls-acceptor.ts';

export interface TextListenerOptions {
  readonly service: KvService;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  readonly dialect: TextDialect;
  /** Null in a dialect that forwards. */
  readonly redirects: Redirects | null;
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
  /** What serves connections on the same port that speak RPC; null: they are taken for text. */
  readonly rpc: RpcService | null;
}

/** Serves the text protocol on one port, and RPC with it. */
export function textListener(options: TextListenerOptions): Listener {
  const {
    service,
    clock,
    logger,
    admission,
    dialect,
    redirects,
    port,
    host,
    tls = null,
    threads = null,
  } = options;
  const { keyBytesMax, valueBytesMax, requestTimeoutMs, rpc } = options;
  const setup: TextConnectionSetup = {
    service,
    clock,
    admission,
    dialect,
    redirects,
    requestTimeoutMs,
    requestLimits: { ...textRequestLimits, keyBytesMax, valueBytesMax },
    inFlightBytesMax: defaultInFlightBytesMax,
    unsentBytesMax: defaultUnsentBytesMax,
  };
  const connect = (stream: ConnectionStream): ClientConnection =>
    new FirstByteConnection(stream, admission, ([firstByte]) =>
      rpc !== null && firstByte === RPC_PREAMBLE[0] ? rpc.connect(stream) : new TextConnection(setup, stream),
    );
  return new SocketListener({
    clock,
    logger,
    admission,
    port,
    host,
    tls,
    threads,
    connect,
    refusal: Buffer.from(`${dialect.internal}\r\n`, 'latin1'),
  });
}
