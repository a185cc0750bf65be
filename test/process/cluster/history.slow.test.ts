import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect, type Client, type KeyChange } from '#dist/client/index.js';
import { kvraft, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';

let cluster: ProcessCluster;
let db: Client;
let servers: string;
let etcdPort: number;

before(async () => {
  [etcdPort = 0] = await freePorts(1);
  cluster = await ProcessCluster.create(1, {}, () => ({ EtcdPort: etcdPort }));
  cluster.startAll();
  await cluster.leader();
  servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  db = await connect({ servers: [servers] });
});
after(async () => {
  await db.close();
  await cluster[Symbol.asyncDispose]();
});

const run = (command: string, ...args: string[]): Promise<CommandResult> =>
  kvraft(command, '--servers', servers, ...args);

test('the client reads past versions of single keys and ranges', async () => {
  const { version: first } = await db.put('page/a', '1');
  await db.put('page/b', '1');
  const { version: last } = await db.put('page/a', '2');
  await db.delete('page/b');
  assert.equal((await db.get('page/a', { at: first }))?.string(), '1');
  assert.equal(await db.get('page/b', { at: first }), null);
  assert.equal((await db.get('page/a', { at: { ago: 0 } }))?.string(), '2');
  const range = db.range({ prefix: 'page/', at: last });
  assert.equal(await range.version, last);
  const seen = [];
  for await (const entry of range) seen.push([entry.key, entry.string()]);
  assert.deepEqual(seen, [
    ['page/a', '2'],
    ['page/b', '1'],
  ]);
  const changes = await db.history('page/b');
  assert.deepEqual(
    changes.map(({ type, value, previous }) => [type, value?.string(), previous?.string()]),
    [
      ['delete', undefined, '1'],
      ['put', '1', undefined],
    ],
  );
  await assert.rejects(db.get('page/a', { at: { ago: 1e9 } }), { code: 'COMPACTED' });
  await assert.rejects(db.get('page/a', { at: last + 1_000 }), { code: 'INVALID_ARGUMENT' });
});

test('CLI commands show and restore past values of a key', async () => {
  const { version } = await db.put('text', 'first');
  await db.put('text', 'second\nline');
  assert.equal((await run('get', 'text', '--at', String(version))).stdout, 'first');
  const forgotten = await run('get', 'text', '--at', '100h');
  assert.deepEqual(
    [forgotten.code, /history does not reach back/.test(forgotten.stderr)],
    [2, true],
    'the error differs from a missing key',
  );
  const { stdout } = await run('history', 'text');
  assert.match(
    stdout,
    /^VERSION +WHEN +CHANGE +VALUE\n\d+ +\d+s ago +put +second\\nline\n\d+ +\d+s ago +put +first\n$/,
  );
  assert.match((await run('undo', 'text')).stdout, /^OK \d+\n$/);
  assert.equal((await run('get', 'text')).stdout, 'first');
  await db.delete('text');
  await run('undo', 'text');
  assert.equal((await run('get', 'text')).stdout, 'first');
  await db.put('text', 'third');
  await run('undo', 'text', '--to', String(version));
  assert.equal((await run('get', 'text')).stdout, 'first');
  const { code } = await run('history', 'nothing');
  assert.equal(code, 1);
});

test('history returns all requested changes, however large the values are', async () => {
  for (const letter of 'abcd') await db.put('long', letter.repeat(700_000));
  await db.put('long', 'short');
  const first = (changes: readonly KeyChange[]): string =>
    changes.map(({ value }) => value?.string()[0]).join('');
  assert.equal(first(await db.history('long')), 'sdcba');
  assert.equal(first(await db.history('long', { limit: 3 })), 'sdc');
  const { stdout } = await run('history', 'long');
  assert.deepEqual(
    stdout.match(/\S+(?=… \(700000 bytes\)\n)/g)?.map(([letter]) => letter),
    ['d', 'c', 'b', 'a'],
  );
  for (let i = 0; i < 120; i++) await db.put('often', `${i}`);
  assert.equal((await db.history('often', { limit: 110 })).length, 110);
  assert.equal((await db.history('often')).length, 100);
});

test('history distinguishes a key whose changes were compacted from a missing key', async () => {
  const { version } = await db.put('old', 'x');
  await db.delete('gone');
  const { version: last } = await db.put('other', 'x');
  const body = JSON.stringify({ revision: String(last + 1) });
  const answer = await fetch(`http://127.0.0.1:${etcdPort}/v3/kv/compaction`, { method: 'POST', body });
  assert.equal(answer.status, 200, await answer.text());
  assert.deepEqual(await db.history('old'), []);
  const { code, stderr } = await run('history', 'old');
  assert.equal(code, 0);
  assert.match(stderr, new RegExp(`"old" has not changed since version ${version}; `));
  assert.deepEqual(await run('history', 'old', '--json').then(({ code, stdout }) => [code, stdout]), [0, '']);
  assert.match((await run('history', 'nothing')).stderr, /key "nothing" not found/);
});

test('a whole prefix can be read at a past version and restored', async () => {
  await db.put('team/kept', '1');
  await db.put('team/changed', '1');
  const { version } = await db.put('team/lost', '1');
  await db.put('team/changed', '2');
  await db.delete('team/lost');
  await db.put('team/new', '1');
  const before = 'team/changed\t1\nteam/kept\t1\nteam/lost\t1\n';
  assert.equal((await run('range', 'team/', '--at', String(version))).stdout, before);
  const { stdout } = await run('undo', '--prefix', 'team/', '--to', String(version));
  assert.match(stdout, /^OK 2 brought back, 1 deleted; before that was version \d+\n$/);
  assert.equal((await run('range', 'team/')).stdout, before);
  const [, last = ''] = /version (\d+)/.exec(stdout) ?? [];
  await run('undo', '--prefix', 'team/', '--to', last);
  assert.equal((await run('range', 'team/')).stdout, 'team/changed\t2\nteam/kept\t1\nteam/new\t1\n');
  assert.equal((await run('undo', '--prefix', 'team/')).code, 2);
});

test('undo keeps expiry times, and brings back an expired key only on request', async () => {
  const [lease, ended] = [await db.lease({ ttl: 600_000 }), await db.lease({ ttl: 600_000 })];
  for (const prefix of ['ttl/', 'redis/3/']) await db.put(`${prefix}session`, '1', { ttl: 3_600_000 });
  await db.put('ttl/leased', '1', { lease });
  await db.put('ttl/ended', '1', { lease: ended });
  const to = ['--to', String((await db.put('ttl/lasting', '1')).version)];
  await ended.revoke();
  const ttlOf = async (key: string): Promise<number | null | undefined> => (await db.get(key))?.ttl;
  for (const key of ['ttl/session', 'redis/3/session'])
    for (const args of [[key], [key, ...to], ['--prefix', key, ...to]]) {
      const beganMs = performance.now();
      const leftMs = (await ttlOf(key))!;
      await db.delete(key);
      await run('undo', ...args);
      const ttlMs = (await ttlOf(key))!;
      assert.ok(
        ttlMs < 3_600_000 && Math.abs(ttlMs - leftMs) < performance.now() - beganMs + 10_000,
        `${args.join(' ')}: ${ttlMs}`,
      );
    }
  await db.deletePrefix('ttl/');
  const { stdout, stderr } = await run('undo', '--prefix', 'ttl/', ...to);
  assert.match(stdout + stderr, /^OK 3 brought back, .*\nskipped 1 of the keys/);
  assert.deepEqual([await ttlOf('ttl/lasting'), await ttlOf('ttl/ended')], [null, undefined]);
  assert.ok(((await ttlOf('ttl/leased')) ?? Infinity) <= 600_000);
  const refused = await run('undo', 'ttl/ended');
  assert.deepEqual([refused.code, /--expired-ttl/.test(refused.stderr)], [1, true]);
  await run('undo', 'ttl/ended', '--expired-ttl', '2h');
  assert.ok((await ttlOf('ttl/ended'))! > 3_600_000);
  await run('undo', 'ttl/ended', ...to, '--expired-ttl', 'never');
  assert.equal(await ttlOf('ttl/ended'), null);
  await lease.revoke();
});

test('undo lists what it would change, and can leave newer keys alone', async () => {
  await db.put('dry/changed', '1');
  const args = ['--prefix', 'dry/', '--to', String((await db.put('dry/lost\n', '1')).version)];
  await db.put('dry/changed', '2');
  await db.delete('dry/lost\n');
  const { version } = await db.put('dry/new', '1');
  assert.equal(
    (await run('undo', ...args, '--dry-run')).stdout,
    'restore\tdry/changed\nrestore\tdry/lost\\n\ndelete\tdry/new\n2 would be brought back, 1 deleted; nothing was changed\n',
  );
  assert.equal(
    (await run('undo', 'dry/new', '--dry-run', '--json')).stdout,
    '{"action":"delete","key":"dry/new"}\n',
  );
  assert.equal((await run('undo', 'dry/new', '--keep-newer')).code, 1);
  const { stdout } = await run('undo', ...args, '--keep-newer', '--json');
  assert.deepEqual(JSON.parse(stdout), {
    restored: 1,
    deleted: 0,
    kept: 2,
    expired: 0,
    unavailable: 0,
    version,
  });
  assert.equal((await run('range', 'dry/')).stdout, 'dry/changed\t2\ndry/lost\\n\t1\ndry/new\t1\n');
  assert.doesNotMatch((await run('undo', '--prefix', 'bull:', '--to', String(version))).stderr, /--db/);
});

test('long keys and large values written over the etcd API can be restored', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const [key, other] = [`mix/${'k'.repeat(400)}`, 'mix/value'];
  const long = 'x'.repeat(1_100_000);
  const put = async (name: string, value: string): Promise<void> => {
    const body = JSON.stringify({ key: btoa(name), value: btoa(value) });
    const { status } = await fetch(`http://127.0.0.1:${etcdPort}/v3/kv/put`, { method: 'POST', body });
    assert.equal(status, 200);
  };
  const isBack = async (...command: [string, ...string[]]): Promise<void> => {
    const { code, stderr } = await run(...command);
    assert.equal(code, 0, stderr);
    const entries = await db.getMany([key, other]);
    assert.ok(entries[0]?.string() === '1' && entries[1]?.string() === long, `after ${command[0]}`);
  };
  await put(key, '1');
  await put(other, long);
  const { version } = await db.status();
  await put(key, '2');
  await isBack('undo', key);
  await db.put(other, 'short');
  await run('delete', key);
  assert.equal(await db.get(key), null);
  await isBack('undo', '--prefix', 'mix/', '--to', String(version));
  const [lines, backup] = [join(folder, 'lines.jsonl'), join(folder, 'backup')];
  await run('export', '--prefix', 'mix/', lines);
  await run('backup', backup);
  await db.deletePrefix('mix/');
  await isBack('load', lines);
  await db.deletePrefix('mix/');
  await isBack('restore', '--prefix', 'mix/', backup);
});

test('a watch reports previous values on request', async () => {
  const { version } = await db.put('stock/a', '1');
  await db.put('stock/a', '2');
  await db.delete('stock/a');
  const seen = [];
  for await (const event of db.watch({ prefix: 'stock/', fromVersion: version, previous: true })) {
    if (event.type === 'flush') continue;
    seen.push([event.type, event.previous && event.previous.string()]);
    if (seen.length === 3) break;
  }
  assert.deepEqual(seen, [
    ['put', null],
    ['put', '1'],
    ['delete', '2'],
  ]);
  const watch = ['watch', 'stock/', '--from-version', String(version), '--count', '3', '--previous'];
  const { stdout } = await run(...(watch as [string, ...string[]]));
  assert.equal(
    stdout.replaceAll(/^(\w+)\t\d+/gm, '$1'),
    'put\tstock/a\t1\nput\tstock/a\t2\t1\ndelete\tstock/a\t2\n',
  );
  const lines = (await run(...(watch as [string, ...string[]]), '--json')).stdout.trim().split('\n');
  assert.deepEqual(
    lines.map((line) => (JSON.parse(line) as { previous?: string }).previous),
    [undefined, '1', '2'],
  );
});
