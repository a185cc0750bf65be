/** These rows measure how long a single server takes to serve the data in a Redis's files. */
import { ReplyError, type RedisReply } from '#dist/api/collections/commands.js';
import { RedisSocket } from '#dist/migration/redis/redis-socket.js';
import { cpuSecondsOf, memoryUse } from '#test/support/process-usage.js';
import { dataDirectory } from '../systems/fixed-leader.ts';
import type { ServerProcess } from '../systems/server-process.ts';
import { until, type System } from '../systems/system.ts';
import { whyNoRedisBenchmark } from './redis-benchmark.ts';
import { copyRedisFile, FIRST_KEY, type Format } from './redis-files.ts';
import type { Row } from './row.ts';
import { ratio } from './sample.ts';
import { single } from './single-rows.ts';
import { standard } from './standard.ts';

const POLL_MS = 10;
const TIMEOUT_MS = 20 * 60_000;

const SOURCES: Record<Format, string> = { dump: 'a dump', aof: 'an append-only file' };

const isLoading = (reply: RedisReply): boolean =>
  reply instanceof ReplyError && reply.message.startsWith('LOADING');

/** Waits for the first replies without `LOADING`. Throws unless the server then has all keys. */
async function untilServing({ name, servers, ports: [port = 0] }: System, keys: number): Promise<void> {
  const server = servers[0] as ServerProcess;
  const connect = (): RedisSocket =>
    new RedisSocket({
      ...{ kind: 'Redis', address: name, host: '127.0.0.1', port },
      ...{ tls: null, username: '', password: '', timeoutMs: TIMEOUT_MS },
    });
  let socket = null as RedisSocket | null;
  const poll = async (): Promise<RedisReply[] | null> => {
    if (!server.isRunning) throw new Error(`${name} exited:\n${server.log()}`);
    socket ??= connect();
    const replies = await socket.ask([['STRLEN', FIRST_KEY], ['DBSIZE']]).catch(() => (socket = null));
    return replies?.some(isLoading) ? null : replies;
  };
  const [length, size] = await until(`${name} has loaded its file`, poll, {
    timeoutMs: TIMEOUT_MS,
    pollMs: POLL_MS,
  }).finally(() => socket?.close());
  if (Number(length) !== standard.valueBytes || Number(size) !== keys)
    throw new Error(
      `${name} serves ${String(size)} of ${keys} keys, and the first has ${String(length)} bytes`,
    );
}

export const firstStartRow = (prefix: string, format: Format, keys: number): Row => ({
  ...single,
  id: `${prefix}-start-${format}`,
  title: `one server: first start on ${SOURCES[format]} of ${keys.toLocaleString('en-US')} keys`,
  keys: 0,
  ownSystems: () => ({ loadsDump: format === 'dump' }),
  whySkipped: whyNoRedisBenchmark,
  metrics: [
    { key: 'startSeconds', label: 'seconds', digits: 2 },
    { key: 'cpuSeconds', label: 'CPU seconds', digits: 2 },
    { key: 'mostMib', label: 'peak resident MiB', digits: 0 },
  ],
  goals: [
    {
      ...{ text: 'time ≤ 6 × valkey-alone', sense: '≤', bound: 6 },
      of: ratio('startSeconds', 'valkey-alone', 'kvraft-single'),
    },
  ],
  async measure(system) {
    await copyRedisFile(format, keys, dataDirectory(system, 0));
    const startMs = performance.now();
    for (const server of system.servers) server.start();
    await untilServing(system, keys);
    const startSeconds = (performance.now() - startMs) / 1_000;
    const mostMib = Math.max(...system.pids.map((pid) => memoryUse(pid).mostMib));
    return { values: { startSeconds, cpuSeconds: cpuSecondsOf(system.pids), mostMib } };
  },
});

const FORMATS: readonly Format[] = ['dump', 'aof'];

export const firstStartRows: readonly Row[] = [
  ...FORMATS.map((format) => firstStartRow('single', format, 200_000)),
  ...FORMATS.map((format): Row => ({
    ...firstStartRow('million', format, 1_000_000),
    group: 'long',
    rounds: 1,
  })),
];
