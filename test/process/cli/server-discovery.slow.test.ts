import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { encodeWelcome } from '#dist/api/rpc/rpc-handshake.js';
import { kvraft, kvraftIn } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { asAdmin, startSecure } from '../../support/secure-cluster.ts';

interface Shown {
  readonly servers: readonly { readonly id: number; readonly up: boolean; readonly clusterId?: string }[];
  readonly monitors?: readonly { readonly id: number; readonly up: boolean }[];
}

test('administrative commands discover the cluster through any of its servers', async () => {
  await using cluster = await ProcessCluster.create(3);
  const { clusterId } = await cluster.launch();
  const address = `127.0.0.1:${cluster.address(1).ClientPort}`;
  const shown = async (): Promise<Shown> =>
    JSON.parse((await kvraft('status', '--json', '--servers', address)).stdout) as Shown;
  assert.deepEqual(
    (await shown()).servers.map((row) => [row.id, row.up, row.clusterId]),
    cluster.ids.map((id) => [id, true, clusterId]),
  );
  const named = { env: { KVRAFT_SERVERS: address } };
  assert.match((await kvraftIn(named, 'status')).stdout, /^ +0 .*\n +1 .*\n +2 /m);
  assert.match((await kvraftIn(named, 'upgrade')).stdout, /^all servers run kvraft /m);

  await cluster.kill('SIGKILL', 2);
  assert.deepEqual((await shown()).servers[2], { id: 2, up: false });
  await cluster.leader();
  const removed = await kvraftIn(named, 'member', 'remove', '2');
  assert.equal(removed.code, 0, removed.stderr);
  assert.match(removed.stdout, /voters: 0, 1\./);
  await cluster.kill('SIGKILL', 0, 1);
  const unreachable = await kvraft('status', '--servers', address);
  assert.deepEqual([unreachable.code, unreachable.stdout], [4, '']);
  assert.match(unreachable.stderr, /^kvraft: server 127\.0\.0\.1:\d+ is unreachable: .*\n$/);
});

test('status does not blame the credentials of a client for a server that cannot serve it', async () => {
  await using cluster = await ProcessCluster.create(3, {
    clusterSecret: 's'.repeat(64),
  });
  const statusWithLeader = (): Promise<string> =>
    until('the cluster has a leader', async () => {
      const { code, stdout } = await kvraft(
        'status',
        '--servers',
        `127.0.0.1:${cluster.address(0).ClientPort}`,
      );
      return code === 0 && stdout;
    });
  cluster.startAll();
  await statusWithLeader();
  // If server 2 were the leader, the client would see none.
  await cluster.kill('SIGKILL', 2);
  await statusWithLeader();
  cluster.configure(2, { connectionsMax: 1 });
  cluster.start(2);
  const occupant = await until('server 2 listens', () => cluster.client(2).catch(() => null));
  const shown = await statusWithLeader();
  occupant.close();
  assert.match(shown, /server 2 is not responding: it is running, but does not serve this client/);
  assert.doesNotMatch(shown, /secret/);
});

test('status without a certificate causes no TLS failure on a server that cannot serve it', async () => {
  await using cluster = await startSecure();
  await cluster.kill('SIGKILL', 2);
  cluster.wipe('server-2');
  cluster.start(2);
  await cluster.up();
  const { tls } = JSON.parse(readFileSync(cluster.configFile, 'utf8')) as { tls: { ca: string } };
  const options = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`, '--ca', tls.ca];
  await until('status shows the server as running', async () => {
    const { stdout } = await kvraftIn({ env: asAdmin }, 'status', ...options);
    return stdout.includes('server 2 has no data and cannot vote');
  });
  await cluster.kill('SIGTERM', 2);
  assert.doesNotMatch(cluster.logs.get(2) ?? '', /refused a TLS connection/);
});

test('commands do not wait for a server that sends nothing', async () => {
  await using cluster = await startSecure();
  const leader = await cluster.leader();
  const frozen = (leader + 1) % 3;
  const at = (...ids: number[]): string[] => [
    ...['--servers', ids.map((id) => `127.0.0.1:${cluster.address(id).ClientPort}`).join()],
    ...['--ca', cluster.ca],
  ];
  const timed = async (...words: string[]) => {
    const startMs = performance.now();
    const result = await kvraftIn({ env: asAdmin }, ...words);
    assert.equal(result.code, 0, result.stdout + result.stderr);
    return { ...result, ms: performance.now() - startMs };
  };
  for (const options of [['--config', cluster.configFile], at(leader), at(0, 1, 2)]) {
    const usual = await timed('status', '--wait', ...options);
    cluster.signal('SIGSTOP', frozen);
    const { stdout, ms } = await timed('status', ...options).finally(() => cluster.signal('SIGCONT', frozen));
    assert.match(
      stdout,
      new RegExp(`server ${frozen} is not responding: the server at \\S+ does not respond`),
    );
    assert.ok(ms < usual.ms + 1_900, `${ms} ms instead of ${usual.ms}`);
  }
});

test('leader transfer and its released spelling both move the leadership', async () => {
  await using cluster = await ProcessCluster.create(3);
  const next = ((await cluster.launch()).id + 1) % 3;
  const { code, stderr } = await kvraft('leader', 'transfer', String(next), '--config', cluster.configFile);
  assert.equal(code, 0, stderr);
  assert.equal(await cluster.leader(), next);
});

test('the monitors are also discovered through a server', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
  await cluster.launch();
  const servers = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`];
  const { stdout } = await kvraft('status', '--json', ...servers);
  const { monitors } = JSON.parse(stdout) as Shown;
  assert.deepEqual(
    monitors?.map(({ id, up }) => [id, up]),
    [[0, true]],
  );
  assert.match((await kvraft('member', 'remove', '1', ...servers)).stderr, /has no voters/);
});

test('status and the upgrade check name a server that is too old, and the remedy', async () => {
  const welcome = encodeWelcome({
    ...{ features: 0, clusterId: '0'.repeat(32), serverId: 0, leaderId: 0, servers: [] },
    ...{ keyBytesMax: 250, valueBytesMax: 1_000 },
  });
  await using old = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .write(welcome),
  );
  await new Promise<void>((resolve) => old.listen(0, '127.0.0.1', resolve));
  const servers = ['--servers', `127.0.0.1:${(old.address() as { port: number }).port}`];
  const remedy = /upgrade to 0\.6\.0 first, or stop all servers and start them with this version\n$/;
  const status = await kvraft('status', ...servers);
  assert.equal(status.code, 4);
  assert.match(status.stderr, remedy);
  const check = await kvraft('upgrade', '--check', ...servers);
  assert.equal(check.code, 1);
  assert.match(check.stdout, remedy);
});
