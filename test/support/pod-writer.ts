/**
 * Runs in an application's pod: `node --eval <this file> <URL>`. Writes new keys below the URL without retries, until its standard
 * input closes, and then reads them back. One client connects for each request, and two keep their connections.
 */
import { once } from 'node:events';
import { Agent, request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

export interface WriterReport {
  readonly acknowledged: number;
  readonly failures: readonly string[];
  /** The acknowledged keys that could not be read. */
  readonly missing: readonly string[];
}

const PAUSE_MS = 100;
const REQUEST_MS_MAX = 15_000;

const [, prefix = ''] = process.argv;
const auth = `${process.env['KVRAFT_USER']}:${process.env['KVRAFT_PASSWORD']}`;
const acknowledged: number[] = [];
const failures: string[] = [];
const missing: string[] = [];
let nextKey = 0;

async function send(agent: Agent, method: 'GET' | 'PUT', key: number): Promise<void> {
  const sent = request(prefix + key, { agent, auth, method, signal: AbortSignal.timeout(REQUEST_MS_MAX) });
  const [response] = (await once(sent.end(method === 'PUT' ? 'x' : ''), 'response')) as [IncomingMessage];
  const body = await text(response);
  if ((response.statusCode ?? 500) >= 300) throw new Error(body);
}

async function write(keepAlive: boolean): Promise<void> {
  const agent = new Agent({ keepAlive });
  for (; !process.stdin.readableEnded; await sleep(PAUSE_MS)) {
    const key = nextKey++;
    await send(agent, 'PUT', key).then(
      () => acknowledged.push(key),
      (error: unknown) => failures.push(`${new Date().toISOString()} ${String(error)}`),
    );
  }
}

process.stdin.resume();
console.error('writing');
await Promise.all([false, true, true].map(write));
const reader = new Agent({ keepAlive: true, maxSockets: 1 });
for (const key of acknowledged)
  await send(reader, 'GET', key).catch((error: unknown) => missing.push(`${key}: ${String(error)}`));
console.log(JSON.stringify({ acknowledged: acknowledged.length, failures, missing } satisfies WriterReport));
