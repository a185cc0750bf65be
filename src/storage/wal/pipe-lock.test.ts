import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import { lockByPipe } from './pipe-lock.ts';

// Unix sockets stand in for Windows named pipes: only one process can listen on either.
test('a pipe lock covers every path to its directory and leaves other directories free', async (context) => {
  // Socket paths are limited to about 100 bytes, and the name takes 71. TMPDIR can be too long for the rest.
  const root = mkdtempSync('/tmp/kvraft-lock-');
  context.after(() => rmSync(root, { recursive: true }));
  for (const name of ['a', 'b']) mkdirSync(`${root}/${name}`);
  const release = await lockByPipe(`${root}/a`, `${root}/`);
  await assert.rejects(lockByPipe(`${root}/b/../a`, `${root}/`), {
    code: 'DATA_LOCKED',
    retryable: true,
    message: `${root}/b/../a is in use by another process; stop it first`,
  });
  (await lockByPipe(`${root}/b`, `${root}/`))();
  release();
  (await lockByPipe(`${root}/a`, `${root}/`))();
});
