import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Authority } from '../secure/authority.ts';
import type { Files } from '../config/new-config.ts';
import { hasOtherSecret, mergeFiles } from './installed-files.ts';

const [ca = '', otherCa = ''] = (await Promise.all([Authority.create(), Authority.create()])).map(
  (each) => each.certificateText,
);
const config = (host: string, more = ''): string => `{ ${more} "servers": [{ "Hostname": "${host}" }] }`;
const server = { 'ca.pem': ca, 'config.json': config('a'), 'cluster-secret': 'one', 'keys-version': '5\n' };
const merged = (installed: Files, files: Files, serverId: number | null = 0, isInPlace = false) =>
  mergeFiles(installed, { name: 'kvraft', serverId, files, isInPlace });

test('an older bundle changes no file, even one of release 4 that has no version', () => {
  const { 'keys-version': _, ...unversioned } = server;
  for (const files of [{ ...server, 'keys-version': '4\n' }, unversioned])
    assert.deepEqual(merged({ ...server, 'cluster-secret': 'two' }, files).files, {});
});

test("a bundle brings its keys and servers, and keeps the machine's settings and variables", () => {
  const installed = {
    ...server,
    'config.json': config('a', '/* ours */ "bind": "::",'),
    environment: '# ours\nKVRAFT_PATH=/data\n',
  };
  const { files, notes } = merged(
    installed,
    { ...server, 'config.json': config('b'), 'cluster-secret': 'two' },
    3,
  );
  assert.equal(files['cluster-secret'], 'two');
  assert.match(files['config.json'] ?? '', /ours[^]*"bind": "::"[^]*"b"/);
  assert.equal(files['environment'], '# ours\nKVRAFT_PATH=/data\nKVRAFT_ID=3\n');
  assert.match(notes.join(), /settings bind/);
});

test("the first day's bundle keeps the record of its cluster, and that of another cluster removes it", () => {
  const installed = { ...server, 'cluster-record.json': '{}' };
  assert.deepEqual(merged(installed, server).removed, []);
  assert.deepEqual(merged(installed, { ...server, 'ca.pem': otherCa, 'keys-version': '6\n' }).removed, [
    'cluster-record.json',
  ]);
});

test("only a bundle with an unrelated secret replaces a server's own record", () => {
  const installed = { ...server, 'cluster-secret': 'a'.repeat(32), 'cluster-record.json': 'own' };
  const recordAfter = (secret: string): string | undefined =>
    merged(installed, {
      ...installed,
      'cluster-secret': secret,
      'cluster-record.json': 'new',
      'keys-version': '6',
    }).files['cluster-record.json'];
  assert.equal(recordAfter(`${'b'.repeat(32)}\n${'a'.repeat(32)}\n`), undefined);
  assert.equal(recordAfter('b'.repeat(32)), 'new');
});

test('a directory that is installed in place gets no copies of its files', () => {
  assert.deepEqual(Object.keys(merged(server, { ...server, link: 'its target' }, 0, true).files), [
    'environment',
  ]);
});

test('the backup takes a replaced token, unless it is converted in place', () => {
  const files = { environment: 'KVRAFT_TOKEN=old\r\n', token: 'new\n' };
  assert.equal(
    merged({ environment: 'AWS_REGION=x\n' }, files, null).files['environment'],
    'AWS_REGION=x\nKVRAFT_TOKEN=new\n',
  );
  assert.equal(merged(files, files, null, true).files['environment'], 'KVRAFT_TOKEN=old\n');
});

test('a secret is of another cluster unless it overlaps, or the CA vouches for it', () => {
  const plain = { 'config.json': config('a'), 'cluster-secret': 'one' };
  const named = { 'config.json': config('a', '"clusterSecretFile": "./key",'), key: 'two' };
  const inline = { 'config.json': config('a', '"clusterSecret": "two",') };
  const cases: readonly (readonly [installed: Files, bundle: Files, isOther: boolean])[] = [
    [plain, { ...plain, 'cluster-secret': 'two\none' }, false],
    [plain, { ...plain, 'cluster-secret': 'two' }, true],
    [named, plain, true],
    [named, inline, false],
    [{ ...plain, 'ca.pem': ca }, { ...named, 'ca.pem': ca }, true],
    [{ 'config.json': config('a') }, server, true],
    [server, named, true],
    [server, { ...server, 'cluster-secret': 'two' }, false],
    [{}, server, false],
  ];
  for (const [at, [installed, bundle, isOther]] of cases.entries())
    assert.equal(hasOtherSecret(installed, bundle), isOther, `case ${at}`);
});
