import { RPC_PREAMBLE } from '../../../api/rpc/rpc-handshake.ts';
import type { TextDialect } from './wire/text-dialects.ts';
import { textRequestLimits } from './wire/text-requests.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { Redirects } from '../../listeners/redirects.ts';
import {
  defaultInFlightBytesMax,
  defaultUnsentBytesMax,
  withSizesOf,
  type RequestListenerOptions,
} from '../../listeners/request-connection.ts';
import type { RpcService } from '../rpc/rpc-service.ts';
import { FirstByteConnection } from '../first-byte-connection.ts';
import { SocketListener } from '../../listeners/socket-listener.ts';
import { TextConnection, type TextConnectionSetup } from './text-connection.ts';

export interface TextListenerOptions extends RequestListenerOptions {
  readonly dialect: TextDialect;
  /** Null in a dialect that forwards. */
  readonly redirects: Redirects | null;
  /** Serves RPC connections on the same port. If null, all connections are treated as text. */
  readonly rpc: RpcService | null;
}

/** Serves the text protocol, and optionally RPC, on one port. */
export function textListener(options: TextListenerOptions): Listener {
  const { admission, dialect, settings, rpc } = options;
  const setup: TextConnectionSetup = {
    ...options,
    requestLimits: withSizesOf(textRequestLimits, settings),
    inFlightBytesMax: defaultInFlightBytesMax,
    unsentBytesMax: defaultUnsentBytesMax,
  };
  const connect = (stream: ConnectionStream): ClientConnection =>
    new FirstByteConnection(stream, admission, ([firstByte]) =>
      rpc !== null && firstByte === RPC_PREAMBLE[0] ? rpc.connect(stream) : new TextConnection(setup, stream),
    );
  return new SocketListener({
    ...options,
    connect,
    refusal: Buffer.from(`${dialect.internal}\r\n`, 'latin1'),
  });
}
