import { parentPort } from 'node:worker_threads';
import { assert } from '../../base/assert.ts';
import { openEnv } from './lmdb-env.ts';
import { LmdbWriteQueue } from './lmdb-write-queue.ts';

/* The writer thread. Even passing a batch to LMDB is slow, and must not block the thread that serves requests. */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
// Silence the library's write errors. The reply carries them, and a full disk is retried every second.
console.error = () => undefined;
const queue = new LmdbWriteQueue(port, (directory) => openEnv(directory, false));
port.on('message', (message: Parameters<LmdbWriteQueue['receive']>[0]) => queue.receive(message));
