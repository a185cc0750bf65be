import { encodeRefusal } from '../../../api/rpc/rpc-handshake.ts';
import type { Listener } from '../../listeners/listener.ts';
import type { RpcService } from './rpc-service.ts';
import { SocketListener, type ListenerOptions } from '../../listeners/socket-listener.ts';

/** The refusal sent to a client beyond the connection limit. */
const rpcRefusal: Uint8Array = encodeRefusal({
  code: 'OVERLOADED',
  message: 'the server has reached its connection limit',
  retryable: true,
});

/** Serves only RPC on one port. */
export const rpcListener = (options: ListenerOptions, rpc: RpcService): Listener =>
  new SocketListener({
    ...options,
    connect: (stream) => rpc.connect(stream),
    refusal: rpcRefusal,
  });
