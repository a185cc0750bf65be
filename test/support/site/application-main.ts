/** A BullMQ producer and worker, in a client's directory. It prints `added <name>` and `done <name>` for each job. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseVariables } from '#dist/common/input/variables.js';
import { platforms } from '../platforms.ts';

interface Emitter {
  on(event: string, listener: (error: Error) => void): unknown;
}
const { Queue, Worker } = createRequire(join(platforms, 'index.js'))('bullmq') as {
  Queue: new (
    name: string,
    options: object,
  ) => Emitter & { add(name: string, data: object): Promise<unknown> };
  Worker: new (name: string, run: (job: { name: string }) => Promise<void>, options: object) => Emitter;
};

const [token, tls] = [readFileSync('token', 'utf8'), { ca: readFileSync('ca.pem') }];
const servers = parseVariables(readFileSync('environment', 'utf8'))['KVRAFT_SERVERS'] ?? '';
const connection = {
  name: 'kvraft',
  sentinels: servers.split(',').map((server) => ({ host: server.replace(/:\d+$/, ''), port: 6379 })),
  ...{
    username: 'app',
    password: token,
    tls,
    sentinelUsername: 'app',
    sentinelPassword: token,
    sentinelTLS: tls,
  },
  ...{ enableTLSForSentinelMode: true, failoverDetector: true, sentinelCommandTimeout: 3_000 },
};
const report = (error: Error): void => console.error(error.message);
const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
const options = {
  connection,
  concurrency: 4,
  lockDuration: 10_000,
  stalledInterval: 5_000,
  maxStalledCount: 1_000,
};
const worker = new Worker('jobs', ({ name }) => Promise.resolve(console.log(`done ${name}`)), options);
for (const emitter of [queue, worker]) emitter.on('error', report);
for (let number = 0; ; number++, await sleep(200)) {
  const name = `${process.pid}-${number}`;
  await queue.add(name, {}).then(() => console.log(`added ${name}`), report);
}
