import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { kvraft, type CommandResult } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

test('ls shows the store as folders', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const server = `127.0.0.1:${cluster.address(0).ClientPort}`;
  const client = await connect({ servers: server });
  // Include a folder with more keys than ls skips one by one, and names that sort next to the slash.
  const many = Array.from({ length: 300 }, (_, i) => `a/many/${String(i).padStart(3, '0')}`);
  const keys = [
    'a',
    'a-',
    'a/',
    'a/b',
    'a/b/c',
    ...many,
    'a/many0',
    'a/ö/ü',
    'a0',
    'b/c/d',
    '.kvraft/load/1',
  ];
  for (const key of keys) await client.put(key, 'value');
  await client.close();
  const ls = (...args: string[]): Promise<CommandResult> => kvraft('ls', '--servers', server, ...args);
  const lines = async (...args: string[]): Promise<string[]> =>
    (await ls(...args)).stdout.split('\n').slice(0, -1);

  assert.deepEqual(await lines(), ['a', 'a-', 'a/', 'a0', 'b/']);
  const inside = ['a/', 'a/b', 'a/b/', 'a/many/', 'a/many0', 'a/ö/'];
  assert.deepEqual(await lines('a/'), inside);
  assert.deepEqual(await lines('a'), ['a', ...inside], 'the key with the same name is listed too');
  assert.deepEqual(await lines('a/many'), many);
  assert.deepEqual(await lines('a/b/c'), ['a/b/c']);
  assert.deepEqual(await lines('-r', 'a/ö'), ['a/ö/ü']);
  assert.equal((await lines('-r')).length, keys.length - 1, 'all keys except internal ones');
  assert.deepEqual(await lines('b', '--json'), ['{"folder":"b/c/"}']);
  assert.deepEqual(await lines('b/c', '--json'), ['{"key":"b/c/d"}']);
  const missing = await ls('c');
  assert.equal(missing.code, 1);
  assert.match(missing.stderr, /no key or folder named "c"/);
});
