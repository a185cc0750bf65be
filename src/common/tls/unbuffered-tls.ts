/*
 * TLS writes from a blocked event loop. Node.js passes only one write of a TLS socket to the kernel per event-loop
 * iteration: it completes even a finished write in a later callback, and holds back all further data until then. If TLS
 * runs on a JavaScript stream instead of directly on the TCP socket, that completion is a method, which can be called early.
 */
import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';
import { Duplex } from 'node:stream';
import { handleOf } from '../../base/direct-socket.ts';

/** The undocumented object through which Node.js runs TLS on a JavaScript stream. */
interface StreamWrap extends Socket {
  /** Does nothing if no write is pending. */
  finishWrite?(handle: unknown, errorCode: number): void;
}

/** Opens a TCP connection as a stream for the `socket` option of `tls.connect`. It has no backpressure, so it suits only little data. */
export function unbufferedStream(options: TcpNetConnectOpts, onConnect: () => void): Duplex {
  const socket = connect(options, onConnect);
  const stream = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      socket.write(chunk);
      done();
    },
    final: (done) => void socket.end(done),
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on('data', (chunk) => stream.push(chunk));
  socket.on('error', (error) => stream.destroy(error));
  socket.on('close', () => stream.destroy());
  return stream;
}

/** Completes the last write of a TLS socket on an `unbufferedStream`, so that the next one is sent at once. Ignores other sockets. */
export function finishWrite(socket: Socket): void {
  const wrap = Reflect.get(handleOf(socket) ?? {}, '_parentWrap') as StreamWrap | null | undefined;
  const handle = wrap ? handleOf(wrap) : null;
  if (handle !== null) wrap?.finishWrite?.(handle, 0);
}
