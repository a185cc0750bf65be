import assert from 'node:assert/strict';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { copyContents, filesBelow } from './move-data.ts';

const MIB = 1024 * 1024;

test('a second copy brings every change, and writes nothing else', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(root, { recursive: true }));
  const [from, to] = [join(root, 'from'), join(root, 'to')];
  const write = (files: Readonly<Record<string, string>>): void => {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(from, name)), { recursive: true });
      writeFileSync(join(from, name), text);
    }
  };
  const read = (directory: string): Map<string, Buffer> =>
    new Map(filesBelow(directory).map(({ path }) => [relative(directory, path), readFileSync(path)]));
  const large = 'a'.repeat(2 * MIB);
  write({
    'state/same': large,
    'state/edited': large,
    grown: 'a',
    shrunk: 'abc',
    'log/deleted': 'a',
    retyped: 'a',
    sparse: 'a',
  });
  truncateSync(join(from, 'sparse'), 4 * MIB);
  copyContents(from, to);
  utimesSync(join(to, 'state/same'), 1, 1);

  for (const name of ['log/deleted', 'retyped']) rmSync(join(from, name));
  write({ 'state/edited': `${large.slice(1)}b`, grown: large, shrunk: 'ab', 'retyped/new': '' });
  copyContents(from, to);
  assert.deepEqual(read(to), read(from));
  assert.equal(statSync(join(to, 'state/same')).mtimeMs, 1_000);
  assert.ok(statSync(join(to, 'sparse')).blocks * 512 <= statSync(join(from, 'sparse')).blocks * 512 + MIB);
});
