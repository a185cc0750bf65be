import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { freeBlockBytes, freeBytes } from './free-space.ts';

const space = {
  type: 0,
  bsize: 1_048_576,
  frsize: 4_096,
  blocks: 1_000,
  bfree: 200,
  bavail: 100,
  files: 0,
  ffree: 0,
};

test('free space is computed from the block size, not from the preferred transfer size', () => {
  assert.equal(freeBytes(space), 100 * 4_096);
  assert.equal(freeBytes({ ...space, bavail: 0 }), 0);
  assert.equal(
    freeBytes({ ...space, blocks: 0, bavail: 0 }),
    Infinity,
    'a file system that reports no size counts as unlimited',
  );
});

test('the size of a file system agrees with df', { skip: process.platform !== 'linux' }, () => {
  const real = statfsSync(tmpdir());
  const [, size] = execFileSync('df', ['-B1', '--output=size', tmpdir()], { encoding: 'latin1' }).split('\n');
  assert.equal(freeBlockBytes(Object.assign(real, { bavail: real.blocks })), Number(size));
});
