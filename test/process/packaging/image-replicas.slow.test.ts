/**
 * Runs deployments with replicas on Redis or Valkey, and then on the image `kvraft-redis`. In the soak, this prints the table of
 * docs/performance.md#faults-beside-redis.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientPrograms } from '../../support/deployments/client-programs.ts';
import { Deployment, type System } from '../../support/deployments/deployment.ts';
import { faults } from '../../support/deployments/faults.ts';
import { assertNoLoss, underLoad, type Outcome } from '../../support/deployments/load.ts';
import { leaveStrayReplica, operatorEvents } from '../../support/deployments/operator-events.ts';
import {
  shippedComposeFile,
  statefulSet,
  withOneReplica,
  withSentinels,
  withTls,
  type ShapeFactory,
} from '../../support/deployments/shapes.ts';
import { succeeded } from '../../support/docker.ts';
import { soak } from '../../support/full.ts';
import { imageNode, ImageStore } from '../../support/image.ts';
import { whyNoNamespaces } from '../../support/namespaces.ts';
import { skipWithout } from '../../support/platforms.ts';
import { until, useProductionTimeouts } from '../../support/processes.ts';
import { whyWithout } from '../../support/programs.ts';
import { withoutBullMq } from '../../support/queue-application.ts';
import { buildOriginal } from '../../support/redis-services.ts';

useProductionTimeouts();

const PAUSE_MS_MAX = 5_000;

const skip =
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  withoutBullMq ||
  whyWithout('buildah', 'runc', 'debian-bookworm.tar', 'docker-compose') ||
  whyWithout('redis-server', 'redis-server-6', 'redis-server-8', 'valkey-server');

let store: ImageStore;

before(async () => {
  if (skip) return;
  store = new ImageStore();
  await store.build('redis');
  await buildOriginal(store);
});

after(async () => void (skip || (await store[Symbol.asyncDispose]())));

const WRITES = `set greeting hello ex 86400\nrpush jobs a b\nhset user name Ada\nxadd events 1-1 kind login
eval "for i = 1, 1000 do redis.call('set', i, i) end return 1000" 0\nselect 3\nincr visits`;
const READS = `get greeting\neval "return redis.call('ttl', KEYS[1]) > 0" 1 greeting\nlrange jobs 0 -1\nhgetall user
xrange events - +\neval "local sum = 0 for i = 1, 1000 do sum = sum + redis.call('get', i) end return sum" 0\nselect 3\nget visits`;

async function assertHasData(deployment: Deployment): Promise<void> {
  for (const server of deployment.servers)
    assert.equal(
      await deployment.ask(server, READS),
      'hello 1 a b name Ada 1-1 kind login 500500 OK 1',
      server.name,
    );
}

/** Gives the original data, and then changes only the image. */
async function changeImage(deployment: Deployment): Promise<void> {
  assert.equal(await deployment.ask(deployment.servers[0]!, WRITES), 'OK 2 1 1-1 1000 OK 1');
  deployment.system = 'kvraft';
  if (deployment.shape.isOrdered === true) await deployment.roll();
  else await deployment.down().then(() => deployment.up());
  await deployment.settled();
  await assertHasData(deployment);
}

function afterImageChange<T>(
  shape: ShapeFactory,
  scenario: (deployment: Deployment) => Promise<T>,
): Promise<T> {
  return Deployment.run(store, shape, 'original', async (deployment) => {
    await changeImage(deployment);
    const result = await scenario(deployment);
    await deployment.settled();
    await assertHasData(deployment);
    return result;
  });
}

async function runFaults(deployment: Deployment, selected: readonly string[]): Promise<Map<string, Outcome>> {
  const outcomes = new Map<string, Outcome>();
  for (const name of soak ? Object.keys(faults) : selected) {
    const primary = await deployment.settled();
    const outcome = await underLoad(deployment, async () => {
      const fromMs = await faults[name]!(deployment, primary);
      await deployment.settled();
      return fromMs;
    });
    outcomes.set(name, outcome);
  }
  return outcomes;
}

function describe(system: System, fault: string, { writes, jobs, pauseMs }: Outcome): string {
  return [
    `${fault}, ${system}:`.padEnd(26),
    `lost ${writes.lost} of ${writes.acknowledged} writes and ${jobs.lost} of ${jobs.acknowledged} jobs,`,
    `paused ${(pauseMs / 1_000).toFixed(1)} s, linearizability ${writes.verdict}`,
    ...jobs.errors.map((error) => `[${error.slice(0, 60)}]`),
  ].join(' ');
}

/**
 * The soak runs every fault in every deployment, and the joiner's simulation does so without containers. The other tiers run
 * these, which have every fault once. Only the Sentinels' clients find the primary in another way, so they also lose it.
 */
const WITH_THREE_SERVERS: [name: string, shape: ShapeFactory, selected: string[]][] = [
  ['the Compose file', shippedComposeFile, ['killed primary']],
  ['three Sentinels', withSentinels, ['killed primary', 'partition']],
  ['a StatefulSet', statefulSet, ['recreation']],
  ['TLS only', withTls, ['lost volume']],
];

// Redis mostly waits for its timeouts, so these deployments run at the same time. They also show that the checks can fail.
test('faults make the originals lose acknowledged writes', { skip, concurrency: true }, async (t) => {
  const runs = WITH_THREE_SERVERS.slice(0, soak ? undefined : 1).map(([name, shape]) =>
    t.test(`faults with ${name}`, async (each) => {
      const outcomes = await Deployment.run(store, shape, 'original', (deployment) =>
        runFaults(deployment, ['lost volume']),
      );
      for (const [fault, outcome] of outcomes) each.diagnostic(describe('original', fault, outcome));
      const isLoss = ({ writes, jobs }: Outcome): boolean =>
        writes.lost > 0 && writes.verdict === 'illegal' && jobs.lost > 0;
      assert.ok([...outcomes.values()].some(isLoss));
    }),
  );
  await Promise.all(runs);
});

for (const [name, shape, selected] of WITH_THREE_SERVERS) {
  test(`faults with ${name}: after only the image has changed, kvraft loses nothing`, { skip }, async (t) => {
    const outcomes = await afterImageChange(shape, (deployment) => runFaults(deployment, selected));
    for (const [fault, outcome] of outcomes) t.diagnostic(describe('kvraft', fault, outcome));
    for (const [fault, outcome] of outcomes) assertNoLoss(outcome, fault);
    // A recreation mostly measures how fast this machine starts all processes at once.
    for (const [fault, { pauseMs }] of outcomes)
      if (fault !== 'recreation') assert.ok(pauseMs <= PAUSE_MS_MAX, `${fault}: ${pauseMs} ms`);
  });
}

test(
  'a primary with one replica needs no replica to write, and gets a lost volume back from it after a recovery',
  { skip },
  () =>
    afterImageChange(withOneReplica, async (deployment) => {
      const [primary, replica] = [deployment.servers[0]!, deployment.servers[1]!];
      assert.equal(await deployment.ask(replica, 'incr orders'), '1');
      await deployment.remove(replica, 'SIGKILL');
      assert.equal(await deployment.ask(primary, 'incr orders'), '2');
      await deployment.start(replica);
      await deployment.settled();
      assert.equal(await deployment.ask(replica, 'get orders'), '2');

      await faults['lost volume']!(deployment, primary);
      const advice = async (): Promise<string[] | undefined> =>
        /kvraft recover \d+/.exec(await deployment.ask(replica, 'get orders'))?.[0].split(' ');
      const command = await until('the replica names the command', advice, 60_000);
      succeeded(await deployment.docker.container(replica.name).exec([...command, '--yes']));
      await deployment.settled();
      assert.equal(await deployment.ask(primary, 'incr orders'), '3');
    }),
);

test('a StatefulSet is scaled to five and back, and restarted one pod at a time', { skip }, (t) =>
  afterImageChange(statefulSet, async (deployment) => {
    const { moreServers = [] } = deployment.shape;
    const steps = {
      async 'scaling up'(): Promise<void> {
        await deployment.startInOrder(moreServers);
        await deployment.settled();
        await assertHasData(deployment);
      },
      // The new pods can take over votes here, which they must then give back when they are removed.
      'a restart of five': () => deployment.roll(),
      async 'scaling down'(): Promise<void> {
        for (const server of moreServers.toReversed()) await deployment.remove(server);
      },
      'a restart of three': () => deployment.roll(),
    };
    for (const [name, step] of Object.entries(steps)) {
      const outcome = await underLoad(
        deployment,
        async () => void (await step().then(() => deployment.settled())),
      );
      t.diagnostic(describe('kvraft', name, outcome));
      assertNoLoss(outcome, name);
    }
  }),
);

test('what operators do to the Compose file loses no write', { skip }, (t) =>
  Deployment.run(store, shippedComposeFile, 'kvraft', async (deployment) => {
    await leaveStrayReplica(deployment);
    deployment.system = 'original';
    await deployment.up();
    await deployment.settled();
    await changeImage(deployment);
    for (const [name, event] of Object.entries(operatorEvents)) {
      const outcome = await underLoad(
        deployment,
        async () => void (await event(deployment).then(() => deployment.settled())),
      );
      t.diagnostic(describe('kvraft', name, outcome));
      assertNoLoss(outcome, name);
      await assertHasData(deployment);
    }
  }),
);

test("containers return in the opposite order, with one another's addresses", { skip }, () =>
  afterImageChange(shippedComposeFile, async (deployment) => {
    const { servers, docker } = deployment;
    const addresses = servers.map(({ name }) => docker.container(name).address);
    const outcome = await underLoad(deployment, async () => {
      await deployment.down();
      for (const [at, server] of [...servers.entries()].toReversed())
        await deployment.start(server, `--ip=${addresses.at(at - 1)}`);
      await deployment.settled();
    });
    assertNoLoss(outcome, 'exchanged addresses');
  }),
);

type Behavior = 'continues' | 'hangs' | 'fails' | 'exits';

/** The clients of docs/redis-replicas.md#clients: a client, its options, and what it does if its server is killed or frozen. */
const CLIENTS: [keyof typeof clientPrograms, object, killed: Behavior, frozen: Behavior][] = [
  ['ioredis', { listens: false }, 'continues', 'hangs'],
  ['ioredis', { socketTimeout: 2_000 }, 'continues', 'continues'],
  ['node-redis', { listens: false }, 'exits', 'hangs'],
  ['node-redis', {}, 'continues', 'hangs'],
  ['node-redis', { socketTimeout: 2_000 }, 'continues', 'hangs'],
  ['node-redis', { deadlineMs: 2_000 }, 'continues', 'continues'],
  ['redis-py', {}, 'continues', 'hangs'],
  ['redis-py', { socket_timeout: 2 }, 'continues', 'continues'],
  ['phpredis', {}, 'continues', 'hangs'],
  ['phpredis', { timeout: 2, read_timeout: 2, reconnects: true }, 'continues', 'continues'],
];

/** A client that has had no reply for this long counts as hanging. */
const HANG_MS = 10_000;

for (const fault of ['killed', 'frozen'] as const)
  test(
    `clients with one host name, whose server is ${fault}`,
    { skip: skip || whyWithout('php', 'celery') },
    (t) =>
      Deployment.run(store, shippedComposeFile, 'kvraft', async (deployment) => {
        const { docker, endpoint } = deployment;
        const server = await deployment.settled();
        const container = docker.container(server.name);
        const args = [endpoint.host!, endpoint.password!, container.address];
        const clients = CLIENTS.map(([name, options, killed, frozen]) => ({
          name: `${name} ${JSON.stringify(options)}`,
          expected: { killed, frozen }[fault],
          program: docker.application(...clientPrograms[name](), ...args, JSON.stringify(options)),
        }));
        for (const { name, program } of clients)
          await until(`${name} writes`, async () => {
            assert.equal(program.process.exitCode, null, program.stdout + program.stderr);
            return program.stdout.includes('ok');
          });

        await (fault === 'killed' ? deployment.remove(server, 'SIGKILL') : container.signal('SIGSTOP'));
        const startMs = performance.now();
        for (const { program } of clients) program.stdout = '';
        const observations = clients.map(async ({ name, expected, program }) => {
          const behavior = (): Behavior => {
            if (program.process.exitCode !== null) return 'exits';
            // One reply can have been on its way.
            if (/(?:^ok\n){3}/m.test(program.stdout)) return 'continues';
            return /^(?!ok$)./m.test(program.stdout) ? 'fails' : 'hangs';
          };
          if (expected === 'hangs') await sleep(HANG_MS);
          else await until(name, async () => behavior() === expected, 60_000).catch(() => undefined);
          const errors = new Set(program.stdout.split('\n').filter((line) => line !== 'ok' && line !== ''));
          const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
          t.diagnostic(`${name}: ${behavior()} after ${seconds} s ${[...errors].join('; ')}`);
          return `${name} ${behavior()}`;
        });
        assert.deepEqual(
          await Promise.all(observations),
          clients.map(({ name, expected }) => `${name} ${expected}`),
        );
      }),
  );
