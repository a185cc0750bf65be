/*
 * Keeps the buffers of TLS connections small. Node.js gives each connection a buffer for encrypted input and one for encrypted output.
 * The first has the size of the first read that it expects, the second grows to the largest write, and neither shrinks
 * (`NodeBIO` in its source). Together they would take almost 400 KiB.
 */
import type { Socket } from 'node:net';
import type { Server } from 'node:tls';

/** Just under one TLS record. From there on, Node.js allocates a buffer for the whole write. */
const WRITE_BYTES_MIN = 16_000;

/** The open connections of this thread that share a budget for their writes. */
const budgets = new Map<Socket, number>();

/** Starts TLS only once a client has sent something. The input buffer then has the size of that message, instead of 64 KiB. */
export function startOnFirstBytes(server: Server): void {
  const starters = server.listeners('connection') as ((this: Server, socket: Socket) => void)[];
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const start = (): void => {
      if (socket.readableLength === 0) socket.destroy();
      if (!socket.destroyed) for (const starter of starters) starter.call(server, socket);
    };
    if (socket.readableLength > 0) start();
    else socket.on('error', () => undefined).once('readable', start);
  });
}

/** Makes a TLS socket one of those whose writes share `budgetBytes`. */
export function shareWrites(socket: Socket, budgetBytes: number): void {
  budgets.set(socket, budgetBytes);
  socket.once('close', () => budgets.delete(socket));
}

/** The most that a socket should be given at a time, up to `fullBytes`. Each write takes a turn, so a few connections get large ones. */
export function writeBytesOf(socket: Socket, fullBytes: number): number {
  const shareBytes = Math.floor((budgets.get(socket) ?? Infinity) / budgets.size);
  return Math.min(Math.max(shareBytes, WRITE_BYTES_MIN), fullBytes);
}
