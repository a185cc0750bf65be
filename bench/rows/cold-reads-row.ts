/** Shows whether reads that miss the page cache delay a client that reads a cached key. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Histogram } from '../load/histogram.ts';
import { rest } from '../systems/rest.ts';
import type { System } from '../systems/system.ts';
import { fill } from './fill.ts';
import { costsOf, type ServerCosts } from './outside-client.ts';
import type { Effort, Row } from './row.ts';
import { value } from './sample.ts';

/** Values of this size are in value files. Unlike LMDB's mapped pages, these can be evicted while a server runs. */
const VALUE_BYTES = 4_096;
const KEYS = 100_000;
/** The pause between the reads of the cached key. */
const PAUSE_MS = 1;
const EVICT_EVERY_MS = 1_000;

interface Phase extends ServerCosts {
  readonly p99Ms: number;
  readonly perSecond: number;
  readonly diskBytesPerRead: number;
}

/** Reads one small key again and again, and records the latencies from `startMs` on. */
async function readCachedKey(port: number, startMs: number, signal: AbortSignal): Promise<Histogram> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const ask = async (command: string, expected: string): Promise<void> => {
    socket.write(`${command}\r\n`);
    const reply = String(await once(socket, 'data'));
    if (reply !== expected) throw new Error(`${command} returned ${reply}`);
  };
  const latencies = new Histogram();
  try {
    await ask('SET cached 1', '+OK\r\n');
    while (!signal.aborted) {
      const sentMs = performance.now();
      await ask('GET cached', '$1\r\n1\r\n');
      if (sentMs >= startMs) latencies.record(performance.now() - sentMs);
      await sleep(PAUSE_MS);
    }
    return latencies;
  } finally {
    socket.destroy();
  }
}

/** Keeps removing the value files in a directory from the page cache. */
async function evict(directory: string, signal: AbortSignal): Promise<void> {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.includes('/values-'))
    .map((name) => join(directory, name));
  if (files.length === 0) throw new Error(`there are no value files in ${directory}`);
  const script = 'for file; do dd if="$file" iflag=nocache count=0 status=none; done';
  while (!signal.aborted) {
    await promisify(execFile)('sh', ['-c', script, 'sh', ...files]);
    await sleep(EVICT_EVERY_MS);
  }
}

const diskBytesOf = (pid: number): number =>
  Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);

async function measurePhase(
  system: System,
  { warmUpMs, measureMs }: Effort,
  isCold: boolean,
): Promise<Phase> {
  const leader = await system.leader();
  const [port = 0, pid = 0] = [system.ports[leader], system.pids[leader]];
  const before = diskBytesOf(pid);
  const ended = new AbortController();
  const job = { work: 'read', connections: 50, depth: 1, keys: KEYS, valueBytes: VALUE_BYTES } as const;
  const [{ repliesPerSecond, replies, cpuSeconds }, latencies] = await Promise.all([
    system
      .run({ ...job, kind: 'closed', ports: [port], pids: system.pids, warmUpMs, measureMs })
      .finally(() => ended.abort()),
    readCachedKey(port, performance.now() + warmUpMs, ended.signal),
    isCold && evict(join(system.folder, 'data', `server-${leader}`), ended.signal),
  ]);
  const reads = (repliesPerSecond * (warmUpMs + measureMs)) / 1_000;
  return {
    p99Ms: latencies.summary().p99Ms,
    perSecond: repliesPerSecond,
    ...costsOf(cpuSeconds, leader, replies),
    diskBytesPerRead: (diskBytesOf(pid) - before) / reads,
  };
}

export const coldReadsRow: Row = {
  id: 'cold-reads',
  title: 'GET of a cached key while 50 clients read uncached keys of 4 kB',
  systems: ['kvraft-redis'],
  keys: 0,
  group: 'goals',
  rounds: 1,
  ownSystems: () => ({ keysMax: KEYS }),
  whySkipped: () => process.platform !== 'linux' && 'it evicts files from the page cache of Linux',
  metrics: [
    { key: 'slowdown', label: 'p99 ÷ p99 beside cached reads', digits: 2 },
    { key: 'coldP99Ms', label: 'p99 ms', digits: 2 },
    { key: 'warmP99Ms', label: 'beside cached reads', digits: 2 },
    { key: 'coldPerSecond', label: 'uncached reads per second', digits: 0 },
    { key: 'warmPerSecond', label: 'cached', digits: 0 },
    { key: 'coldLeaderCpuUs', label: 'uncached: leader µs/op', digits: 1 },
    { key: 'coldFollowerCpuUs', label: 'follower', digits: 1 },
    { key: 'warmLeaderCpuUs', label: 'cached: leader µs/op', digits: 1 },
    { key: 'warmFollowerCpuUs', label: 'follower', digits: 1 },
    { key: 'diskBytesPerRead', label: 'disk bytes per uncached read', digits: 0 },
  ],
  goals: [
    {
      text: '≤ 2 × its p99 beside cached reads',
      sense: '≤',
      bound: 2,
      of: value('slowdown', 'kvraft-redis'),
    },
  ],
  async measure(system, effort) {
    await system.start();
    await fill(system, KEYS, VALUE_BYTES);
    await rest([system]);
    const warm = await measurePhase(system, effort, false);
    const cold = await measurePhase(system, effort, true);
    if (cold.diskBytesPerRead < VALUE_BYTES / 2)
      throw new Error(`most reads found their value in memory: is ${system.folder} on a disk?`);
    return {
      values: {
        ...{ slowdown: cold.p99Ms / warm.p99Ms, coldP99Ms: cold.p99Ms, warmP99Ms: warm.p99Ms },
        ...{ coldPerSecond: cold.perSecond, warmPerSecond: warm.perSecond },
        ...{ coldLeaderCpuUs: cold.leaderCpuUs, coldFollowerCpuUs: cold.followerCpuUs },
        ...{ warmLeaderCpuUs: warm.leaderCpuUs, warmFollowerCpuUs: warm.followerCpuUs },
        diskBytesPerRead: cold.diskBytesPerRead,
      },
    };
  },
};
