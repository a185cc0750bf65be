import { parentPort } from 'node:worker_threads';
import { assert } from '../../../base/assert.ts';
import type { Fetch } from './fetch.ts';
import { runFetches } from './run-fetches.ts';

/* A thread of `FetchThreads`. */

const port = parentPort;
assert(port !== null, 'runs as a worker thread');
port.on('message', (fetches: Fetch[]) => port.postMessage(runFetches(fetches)));
port.postMessage([]);
