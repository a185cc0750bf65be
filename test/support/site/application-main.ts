/**
 * A BullMQ producer and worker, and a writer of sessions. It prints `added <name>` and `done <name>` for each job, `saved <key>` for each
 * session, and `connected`. It runs in a client's directory, unless its argument is a module that exports `connection`.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { parseVariables } from '#dist/common/input/variables.js';
import { platforms } from '../platforms.ts';

/** Some jobs are always waiting. */
const DELAY_MS = 1_500;

interface Emitter {
  on(event: string, listener: (error: Error) => void): unknown;
}
const { Queue, Worker } = createRequire(join(platforms, 'index.js'))('bullmq') as {
  Queue: new (
    name: string,
    options: object,
  ) => Emitter & { add(name: string, data: object, options: object): Promise<unknown> };
  Worker: new (name: string, run: (job: { name: string }) => Promise<void>, options: object) => Emitter;
};

function ofDirectory(): object {
  const [token, tls] = [readFileSync('token', 'utf8'), { ca: readFileSync('ca.pem') }];
  const servers = parseVariables(readFileSync('environment', 'utf8'))['KVRAFT_SERVERS'] ?? '';
  return {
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
}

const [, , module] = process.argv;
const connection =
  module === undefined ? ofDirectory() : ((await import(module)) as { connection: object }).connection;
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
const sessions = new Redis(connection).on('ready', () => console.log('connected '));
for (const emitter of [queue, worker, sessions]) emitter.on('error', report);
for (let number = 0; ; number++, await sleep(200)) {
  const name = `${process.pid}-${number}`;
  await queue
    .add(name, {}, { delay: number % 2 === 0 ? 0 : DELAY_MS })
    .then(() => console.log(`added ${name}`), report);
  await sessions
    .set(`sess:${name}`, name, 'EX', 86_400)
    .then(() => console.log(`saved sess:${name}`), report);
}
