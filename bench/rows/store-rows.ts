/** These rows load a large store and a tenth of it, to show whether any cost grows faster than the data. */
import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { withPeakMemory } from '#test/support/process-usage.js';
import { directoryBytes } from '../systems/directory-bytes.ts';
import { Kvraft } from '../systems/kvraft.ts';
import { rest } from '../systems/rest.ts';
import { until } from '../systems/system.ts';
import { audit, fill } from './fill.ts';
import { measureLoad } from './load-rows.ts';
import { restartFollower } from './restart.ts';
import type { Effort, Row } from './row.ts';

/** Ten million values of this size are 12 GB. */
const VALUE_BYTES = 1_200;
const MIB = 2 ** 20;
/** More than twice the default of `logBytesMax`, so that the leader compacts the entries that a follower missed. */
const MISSED_BYTES = 400 * MIB;
const MISSED_VALUE_BYTES = 64 * 1_024;
const MISSED_KEYS = 800;
const CATCH_UP_TIMEOUT_MS = 60 * 60_000;

async function secondsOf(action: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await action();
  return (performance.now() - startMs) / 1_000;
}

/** Stops a follower until it needs a snapshot. Returns the seconds from its restart until it has caught up. */
async function catchUp(system: Kvraft): Promise<number> {
  const leader = await system.leader();
  const follower = (leader + 1) % system.servers.length;
  const server = system.servers[follower];
  if (server === undefined) throw new Error('there is no follower');
  await server.kill('SIGKILL');
  for (let bytes = 0; bytes < MISSED_BYTES; bytes += MISSED_KEYS * MISSED_VALUE_BYTES) {
    await system.run({
      ...{ kind: 'sweep', work: 'write', stride: 1, connections: 16, depth: 1, pids: [] },
      ...{ keys: MISSED_KEYS, valueBytes: MISSED_VALUE_BYTES, ports: [system.ports[leader] ?? 0] },
    });
  }
  // The log is compacted after the next checkpoint.
  await rest([system]);
  const target = (await system.status(leader))?.commitIndex;
  if (target === undefined) throw new Error('the leader does not respond');
  const hasCaughtUp = async (): Promise<true | null> =>
    ((await system.status(follower))?.lastApplied ?? 0) >= target || null;
  const seconds = await secondsOf(() => {
    server.start();
    return until('the follower has caught up', hasCaughtUp, { timeoutMs: CATCH_UP_TIMEOUT_MS });
  });
  const hasInstalled = (): Promise<true | null> =>
    Promise.resolve(server.log().includes('installed a snapshot') || null);
  await until('the follower reports a snapshot', hasInstalled, { timeoutMs: 5_000 });
  return seconds;
}

async function backUp(system: Kvraft): Promise<number> {
  const file = join(system.folder, 'backup.kvb');
  const seconds = await secondsOf(() =>
    promisify(execFile)(system.command, ['backup', file, '--config', system.config]),
  );
  rmSync(file);
  return seconds;
}

async function measureStore(system: Kvraft, effort: Effort): Promise<Record<string, number>> {
  const keys = system.keysMax;
  const shape = { connections: 50, depth: 4, keys, valueBytes: VALUE_BYTES };
  const loadedPerSecond = keys / (await secondsOf(() => fill(system, keys, VALUE_BYTES)));
  const writes = (await measureLoad(system, { ...shape, work: 'write' }, effort)).values;
  const reads = (await measureLoad(system, { ...shape, work: 'read' }, effort)).values;
  const diskMib = directoryBytes(system.folder) / system.servers.length / MIB;
  const restartMs = await restartFollower(system, keys - 1);
  const backupSeconds = await backUp(system);
  const catchUpSeconds = await catchUp(system);
  const { violations } = await audit(system, keys);
  if (violations.length > 0) throw new Error(`acknowledged writes are lost: ${JSON.stringify(violations)}`);
  return {
    ...{ keys, loadedPerSecond, diskMib, restartMs, backupSeconds, catchUpSeconds },
    ...{ writesPerSecond: writes['perSecond'] ?? 0, writeP99Ms: writes['p99Ms'] ?? 0 },
    ...{ readsPerSecond: reads['perSecond'] ?? 0, readP99Ms: reads['p99Ms'] ?? 0 },
  };
}

const storeRow = (id: string, title: string, share: number): Row => ({
  ...{ id, title: `${title}, values of 1,200 bytes`, systems: ['kvraft'], keys: 0, group: 'long', rounds: 1 },
  ownSystems: ({ storeKeys }) => ({ keysMax: Math.max(MISSED_KEYS, Math.round(storeKeys * share)) }),
  metrics: [
    { key: 'loadedPerSecond', label: 'keys loaded per second', digits: 0 },
    { key: 'keys', label: 'keys', digits: 0 },
    { key: 'writesPerSecond', label: 'writes per second', digits: 0 },
    { key: 'writeP99Ms', label: 'p99 ms', digits: 1 },
    { key: 'readsPerSecond', label: 'reads per second', digits: 0 },
    { key: 'readP99Ms', label: 'p99 ms', digits: 1 },
    { key: 'restartMs', label: 'restart, ms', digits: 0 },
    { key: 'catchUpSeconds', label: 'catch-up by snapshot, s', digits: 1 },
    { key: 'backupSeconds', label: 'backup, s', digits: 1 },
    { key: 'diskMib', label: 'disk per server, MiB', digits: 0 },
    { key: 'peakOwnMib', label: 'peak private MiB', digits: 0 },
  ],
  goals: [],
  async measure(system, effort) {
    if (!(system instanceof Kvraft)) throw new Error('this row measures only kvraft');
    await system.start();
    const { result, peakOwnMib } = await withPeakMemory(
      () => system.pids,
      () => measureStore(system, effort),
    );
    return { values: { ...result, peakOwnMib } };
  },
});

export const storeRows: readonly Row[] = [
  storeRow('store-tenth', 'a tenth of the large store', 0.1),
  storeRow('store-full', 'the large store', 1),
];
