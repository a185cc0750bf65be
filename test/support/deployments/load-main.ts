/**
 * Runs BullMQ and a counter inside a deployment's network. The arguments are an `Endpoint` as JSON, and a name for the keys.
 * Prints a line once all clients have written. After SIGUSR2, waits until they write again, and prints a `LoadReport`.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RedisOptions } from 'ioredis';
import { until } from '../processes.ts';
import { QueueApplication } from '../queue-application.ts';
import { Counter } from './counter.ts';
import type { LoadReport } from './load.ts';
import type { Endpoint } from './shapes.ts';

const PROGRESS_MS_MAX = 60_000;
/** The load runs for at least this long before and after a disturbance. */
const STEADY_MS = 1_000;

function optionsOf({ certificates, sentinels, ...rest }: Endpoint): RedisOptions {
  if (sentinels !== undefined)
    return { ...rest, sentinels: [...sentinels], failoverDetector: true, sentinelCommandTimeout: 1_000 };
  if (certificates === undefined) return rest;
  const [ca, cert, key] = ['ca.crt', 'redis.crt', 'redis.key'].map((file) =>
    readFileSync(join(certificates, file)),
  );
  return { ...rest, tls: { ca, cert, key, servername: rest.host } };
}

const [endpoint = '', name = ''] = process.argv.slice(2);
const options = optionsOf(JSON.parse(endpoint) as Endpoint);
const counter = new Counter(options, `${name}:counter`);
const queue = new QueueApplication(options, { name, intervalMs: 250, lockMs: 2_000 });

function progress(): Promise<boolean> {
  const [sinceMs, jobs] = [Date.now() + STEADY_MS, queue.acknowledged.size];
  const probe = async (): Promise<boolean> =>
    counter.hasWrittenSince(sinceMs) && queue.acknowledged.size > jobs;
  return until('all clients write', probe, PROGRESS_MS_MAX);
}

const signal = once(process, 'SIGUSR2');
await progress();
console.log('writing');
await signal;
await progress();
const [writes, results] = await Promise.all([counter.finish(), queue.finish()]);
const jobs = {
  acknowledged: queue.acknowledged.size,
  lost: [...queue.acknowledged].filter((id) => results.get(id) !== id.toUpperCase()).length,
  errors: [...new Set(queue.errors.map((error) => String(error).replace(/ script: .*/, '')))],
};
process.stdout.write(`${JSON.stringify({ writes, jobs } satisfies LoadReport)}\n`, () => process.exit());
