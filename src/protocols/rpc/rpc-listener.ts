import { encodeRefusal } from './wire/rpc-handshake.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { RpcService } from './rpc-service.ts';
import { SocketListener, type ListenerOptions } from '../../listeners/socket-listener.ts';

/** What a client is told that the server has no room for. */
export const rpcRefusal: Uint8Array = encodeRefusal({
  code: 'OVERLOADED',
  message: 'this server has as many connections as it may',
  retryable: true,
});

/** Serves RPC, and nothing else, on one port. */
export const rpcListener = (options: ListenerOptions, rpc: RpcService): Listener =>
  new SocketListener({
    ...options,
    connect: (stream) => rpc.connect(stream),
    refusal: rpcRefusal,
  });
