/**
 * Clients that request large values and read the replies slowly or never. Arguments: `<port> <clients>
 * <keys>`. A disconnected client reconnects. The process exits with its parent.
 */
import { connect, type Socket } from 'node:net';

const [, , port = '', clients = '', keys = ''] = process.argv;
const CHUNK_BYTES = 64 * 1024;
const CHUNK_EVERY_MS = 500;
const BACK_AFTER_MS = 200;
/** One in this many clients never reads. */
const ONE_NEVER_READS_OF = 3;

const reading = new Map<Socket, number>();

function open(client: number): void {
  const socket = connect(Number(port), '127.0.0.1');
  const ask = (): boolean => socket.write(`get long-${client % Number(keys)}\r\n`);
  socket.once('connect', () => {
    ask();
    if (client % ONE_NEVER_READS_OF > 0) reading.set(socket, 0);
  });
  // Keep the socket paused, so that data is only consumed by `read`.
  socket.on('readable', () => undefined);
  socket.on('error', () => undefined);
  socket.once('close', () => {
    reading.delete(socket);
    setTimeout(() => open(client), BACK_AFTER_MS);
  });
}

/** Reads a chunk on each socket, and requests the next value when one is complete. */
setInterval(() => {
  for (const [socket, before] of reading) {
    const chunk = (socket.read(Math.min(CHUNK_BYTES, socket.readableLength)) ?? '') as Buffer | string;
    const bytes = before + chunk.length;
    reading.set(socket, bytes % 2 ** 20);
    if (bytes >= 2 ** 20) socket.write(`get long-0\r\n`);
  }
}, CHUNK_EVERY_MS);

for (let client = 0; client < Number(clients); client++) open(client);
process.on('disconnect', () => process.exit());
process.send?.('begun');
