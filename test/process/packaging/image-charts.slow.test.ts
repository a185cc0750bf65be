/** Runs pods like those of the common charts and operators on Redis or Valkey, and then on the image `kvraft-redis`. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { bitnamiChart, redisHaChart } from '../../support/deployments/charts.ts';
import { Deployment } from '../../support/deployments/deployment.ts';
import { restartFromZero, runLifeCycle } from '../../support/deployments/life-cycle.ts';
import { opstreeOperator, spotahomeOperator } from '../../support/deployments/operators.ts';
import { valkeyChart } from '../../support/deployments/shapes.ts';
import { imageNode, ImageStore } from '../../support/image.ts';
import { whyNoNamespaces } from '../../support/namespaces.ts';
import { skipWithout } from '../../support/platforms.ts';
import { until, useProductionTimeouts } from '../../support/processes.ts';
import { whyWithout } from '../../support/programs.ts';
import { buildOriginal } from '../../support/redis-services.ts';

useProductionTimeouts();

const skip =
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  whyWithout('buildah', 'runc', 'debian-bookworm.tar') ||
  whyWithout('redis-server', 'redis-server-6', 'redis-server-8', 'valkey-server');

let store: ImageStore;

before(async () => {
  if (skip) return;
  store = new ImageStore();
  await store.build('redis');
  await buildOriginal(store);
});

after(async () => void (skip || (await store[Symbol.asyncDispose]())));

for (const [name, shape, swap] of [
  ["Bitnami's chart with Sentinels", bitnamiChart(true), 'rolling'],
  ["Bitnami's chart without Sentinels", bitnamiChart(false), 'rolling'],
  ['the chart redis-ha of Argo CD', redisHaChart, 'from zero'],
  [
    "Valkey's chart with a user that can only replicate",
    valkeyChart('copier', '--env=KVRAFT_REPLICA_USERS=copier'),
    'rolling',
  ],
  ["Spotahome's operator", spotahomeOperator, 'from zero'],
  ["Opstree's operator", opstreeOperator, 'from zero'],
] as const)
  test(`${name} keeps one master and its data through restarts and failures`, { skip }, (t) =>
    Deployment.run(store, shape, 'original', (deployment) =>
      runLifeCycle(deployment, swap, (step) => t.diagnostic(step)),
    ),
  );

test("Bitnami's chart with Sentinels takes a rolling update while its master is not pod 0", { skip }, () =>
  Deployment.run(store, bitnamiChart(true), 'original', async (deployment) => {
    const first = deployment.servers[0]!;
    assert.equal(await deployment.ask(first, 'incr orders\nwait 2 30000'), '1 2');
    assert.equal(await deployment.askSentinel(deployment.sentinels[0]!, 'sentinel failover shop'), 'OK');
    await until(
      'pod 0 is a replica',
      async () => (await deployment.ask(first, 'role')).startsWith('slave'),
      60_000,
    );
    assert.equal(await deployment.ask(await deployment.settled(), 'incr orders\nwait 2 30000'), '2 2');
    deployment.system = 'kvraft';
    await deployment.roll();
    assert.equal(await deployment.ask(await deployment.settled(), 'incr orders'), '3');
  }),
);

test("Opstree's operator forms a new cluster from empty servers", { skip }, () =>
  Deployment.run(store, opstreeOperator, 'kvraft', async (deployment) => {
    assert.equal(await deployment.ask(await deployment.settled(), 'incr orders\nwait 2 30000'), '1 2');
  }),
);

test(
  "under Opstree's operator, a rolling update starts no second master, and a restart from zero completes it",
  { skip },
  () =>
    Deployment.run(store, opstreeOperator, 'original', async (deployment) => {
      assert.equal(await deployment.ask(await deployment.settled(), 'incr orders\nwait 2 30000'), '1 2');
      deployment.system = 'kvraft';
      for (const server of deployment.servers.toReversed()) {
        await deployment.remove(server);
        await deployment.startInOrder([server]);
        assert.match(await deployment.ask(server, 'incr orders'), /^MASTERDOWN/);
        await deployment.shape.reconcile?.(deployment);
      }
      await restartFromZero(deployment);
      assert.equal(await deployment.ask(await deployment.settled(), 'incr orders'), '2');
    }),
);
