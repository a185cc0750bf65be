// A server without a store, for measuring the load generator. It sends one short reply each time it has
// received as many bytes as a standard `set` request has.
import { createServer } from 'node:net';
import { textWire } from '../wires/line-protocols.ts';
import { standard } from '../rows/standard.ts';

const ignoreEvents = {
  succeeded: () => undefined,
  missed: () => undefined,
  failed: () => undefined,
  say: () => undefined,
};
const requestBytes = textWire(
  { work: 'write', valueBytes: standard.valueBytes },
  ignoreEvents,
).requestBytesMax;
const reply = 'OK 123456\r\n';

createServer({ noDelay: true }, (socket) => {
  let received = 0;
  socket.on('data', (chunk: Buffer) => {
    received += chunk.length;
    const requests = Math.floor(received / requestBytes);
    received -= requests * requestBytes;
    if (requests > 0) socket.write(reply.repeat(requests), 'latin1');
  });
  socket.on('error', () => socket.destroy());
}).listen(Number(process.argv[2]), '127.0.0.1');
