/** Backups as a cluster changes: clones, dropped encryption, signals, verification and recovery. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { decodeObject, encodeObject } from '#dist/backup/archive/object-format.js';
import { reconnecting, type Connector } from '#dist/backup/servers.js';
import { connect } from '#dist/client/index.js';
import { compress } from '#dist/state/backup/format.js';
import { chunksOf } from '../../support/backup-world.ts';
import { Command, commandIn, kvraft, type Program } from '../../support/command.ts';
import { restorable, startBackup, succeeds } from '../../support/continuous-backup.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisCluster } from '../../support/redis-data.ts';

async function withLocation(t: TestContext) {
  const server = await redisCluster(t);
  const location = join(server.cluster.folder, 'backup/');
  mkdirSync(location);
  await server.ok('put', 'orders', '1');
  return { ...server, location };
}

async function stop(backup: Program): Promise<void> {
  backup.process.kill('SIGTERM');
  const { code, stderr } = await backup.ended();
  assert.equal(code, 0, stderr);
}

for (const kind of ['continuous', 'single'])
  test(`a ${kind} backup of a clone is never taken for that of its original`, async (t) => {
    const production = await withLocation(t);
    const { location } = production;
    const save = async (
      { cluster, ok }: Omit<typeof production, 'location'>,
      orders: string,
    ): Promise<string> => {
      const { clusterId, version } = await cluster.converged();
      const backup = kind === 'continuous' ? startBackup(cluster, location, '--upload-every', '1m') : null;
      if (backup !== null) await until('it runs', async () => (await cluster.status(0))?.backupRestorableAt);
      if (backup !== null) await until('it has begun', async () => /stored|resuming/.test(backup.stderr));
      await ok('put', 'orders', orders);
      await (backup === null ? ok('backup', location) : stop(backup));
      assert.ok((await cluster.converged()).version > version);
      return clusterId;
    };
    const restored = async (...options: string[]) => {
      const server = await redisCluster(t);
      await server.ok('restore', location, ...options);
      return { server, orders: (await server.run('get', 'orders')).stdout };
    };
    await save(production, '2');
    const second = await restored();
    const secondId = await save(second.server, '3');
    const third = await restored();
    assert.deepEqual([second.orders, third.orders], ['2', '3']);
    await save(second.server, '500');
    await save(third.server, 'drill');
    const { code, stderr } = await (await redisCluster(t)).run('restore', location);
    assert.equal(code, 2);
    assert.match(stderr, /several clusters.*--from-cluster/);
    assert.equal((await restored('--from-cluster', secondId.slice(0, 8))).orders, '500');
    const { clusters } = JSON.parse(await succeeds('backup', '--list', location, '--json'));
    assert.deepEqual(
      clusters.map((each: { ancestors: string[]; replacedBy: string | null }) => [
        each.ancestors.length,
        each.replacedBy !== null,
      ]),
      [
        [0, true],
        [1, false],
        [2, false],
      ],
    );
  });

test('the deletions of a clone are not listed as those of its original', async (t) => {
  const production = await withLocation(t);
  const { location } = production;
  const start = async ({ cluster }: Pick<typeof production, 'cluster'>): Promise<Program> => {
    const backup = startBackup(cluster, location);
    await until('it has begun', async () => /stored|resuming/.test(backup.stderr));
    return backup;
  };
  const first = await start(production);
  const clone = await redisCluster(t);
  await clone.ok('restore', location);
  const second = await start(clone);
  await clone.redis.set('cache', 1);
  await clone.redis.flushall();
  await production.ok('put', 'orders', '2');
  await Promise.all([first, second].map(stop));
  const { code, stderr } = await production.run('backup', '--deletions', location);
  assert.deepEqual([code, /several clusters.*--from-cluster/.test(stderr)], [2, true], stderr);
  const commandsOf = async ({ cluster }: Pick<typeof production, 'cluster'>): Promise<string[]> => {
    const { clusterId } = await cluster.converged();
    const output = await succeeds('backup', '--deletions', location, '--from-cluster', clusterId, '--json');
    return JSON.parse(output).deletions.map(({ command }: { command: string }) => command);
  };
  assert.deepEqual([await commandsOf(production), await commandsOf(clone)], [[], ['FLUSHALL']]);
});

test('encryption is dropped only on request', async (t) => {
  const { cluster, location, ok, run } = await withLocation(t);
  await ok('backup', location, '--recipient', await identityToRecipient(await generateIdentity()));
  const before = readdirSync(location);
  for (const options of [
    [location],
    [location, '--continuous'],
    [location, '--every', '1h'],
    [join(cluster.folder, 'a.kvb.age')],
  ]) {
    const { code, stderr } = await run('backup', ...options);
    assert.deepEqual([code, /encrypted.*--unencrypted/.test(stderr)], [2, true], stderr);
  }
  assert.deepEqual(readdirSync(location), before);
  await ok('backup', location, '--unencrypted');
  await ok('backup', location);
});

test('a backup that cannot store the last writes says so when it is stopped', async (t) => {
  const { cluster, location } = await withLocation(t);
  const backup = startBackup(cluster, location);
  await until('it is restorable', async () => (await cluster.status(0))?.backupRestorableAt);
  await cluster.kill('SIGKILL', 0);
  backup.process.kill('SIGTERM');
  const { code, stderr } = await backup.ended();
  assert.deepEqual([code, /lacks any writes after/.test(stderr)], [4, true], stderr);
});

test('a wrong state hash fails the scheduled verification and a restore', async (t) => {
  const { cluster, location, ok, run } = await withLocation(t);
  const backup = startBackup(cluster, location, '--verify-every', '2s');
  const status = (pattern: RegExp) =>
    until(`status shows ${pattern}`, async () => pattern.test((await run('status')).stdout), 60_000);
  await status(/the backup can restore \S+ to \S+; a restore was last verified at/);
  await ok('put', 'orders', '2');
  const { end } = await restorable(location, 2);
  await stop(backup);
  const file = join(location, end.name);
  const original = readFileSync(file);
  const { head, blocks } = await decodeObject(chunksOf(original), '', end.name);
  const pages = [await compress(await buffer(blocks))];
  writeFileSync(file, await buffer(encodeObject({ ...head, stateHash: 'other' }, pages)));
  cluster.adopt(new Command('backup', '--verify-every', '2s', location, '--config', cluster.configFile));
  await status(/backup-unverified[^]*replayed state differs/);
  const other = await redisCluster(t);
  assert.equal((await other.run('restore', location)).code, 3);
  assert.equal((await other.run('restore', location, '--ignore-state-hash')).code, 0);
  writeFileSync(file, original);
  await status(/no problems found/);
});

test('a recovery does not give up the writes that the backup holds, without --ignore-backup', async () => {
  await using cluster = await ProcessCluster.create(3);
  const location = join(cluster.folder, 'backup/');
  mkdirSync(location);
  const run = (...args: string[]) => kvraft(...args, '--config', cluster.configFile);
  cluster.startAll();
  await cluster.leader();
  const backup = startBackup(cluster, location);
  await until('server 0 knows the location', async () => (await cluster.status(0))?.backupReport?.period);
  await cluster.kill('SIGTERM', 0);
  await until('a write succeeds', async () => (await run('put', 'paid', 'yes')).code === 0);
  await stop(backup);
  await cluster.kill('SIGKILL', 1, 2);
  const { code, stderr } = await run('recover', '0', '--yes');
  assert.equal(code, 2, stderr);
  const advice = /kvraft (restore \S+ --from-cluster \w+)/.exec(stderr)?.[1] ?? assert.fail(stderr);
  assert.match(
    (await run('recover', '0', '--dry-run', '--ignore-backup')).stdout,
    /will not be in the recovered/,
  );
  await using empty = await ProcessCluster.create(1);
  empty.startAll();
  await succeeds(...advice.split(' '), '--config', empty.configFile);
  assert.equal(await succeeds('get', 'paid', '--config', empty.configFile), 'yes');
  assert.match((await run('recover', '1', '--dry-run')).stdout, /has all writes|change no key/);
});

test('a continuous backup takes snapshots after its only server has been replaced', async (t) => {
  const { cluster, location, ok } = await withLocation(t);
  const backup = startBackup(cluster, location, '--every', '8s', '--timeout', '2s');
  await restorable(location, 1);
  // The command may reconnect by chance while both servers run. This connection does not.
  const connector: Connector = {
    connect: () => connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, connectTimeout: 2_000 }),
    connectTo: (server, options) => connect({ servers: [server], ...options, connectTimeout: 30_000 }),
    isUnavailable: () => true,
    notice: assert.fail,
  };
  const reconnect = await reconnecting(await connector.connect(t.signal), connector, t.signal);
  await using lasting = await reconnect();
  const [clientPort, logPort] = (await freePorts(2)).map(String) as [string, string];
  await ok('member', 'add', '1', '127.0.0.1', '--client-port', clientPort, '--log-port', logPort);
  const cwd = join(cluster.folder, 'new');
  mkdirSync(cwd);
  cluster.adopt(commandIn({ cwd }, 'server', '1', '--join', `127.0.0.1:${cluster.address(0).LogPort}`));
  await until('server 1 votes', async () => {
    const status = await cluster.status(0);
    return status?.voters.length === 2 && !status.reconfiguring;
  });
  await ok('member', 'remove', '0');
  await cluster.kill('SIGKILL', 0);
  const { version } = await lasting.put('orders', '2', { timeout: 60_000 });
  await (await reconnect()).close();
  const isSaved = async () =>
    (await restorable(location, version)).timeline.snapshots.at(-1)?.version === version;
  await until('a snapshot has the write', isSaved);
  await stop(backup);
});
