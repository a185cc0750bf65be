import { connect, type Socket } from 'node:net';
import { hostOptions } from '../common/host-options.ts';
import type { Tls } from '../common/tls/tls.ts';
import { AddressRotation } from './address-rotation.ts';
import type { Dial } from './dial.ts';

const socketOptions = {
  noDelay: true,
  keepAlive: true,
  /** TCP keep-alive detects a vanished server after about this time, even on an idle connection. */
  keepAliveInitialDelay: 60_000,
};

/** Connects over TCP, or TLS if `tls` is given. `lookup` resolves host names, and `onSocket` observes each new socket. */
export function tcpDial(
  tls: Tls | null,
  lookup = hostOptions.lookup,
  onSocket?: (socket: Socket) => void,
): Dial {
  const rotation = new AddressRotation(lookup);
  return ({ host, port }, handler) => {
    const options = { host, port, ...socketOptions, ...hostOptions, lookup: rotation.lookup };
    const socket = tls === null ? connect(options) : tls.connect(options);
    let failure: Error | null = null;
    socket.on('connectionAttempt', (address) => rotation.tried(host, address));
    socket.on('connect', () => handler.opened());
    socket.on('data', (chunk: Buffer) => handler.received(chunk));
    socket.on('error', (error) => (failure = error));
    socket.on('close', () => handler.closed(failure, rotation.hasOthers(host)));
    onSocket?.(socket);
    return {
      write: (bytes) => {
        socket.write(bytes);
      },
      close: () => {
        socket.destroy();
      },
    };
  };
}
