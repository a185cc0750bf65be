/** The thread of `observed-cluster.ts` that holds leases and samples memory, even while the test's own thread is busy. */
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { parentPort, workerData } from 'node:worker_threads';
import { anonymousBytesOf } from './process-usage.ts';

export interface BystanderOptions {
  readonly etcdPorts: readonly number[];
  readonly pids: readonly number[];
}

export interface BystanderReport {
  /** The highest anonymous memory of any server. */
  peakBytes: number;
  /** Why leases were lost. */
  readonly losses: string[];
}

const TTL_SECONDS = 3;
const RENEW_MS = 1_000;
const SAMPLE_MS = 20;

const { etcdPorts, pids } = workerData as BystanderOptions;
const report: BystanderReport = { peakBytes: 0, losses: [] };
const stop = new AbortController();

async function post<T>(port: number, method: string, body: object): Promise<T> {
  const url = `http://127.0.0.1:${port}/v3/lease/${method}`;
  return (await (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).json()) as T;
}

/** Renews a lease until the thread is stopped, and once more after that. */
async function hold(port: number, lease: { ID: string }): Promise<void> {
  for (let isLast = false; !isLast;) {
    isLast = stop.signal.aborted;
    const reply = await post<{ result?: { TTL?: string } }>(port, 'keepalive', lease).catch(
      (error: Error) => ({ result: undefined, error: inspect(error) }),
    );
    if (reply.result?.TTL !== String(TTL_SECONDS))
      return void report.losses.push(`through port ${port}: ${JSON.stringify(reply)}`);
    await sleep(RENEW_MS, null, stop).catch(() => undefined);
  }
}

const sampler = setInterval(
  () => (report.peakBytes = Math.max(report.peakBytes, ...pids.map(anonymousBytesOf))),
  SAMPLE_MS,
);
const holders: Promise<void>[] = [];
for (const port of etcdPorts) {
  const { ID } = await post<{ ID: string }>(port, 'grant', { TTL: TTL_SECONDS });
  holders.push(hold(port, { ID }));
}
parentPort?.postMessage('ready');
parentPort?.once('message', () => stop.abort());
await Promise.all(holders);
clearInterval(sampler);
parentPort?.postMessage(report);
