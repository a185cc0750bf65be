import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { ENDING_SIGNALS } from '#dist/cli/terminal/signals.js';
import { Command, kvraft } from '../../support/command.ts';
import { isAlive, ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const EXECUTABLE = join(root, 'bin', 'kvraft.js');

/** A job that prints its process ID and runs until it is terminated. */
const job = ['sh', '-c', 'echo $$; exec sleep 60'];

describe('kvraft lock', () => {
  let cluster: ProcessCluster;
  before(async () => {
    cluster = await ProcessCluster.create(1);
    cluster.startAll();
    await cluster.leader();
  });
  after(() => cluster[Symbol.asyncDispose]());

  const lock = (...args: string[]): Command => new Command('lock', '--config', cluster.configFile, ...args);

  const pidOf = async (command: Command): Promise<number> => {
    await until('the command runs', async () => command.stdout.endsWith('\n'));
    return Number(command.stdout);
  };

  test('passes all options after the command name to the command', async () => {
    const options = ['--version', '-v', '--help', '--ttl', 'soon', '--', '-x'];
    const show = [process.execPath, '-p', 'JSON.stringify(process.argv.slice(1))', '--'];
    for (const own of [['a'], ['a', '--'], ['a', '--ttl', '5s'], ['--ttl', '5s', 'a', '--wait=1m', '--']]) {
      const { code, stdout, stderr } = await lock(...own, ...show, ...options).ended();
      assert.deepEqual([code, stdout], [0, `${JSON.stringify(options)}\n`], `${own.join(' ')}: ${stderr}`);
    }
  });

  test('terminates its command before exiting, on any signal and on repeated signals', async () => {
    await Promise.all(
      ENDING_SIGNALS.map(async (signal) => {
        // The job repeats the signal when it is terminated. After its exit, a second signal may end the lock command.
        const repeat = `kill -${constants.signals[signal]} $PPID; trap - TERM; kill $$`;
        using command = lock(signal, 'sh', '-c', `sleep 60 & trap '${repeat}' TERM; echo $$; wait`);
        const pid = await pidOf(command);
        command.process.kill(signal);
        assert.equal((await command.ended()).code, 128 + 15, signal);
        assert.equal(isAlive(pid), false, signal);
        assert.equal(
          (await kvraft('get', signal, '--config', cluster.configFile)).code,
          1,
          'the lock is released',
        );
      }),
    );
  });

  test('ignores SIGHUP under nohup, and so does its command', async () => {
    const args = ['lock', '--config', cluster.configFile, 'nohup', '--', ...job];
    const child = spawn('nohup', [EXECUTABLE, ...args], { stdio: ['ignore', 'pipe', 'ignore'] });
    const [line] = (await once(child.stdout, 'data')) as [Buffer];
    const pid = Number(line);
    for (const each of [pid, child.pid ?? 0]) process.kill(each, 'SIGHUP');
    assert.equal(
      (await kvraft('get', 'nohup', '--config', cluster.configFile)).code,
      0,
      'the lock is still held',
    );
    assert.ok(isAlive(pid));
    child.kill('SIGTERM');
    assert.deepEqual(await once(child, 'exit'), [128 + 15, null]);
    assert.equal(isAlive(pid), false);
  });
});
