// Measures what must not grow with the number of keys, on `kvraft redis-server`. Needs Linux and `npm run setup`.
//   node bench/growth.mjs 1000000 5000000
//     --policy <name>     the eviction policy (allkeys-lru); with a volatile one, all keys have a TTL
//     --writes <n>        the keys written in each of the two loads (500,000)
//     --folder <path>     keeps the filled data there, so that another run need not fill it again
//     --checkout <path>   the build to measure (this one)
//     --node <path>       its Node.js (this one)
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { freePorts } from '../dist/test/support/ports.js';
import { processorMsOf } from '../dist/test/support/process-usage.js';

const CONNECTIONS = 4;
const KEYS_PER_REQUEST = 100;
const VALUE = 'v'.repeat(32);
const TTL_SECONDS = 30 * 86_400;
const KILLS = 3;
const WRITES_BETWEEN_KILLS = 60_000;
const PING_EVERY_MS = 5;
const IDLE = { ms: 3_000, processorMsMax: 300 };

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    policy: { type: 'string', default: 'allkeys-lru' },
    writes: { type: 'string', default: '500000' },
    folder: { type: 'string' },
    checkout: { type: 'string', default: join(import.meta.dirname, '..') },
    node: { type: 'string', default: process.execPath },
  },
});
const hasTtls = options.policy.startsWith('volatile');
const [port] = await freePorts(1);

/** Consecutive numbers give keys that are far apart, as session ids are. */
const keyOf = (number) => `key:${(Math.imul(number, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')}`;

const mainThreadMsOf = (pid) => parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'latin1')) / 1e6;

const connect = () => new Redis({ port, retryStrategy: () => null });

/** Resolves once the server has answered a read. It keeps its history, but writes no dump, whose time has to grow with the keys. */
async function start(directory, maxmemory = 0) {
  const startMs = performance.now();
  const settings = {
    ...{ port, bind: '127.0.0.1', dir: directory, maxmemory, 'maxmemory-policy': options.policy },
    ...{ save: '86400 1', 'shutdown-on-sigterm': 'nosave' },
  };
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const child = spawn('sh', [join(options.checkout, 'bin', 'kvraft.js'), 'redis-server', ...args], {
    env: { ...process.env, PATH: dirname(resolve(options.node)) + delimiter + process.env.PATH },
  });
  const kill = () => child.kill('SIGKILL');
  process.on('exit', kill);
  const exit = once(child, 'close').finally(() => process.off('exit', kill));
  let log = '';
  await new Promise((ready, fail) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => (log += chunk).includes('Ready to accept') && ready());
    void exit.then(() => fail(new Error(`the server did not start:\n${log}`)));
  });
  const client = connect();
  await client.get(keyOf(0));
  const { pid } = child;
  const stop = async (signal) => {
    client.disconnect();
    child.kill(signal);
    const [code] = await exit;
    if (signal === 'SIGTERM' && code !== 0) console.error(`the server exited with code ${code} at SIGTERM`);
  };
  return { pid, client, stop, startMs: performance.now() - startMs, startProcessorMs: processorMsOf(pid) };
}

async function send(client, keys) {
  if (!hasTtls) return client.mset(keys.flatMap((key) => [key, VALUE]));
  return Promise.all(keys.map((key) => client.set(key, VALUE, 'EX', TTL_SECONDS)));
}

/** Writes the keys with the numbers `numberOf(0)` to `numberOf(count - 1)`, while another client sends PINGs. */
async function write({ pid, client }, count, numberOf) {
  const before = { ms: performance.now(), mainMs: mainThreadMsOf(pid), allMs: processorMsOf(pid) };
  let [next, slowestMs, pauseMs] = [0, 0, 0];
  const load = async () => {
    const writer = connect();
    while (next < count) {
      const keys = Array.from({ length: KEYS_PER_REQUEST }, () => keyOf(numberOf(next++)));
      const sentMs = performance.now();
      await send(writer, keys);
      slowestMs = Math.max(slowestMs, performance.now() - sentMs);
    }
    writer.disconnect();
  };
  // The pause is in processor time, so that other programs on the machine change it little.
  const ping = async () => {
    for (; next < count; await sleep(PING_EVERY_MS)) {
      const sentMs = mainThreadMsOf(pid);
      await client.ping();
      pauseMs = Math.max(pauseMs, mainThreadMsOf(pid) - sentMs);
    }
  };
  await Promise.all([ping(), ...Array.from({ length: CONNECTIONS }, load)]);
  const perKey = (ms) => (1_000 * ms) / count;
  return {
    'µs per key': perKey(performance.now() - before.ms),
    'processor µs per key, main thread': perKey(mainThreadMsOf(pid) - before.mainMs),
    'processor µs per key, all threads': perKey(processorMsOf(pid) - before.allMs),
    'slowest request, ms': slowestMs,
    'longest pause, processor ms': pauseMs,
  };
}

/** An idle server has written all its checkpoints. */
async function untilIdle({ pid }) {
  for (let beforeMs = -Infinity; processorMsOf(pid) - beforeMs > IDLE.processorMsMax; await sleep(IDLE.ms))
    beforeMs = processorMsOf(pid);
}

async function fill(directory, keyCount) {
  const partial = `${directory}.partial`;
  rmSync(partial, { recursive: true, force: true });
  mkdirSync(partial, { recursive: true });
  const server = await start(partial);
  await write(server, keyCount, (number) => number);
  await untilIdle(server);
  await server.stop('SIGTERM');
  renameSync(partial, directory);
}

async function infoField(client, name) {
  return Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(await client.info())[1]);
}

async function measure(directory, keyCount) {
  const writes = Number(options.writes);
  const figures = {};
  const record = (title, results) => {
    for (const [name, value] of Object.entries(results)) figures[`${title}: ${name}`] = Math.round(value);
  };
  const recordStart = (title, { startMs, startProcessorMs }) =>
    record(title, { ms: startMs, 'processor ms': startProcessorMs });

  // With a limit, `used_memory` is the size that the limit counts.
  let server = await start(directory, Number.MAX_SAFE_INTEGER);
  const maxmemory = await infoField(server.client, 'used_memory');
  const anyKey = () => Math.floor(Math.random() * keyCount);
  record('overwrite', await write(server, writes, anyKey));

  // The time depends on how long ago the last checkpoint began.
  const starts = [];
  for (let kill = 0; kill < KILLS; kill++) {
    if (kill > 0) await write(server, WRITES_BETWEEN_KILLS, anyKey);
    await server.stop('SIGKILL');
    starts.push((server = await start(directory, maxmemory)));
  }
  starts.sort((a, b) => a.startMs - b.startMs);
  recordStart('fastest start after SIGKILL', starts[0]);
  recordStart('slowest start after SIGKILL', starts.at(-1));

  record('evicting write', await write(server, writes, (number) => keyCount + number));
  record('evicting write', { 'evicted keys': await infoField(server.client, 'evicted_keys') });
  const stopMs = performance.now();
  await server.stop('SIGTERM');
  record('stop by SIGTERM', { ms: performance.now() - stopMs });

  server = await start(directory, maxmemory);
  recordStart('start after SIGTERM', server);
  await server.stop('SIGTERM');
  return figures;
}

const folder = options.folder ?? mkdtempSync(join(tmpdir(), 'kvraft-growth-'));
const table = {};
for (const keyCount of positionals.map(Number)) {
  const filled = join(folder, `${hasTtls ? 'volatile' : 'allkeys'}-${keyCount}`);
  if (!existsSync(filled)) await fill(filled, keyCount);
  const copy = `${filled}.copy`;
  rmSync(copy, { recursive: true, force: true });
  execFileSync('cp', ['-a', filled, copy]);
  execFileSync('sync', ['-f', copy]);
  for (const [name, value] of Object.entries(await measure(copy, keyCount)))
    (table[name] ??= {})[`${keyCount.toLocaleString('en')} keys`] = value;
  rmSync(copy, { recursive: true });
}
console.table(table);
if (options.folder === undefined) rmSync(folder, { recursive: true });
