import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterState } from '#dist/api/http/cluster.js';
import type { Problem } from '#dist/api/http/problems.js';
import { CLIENT_FAULTS } from '../../support/faults/client-faults.ts';
import { FATAL_REQUESTS } from '../../support/faults/fatal-requests.ts';
import { FaultCluster } from '../../support/faults/fault-cluster.ts';
import type { Fault } from '../../support/faults/fault.ts';
import { HOST_FAULTS } from '../../support/faults/host-faults.ts';
import { MEMBER_FAULTS } from '../../support/faults/member-faults.ts';
import { PROGRESS_FAULTS } from '../../support/faults/progress-faults.ts';
import { useProductionTimeouts } from '../../support/processes.ts';
import { cannotSlowDisks } from '../../support/slow-disk.ts';
import { cannotMount } from '../../support/small-disk.ts';

useProductionTimeouts();

const DIAGNOSIS_MS_MAX = 30_000;
const RECOVERY_MS_MAX = 60_000;
const POLL_MS = 1_000;
/** Longer than it takes any problem of progress to appear. */
const LOAD_MS = 22_000;
/** The clusters share the machine. This election timeout prevents elections by chance, and changes no threshold of a problem. */
const SHARED = { electionTimeoutMs: 2_000 };

const skip = cannotMount() || cannotSlowDisks();

/** Waits until the assertions of `check` hold. */
async function holdsBy<T>(deadlineMs: number, check: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (!(error instanceof assert.AssertionError) || performance.now() + POLL_MS > deadlineMs) throw error;
    }
    await sleep(POLL_MS);
  }
}

async function assertReadiness(
  cluster: FaultCluster,
  ids: readonly number[],
  unready: readonly number[],
): Promise<void> {
  for (const id of ids) {
    const { status, body } = await cluster.request(id, '/readyz');
    assert.equal(status === 200, !unready.includes(id), `the readiness of server ${id}: ${body}`);
  }
}

/** The codes of the critical problems and warnings in a server's metrics. */
async function problemsInMetrics(cluster: FaultCluster, id: number): Promise<string[]> {
  const { status, body } = await cluster.request(id, '/metrics');
  assert.equal(status, 200, body);
  const samples = body.matchAll(/^kvraft_problem\{code="([^"]*)",severity="(?:critical|warning)"/gm);
  return [...samples].map(([, code = '']) => code);
}

function assertFirst(problems: readonly Problem[], fault: Fault, blamed: readonly number[]): Problem {
  const [first] = problems;
  const all = JSON.stringify(problems);
  assert.ok(first?.code === fault.code && fault.summary.test(first.summary), all);
  assert.deepEqual(first.servers, blamed, all);
  assert.match(first.nextStep, fault.advice);
  return first;
}

async function diagnose(cluster: FaultCluster, fault: Fault): Promise<void> {
  const { servers } = cluster;
  const planted = await fault.plant(cluster);
  const { blamed, unready = [], follow } = planted;
  const observer = planted.observer ?? servers.running.find((id) => !unready.includes(id)) ?? unready[0];
  assert.ok(observer !== undefined);
  const deadlineMs = performance.now() + DIAGNOSIS_MS_MAX;
  const problem = await holdsBy(deadlineMs, async () => {
    const codes = await problemsInMetrics(cluster, observer);
    if (fault.code !== 'clock-skew' && codes.includes('clock-skew'))
      throw new Error('a correct clock is reported as wrong');
    assert.ok(codes.includes(fault.code), `the metrics show [${codes.join()}]`);
    const { exitCode, problems } = await cluster.status();
    const first = assertFirst(problems, fault, blamed);
    assert.equal(exitCode, fault.exitCode ?? 0);
    return first;
  });
  await holdsBy(deadlineMs, () => assertReadiness(cluster, servers.running, unready));

  await follow(problem);
  await holdsBy(performance.now() + RECOVERY_MS_MAX, async () => {
    await assertReadiness(cluster, servers.ids, []);
    assert.deepEqual(await problemsInMetrics(cluster, observer), []);
    const { exitCode, problems } = await cluster.status();
    // A notice records a past event, such as a repair.
    assert.deepEqual([exitCode, problems.filter(({ severity }) => severity !== 'notice')], [0, []]);
  });
  await cluster.write();
}

describe('the status names the cause first, and its advice works', { concurrency: 6, skip }, () => {
  for (const fault of [
    ...PROGRESS_FAULTS,
    ...MEMBER_FAULTS,
    ...HOST_FAULTS,
    ...CLIENT_FAULTS,
    ...FATAL_REQUESTS,
  ])
    test(`${fault.name} (${fault.engine ?? 'raft'})`, async (t) => {
      await using cluster = await FaultCluster.create({
        ...fault,
        settings: { ...SHARED, ...fault.settings },
      });
      await diagnose(cluster, fault).catch((error: unknown) => {
        for (const [id, log] of cluster.servers.logs) t.diagnostic(`server ${id}: …${log.slice(-1_500)}`);
        throw error;
      });
    });
});

for (const engine of ['raft', 'primary-backup'] as const)
  test(`a healthy cluster under full load reports no problem (${engine})`, { skip }, async (t) => {
    await using cluster = await FaultCluster.create({ engine });
    const { ids } = cluster.servers;
    for (const id of ids) cluster.disk(id).remount('size=8g');
    await cluster.start();
    const clients = await Promise.all(ids.map((id) => cluster.connect(id)));
    const endMs = performance.now() + LOAD_MS;
    let writes = 0;
    const load = clients.flatMap((client) =>
      Array.from({ length: 500 }, async () => {
        while (performance.now() < endMs) {
          const key = `key/${writes++ % 100_000}`;
          await client.put(key, 'x'.repeat(100));
          await client.get(key);
        }
      }),
    );
    const observe = async (): Promise<void> => {
      while (performance.now() < endMs) {
        assert.deepEqual(await cluster.status(), { exitCode: 0, problems: [] });
        assert.deepEqual(
          (JSON.parse((await cluster.request(0, '/v1/cluster')).body) as ClusterState).problems,
          [],
        );
        assert.deepEqual(await problemsInMetrics(cluster, 0), []);
        await sleep(POLL_MS);
      }
    };
    await Promise.all([observe(), ...load]);
    t.diagnostic(`${writes} writes, and as many reads`);
  });
