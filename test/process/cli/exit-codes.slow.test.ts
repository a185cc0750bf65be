import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { Command, kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

/** Commands that exit with 1 because a key is missing, a condition fails or a lock is held. */
const questions = [
  ['get', 'missing'],
  ['getm', 'missing'],
  ['delete', 'missing'],
  ['delete', '--prefix', 'missing'],
  ['cas', 'there', '99999', 'value'],
  ['put', 'there', 'value', '--if-absent'],
  ['put', 'there', 'value', '--if-version', '99999'],
  // The wait includes three writes, and must outlast the second after which a missing leader is reported.
  ['lock', 'there', '--wait', '3s', '--', 'true'],
];

test('every command uses different exit codes for a negative result and an outage', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  const leader = await cluster.leader();
  const run = (words: readonly string[], ...options: string[]): ReturnType<typeof kvraft> => {
    const [command = '', ...rest] = words;
    return kvraft(command, '--config', cluster.configFile, ...options, ...rest);
  };
  assert.equal((await run(['put', 'there', 'value'])).code, 0);
  for (const words of questions) {
    const { code, stderr } = await run(words);
    assert.equal(code, 1, `${words.join(' ')}: ${stderr}`);
  }

  await cluster.kill('SIGKILL', ...cluster.ids.filter((id) => id !== leader));
  await until('there is no leader', async () => (await cluster.status(leader))?.leaderId === null);
  await Promise.all(
    [...questions, ['get', 'there'], ['range'], ['export']].map(async (words) => {
      const { code, stderr } = await run(words, '--timeout', '3s');
      assert.equal(code, 4, `${words.join(' ')}: ${stderr}`);
      assert.match(stderr, /^kvraft: waiting for a leader/m, 'the command reports what it is waiting for');
    }),
  );
});

test('a command reports an unreachable cluster promptly and continues once a server is up', async () => {
  await using cluster = await ProcessCluster.create(1);
  using get = new Command('get', 'key', '--config', cluster.configFile, '--timeout', '60s');
  await until('the command reports the retry', async () =>
    /^kvraft: retrying for up to 59 s: .* is unreachable: /.test(get.stderr),
  );
  cluster.startAll();
  assert.equal((await get.ended()).code, 1);
  assert.match(get.stderr, /key "key" not found/);
});

test('a command does not take one silent server for an unreachable cluster', async () => {
  await using silent = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const { port } = silent.address() as AddressInfo;
  using get = new Command('get', 'key', '--servers', `127.0.0.1:${port}`, '--timeout', '60s');
  await until('the command reports the wait', async () => get.stderr.includes('\n'));
  assert.match(get.stderr, /^kvraft: retrying for up to 59 s: a server has not responded yet\n/);
});

test('an interrupted command dies by its signal, so that a calling script stops too', async () => {
  const [unused = 0] = await freePorts(1);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    using get = new Command('get', 'key', '--servers', `127.0.0.1:${unused}`, '--timeout', '60s');
    await until('the command is waiting', async () => get.stderr !== '');
    get.process.kill(signal);
    const { code, signal: endedBy } = await get.ended();
    assert.deepEqual([code, endedBy], [null, signal], get.stderr);
  }
});
