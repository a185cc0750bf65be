import { createServer, type Server, type ServerOpts, type Socket } from 'node:net';
import { handshakeMsMax, type Handshakes } from './handshakes.ts';
import { startsTls } from './tls-mode.ts';

/**
 * Creates a server for both TLS and plaintext, which it distinguishes by the first bytes of a connection. That
 * works because the client speaks first in all of our protocols. A TLS connection goes to `secure`, which does
 * not listen itself, and stays there even if its handshake fails.
 */
export function createMixedServer(
  options: ServerOpts,
  { clock, begin }: Handshakes,
  secure: Server,
  onPlaintext: (socket: Socket) => void,
): Server {
  const server = createServer(options, (socket) => {
    const release = begin(socket);
    if (release === null) return void socket.destroy();
    let first = Buffer.alloc(0);
    const drop = (): void => void socket.destroy();
    const onData = (chunk: Buffer): void => {
      first = Buffer.concat([first, chunk]);
      const isTls = startsTls(first);
      if (isTls !== null) handOver(isTls);
    };
    const finish = (): void => {
      timeout.cancel();
      socket.off('data', onData).off('end', drop).off('close', finish);
      release();
    };
    const handOver = (isTls: boolean): void => {
      finish();
      if (socket.destroyed || !server.listening) return drop();
      socket.pause();
      socket.unshift(first);
      if (isTls) return void secure.emit('connection', socket);
      // Data flows again only from the next tick, when the protocol has added its listeners.
      socket.resume();
      onPlaintext(socket);
    };
    // A TLS client starts its handshake at once, but a plaintext client may keep an unused connection in a pool.
    const expire = (): void => (first.length === 0 ? handOver(false) : drop());
    // In two halves, because a timer fires before any input is read if a long request has blocked this server.
    let timeout = clock.setTimer(handshakeMsMax / 2, () => {
      timeout = clock.setTimer(handshakeMsMax / 2, expire);
    });
    socket.on('data', onData).on('end', drop).on('close', finish);
    socket.on('error', () => undefined);
  });
  return server;
}
