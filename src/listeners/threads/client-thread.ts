import { parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { openTls } from '../../tls/open-tls.ts';
import { ClientSockets } from './client-sockets.ts';
import { SocketSlots } from './socket-slots.ts';
import { WAKE, type ThreadSetup } from './thread-worker.ts';

/* A thread that deals with the sockets of clients. It ends when it is told to, or when it fails, with all of them. */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
const { memory, places, thread, tls, wantsCertificate } = workerData as ThreadSetup;

const sockets = new ClientSockets({
  clock: nodeClock,
  memory,
  places: new SocketSlots(places, thread),
  wake: () => port.postMessage(WAKE),
  // The serving thread reads the same files, and tells the log of them.
  tls: await openTls(tls),
  wantsCertificate,
});
port.on('message', () => sockets.woken());
