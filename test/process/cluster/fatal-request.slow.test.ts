/** Requests that crash real servers. docs/recovery-doc.slow.test.ts follows the manual with users and TLS. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, type Client } from 'kvraft/client';
import type { Problem } from '#dist/api/http/problems.js';
import { askAdmin } from '#dist/replication/net/admin-client.js';
import { commandIn, kvraft, type CommandResult } from '../../support/command.ts';
import { restorable, startBackup } from '../../support/continuous-backup.ts';
import {
  plantBug,
  POISON,
  supervise,
  untilStopped,
  withBug,
  type Bug,
} from '../../support/faults/fatal-requests.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const skip = process.platform !== 'linux' && 'needs prlimit';
const SETTINGS = { electionTimeoutMs: 1_000 };

const run = (cluster: ProcessCluster, ...args: string[]): Promise<CommandResult> =>
  kvraft(...args, '--config', cluster.configFile);

const runWithBug = (cluster: ProcessCluster, bug: Bug, ...args: string[]): Promise<CommandResult> =>
  commandIn(
    { cwd: cluster.folder, env: { ...withBug(bug), TMPDIR: cluster.folder } },
    ...args,
    '--config',
    cluster.configFile,
  ).ended();

const clientOf = (cluster: ProcessCluster, timeout = 30_000): Promise<Client> =>
  connect({ servers: cluster.ids.map((id) => `127.0.0.1:${cluster.address(id).ClientPort}`), timeout });

async function valuesOf(cluster: ProcessCluster, ...keys: string[]): Promise<(string | undefined)[]> {
  await using db = await clientOf(cluster);
  return await Promise.all(keys.map(async (key) => (await db.get(key))?.string()));
}

async function startWithPoison(cluster: ProcessCluster): Promise<void> {
  await cluster.launch();
  await using db = await clientOf(cluster);
  await Promise.all(['counter', 'second'].map((key) => db.put(key, POISON)));
}

/** Sends one batch with the fatal increment in its middle. */
async function sendPoison(
  cluster: ProcessCluster,
  more: (db: Client) => Promise<unknown>[] = () => [],
): Promise<void> {
  await using db = await clientOf(cluster, 3_000);
  await db.put('session', 'open');
  await Promise.allSettled([
    db.put('before', '1'),
    db.increment('counter'),
    db.put('after', '2'),
    ...more(db),
  ]);
}

async function firstProblem(cluster: ProcessCluster): Promise<Problem | undefined> {
  return (JSON.parse((await run(cluster, 'status', '--json')).stdout) as { problems: Problem[] }).problems[0];
}

const identityOf = (cluster: ProcessCluster): string =>
  readFileSync(join(cluster.folder, 'data', 'server-0', 'identity.json'), 'utf8');

test(
  'one command skips the requests that kill every server, and the backup continues',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create(3, SETTINGS);
    plantBug(cluster, 'kill');
    await startWithPoison(cluster);
    const archive = join(cluster.folder, 'archive');
    mkdirSync(archive);
    startBackup(cluster, archive);
    await restorable(archive, (await cluster.converged()).version);
    using _ = supervise(cluster);
    await sendPoison(cluster, (db) => [
      db.increment('counter'),
      db.increment('second'),
      db.append('counter', '0'),
    ]);
    await untilStopped(cluster);
    const { summary = '' } = (await firstProblem(cluster)) ?? {};
    // A report of the backup can precede the batch in its log entry.
    const [, batch] =
      /^servers 0, 1, 2 cannot apply log entry \d+: request (\d+:\d+):2 \(increment, key "counter"\) kills the process/.exec(
        summary,
      ) ?? assert.fail(summary);
    const plain = await run(cluster, 'recover', '0', '--yes');
    assert.match(plain.stderr, /nothing was changed: server 0 cannot apply .* add --skip-entry/);

    const { code, stdout, stderr } = await run(cluster, 'recover', '--skip-entry', '--yes');
    assert.equal(code, 0, stdout + stderr);
    assert.deepEqual(stdout.match(new RegExp(`(?<=Skipping request ${batch}:)\\d .*"\\w+"`, 'g')), [
      '2 (increment, key "counter"',
      '4 (increment, key "counter"',
      '5 (increment, key "second"',
    ]);
    assert.match(
      stdout,
      new RegExp(`different result without it:[^]*${batch}:6 \\(append, key "counter"\\)`),
    );
    await cluster.settled({ ids: cluster.ids });
    const keys = ['before', 'after', 'counter', 'second'];
    const expected = ['1', '2', `${POISON}0`, POISON];
    assert.deepEqual(await valuesOf(cluster, ...keys), expected);

    await restorable(archive, (await cluster.converged()).version);
    await using restored = await ProcessCluster.create(1);
    restored.startAll();
    await restored.leader();
    const restore = await runWithBug(restored, 'kill', 'restore', archive);
    assert.equal(restore.code, 0, restore.stderr);
    assert.deepEqual(await valuesOf(restored, ...keys), expected);
  },
);

test('the primary-backup engine skips a request, and rebuilds its monitors', { skip }, async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 3 });
  plantBug(cluster, 'exception');
  await startWithPoison(cluster);
  using _ = supervise(cluster);
  await sendPoison(cluster);
  await untilStopped(cluster);
  const { code, stdout, stderr } = await run(cluster, 'recover', '--skip-entry', '--yes');
  assert.equal(code, 0, stdout + stderr);
  await cluster.settled({ ids: cluster.ids });
  assert.deepEqual(await valuesOf(cluster, 'after', 'counter'), ['2', POISON]);
  assert.equal((await run(cluster, 'status', '--wait')).code, 0);
});

test('a server that is stopping for its rebuild does not accept or audit another', { skip }, async () => {
  await using cluster = await ProcessCluster.create(3, SETTINGS);
  for (const id of cluster.ids) cluster.configure(id, { auditLog: { file: `audit-${id}.log` } });
  await startWithPoison(cluster);
  const { clusterId } = await cluster.converged();
  await cluster.kill('SIGTERM', ...cluster.ids);
  assert.equal((await run(cluster, 'recover', '0', '--yes')).code, 0);
  cluster.start(1, 2);
  const id = await cluster.leader();
  cluster.start(0);
  await until('the recovered server leads', async () => (await cluster.status(0))?.role === 'leader');

  // The leader keeps its port open while it waits for this follower to take over.
  await cluster.kill('SIGKILL', 3 - id);
  const port = { host: '127.0.0.1', port: cluster.address(id).LogPort, timeoutMs: 20_000 };
  const ask = () => askAdmin(port, { ask: 'rebuild', clusterId }).catch(() => null);
  assert.deepEqual(await ask(), { refusal: '' });
  await until('the server has joined the new cluster', async () => {
    assert.notDeepEqual(await ask(), { refusal: '' });
    return (await cluster.status(0))?.voters.includes(id);
  });
  const audit = readFileSync(join(cluster.folder, `audit-${id}.log`), 'utf8');
  assert.equal(audit.match(/"action":"rebuild"/g)?.length, 1);
});

for (const ids of [[2], [1, 2]])
  test(`if another server has applied the request, ${ids.length} of 3 copy its data`, { skip }, async () => {
    await using cluster = await ProcessCluster.create(3, SETTINGS);
    plantBug(cluster, 'kill', ids);
    await startWithPoison(cluster);
    const { clusterId } = await cluster.converged();
    using _ = supervise(cluster);
    await sendPoison(cluster);
    for (const id of ids)
      await until('it is rebuilt', async () => (await cluster.status(id))?.integrity?.lastRepair, 90_000);
    assert.equal((await cluster.settled({ ids: cluster.ids })).clusterId, clusterId);
    assert.deepEqual(await valuesOf(cluster, 'counter'), ['6660002']);
    assert.match(
      (await run(cluster, 'recover', '--skip-entry', '--yes')).stderr,
      /no request needs to be skipped/,
    );
  });

test('a single server refuses clients at once, and tries again when it is restarted', { skip }, async () => {
  const [HttpPort] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ HttpPort }));
  plantBug(cluster, 'kill');
  await startWithPoison(cluster);
  {
    using _ = supervise(cluster);
    await sendPoison(cluster);
    await untilStopped(cluster);
  }
  const response = await fetch(`http://127.0.0.1:${HttpPort}/v1/keys/before`);
  assert.match(await response.text(), /this server cannot apply a log entry/);
  await cluster.kill('SIGKILL', 0);
  plantBug(cluster, 'exception');
  cluster.start(0);
  await untilStopped(cluster);
  assert.match((await firstProblem(cluster))?.summary ?? '', /throws RangeError: a planted bug/);
  await cluster.kill('SIGTERM', 0);
  cluster.launchers.clear();
  cluster.start(0);
  assert.deepEqual(await valuesOf(cluster, 'counter', 'after'), ['6660002', '2']);
});

test('a recovery that dies on a request changes nothing, and then names and skips it', { skip }, async () => {
  await using cluster = await ProcessCluster.create(3, { ...SETTINGS, auditLog: { file: 'audit.log' } });
  await startWithPoison(cluster);
  await cluster.converged();
  await cluster.kill('SIGTERM', 0);
  plantBug(cluster, 'kill', [0]);
  cluster.start(0);
  await cluster.converged();
  // A server can apply an entry before it has written it, unless the majority needs that write.
  await cluster.kill('SIGKILL', (await cluster.leader()) === 1 ? 2 : 1);
  await sendPoison(cluster);
  await until('server 0 has died', async () => !cluster.running.includes(0));
  await cluster.kill('SIGKILL', ...cluster.running);
  const identity = identityOf(cluster);
  const recover = (...more: string[]) => runWithBug(cluster, 'kill', 'recover', '0', '--yes', ...more);
  assert.deepEqual([(await recover()).signal, (await recover()).signal], ['SIGKILL', 'SIGKILL']);
  assert.match((await recover()).stderr, /nothing was changed: .*increment, key "counter"/);
  assert.match((await recover('--skip-entry', '--dry-run')).stdout, /Server 1 does not respond/);
  assert.equal(identityOf(cluster), identity);

  assert.match((await recover('--skip-entry')).stdout, /Recovered server 0[^]*repeat this command/);
  assert.match(readFileSync(join(cluster.folder, 'audit.log'), 'utf8'), /"action":"skip-entry"/);
  cluster.startAll();
  await cluster.up();
  const { code, stdout, stderr } = await run(cluster, 'recover', '--skip-entry');
  assert.equal(code, 0, stdout + stderr);
  await cluster.settled({ ids: cluster.ids });
  assert.deepEqual(await valuesOf(cluster, 'counter', 'after'), [POISON, '2']);
});

test('a restore names the request that it dies on, and can skip it', { skip }, async () => {
  await using source = await ProcessCluster.create(1);
  await startWithPoison(source);
  const archive = join(source.folder, 'archive');
  mkdirSync(archive);
  startBackup(source, archive);
  await restorable(archive, (await source.converged()).version);
  await sendPoison(source);
  await using db = await clientOf(source);
  await db.put('unrelated', '3');
  await db.append('counter', '0');
  await restorable(archive, (await source.converged()).version);

  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const thrown = await runWithBug(cluster, 'exception', 'restore', archive);
  const [, position = ''] =
    /increment, key "counter"\) throws RangeError.* --skip-entry (\S+)/.exec(thrown.stderr) ?? [];
  assert.equal(thrown.code, 2, thrown.stderr);
  assert.equal((await runWithBug(cluster, 'kill', 'restore', archive)).signal, 'SIGKILL');
  const second = await runWithBug(cluster, 'kill', 'restore', archive);
  assert.match(second.stderr, new RegExp(`key "counter"\\) with kvraft restore --skip-entry ${position}\n$`));
  assert.match(
    (await run(cluster, 'restore', archive, '--skip-entry', `${position}0`)).stderr,
    /no such request/,
  );

  const { code, stderr } = await runWithBug(cluster, 'kill', 'restore', archive, '--skip-entry', position);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /Later writes: 3\. Of these, 2 [^]*append, key "counter"/);
  assert.doesNotMatch(stderr, /unrelated|warning/);
  assert.deepEqual(await valuesOf(cluster, 'counter', 'after', 'unrelated'), [`${POISON}0`, '2', '3']);
});
