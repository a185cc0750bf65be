import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import * as net from 'node:net';
import { KvraftError } from '../../common/errors.ts';

/** The path prefix of Windows named pipes. */
const PIPES = '\\\\.\\pipe\\';

/**
 * Locks a data directory on Windows, which has no socket files. A pipe named after the directory works
 * equally well: only one process can listen on it, and it closes when that process exits. Resolves with a
 * function that releases the lock.
 */
export async function lockByPipe(directory: string, pipes = PIPES): Promise<() => void> {
  // Windows file names are case-insensitive.
  const name = createHash('sha256').update(fs.realpathSync.native(directory).toLowerCase()).digest('hex');
  const server = net.createServer((socket) => {
    socket.unref();
    socket.on('error', () => undefined);
    socket.destroy();
  });
  server.unref();
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      const isHeld = error.code === 'EADDRINUSE';
      const message = `${directory} is in use by another process; stop it first`;
      reject(isHeld ? new KvraftError('DATA_LOCKED', message, { retryable: true }) : error);
    });
    server.listen({ path: `${pipes}kvraft-${name}`, exclusive: true }, resolve);
  });
  return () => void server.close();
}
