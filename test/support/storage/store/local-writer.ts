import { EventEmitter } from 'node:events';
import { openEnv } from '#dist/storage/store/lmdb-env.js';
import { LmdbWriteQueue } from '#dist/storage/store/lmdb-write-queue.js';
import type { WriterThread } from '#dist/storage/store/lmdb-writer.js';

/** Runs the writer thread's code in this thread, which starts much faster. */
export function startLocalWriter(): WriterThread {
  const thread = new EventEmitter();
  const port = {
    postMessage: (answer: object) => void thread.emit('message', answer),
    close: () => void thread.emit('exit', 0),
  };
  const queue = new LmdbWriteQueue(port, (directory) => openEnv(directory, false));
  return Object.assign(thread, { postMessage: queue.receive.bind(queue), ref() {}, unref() {} });
}
