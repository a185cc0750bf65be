import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Clock } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { createPrng } from '../../base/prng.ts';
import { textDialects, type TextDialectName } from '../../server/protocols/text/wire/text-dialects.ts';
import type { Check } from './check.ts';
import { faults, type Fault, type FaultSpec } from '#test/support/verification/tester/faults.js';
import { ModelCluster } from '#test/support/verification/tester/model-cluster.js';
import { allChecks, chooseChecks, runChecks, type CheckResult } from './run.ts';
import { System, type SystemOptions } from './system.ts';

const seed = 1;

const systemOf = (cluster: ModelCluster, options: Partial<SystemOptions> = {}): System =>
  new System({
    servers: cluster.servers,
    monitors: [],
    dialect: cluster.dialect,
    control: cluster,
    clock: nodeClock,
    prng: createPrng(seed),
    patienceMs: 20_000,
    silenceMs: 150,
    scale: 1,
    keyPrefix: 'k',
    ...options,
  });

function runOn(
  cluster: ModelCluster,
  names: readonly string[],
  options?: Partial<SystemOptions>,
): Promise<readonly CheckResult[]> {
  const checks = allChecks.filter(({ name }) => names.length === 0 || names.includes(name));
  assert.ok(names.length === 0 || checks.length === names.length, `all of ${names.join(', ')} exist`);
  return runChecks(systemOf(cluster, options), checks);
}

describe('a correct cluster passes', { concurrency: true }, () => {
  for (const [size, dialects] of [
    [3, ['kvraft', 'raft-golang', 'redirect', 'redirect-legacy']],
    [5, ['redirect']],
  ] as const satisfies [number, TextDialectName[]][]) {
    for (const dialect of dialects) {
      test(`with ${size} servers in the ${dialect} dialect`, async () => {
        await using cluster = await ModelCluster.create(size, textDialects[dialect]);
        const results = await runOn(cluster, []);
        assert.deepEqual(
          results.filter(({ verdict }) => verdict === 'failed'),
          [],
        );
        assert.ok(results.filter(({ verdict }) => verdict === 'passed').length > 30);
      });
    }
  }
});

describe('the tester detects a server that', { concurrency: true }, () => {
  for (const [fault, spec] of Object.entries(faults) as [Fault, FaultSpec][]) {
    test(fault, async () => {
      await using cluster = await ModelCluster.create(3, textDialects[spec.dialect ?? 'kvraft'], fault);
      for (const name of spec.foundBy) {
        // A wrong reply must arrive before it is taken for silence, although all these tests share one thread.
        const [result] = await runOn(cluster, [name], { patienceMs: 2_500, silenceMs: 2_500 });
        assert.equal(result?.verdict, 'failed', `${name} passed`);
        assert.notEqual(result?.message, '');
      }
    });
  }
});

test('a required reply that is slower than the silence period does not fail a check', async () => {
  await using cluster = await ModelCluster.create(1, textDialects.kvraft);
  // Every silence period ends before any input is read.
  const setTimer: Clock['setTimer'] = (delayMs, fire) => {
    if (delayMs > 0) return nodeClock.setTimer(delayMs, fire);
    queueMicrotask(fire);
    return { cancel: () => undefined };
  };
  const [result] = await runOn(cluster, ['input/wrong-length'], {
    silenceMs: 0,
    clock: { ...nodeClock, setTimer },
  });
  assert.equal(result?.verdict, 'passed', result?.message);
});

test('the running check fails when the last server exits', async () => {
  await using cluster = await ModelCluster.create(1, textDialects.kvraft, 'crashes on noise');
  const check: Check = {
    name: 'noise',
    about: 'noise does no harm',
    run: async (system) => void (await system.client().request('noise', Buffer.of(0xff))),
  };
  const [result] = await runChecks(systemOf(cluster), [check]);
  assert.equal(result?.verdict, 'failed');
  assert.equal(result.message, 'no server is running; server 0 exited');
});

test('check names are unique and can be selected by substring', () => {
  assert.equal(new Set(allChecks.map(({ name }) => name)).size, allChecks.length);
  assert.deepEqual(
    chooseChecks(['race/'], ['counter']).map(({ name }) => name),
    ['race/cas', 'race/create'],
  );
});
