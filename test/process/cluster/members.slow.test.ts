import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { full } from '../../support/full.ts';
import { Command, kvraft, type CommandResult } from '../../support/command.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { TextClient } from '../../support/text-client.ts';

useProductionTimeouts();

/** Writes a copy of the cluster's configuration with only the first `count` servers. */
function configOfFirst(cluster: ProcessCluster, count: number): string {
  const file = join(cluster.folder, `first-${count}.json`);
  writeFileSync(file, JSON.stringify({ path: 'data', servers: cluster.servers.slice(0, count) }));
  return file;
}

/** Starts all servers of a configuration and waits until they are ready. */
async function run(config: string): Promise<Command> {
  const command = new Command('cluster', '--config', config);
  await until('the startup banner is printed', async () =>
    command.stdout.includes('Ctrl-C stops all servers'),
  );
  return command;
}

async function stop(command: Command): Promise<void> {
  command.process.kill('SIGINT');
  await command.ended();
}

test('a server joins when it is added to the configuration, and dead servers and leaders can be removed permanently', async () => {
  await using cluster = await ProcessCluster.create(4);
  const [three, four] = [configOfFirst(cluster, 3), cluster.configFile];
  const votersOf = async (id: number): Promise<string | undefined> => {
    const status = await cluster.status(id);
    return status?.leaderId === null || status?.reconfiguring
      ? undefined
      : status?.voters.toSorted().join(' ');
  };
  await stop(await run(three));

  using command = await run(four);
  const kill = async (id: number): Promise<void> => {
    const { pid } = await until(`server ${id} responds`, () => cluster.status(id));
    process.kill(pid, 'SIGKILL');
    await until("the server's exit is reported", async () => command.stderr.includes(`server ${id} exited`));
  };
  assert.match(command.stdout, /is running 4 servers.*\n\nYou can connect to any server/s);
  assert.equal(typeof (await cluster.status(3))?.leaderId, 'number', 'the new server knows the leader');
  await until('the new server votes', async () => (await votersOf(3)) === '0 1 2 3');

  await kill(3);
  await until('the others have a leader', () => votersOf(0));
  const before = await kvraft('status', '--config', three);
  assert.match(
    before.stdout,
    /^ +server 3 is a voter but is missing from the configuration\n.*kvraft member remove 3/m,
  );
  const remove = (id: number): Promise<CommandResult> =>
    kvraft('member', 'remove', String(id), '--config', three);
  const [unknown, ...twice] = await Promise.all([remove(9), remove(3), remove(3)]);
  assert.equal(unknown.code, 2);
  assert.match(unknown.stderr, /^kvraft: the cluster has no server 9; its servers are 0, 1, 2/);
  for (const { code, stdout, stderr } of twice) {
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^server 3 is not a member of the cluster; voters: 0, 1, 2\./);
  }
  assert.doesNotMatch((await kvraft('status', '--config', three)).stdout, /votes/);

  const { term, leaderId } = (await cluster.status(0)) ?? {};
  cluster.start(3);
  await until('the removed server restarts and logs that it was removed', async () =>
    cluster.logs.get(3)?.includes('this server was removed from the cluster'),
  );
  const after = await cluster.status(0);
  assert.deepEqual([after?.term, after?.leaderId], [term, leaderId], 'the removed server causes no election');

  const leader = leaderId ?? 0;
  const others = [0, 1, 2].filter((id) => id !== leader);
  assert.equal((await remove(leader)).code, 0);
  await until('the other two vote', async () => (await votersOf(others[0] ?? 0)) === others.join(' '));
  await until('the old leader reports that it was removed', async () =>
    /removed/.test((await cluster.status(leader))?.waiting ?? ''),
  );
  const client = await TextClient.connect(cluster.address(leader).ClientPort);
  const sinceMs = performance.now();
  assert.match((await client.send('get k\r\n')).line, /^ERR/);
  assert.ok(performance.now() - sinceMs < 3_000, 'clients get the error promptly');
  client.close();
  await kill(leader);
  cluster.startRebuild(leader);
  await until('the rebuilt server is a voter again', async () => (await votersOf(leader)) === '0 1 2');
  await stop(command);
});

test('with primary-backup, remove fails and explains how to remove a server', async () => {
  const monitors = [{ Id: 0, Port: 1 }];
  await using cluster = await ProcessCluster.create(2, { engine: 'primary-backup', monitors });
  const { code, stderr } = await kvraft('member', 'remove', '1', '--config', cluster.configFile);
  assert.equal(code, 2);
  assert.match(stderr, /has no voters: stop the server, remove it from the configuration/);
});

test(
  'new servers wait for the existing server to list them instead of bootstrapping a cluster',
  { skip: !full && 'only in the full tests' },
  async () => {
    await using cluster = await ProcessCluster.create(3);
    using old = new Command('server', '0', '--config', configOfFirst(cluster, 1));
    const { clusterId } = await until('the existing server is the leader', async () => {
      const status = await cluster.status(0);
      return status?.role === 'leader' && status.clusterId !== '' ? status : null;
    });
    cluster.start(1, 2);
    await until('both new servers are waiting', async () => {
      const rows = await Promise.all([cluster.status(1), cluster.status(2)]);
      return rows.every((row) => row?.waiting.includes('list this server in their configuration'));
    });
    await stop(old);
    cluster.start(0);
    const settled = await cluster.settled();
    assert.deepEqual([settled.clusterId, settled.voters.length], [clusterId, 3]);
  },
);
