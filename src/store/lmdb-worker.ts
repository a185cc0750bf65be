import { parentPort } from 'node:worker_threads';
import { assert } from '../base/assert.ts';
import { openEnv } from './lmdb-env.ts';
import { LmdbWriteQueue } from './lmdb-write-queue.ts';

/* The writer thread. Even passing a batch to LMDB takes long, and must not block the thread that serves requests. */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
// The library prints why a write failed; here that is in the answer, and a full disk is retried every second.
console.error = () => undefined;
const queue = new LmdbWriteQueue(port, (folder) => openEnv(folder, false));
port.on('message', (message: Parameters<LmdbWriteQueue['receive']>[0]) => queue.receive(message));
