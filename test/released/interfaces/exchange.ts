import { connect } from 'node:net';

/**
 * Sends bytes on a new connection, half-closes it, and returns the whole response. Both strings have one byte
 * per character.
 */
export function exchange(port: number, sent: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    const socket = connect(port, '127.0.0.1');
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    socket.on('end', () => resolve(Buffer.concat(chunks).toString('latin1')));
    socket.on('error', reject);
    socket.end(sent, 'latin1');
  });
}
