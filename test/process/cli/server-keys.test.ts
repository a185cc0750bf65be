/** What a server does with the files of `kvraft init --secure`: the keys that it accepts, and the record of its cluster. */
import assert from 'node:assert/strict';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { silentReporter } from '#dist/common/reporter.js';
import { createCluster } from '#dist/operations/secure/create-cluster.js';
import { readConfig } from '#dist/server/config/config.js';
import { plainServers } from '#dist/server/config/plain-config.js';
import { ClusterRecord, isFirstStart } from '#dist/server/members/cluster-record.js';
import { openClusterKeys } from '#dist/server/security/cluster-secret.js';
import { KeyStore } from '#dist/server/security/key-store.js';

const DAY_MS = 86_400_000;
const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true }));
for (const name of ['own', 'other'])
  await createCluster(
    plainServers(['a', 'b']),
    { dir: join(folder, name), days: 30 },
    { isDryRun: false, reporter: silentReporter },
  );
const read = (file: string): string => readFileSync(join(folder, file), 'utf8');

async function server() {
  const directory = mkdtempSync(join(folder, 'server-'));
  cpSync(join(folder, 'own/server-0'), directory, { recursive: true });
  const load = () => readConfig(join(directory, 'config.json'));
  return { directory, load, config: load(), keys: await openClusterKeys(load()) };
}

test('a server refuses keys that would cut it off from the others', async () => {
  const { directory, config, keys } = await server();
  let nowMs = Date.now();
  const store = new KeyStore({ config, ...keys, serverId: 0, host: 'a', nowMs: () => nowMs });
  const { version } = store.report();
  const pair = (bundle: string) => ({
    cert: read(`${bundle}/server.pem`),
    key: read(`${bundle}/server.key`),
  });
  for (const [change, message] of [
    [{ version: version - 1 }, /newer keys/],
    [{ secret: read('other/server-0/cluster-secret') }, /include a current one/],
    [{ ca: read('other/ca/ca.pem') }, /no trusted CA/],
    [pair('other/server-0'), /no trusted CA/],
    [pair('own/server-1'), /not for a/],
    [{ ...pair('own/server-0'), key: read('own/server-1/server.key') }, /does not match/],
    [{ cert: 'text' }, /PEM/],
  ] as const)
    assert.throws(() => store.change({ version, ...change }), { message });
  nowMs += 31 * DAY_MS;
  assert.throws(() => store.change({ version, ...pair('own/server-0') }), /compare the clocks/);
  rmSync(join(directory, 'ca.pem'));
  symlinkSync(join(folder, 'own/ca/ca.pem'), join(directory, 'ca.pem'));
  assert.throws(() => store.change({ version, ca: read('own/ca/ca.pem') }), /other software/);
  for (const file of ['server.pem', 'server.key', 'cluster-secret', 'keys-version'])
    assert.equal(readFileSync(join(directory, file), 'utf8'), read(`own/server-0/${file}`));
});

test('a start is the first only without a record, and within a week of init', async () => {
  const { config, keys } = await server();
  const record = new ClusterRecord(config, 0);
  assert.deepEqual(
    [6, 8].map((days) => isFirstStart(record, keys.tls, Date.now() + days * DAY_MS)),
    [true, false],
  );
  record.update([]);
  assert.equal(isFirstStart(new ClusterRecord(config, 0), keys.tls, Date.now()), false);
});

test('a key that cannot be stored with its certificate leaves the old pair in place', async () => {
  const { directory, config, keys } = await server();
  const store = new KeyStore({ config, ...keys, serverId: 0, host: 'b', nowMs: Date.now });
  const blocked = join(directory, `.new-${process.pid}-keys-version`);
  mkdirSync(blocked);
  const [cert, key] = [read('own/server-1/server.pem'), read('own/server-1/server.key')];
  assert.throws(() => store.change({ version: store.report().version, cert, key }), /cannot write/);
  rmSync(blocked, { recursive: true });
  assert.deepEqual(readdirSync(directory), readdirSync(join(folder, 'own/server-0')));
  assert.equal(readFileSync(join(directory, 'server.key'), 'utf8'), read('own/server-0/server.key'));
});

test('the record tells when its administrators last changed', async () => {
  const record = new ClusterRecord((await server()).config, 0);
  const timeAfter = (names: string[], changedAtMs: number): number | undefined => {
    record.update([], { administrators: names.map((name) => ({ name, tokens: [] })), changedAtMs });
    return record.administrators?.changedAtMs;
  };
  assert.equal(record.administrators, null);
  assert.deepEqual([timeAfter([], 1), timeAfter(['ada'], 2), timeAfter(['ada'], 3)], [1, 2, 2]);
});

test('the recorded members replace the configured ones until those are edited', async () => {
  const { directory, load } = await server();
  const hosts = (): string[] => new ClusterRecord(load(), 0).config.servers.map(({ hostname }) => hostname);
  const at = (host: string) => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
  new ClusterRecord(load(), 0).update([
    { id: 0, at: at('moved') },
    { id: 2, at: at('c') },
    { id: 3, at: null, to: at('d') },
  ]);
  assert.deepEqual(hosts(), ['a', 'c', 'd']);
  writeFileSync(join(directory, 'config.json'), read('own/server-0/config.json').replace('"b"', '"e"'));
  assert.deepEqual(hosts(), ['a', 'e']);
  writeFileSync(join(directory, 'cluster-record.json'), '{');
  assert.throws(hosts, { code: 'INVALID_CONFIG', message: /is damaged/ });
});
