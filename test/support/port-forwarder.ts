/** Publishes ports as Docker's proxy does: `node port-forwarder.js <container's address> <host port>:<container port>…` */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const [host = '', ...pairs] = process.argv.slice(2);
for (const pair of pairs) {
  const [from = 0, port = 0] = pair.split(':').map(Number);
  const server = createServer((client) => pipeline(client, connect({ host, port }), client, () => undefined));
  await once(server.listen(from, '127.0.0.1'), 'listening');
}
console.log('listening');
