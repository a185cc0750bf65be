import assert from 'node:assert/strict';
import fs, { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createFile, replaceFile, replaceFiles } from './replace-file.ts';

/** Makes a write fail after its file has been opened, as a full disk does. */
const UNWRITABLE = null as never;

test('a failed write leaves the old files, and no part of a new one', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [path, other] = [join(directory, 'kept'), join(directory, 'other')];
  createFile(path, 'old', 0o600);
  assert.throws(() => createFile(path, 'new', 0o600), { code: 'EEXIST' });
  assert.throws(() => createFile(other, UNWRITABLE, 0o600));
  assert.throws(() => replaceFile(path, UNWRITABLE, 0o600));
  assert.throws(() =>
    replaceFiles([
      { path, text: 'new', mode: 0o600 },
      { path: other, text: UNWRITABLE, mode: 0o600 },
    ]),
  );
  assert.deepEqual([readdirSync(directory), readFileSync(path, 'utf8')], [['kept'], 'old']);
  replaceFile(path, 'new', 0o640);
  assert.deepEqual([statSync(path).mode & 0o777, readFileSync(path, 'utf8')], [0o640, 'new']);
});

test('a failed rename leaves no copy, and a directory that cannot be synced fails no write', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    rmSync(directory, { recursive: true });
  });
  mkdirSync(join(directory, 'taken'));
  assert.throws(() => replaceFile(join(directory, 'taken'), 'secret'), { syscall: 'rename' });
  assert.deepEqual(readdirSync(directory), ['taken']);
  let code = 'EINVAL';
  t.mock.method(fs, 'fsyncSync', (file: number) => {
    if (fs.fstatSync(file).isDirectory()) throw Object.assign(new Error(code), { code });
  });
  syncBuiltinESMExports();
  createFile(join(directory, 'new'), 'text');
  code = 'EIO';
  assert.throws(() => replaceFile(join(directory, 'new'), 'text'), { code });
});
