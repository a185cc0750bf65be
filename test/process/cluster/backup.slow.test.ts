import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect, type Client, type Entry } from '#dist/client/index.js';
import { Command, kvraft, type CommandResult } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

/** Enough keys that a restore is still in progress when it is interrupted. */
const KEYS = 30_000;
const VALUE = 'x'.repeat(400);

let folder: string;
let backup: string;
let source: Map<string, Entry>;
let sourceId: string;
let lastVersion: number;

const clientOf = (cluster: ProcessCluster): Promise<Client> =>
  connect({ servers: cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`), timeout: 60_000 });

const run = (cluster: ProcessCluster, ...args: string[]): Promise<CommandResult> =>
  kvraft(...args, '--config', cluster.configFile);

async function started(size: number): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

async function entriesOf(client: Client): Promise<Map<string, Entry>> {
  const entries = new Map<string, Entry>();
  for await (const entry of client.range()) entries.set(entry.key, entry);
  return entries;
}

async function assertSame(client: Client): Promise<void> {
  const found = await entriesOf(client);
  assert.equal(found.size, source.size);
  for (const [key, { version, flags, value }] of source) {
    const entry = found.get(key);
    assert.deepEqual(
      [entry?.version, entry?.flags, entry?.string()],
      [version, flags, Buffer.from(value).toString()],
      key,
    );
  }
}

before(async () => {
  folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  backup = join(folder, 'backup.kvb');
  await using cluster = await started(3);
  await using client = await clientOf(cluster);
  for (let i = 0; i < KEYS; i += 1_000) {
    await Promise.all(
      Array.from({ length: 1_000 }, (_, at) =>
        client.put(`key/${i + at}`, `${i + at} ${VALUE}`, { flags: at }),
      ),
    );
  }
  await client.put('short', 'gone soon', { ttl: 3_600_000 });
  const taken = await run(cluster, 'backup', backup);
  assert.equal(taken.code, 0, taken.stderr);
  source = await entriesOf(client);
  sourceId = client.clusterId;
  // This write is not in the backup, and its version must never be reused.
  lastVersion = (await client.put('after', 'the backup')).version;
});
after(() => rmSync(folder, { recursive: true, force: true }));

test('a backup is readable only by its owner, and can be verified without a cluster', async () => {
  assert.equal(statSync(backup).mode & 0o777, 0o600);
  assert.equal(existsSync(`${backup}.partial`), false);
  const { code, stdout } = await kvraft('backup', '--verify', backup, '--json');
  assert.equal(code, 0);
  const found = JSON.parse(stdout) as Record<string, unknown>;
  assert.deepEqual(
    [found['keys'], found['clusterId'], found['version']],
    [KEYS + 1, sourceId, lastVersion - 1],
  );

  const cut = join(folder, 'cut.kvb');
  writeFileSync(cut, readFileSync(backup).subarray(0, 100_000));
  const damaged = await kvraft('backup', '--verify', cut);
  assert.equal(damaged.code, 3);
  assert.match(damaged.stderr, /cut\.kvb is truncated: it ends at byte 100000/);
});

test('restoring the same backup three times yields all keys each time, and versions never decrease', async () => {
  let before = lastVersion;
  for (let accident = 1; accident <= 3; accident++) {
    await using cluster = await started(accident === 1 ? 3 : 1);
    const restored = await run(cluster, 'restore', backup);
    assert.equal(restored.code, 0, restored.stderr);
    await using client = await clientOf(cluster);
    await assertSame(client);
    const { version } = await client.put('next', 'life');
    assert.ok(version > before, `${version} is above ${before}`);
    before = version;
    await cluster.converged();
  }
});

test('an interrupted restore blocks all clients, and resumes when it is run again', async () => {
  await using cluster = await started(3);
  using restore = new Command('restore', backup, '--config', cluster.configFile);
  await until('some keys are restored', async () => ((await cluster.status(0))?.keys ?? 0) > 0);
  restore.process.kill('SIGKILL');
  await restore.ended();
  const leader = await cluster.leader();
  await cluster.kill('SIGKILL', leader);
  cluster.start(leader);
  await cluster.leader();

  // Each command retries until its timeout, and can report the reason only if a reply arrives before that.
  const blocked = (...args: string[]): Promise<CommandResult> => run(cluster, ...args, '--timeout', '3s');
  const [get, put, half] = await Promise.all([
    blocked('get', 'key/1'),
    blocked('put', 'key/1', 'x'),
    blocked('backup', join(folder, 'half.kvb')),
  ]);
  assert.equal(get.code, 4, get.stderr);
  assert.match(get.stderr, /a backup is only partly restored/);
  assert.notEqual(put.code, 0, put.stderr);
  const status = await run(cluster, 'status');
  assert.equal(status.code, 1);
  assert.match(status.stdout, /\[restore-incomplete\]\n +a backup is only partly restored/);
  assert.match(half.stderr, /backup is only partly restored/);

  const again = await run(cluster, 'restore', backup);
  assert.equal(again.code, 0, again.stderr);
  assert.match(again.stderr, /resuming an interrupted restore/);
  await using client = await clientOf(cluster);
  await assertSame(client);
});

test('a prefix restore adds keys to a non-empty cluster, and replaces existing ones only on request', async () => {
  await using cluster = await started(1);
  await using client = await clientOf(cluster);
  await client.put('key/100', 'newer');
  await client.put('other', 'stays');
  const whole = await run(cluster, 'restore', backup);
  assert.equal(whole.code, 1);
  assert.match(whole.stderr, /has 2 keys; to replace all its data, add --yes/);
  const asked = await run(cluster, 'restore', backup, '--prefix', 'key/10');
  assert.equal(asked.code, 1);
  assert.match(
    asked.stderr,
    /a different value for 1 earlier key, such as "key\/100" \(.*\): nothing was restored/,
  );
  assert.equal((await client.status()).keys, 2);

  const keep = ['--prefix', 'key/10', '--existing', 'keep'];
  assert.equal((await run(cluster, 'restore', backup, ...keep)).code, 0);
  assert.equal((await client.get('key/100'))?.string(), 'newer');
  assert.equal((await client.get('key/101'))?.string(), `101 ${VALUE}`);
  assert.equal((await client.get('key/101'))?.flags, 101);
  assert.equal((await client.get('other'))?.string(), 'stays');
  assert.equal(await client.get('key/11'), null);
  const replace = ['--prefix', 'key/10', '--existing', 'replace'];
  assert.match((await run(cluster, 'restore', backup, ...replace)).stderr, /restored 1 key as/);
  assert.equal((await client.get('key/100'))?.string(), `100 ${VALUE}`);
});

test('keys restored into another cluster get versions above those that the source issued after the backup', async () => {
  await using cluster = await started(1);
  await using client = await clientOf(cluster);
  const { version } = await client.put('other', 'stays');
  assert.ok(version < lastVersion);
  const some = await run(cluster, 'restore', backup, '--prefix', 'key/10');
  assert.match(some.stderr, /new versions are above \d{13}/);
  const entry = await client.get('key/10');
  assert.ok((entry?.version ?? 0) > lastVersion);
  assert.ok((await client.lock('lock', {}, ({ fence }) => fence.token)) > lastVersion);
  assert.equal((await client.get('other'))?.version, version);
  const again = await run(cluster, 'restore', backup, '--prefix', 'key/11');
  assert.doesNotMatch(again.stderr, /new versions/, 'versions are raised only once');
});

test('an interrupted prefix restore reports its progress, and rerunning it restores the rest', async () => {
  await using cluster = await started(1);
  using restore = new Command('restore', backup, '--prefix', '', '--config', cluster.configFile);
  await until('some keys are restored', async () => ((await cluster.status(0))?.keys ?? 0) > 0);
  restore.process.kill('SIGINT');
  await restore.ended();
  assert.match(
    restore.stderr,
    /([1-9]\d* of 30001 keys were restored|up to 30001 keys still missing).*: run the same command again/,
  );
  assert.notEqual(restore.process.exitCode, 0);
  const again = await run(cluster, 'restore', backup, '--prefix', '');
  assert.equal(again.code, 0, again.stderr);
  assert.equal((await cluster.status(0))?.keys, KEYS + 1);
});

test('a restored cluster rejects the cluster ID and versions from before the restore', async () => {
  await using cluster = await started(1);
  await run(cluster, 'restore', backup, '--quiet');
  const servers = cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`);
  await assert.rejects(connect({ servers, clusterId: sourceId }), { code: 'WRONG_CLUSTER' });
  await using client = await connect({ servers });
  const watch = client.watch({ fromVersion: lastVersion + 1 })[Symbol.asyncIterator]();
  await assert.rejects(watch.next(), { code: 'COMPACTED' });
  await assert.rejects(client.cas('key/1', lastVersion, 'x'), { code: 'VERSION_MISMATCH' });
});
