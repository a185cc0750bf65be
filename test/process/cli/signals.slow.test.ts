import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { Command, kvraft } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const bin = join(root, 'bin');
const EXECUTABLE = join(bin, 'kvraft.js');

test('server and cluster keep ignoring signals that their parent ignored', async () => {
  await using cluster = await ProcessCluster.create(1);
  // Shells make a script's background jobs ignore SIGINT.
  const ignore = 'trap "" HUP INT; exec "$0" "$@"';
  const start = (command: string): ChildProcess =>
    spawn('sh', ['-c', ignore, EXECUTABLE, ...command.split(' '), '--config', cluster.configFile], {
      stdio: 'ignore',
    });
  for (const command of ['server 0', 'cluster']) {
    const child = start(command);
    const exit = once(child, 'exit');
    await until('the server leads', async () => (await cluster.status(0))?.role === 'leader');
    child.kill('SIGHUP');
    child.kill('SIGINT');
    // A server that was shutting down would reject this write.
    assert.equal((await kvraft('put', 'key', 'value', '--config', cluster.configFile)).code, 0);
    child.kill('SIGTERM');
    assert.deepEqual(await exit, [0, null], command);
  }
});

test("a server under nohup survives SIGHUP when started through npm's entry point", async () => {
  await using cluster = await ProcessCluster.create(1);
  const words = [join(bin, 'command.js'), 'server', '0', '--config', cluster.configFile];
  const child = spawn('bash', ['-c', 'nohup "$0" "$@"', ...words], { stdio: 'ignore' });
  const exit = once(child, 'exit');
  await until('the server leads', async () => (await cluster.status(0))?.role === 'leader');
  child.kill('SIGHUP');
  assert.equal((await kvraft('put', 'key', 'value', '--config', cluster.configFile)).code, 0);
  child.kill('SIGTERM');
  assert.deepEqual(await exit, [0, null]);
});

test('a server handles a stop signal during startup', async () => {
  await using cluster = await ProcessCluster.create(2);
  // A rebuilding server contacts its peers before serving. This peer never responds.
  const other = createServer().listen(cluster.address(1).LogPort, '127.0.0.1');
  const asked = once(other, 'connection');
  using server = new Command('server', '0', '--rebuild', '--config', cluster.configFile);
  await asked;
  server.process.kill('SIGTERM');
  const { code, stderr } = await server.ended();
  other.close();
  assert.equal(code, 0, stderr);
  assert.match(stderr, /"signal":"SIGTERM","msg":"stopping"/);
});
