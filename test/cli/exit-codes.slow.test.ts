import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command, kvraft } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { ProcessCluster, until } from '../support/processes.ts';

/** Commands whose exit code 1 says that something is not there, not so, or not free. */
const questions = [
  ['get', 'missing'],
  ['getm', 'missing'],
  ['delete', 'missing'],
  ['cas', 'there', '99999', 'value'],
  ['put', 'there', 'value', '--if-absent'],
  ['put', 'there', 'value', '--if-version', '99999'],
  ['lock', 'there', '--wait', '1s', '--', 'true'],
];

test('scripts can tell a no from an outage, whatever they ask', async () => {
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
  await until('no server leads', async () => (await cluster.status(leader))?.leaderId === null);
  await Promise.all(
    [...questions, ['get', 'there'], ['range'], ['export']].map(async (words) => {
      const { code, stderr } = await run(words, '--timeout', '3s');
      assert.equal(code, 4, `${words.join(' ')}: ${stderr}`);
      assert.match(stderr, /^kvraft: waiting: no server leads/, 'and it was told what the command waits for');
    }),
  );
});

test('a command that nobody answers says at once what it waits for, and goes on when a server is there', async () => {
  await using cluster = await ProcessCluster.create(1);
  using get = new Command('get', 'key', '--config', cluster.configFile, '--timeout', '60s');
  await until('it says so', async () =>
    /^kvraft: waiting for up to 59 s more: .* cannot be reached: /.test(get.stderr),
  );
  cluster.startAll();
  assert.equal((await get.ended()).code, 1);
  assert.match(get.stderr, /there is no key "key"/);
});

test('an interrupted command ends by its signal, which ends a script, too', async () => {
  const [unused = 0] = await freePorts(1);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    using get = new Command('get', 'key', '--servers', `127.0.0.1:${unused}`, '--timeout', '60s');
    await until('it waits', async () => get.stderr !== '');
    get.process.kill(signal);
    const { code, signal: endedBy } = await get.ended();
    assert.deepEqual([code, endedBy], [null, signal], get.stderr);
  }
});
