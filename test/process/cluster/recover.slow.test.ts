/** `kvraft recover` in unusual situations. docs/recovery-doc.slow.test.ts runs the usual procedures. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'kvraft/client';
import { readConfig } from '#dist/server/config/config.js';
import { ClusterRecord } from '#dist/server/members/cluster-record.js';
import { askAt } from '#dist/server/peers/admin-client.js';
import { commandIn, kvraftIn, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { asAdmin, connectSecurely, startSecure } from '../../support/secure-cluster.ts';

const FAR = 2 ** 40;

const run = ({ folder }: ProcessCluster, line: string, env = {}): Promise<CommandResult> =>
  kvraftIn({ cwd: folder, env }, ...line.split(' '));

async function expect(command: Promise<CommandResult>, code: number, output: RegExp): Promise<void> {
  const result = await command;
  assert.match(result.stdout + result.stderr, output);
  assert.equal(result.code, code, result.stderr);
}

const clientOf = (servers: ProcessCluster, id: number): ReturnType<typeof connect> =>
  connect({
    servers: `127.0.0.1:${servers.address(id).ClientPort}`,
    timeout: 60_000,
    connectTimeout: 60_000,
  });

async function put(servers: ProcessCluster, id: number, key: string): Promise<void> {
  await using db = await clientOf(servers, id);
  await db.put(key, 'value');
}

const hasVoters = (servers: ProcessCluster, id: number, count: number): Promise<boolean> =>
  until(`server ${id} has a leader and ${count} voters`, async () => {
    const status = await servers.status(id);
    return status?.voters.length === count && status.leaderId !== null && status.waiting === '';
  });

/** The environment of a command that is killed just before it records that the recovery is finished. */
function killedAtTheEnd({ folder }: ProcessCluster): Record<string, string> {
  const file = join(folder, 'kill.cjs');
  const script = `const fs = require('node:fs'), { renameSync } = fs;
    fs.renameSync = (from, to) => {
      if (to.endsWith('identity.json') && JSON.parse(fs.readFileSync(from)).recovery?.isFinished) process.kill(process.pid, 'SIGKILL');
      renameSync(from, to);
    };`;
  writeFileSync(file, script);
  return { NODE_OPTIONS: `--require ${file}` };
}

test('a lagging survivor repeats no version, and the old majority stops serving when it returns', async () => {
  await using cluster = await startSecure();
  const { clusterId } = await cluster.converged();
  await expect(run(cluster, 'recover 0 --yes'), 2, /reaches a quorum/);
  const ask = askAt({
    host: '127.0.0.1',
    port: cluster.address(0).LogPort,
    tls: cluster.tls,
    secret: cluster.secret,
  });
  assert.deepEqual(await ask({ ask: 'recover', clusterId }), { refusal: 'the server reaches a quorum' });

  await cluster.kill('SIGKILL', 0);
  await expect(
    run(cluster, 'recover 0 --yes', { KVRAFT_CLUSTER_SECRET: 'x'.repeat(32) }),
    2,
    /refused the connection/,
  );
  await expect(run(cluster, 'put lost value --timeout 25s', asAdmin), 0, /^/);
  const { version: lostVersion } = await cluster.converged();
  await cluster.kill('SIGKILL', 1);
  await expect(run(cluster, 'recover 0 --yes'), 2, /without losing a write: start server 0/);
  await cluster.kill('SIGKILL', 2);

  const identity = (): string => readFileSync(join(cluster.folder, 'data/server-0/identity.json'), 'utf8');
  const before = identity();
  await expect(run(cluster, 'recover 0 --yes', { KVRAFT_PATH: 'elsewhere' }), 2, /KVRAFT_PATH/);
  await expect(run(cluster, 'recover 0'), 2, /confirm with --yes/);
  await expect(run(cluster, 'recover 0 --dry-run --yes'), 0, /Server 2 does not respond/);
  assert.equal(identity(), before);
  assert.equal((await run(cluster, 'recover 0 --yes', killedAtTheEnd(cluster))).signal, 'SIGKILL');
  await expect(run(cluster, 'recover 0'), 0, /interrupted[^]*Recovered server 0/);
  await expect(run(cluster, 'recover 0 --yes'), 0, /needs no recovery/);

  // The old majority has a leader before it meets the new cluster.
  cluster.start(1, 2);
  await cluster.leader();
  cluster.start(0);
  await using db = await connectSecurely(cluster, 0);
  const term = (await cluster.status(0))?.term;
  assert.notEqual(db.clusterId, clusterId);
  for (const id of [1, 2])
    await until('the old server stops serving', async () =>
      (await cluster.status(id))?.waiting.includes('kvraft recover'),
    );
  const { tls } = JSON.parse(readFileSync(cluster.configFile, 'utf8')) as { tls: { ca: string } };
  const old = `--servers 127.0.0.1:${cluster.address(1).ClientPort} --ca ${tls.ca}`;
  await expect(run(cluster, `backup --stale ${old} old.kvb`, asAdmin), 0, /backed up 1 key/);
  assert.equal(
    await askAt({
      host: '127.0.0.1',
      port: cluster.address(1).LogPort,
      tls: cluster.tls,
      secret: cluster.secret,
    })({ ask: 'serving' }),
    false,
  );
  await expect(run(cluster, 'recover 1 --yes'), 2, /already recovered/);
  assert.equal(await db.get('lost'), null);
  await db.put('new', 'value');
  const { version = 0 } = (await db.get('new')) ?? {};
  assert.ok(version > lostVersion + FAR && version < 2 * FAR, 'the versions were raised exactly once');
  assert.equal((await cluster.status(0))?.term, term);

  for (const id of [2, 1]) {
    await cluster.kill('SIGKILL', id);
    cluster.startRebuild(id);
    await hasVoters(cluster, id, 4 - id);
  }
  await cluster.settled({ ids: cluster.ids });
  assert.deepEqual((await cluster.status(1))?.formerClusterIds, [clusterId]);
});

test('a server that stops during a request for its recovery does not audit one', async () => {
  await using servers = await ProcessCluster.create(3);
  servers.configure(0, { auditLog: { file: 'audit.log' } });
  servers.start(...servers.ids);
  await put(servers, 0, 'key');
  const { clusterId } = await servers.converged();
  await servers.kill('SIGKILL', 1, 2);
  const ask = askAt({ host: '127.0.0.1', port: servers.address(0).LogPort });
  const verification = async () => (await ask({ ask: 'verify', restart: false })) as { state: string };
  await until('the data is verified', async () => (await verification()).state === 'passed');

  // The request waits for a quorum for a second. If the signal comes even later, the server does recover.
  const request = ask({ ask: 'recover', clusterId }).catch(() => null);
  await verification();
  await Promise.all([servers.kill('SIGTERM', 0), request]);
  const read = (file: string): string => readFileSync(join(servers.folder, file), 'utf8');
  assert.equal(
    /"action":"recover".*"allowed":true/.test(read('audit.log')),
    read('data/server-0/identity.json').includes('"recovery"'),
  );
});

test('a read replica with the newest log is recovered, although no configuration file lists it', async () => {
  await using servers = await ProcessCluster.create(3);
  servers.startAll();
  await servers.leader();
  const [client, peer = 0] = await freePorts(2);
  await expect(
    run(servers, `member add 3 127.0.0.1 --client-port ${client} --log-port ${peer} --read-replica`),
    0,
    /--join/,
  );
  const cwd = join(servers.folder, 'replica');
  mkdirSync(cwd);
  const replica = servers.adopt(
    commandIn({ cwd }, 'server', '3', '--join', `127.0.0.1:${servers.address(0).LogPort}`),
  );
  await until(
    'the replica is a member',
    async () => (await servers.status(0))?.places?.find(({ id }) => id === 3)?.at,
  );
  await servers.kill('SIGKILL', 0);
  await put(servers, 1, 'newest');
  const status = (): Promise<unknown> =>
    askAt({ host: '127.0.0.1', port: peer })({ ask: 'status' }).catch(() => null);
  await until('the replica has the key', async () => Reflect.get(Object(await status()), 'keys') === 1);
  await servers.kill('SIGKILL', 1, 2);
  await expect(run(servers, 'recover 0 --yes'), 2, /server 3 has a newer log/);

  replica.process.kill('SIGKILL');
  await replica.ended();
  await expect(kvraftIn({ cwd }, 'recover', '3', '--yes'), 0, /does not vote[^]*with 1 key/);
  servers.adopt(commandIn({ cwd }, 'server', '3'));
  await until('the replica leads', async () => Reflect.get(Object(await status()), 'role') === 'leader');
  servers.adopt(
    commandIn({ cwd: servers.folder }, 'server', '0', '--rebuild', '--join', `127.0.0.1:${peer}`),
  );
  await hasVoters(servers, 0, 2);
  assert.equal((await servers.status(0))?.keys, 1);
});

test('after the loss of the only monitor, an empty server does not become the primary', async () => {
  await using cluster = await startSecure({ monitors: 1 });
  await expect(run(cluster, 'put kept value', asAdmin), 0, /^/);
  await expect(run(cluster, 'recover 2 --yes'), 2, /reaches a quorum/);
  await cluster.monitors.kill(0);
  await cluster.kill('SIGKILL', 0, 1, 2);
  cluster.wipe('monitor-0', 'server-0');
  await expect(run(cluster, 'recover 1 --yes'), 0, /every monitor once with --rebuild/);
  await expect(run(cluster, 'recover 1 --yes'), 0, /needs no recovery/);
  cluster.startAll();
  await cluster.up();
  await until('the empty server has met the old one', async () =>
    /"peer":2,.*connected to a server/.test(cluster.logs.get(0) ?? ''),
  );
  assert.equal((await run(cluster, 'monitor --rebuild', killedAtTheEnd(cluster))).signal, 'SIGKILL');
  await expect(run(cluster, 'monitor'), 2, /with --rebuild again/);
  cluster.monitors.startWith(0, '--rebuild');
  assert.equal((await cluster.monitors.inSync()).primary, 1);
  await until('the new backup has rejected the old server', async () =>
    /server 2 belongs to/.test(cluster.logs.get(0) ?? ''),
  );
  await cluster.kill('SIGKILL', 1);
  await using db = await connectSecurely(cluster, 0);
  assert.equal((await db.get('kept'))?.string(), 'value');
});

test(
  "root leaves all files to the server's user",
  { skip: process.getuid?.() !== 0 && 'needs root' },
  async () => {
    await using servers = await ProcessCluster.create(2);
    servers.startAll();
    await servers.leader();
    // Applying a script loads the Lua runtime, after the command has changed its user.
    await expect(run(servers, "redis EVAL redis.call('set','key','value') 0"), 0, /^/);
    await servers.kill('SIGKILL', 0, 1);
    const data = join(servers.folder, 'data');
    // As with systemd's dynamic users, the owner cannot enter the parent directory.
    chmodSync(servers.folder, 0o700);
    execFileSync('chown', ['-R', '54321:54321', data]);
    await expect(run(servers, 'recover 0 --yes'), 0, /with 1 key/);
    assert.equal(execFileSync('find', [data, '!', '-user', '54321'], { encoding: 'utf8' }), '');
  },
);

test(
  'data of release 6 is recovered, and keeps its cluster version',
  { skip: whyNotBuildable(RELEASE_6) },
  async () => {
    await using servers = await ProcessCluster.create(2);
    const build = await releasedBuild(RELEASE_6);
    for (const id of servers.ids) servers.builds.set(id, build);
    servers.startAll();
    await put(servers, 0, 'old');
    await servers.converged();
    await servers.kill('SIGKILL', 1);
    await servers.kill('SIGKILL', 0);
    assert.equal((await run(servers, 'recover 0 --yes', killedAtTheEnd(servers))).signal, 'SIGKILL');
    servers.start(0);
    // The old build finishes the recovery that this build began.
    await hasVoters(servers, 0, 1);
    await servers.kill('SIGTERM', 0);

    servers.builds.clear();
    servers.start(0);
    await hasVoters(servers, 0, 1);
    await servers.kill('SIGTERM', 0);
    servers.builds.set(0, build);
    rmSync(join(servers.folder, 'data/server-1'), { recursive: true });
    servers.startAll();
    await hasVoters(servers, 1, 2);
    await put(servers, 1, 'new');
    const status = await servers.converged();
    assert.deepEqual([status.keys, status.release, status.version > FAR], [2, 6, true]);
  },
);

test('the only server in the configuration is the default, although it has recorded other members', async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(cwd, { recursive: true }));
  const [ClientPort, LogPort, logPort = 0] = await freePorts(3);
  const file = join(cwd, 'config.json');
  const servers = [{ Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort }];
  writeFileSync(file, JSON.stringify({ path: cwd, servers }));
  mkdirSync(join(cwd, 'server-0'));
  new ClusterRecord(readConfig(file), 0).update([
    { id: 1, at: { host: '127.0.0.1', logPort, clients: ['kvraft:8000'] } },
  ]);
  await expect(kvraftIn({ cwd }, 'recover', '--dry-run'), 2, /server 0 does not respond/);
});
