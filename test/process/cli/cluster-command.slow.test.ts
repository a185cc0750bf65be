import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Command, kvraft } from '../../support/command.ts';
import { isAlive, ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

describe('kvraft cluster', () => {
  let cluster: ProcessCluster;
  before(async () => {
    cluster = await ProcessCluster.create(3);
  });
  after(() => cluster[Symbol.asyncDispose]());

  const pids = async (): Promise<number[]> => {
    const rows = await Promise.all(cluster.ids.map((id) => cluster.status(id)));
    return rows.flatMap((row) => (row === null ? [] : [row.pid]));
  };

  test('prints the addresses and the leader, reports a dead server, and stops all servers on Ctrl-C', async () => {
    using command = new Command('cluster', '--config', cluster.configFile);
    await greeting(command);
    assert.match(command.stdout, /is running 3 servers.*server (\d) is the leader/);
    const leader = Number(/server (\d) is the leader/.exec(command.stdout)?.[1]);
    for (const { Id, ClientPort } of cluster.servers) {
      assert.match(
        command.stdout,
        new RegExp(`server ${Id}  127.0.0.1:${ClientPort}${Id === leader ? '  \\(leader' : '\n'}`),
      );
    }
    const processes = await pids();
    assert.equal(processes.length, 3);

    const victim = cluster.ids.find((id) => id !== leader) ?? 0;
    process.kill(await pidOf(cluster, victim), 'SIGKILL');
    await until("the server's exit is reported", async () =>
      command.stderr.includes(
        `server ${victim} exited (SIGKILL). To restart it: npx kvraft server ${victim} `,
      ),
    );
    const client = await cluster.client(leader);
    assert.match(await client.set('k', 'v'), /^OK/, 'the other servers keep serving');

    // This client sends half a request and never disconnects.
    client.write('set k 0 10\r\nhalf');
    const began = performance.now();
    command.process.kill('SIGINT');
    const { code } = await command.ended();
    assert.equal(code, 0);
    assert.ok(performance.now() - began < 5_000, 'no server reached the time limit of a shutdown');
    assert.deepEqual(processes.filter(isAlive), [], 'no process is left');
    assert.equal(await cluster.status(victim), null, 'the killed server was not restarted');
    client.close();
  });

  test('restarts a killed server with --restart', async () => {
    await using alone = await ProcessCluster.create(1);
    using command = new Command('cluster', '--restart', '--config', alone.configFile);
    await greeting(command);
    const killed = await pidOf(alone, 0);
    process.kill(killed, 'SIGKILL');
    const next = await until('the restarted server is the leader', async () => {
      const status = await alone.status(0);
      return status?.role === 'leader' && status.pid !== killed && status;
    });
    assert.match(command.stderr, /^server 0 exited \(SIGKILL\); restarting it$/m);
    // A stop signal must also work during the restart delay.
    process.kill(next.pid, 'SIGKILL');
    await until(
      'the second restart is announced',
      async () => command.stderr.match(/restarting it/g)?.length === 2,
    );
    command.process.kill('SIGTERM');
    assert.equal((await command.ended()).code, 0);
  });

  test('exits with an error when its last server dies', async () => {
    await using alone = await ProcessCluster.create(1);
    using command = new Command('cluster', '--config', alone.configFile);
    await greeting(command);
    process.kill(await pidOf(alone, 0), 'SIGKILL');
    assert.equal((await command.ended()).code, 1);
  });

  test('leaves no process behind when it is killed itself', async () => {
    using command = new Command('cluster', '--config', cluster.configFile);
    await until('all servers run', async () => (await pids()).length === 3);
    const processes = await pids();
    command.process.kill('SIGKILL');
    await until('all servers are gone', async () => !processes.some(isAlive));
  });

  test('does not mistake another cluster on its ports for its own', async () => {
    using first = new Command('cluster', '--config', cluster.configFile);
    await greeting(first);
    assert.match(first.stdout, new RegExp(`npx kvraft status --config ${cluster.configFile}\n`));
    const second = await kvraft('cluster', '--config', cluster.configFile);
    assert.equal(second.code, 1);
    assert.equal(second.stdout, '');
    assert.equal((await pids()).length, 3);
    first.process.kill('SIGINT');
    await first.ended();
  });

  test('fails with the listen error if a port is in use', async () => {
    for (const name of ['ClientPort', 'LogPort'] as const) {
      const port = cluster.address(1)[name];
      const other = createServer();
      await new Promise<void>((resolve) => other.listen(port, resolve));
      const { code, stderr, stdout } = await kvraft('cluster', '--config', cluster.configFile);
      other.close();
      assert.equal(code, 1, stderr);
      assert.match(stderr, new RegExp(`cannot listen for .*${port}.*EADDRINUSE`));
      assert.match(stderr, /server 1 exited \(exit code 1\)/);
      assert.doesNotMatch(stderr, /\n +at /);
      assert.equal(stdout, '');
      assert.deepEqual(await pids(), []);
    }
  });
});

test('servers and monitors exit if their parent is killed before they have started', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
  const { configFile, folder } = cluster;
  const kvraft = join(root, 'bin', 'kvraft.js');
  for (const name of ['server', 'monitor']) {
    const args = JSON.stringify([kvraft, name, '0', '--config', configFile]);
    const log = join(folder, `${name}.log`);
    const launcher = `
      const { spawn } = require('node:child_process');
      const log = require('node:fs').openSync(${JSON.stringify(log)}, 'w');
      const options = { stdio: ['ignore', 'ignore', log, 'ipc'], detached: true };
      console.log(spawn(process.execPath, ${args}, options).pid);
      process.kill(process.pid, 'SIGKILL');`;
    const pid = Number(spawnSync(process.execPath, ['-e', launcher], { encoding: 'utf8' }).stdout);
    assert.ok(pid > 0);
    await until(`the ${name} is gone`, async () => !isAlive(pid));
    assert.match(readFileSync(log, 'utf8'), /the parent process exited/);
  }
});

const pidOf = async (cluster: ProcessCluster, id: number): Promise<number> =>
  (await until(`server ${id} responds`, () => cluster.status(id))).pid;

/** Waits for the startup message of `kvraft cluster`. Fails with its standard error if it exits first. */
async function greeting(command: Command): Promise<void> {
  const isGreeted = (): boolean => command.stdout.includes('Ctrl-C stops all servers');
  await until('the greeting is printed', async () => isGreeted() || command.process.exitCode !== null);
  assert.ok(isGreeted(), command.stderr);
}
