import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { filesIn } from './vfs-files.ts';

const MIB = 1024 * 1024;

test('appends within one turn keep a limited amount in memory, and read back in order', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const files = filesIn(directory);
  const file = files.open('values', 0) ?? assert.fail();
  const chunks = Array.from({ length: 70 }, (_, at) => Buffer.alloc(MIB, at));
  for (const chunk of chunks) file.append(chunk);
  assert.equal(files.waitingBytes, 64 * MIB);
  for (const at of [1, 63, 64, 69]) assert.deepEqual([...file.read(at * MIB - 1, 2)], [at - 1, at]);
  assert.equal(await new Promise((resolve) => files.settle(resolve)), null);
  await new Promise<void>((resolve) => files.close(resolve));
  assert(readFileSync(join(directory, 'files', 'values')).equals(Buffer.concat(chunks)));
});
