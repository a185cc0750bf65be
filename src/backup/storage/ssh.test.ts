import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { DirectoryStorage } from './directory.ts';
import { localDirectoryOf, openLocation, openStorage, publicLocation } from './location.ts';
import { parseSshUrl } from './ssh-url.ts';
import type { Storage } from './storage.ts';

const skip = process.platform !== 'linux' && 'needs the GNU tools';
const { signal } = new AbortController();

async function listed(storage: Storage, after?: string): Promise<unknown[]> {
  const objects = [];
  for await (const { name, bytes, modifiedAtMs } of storage.list(after))
    objects.push([name, bytes, Math.round(modifiedAtMs / 1e6)]);
  return objects;
}

test('a directory of another machine reads like a local one, over one connection', { skip }, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const { PATH } = process.env;
  t.after(() => {
    process.env['PATH'] = PATH;
    rmSync(root, { recursive: true });
  });
  // This stand-in runs the command here, after a login message.
  const ssh = `#!/bin/sh\necho "$1" >> ${root}/hosts; printf Welcome; shift; exec sh -c "$*"\n`;
  writeFileSync(join(root, 'ssh'), ssh, { mode: 0o755 });
  writeFileSync(join(root, 'sudo'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  process.env['PATH'] = `${root}:${PATH}`;
  const directory = join(root, `it's $(false) "é"`);
  mkdirSync(join(directory, 'nested'), { recursive: true });
  const sizes = { '.hidden': 3, '-a é.kvb': 9, empty: 0, exact: 4 * 2 ** 20, large: 4 * 2 ** 20 + 1 };
  for (const [name, bytes] of Object.entries(sizes)) writeFileSync(join(directory, name), randomBytes(bytes));
  const local = new DirectoryStorage(directory);
  const remote = await openStorage(publicLocation(local, 'fd00::20'), signal);
  for (const after of ['', 'empty'])
    assert.deepEqual(await listed(remote, after), await listed(local, after));
  const names = Object.keys(sizes);
  await assert.rejects(buffer(remote.read('absent')), { code: 'NOT_FOUND' });
  for (const [at, bytes] of (await Promise.all(names.map((name) => buffer(remote.read(name))))).entries())
    assert.ok(bytes.equals(readFileSync(join(directory, names[at] ?? ''))), names[at]);
  assert.equal(readFileSync(join(root, 'hosts'), 'utf8'), 'fd00::20\n');
  assert.equal((await openLocation(`ssh://host${directory}/-a é.kvb`, signal)).name, '-a é.kvb');
  await assert.rejects(
    listed(await openStorage(`ssh://host${root}/absent`, signal)),
    /absent.*check that ssh host/,
  );
  const absent = join(directory, 'absent; false');
  const failure = await listed(await openStorage(`ssh://host${absent}`, signal)).catch(String);
  mkdirSync(join(absent, 'found'), { recursive: true });
  assert.equal(String(execSync(/check that (.*) works/.exec(String(failure))?.[1] ?? '')), 'Welcomefound\n');
  assert.equal(await localDirectoryOf(publicLocation(local, '127.0.0.1')), `${directory}/`);
  assert.equal(await localDirectoryOf(publicLocation(local, '192.0.2.1')), null);
});

test('the host of a location cannot be an option or a command', () => {
  assert.deepEqual(parseSshUrl('ssh://ada@[fd00::20]/a b'), { host: 'ada@fd00::20', directory: '/a b' });
  for (const host of ['-F', '-l@host', 'a b', 'a;b', '$(a)', 'host:22', ''])
    assert.throws(() => parseSshUrl(`ssh://${host}/backups`), { code: 'INVALID_ARGUMENT' }, host);
});
