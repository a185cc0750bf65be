import assert from 'node:assert/strict';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { join } from 'node:path';
import { connect, type Client } from '#dist/client/index.js';
import type { Operation } from '#dist/verification/linearizability/index.js';
import { kvraft } from '../support/command.ts';
import { until } from '../support/processes.ts';
import { RELEASE_1, releasedBuild } from '../support/released.ts';
import { checkFilled, fill } from './filled-keys.ts';
import { Load } from './load.ts';
import { MixedCluster, type Engine } from './mixed-cluster.ts';
import { nowMs } from './player.ts';

const today = join(import.meta.dirname, '..', '..', '..');
const WRITERS_EACH = 3;
const NEW_KEY = 'getset';
/** How many answers each writer has before and after each step. */
const CALLS = 100;

/** Much longer than the log waits between two pieces of a migration. */
const REST_MS = 2_000;
const REST_PATIENCE_MS = 10 * 60_000;

interface Stage {
  readonly cluster: MixedCluster;
  readonly released: string;
  readonly client: Client;
}

interface Step {
  readonly name: string;
  readonly play: (stage: Stage) => Promise<void>;
  /** Whether nobody can be answered for a while. */
  readonly isOutage?: true;
}

const change = (id: number, to: 'today' | 'released'): Step => ({
  name: `server ${id} ${to === 'today' ? 'is upgraded' : 'goes back'}`,
  play: ({ cluster, released }) => cluster.change(id, to === 'today' ? today : released),
});

/** What an operator does to a cluster of the released version while it serves. */
const steps: readonly Step[] = [
  { name: 'the released version', play: refuseNew },
  ...[0, 1, 2].map((id) => change(id, 'today')),
  ...[2, 0, 1].map((id) => change(id, 'released')),
  ...[1, 2, 0].map((id) => change(id, 'today')),
  // The steps above need servers of the released version, those below have none.
  { name: 'the upgrade is finished', play: finish },
  { name: 'server 1 cannot go back any more', play: (stage) => refuse(stage, 1) },
  {
    name: 'all are killed at once, and started',
    isOutage: true,
    play: async ({ cluster: { servers } }) => {
      await servers.kill('SIGKILL', ...servers.ids);
      servers.startAll();
    },
  },
];

/** An operation that came with this release does nothing, whatever the server runs that is asked. */
async function refuseNew({ client }: Stage): Promise<void> {
  const refusal = { code: 'UNSUPPORTED_VERSION', outcome: 'not-applied', message: /kvraft upgrade --finish/ };
  await assert.rejects(client.getset(NEW_KEY, 'too early'), refusal);
}

/** From here on what is new is used, and records of before are migrated through the log. */
async function finish(stage: Stage): Promise<void> {
  await refuseNew(stage);
  const { configFile } = stage.cluster.servers;
  const { code, stderr } = await kvraft('upgrade', '--finish', '--config', configFile);
  assert.equal(code, 0, stderr);
  const { previous } = await stage.client.getset(NEW_KEY, 'in time');
  assert.equal(previous, null);
}

/** The released version does not touch what it cannot read; today's goes on with it. */
async function refuse({ cluster, released }: Stage, id: number): Promise<void> {
  const { servers } = cluster;
  await servers.kill('SIGTERM', id);
  servers.builds.set(id, released);
  servers.start(id);
  assert.notEqual(await servers.exitOf(id), 0);
  servers.builds.set(id, today);
  servers.start(id);
  await cluster.whole();
}

export interface StepReport {
  readonly name: string;
  readonly isOutage: boolean;
  readonly seconds: number;
  /** Of all writers. */
  readonly calls: number;
  /** The longest that a writer waited for an answer. */
  readonly longestPauseMs: number;
  /** The longest that this machine kept a process waiting that had next to nothing to do. */
  readonly machinePauseMs: number;
}

/**
 * Upgrades three real servers of the released version with so many keys, one by one, while six writers, half of them clients of that version,
 * use them, hold locks and watch. Fails if a client saw anything wrong.
 */
export async function rollingUpgrade(
  engine: Engine,
  keys: number,
  say: (line: string) => void,
): Promise<readonly StepReport[]> {
  const released = await releasedBuild(RELEASE_1);
  await using cluster = await MixedCluster.start(engine, released);
  const { folder, servers } = cluster.servers;
  const clientPorts = servers.map(({ ClientPort }) => ClientPort);
  await using client = await connect({
    servers: clientPorts.map((port) => `127.0.0.1:${port}`),
    timeout: 60_000,
  });
  say(`writing ${keys} keys`);
  await fill(client, keys);

  const common = { typed: WRITERS_EACH, text: 0, memcached: 0, pauseMsMax: 4, locks: 10, holdMsMax: 20_000 };
  await using load = new Load({ folder, clientPorts, memcachedPorts: cluster.memcachedPorts }, [
    { ...common, name: 'released', build: released, seed: 1 },
    { ...common, name: 'today', build: today, seed: 2 },
  ]);
  await load.progress(CALLS);
  const times: Omit<StepReport, 'calls' | 'longestPauseMs'>[] = [];
  const ends: number[] = [nowMs()];
  for (const { name, play, isOutage = false } of steps) {
    say(name);
    const delay = monitorEventLoopDelay({ resolution: 5 });
    delay.enable();
    await play({ cluster, released, client });
    await load.progress(CALLS);
    delay.disable();
    ends.push(nowMs());
    const seconds = ((ends.at(-1) ?? 0) - (ends.at(-2) ?? 0)) / 1_000;
    times.push({ name, isOutage, seconds, machinePauseMs: delay.max / 1e6 });
  }
  say('checking what the clients saw');
  const operations = await load.check();
  say('waiting until all records are migrated');
  await atRest(cluster);
  say('reading all keys');
  await checkFilled(client, keys);
  await cluster.servers.converged();
  return times.map((step, at) => ({
    ...step,
    ...answersBetween(operations, ends[at] ?? 0, ends[at + 1] ?? 0),
  }));
}

/** Waits until nothing more is written to the log. */
async function atRest(cluster: MixedCluster): Promise<void> {
  const leader = await cluster.leader();
  let last = { index: -1, sinceMs: 0 };
  const isIdle = async (): Promise<boolean> => {
    const index = (await cluster.servers.status(leader))?.commitIndex ?? -1;
    if (index !== last.index) last = { index, sinceMs: nowMs() };
    return nowMs() - last.sinceMs > REST_MS;
  };
  await until('the log stands still', isIdle, REST_PATIENCE_MS);
}

/** What was answered in a span of time. */
function answersBetween(operations: readonly Operation[], fromMs: number, toMs: number) {
  const waits = operations.flatMap(({ callMs, returnMs }) =>
    returnMs !== null && returnMs >= fromMs && returnMs < toMs ? [returnMs - callMs] : [],
  );
  return { calls: waits.length, longestPauseMs: waits.reduce((a, b) => Math.max(a, b), 0) };
}
