import assert from 'node:assert/strict';
import { readdirSync, statSync } from 'node:fs';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { join } from 'node:path';
import { RELEASE, versionFor } from '#dist/common/releases.js';
import { exitCodes } from '#dist/common/exit-codes.js';
import { connect } from '#dist/client/index.js';
import type { Operation } from '#dist/verification/linearizability/index.js';
import { kvraft, Program, type CommandResult } from '../../support/command.ts';
import { executableOf, until, type ProcessCluster } from '../../support/processes.ts';
import { releasedBuild, type Released } from '../../support/released.ts';
import { checkFilled, fill } from './filled-keys.ts';
import { Load } from './load.ts';
import { changeBuild, rejoin, startMixed, type Engine } from './mixed-cluster.ts';
import { nowMs } from './player.ts';

const today = join(import.meta.dirname, '..', '..', '..', '..');
const WRITERS_EACH = 3;

interface Stage {
  readonly cluster: ProcessCluster;
  /** The release that the cluster starts at, and the directory of its build. */
  readonly release: number;
  readonly released: string;
}

interface Step {
  readonly name: string;
  readonly play: (stage: Stage) => Promise<void>;
  /** Whether the cluster is unavailable during part of the step. */
  readonly isOutage?: true;
  /** Limits the step to upgrades from some releases. */
  readonly appliesTo?: (release: number) => boolean;
}

interface Plan {
  readonly steps: readonly Step[];
  /** The number of replies that each writer waits for between two steps. */
  readonly calls: number;
}

const change = (id: number, to: 'today' | 'released'): Step => ({
  name: `server ${id} ${to === 'today' ? 'is upgraded' : 'is rolled back'}`,
  play: ({ cluster, released }) => changeBuild(cluster, id, to === 'today' ? today : released),
});

const raisesClusterVersion = (release: number): boolean => release < RELEASE;
const keepsClusterVersion = (release: number): boolean => release === RELEASE;

const start: Step = { name: 'the released version', play: assertNotFinished };

const lastSteps: readonly Step[] = [
  { name: 'the upgrade is finished', play: finish },
  {
    name: 'server 1 can no longer be rolled back',
    play: (stage) => refuse(stage, 1),
    appliesTo: raisesClusterVersion,
  },
  { ...change(1, 'released'), name: 'server 1 can still be rolled back', appliesTo: keepsClusterVersion },
];

/** Upgrades all servers, rolls all of them back, and upgrades them again. */
export const fullPlan: Plan = {
  calls: 100,
  steps: [
    start,
    ...[0, 1, 2].map((id) => change(id, 'today')),
    ...[2, 0, 1].map((id) => change(id, 'released')),
    ...[1, 2, 0].map((id) => change(id, 'today')),
    ...lastSteps,
    {
      name: 'all servers are killed and restarted',
      isOutage: true,
      play: async ({ cluster }) => {
        await cluster.kill('SIGKILL', ...cluster.ids);
        cluster.startAll();
      },
    },
  ],
};

/** Never loses the quorum. An old server leads after the first restart, and an upgraded one during the rollback. */
export const shortPlan: Plan = {
  calls: 10,
  steps: [
    start,
    change(0, 'today'),
    { name: 'the upgrade cannot be finished yet', play: finishTooEarly, appliesTo: raisesClusterVersion },
    ...[1, 2].map((id) => change(id, 'today')),
    change(2, 'released'),
    change(2, 'today'),
    ...lastSteps,
  ],
};

/** Waits until every server reports this cluster version. */
async function untilClusterVersion(cluster: ProcessCluster, release: number): Promise<void> {
  await until(`the cluster version is ${release}`, async () => {
    const rows = await cluster.statuses(cluster.ids);
    return rows.every((row) => row?.release === release);
  });
}

function assertNotFinished({ cluster, release }: Stage): Promise<void> {
  return untilClusterVersion(cluster, release);
}

const runFinish = (cluster: ProcessCluster): Promise<CommandResult> =>
  kvraft('upgrade', '--finish', '--config', cluster.configFile);

/** A leader of the released version replies that it has nothing to finish. The command must not report that as success. */
async function finishTooEarly(stage: Stage): Promise<void> {
  const { code, stderr } = await runFinish(stage.cluster);
  assert.equal(code, exitCodes.unreachable, stderr);
  assert.ok(stderr.includes(`to run kvraft ${versionFor(RELEASE)}`), stderr);
  await assertNotFinished(stage);
}

async function finish(stage: Stage): Promise<void> {
  await assertNotFinished(stage);
  const { code, stderr } = await runFinish(stage.cluster);
  assert.equal(code, 0, stderr);
  await untilClusterVersion(stage.cluster, RELEASE);
}

/** The released version refuses an upgraded data directory, gives the reason, and changes no file. */
async function refuse({ cluster, released }: Stage, id: number): Promise<void> {
  await cluster.kill('SIGTERM', id);
  const directory = join(cluster.folder, 'data', `server-${id}`);
  const before = filesIn(directory);
  const args = ['server', String(id), '--config', cluster.configFile];
  const { code, stderr } = await new Program(executableOf(released), args).ended();
  assert.ok(code !== null && code !== 0, `exit code ${code}`);
  assert.ok(stderr.includes(`run version ${versionFor(RELEASE)} or newer`), stderr);
  assert.deepEqual(filesIn(directory), before);
  await rejoin(cluster, id);
}

/** The size and modification time of every regular file below a directory. */
function filesIn(directory: string): object {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  const stats = names.map((name) => [name, statSync(join(directory, name))] as const);
  return Object.fromEntries(
    stats.flatMap(([name, stat]) => (stat.isFile() ? [[name, [stat.size, stat.mtimeMs]]] : [])),
  );
}

export interface Upgrade {
  readonly engine: Engine;
  readonly from: Released;
  /** The number of keys that the cluster holds before the upgrade. */
  readonly keys: number;
  readonly plan: Plan;
}

export interface StepReport {
  readonly name: string;
  readonly isOutage: boolean;
  readonly seconds: number;
  /** The number of calls by all writers. */
  readonly calls: number;
  /** The highest latency that a writer saw. */
  readonly longestPauseMs: number;
  /** The longest event-loop delay of an almost idle process, as a measure of machine stalls. */
  readonly machinePauseMs: number;
}

/**
 * Upgrades three real servers from a released version, one by one. Six writers, half of them clients of that
 * version, write, hold locks and watch meanwhile. Fails if a client saw an inconsistency.
 */
export async function rollingUpgrade(
  { engine, from: { release, commit }, keys, plan: { steps, calls } }: Upgrade,
  say: (line: string) => void,
): Promise<readonly StepReport[]> {
  const released = await releasedBuild(commit);
  await using cluster = await startMixed(engine, released);
  const { folder } = cluster;
  const clientPorts = cluster.ports('ClientPort');
  await using client = await connect({
    servers: clientPorts.map((port) => `127.0.0.1:${port}`),
    timeout: 60_000,
  });
  say(`writing ${keys} keys`);
  await fill(client, keys);

  const common = { typed: WRITERS_EACH, text: 0, memcached: 0, pauseMsMax: 4, locks: 10, holdMsMax: 20_000 };
  await using load = new Load({ folder, clientPorts, memcachedPorts: cluster.ports('MemcachedPort') }, [
    { ...common, name: 'released', build: released, seed: 1 },
    { ...common, name: 'today', build: today, seed: 2 },
  ]);
  await load.progress(calls);
  const times: Omit<StepReport, 'calls' | 'longestPauseMs'>[] = [];
  const ends: number[] = [nowMs()];
  for (const { name, play, isOutage = false, appliesTo } of steps) {
    if (appliesTo?.(release) === false) continue;
    say(name);
    const delay = monitorEventLoopDelay({ resolution: 5 });
    delay.enable();
    await play({ cluster, release, released });
    await load.progress(calls);
    delay.disable();
    ends.push(nowMs());
    const seconds = ((ends.at(-1) ?? 0) - (ends.at(-2) ?? 0)) / 1_000;
    times.push({ name, isOutage, seconds, machinePauseMs: delay.max / 1e6 });
  }
  say('checking what the clients saw');
  const operations = await load.check();
  say('reading all keys');
  await checkFilled(client, keys);
  await cluster.converged();
  return times.map((step, at) => ({
    ...step,
    ...answersBetween(operations, ends[at] ?? 0, ends[at + 1] ?? 0),
  }));
}

/** The number and the highest latency of the calls that completed in a time span. */
function answersBetween(operations: readonly Operation[], fromMs: number, toMs: number) {
  const waits = operations.flatMap(({ callMs, returnMs }) =>
    returnMs !== null && returnMs >= fromMs && returnMs < toMs ? [returnMs - callMs] : [],
  );
  return { calls: waits.length, longestPauseMs: waits.reduce((a, b) => Math.max(a, b), 0) };
}
