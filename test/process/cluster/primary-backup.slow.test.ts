import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { createPrng } from '#dist/base/prng.js';
import { Command, kvraft } from '../../support/command.ts';
import { byTier, full } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { PutHashChain } from '../../support/put-hash-chain.ts';
import { Workload } from '../../support/workload.ts';

const KILLS = byTier(2, 5, 20);

test('a spare steps in after each of two primary failures, and every server returns the data', async () => {
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 1 });
  await cluster.launch();
  for (const round of [1, 2]) {
    const { primary, view } = await cluster.monitors.inSync();
    assert.ok(primary !== null);
    const writer = await cluster.client(primary);
    assert.match(await writer.set(`k${round}`, `value ${round}`), /^OK/);
    await cluster.kill('SIGKILL', primary);
    const other = cluster.running[0] ?? 0;
    assert.equal(await (await cluster.client(other)).get(`k${round}`), `value ${round}`);
    if (round === 1) cluster.start(primary);
    else cluster.startRebuild(primary);
    await cluster.monitors.inSync((status) => status.view > view && status.primary !== primary);
    await cluster.up();
  }
  for (const id of cluster.ids) {
    const client = await cluster.client(id);
    assert.deepEqual([await client.get('k1'), await client.get('k2')], ['value 1', 'value 2']);
  }
});

test(`no acknowledged write is lost and no read is stale while primary and backup are killed ${KILLS} times`, async () => {
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 3 });
  await cluster.launch();
  await using workload = new Workload(cluster, { writers: 4, readers: 2 });
  await using chain = await PutHashChain.start(cluster.servers, 3);
  for (let kill = 0; kill < KILLS; kill++) {
    const { primary, backup, view } = await cluster.monitors.inSync();
    const victim = kill % 2 === 0 ? primary : backup;
    assert.ok(victim !== null);
    const goal = workload.writesAcknowledged + 30;
    await until('writes are acknowledged', async () => workload.writesAcknowledged >= goal);
    await cluster.kill('SIGKILL', victim);
    await until('writes are acknowledged again', async () => workload.writesAcknowledged >= goal + 30);
    cluster.start(victim);
    await cluster.monitors.inSync((status) => status.view > view);
  }
  await workload.stop();
  await chain.check();
  await cluster.up();
  for (const id of cluster.ids) await workload.verify(id);
  assert.deepEqual(workload.violations, []);
  await cluster.converged();
});

test(
  'no acknowledged write is lost when the primary and backup are killed together',
  { skip: !full && 'only in the full tests' },
  async () => {
    await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
    await cluster.launch();
    const client = await cluster.client(0);
    for (let i = 0; i < 50; i++) assert.match(await client.set(`k${i}`, `value ${i}`), /^OK/);
    await cluster.kill('SIGKILL', 0, 1);
    await until('the view service reports what it is waiting for', async () =>
      /restart (it|one of them) with its data/.test((await cluster.monitors.service())?.waiting ?? ''),
    );
    cluster.startRebuild(0);
    assert.equal(await cluster.exitOf(0), 4, 'its data may be the only copy');
    assert.match(cluster.logs.get(0) ?? '', /no other server is the primary.* start the monitors/);
    // Whichever server restarts first must continue from its own data, without the other.
    for (const [first, second] of [
      [1, 0],
      [0, 1],
    ] as const) {
      cluster.start(first);
      await until(
        'the restarted server is the primary',
        async () => (await cluster.status(first))?.role === 'primary',
      );
      const reader = await cluster.client(first);
      for (let i = 0; i < 50; i += 7) assert.equal(await reader.get(`k${i}`), `value ${i}`);
      cluster.start(second);
      await cluster.monitors.inSync();
      await cluster.up();
      assert.equal(await (await cluster.client(second)).get('k49'), 'value 49');
      if (first === 1) await cluster.kill('SIGKILL', 0, 1);
    }
  },
);

test(
  'without the view service, clients are served until the primary fails, and then get no wrong result',
  { skip: !full && 'only in the full tests' },
  async () => {
    await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
    await cluster.launch();
    const { primary, backup, view } = await cluster.monitors.inSync();
    assert.ok(primary !== null && backup !== null);
    await cluster.monitors.kill(0);
    const client = await cluster.client(backup);
    assert.match(await client.set('k', 'served'), /^OK/);
    await cluster.kill('SIGKILL', primary);
    let isAnswered = false;
    const write = client.set('k', 'later').finally(() => (isAnswered = true));
    const read = (await cluster.client(backup)).get('k').finally(() => (isAnswered = true));
    await until('the backup reports its role', async () => (await cluster.status(backup))?.role === 'backup');
    assert.equal(isAnswered, false);
    cluster.monitors.start(0);
    assert.match(await write, /^OK/);
    assert.match((await read) ?? '', /^(served|later)$/);
    assert.ok(((await cluster.monitors.service())?.view ?? 0) > view, 'the view service remembers its views');
  },
);

test(
  'killing the leader of three monitors does not affect clients',
  { skip: !full && 'only in the full tests' },
  async () => {
    await using cluster = await ProcessCluster.create({ size: 2, monitors: 3 });
    await cluster.launch();
    const { id, view } = await cluster.monitors.inSync();
    await using workload = new Workload(cluster, { writers: 2, readers: 1 });
    await cluster.monitors.kill(id);
    const next = await until('another monitor leads', async () => {
      const status = await cluster.monitors.service();
      return status !== null && status.id !== id ? status : null;
    });
    const goal = workload.writesAcknowledged + 50;
    await until('writes are acknowledged', async () => workload.writesAcknowledged >= goal);
    assert.equal(next.view, view, 'the view did not change');
    await workload.stop();
    assert.deepEqual(workload.violations, []);
  },
);

test('a primary that is cut off from the view service is replaced by its backup, and serves no stale reads', async () => {
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 1 });
  const proxy = await Proxy.open(cluster.monitors.addresses[0]?.Port ?? 0, createPrng(1));
  try {
    cluster.monitors.start(0);
    cluster.startWith(0, '--config', cluster.monitors.configThrough(proxy.port));
    await until(
      'the first server is the primary',
      async () => (await cluster.monitors.service())?.primary === 0,
    );
    cluster.start(1, 2);
    const { backup } = await cluster.monitors.inSync();
    assert.ok(backup !== null);
    assert.match(await (await cluster.client(0)).set('k', 'old'), /^OK/);
    proxy.cut();
    await cluster.monitors.inSync(({ primary }) => primary === backup);
    assert.match(await (await cluster.client(backup)).set('k', 'new'), /^OK/);
    const read = (await cluster.client(0)).get('k');
    proxy.join();
    assert.equal(await read, 'new');
  } finally {
    proxy.close();
  }
});

test('kvraft cluster also runs the monitors, and kvraft status shows servers and monitors', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  try {
    const ports = await freePorts(7);
    const port = (at: number): number => ports[at] ?? 0;
    const config = join(folder, 'config.json');
    const servers = [0, 1].map((Id) => ({ Id, ClientPort: port(Id), LogPort: port(2 + Id) }));
    const monitors = [0, 1, 2].map((Id) => ({ Id, Port: port(4 + Id) }));
    writeFileSync(config, JSON.stringify({ engine: 'primary-backup', servers, monitors }));
    using cluster = new Command('cluster', '--config', config);
    await until('the cluster has started', async () => cluster.stdout.includes('(primary)'));
    await until('the backup is in sync', async () => {
      const { stdout } = await kvraft('status', '--config', config, '--json');
      const status = JSON.parse(stdout) as { monitors: { inSync: boolean }[] };
      return status.monitors.length === 3 && status.monitors.some(({ inSync }) => inSync);
    });
    const { stdout } = await kvraft('status', '--config', config);
    assert.match(stdout, /primary[^]*monitor +role[^]*true/);
    cluster.process.kill('SIGINT');
    assert.equal((await cluster.ended()).code, 0);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test(
  'the primary-backup example runs and prints its steps',
  { skip: !full && 'only in the full tests' },
  async () => {
    const ports = await freePorts(1);
    // The example uses three ranges of three ports, starting at a port that was just free.
    const env = { ...process.env, EXAMPLE_PORTS_FROM: String(Math.min(ports[0] ?? 0, 65_000)) };
    const example = join(import.meta.dirname, '..', '..', '..', 'examples', 'primary-backup.js');
    const { stdout } = await promisify(execFile)(process.execPath, [example], { env, timeout: 120_000 });
    assert.match(stdout, /the added server took over: view \d+, primary 2/);
    assert.match(stdout, /the diary says one;two;three;four;\n$/);
  },
);
