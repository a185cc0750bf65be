import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { filesIn } from './vfs-files.ts';

const chunk = Buffer.alloc(1_000);

test('waitingBytes counts appended data until it is written, or its file is removed or closed', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  try {
    const files = filesIn(directory);
    const [one, two] = [files.open('one', 0), files.open('two', 0)];
    one?.append(chunk);
    two?.append(chunk);
    two?.append(chunk);
    assert.equal(files.waitingBytes, 3 * chunk.length);
    files.remove('two');
    assert.equal(files.waitingBytes, chunk.length);
    two?.append(chunk);
    assert.equal(files.waitingBytes, chunk.length);
    assert.equal(await new Promise((done) => files.settle(done)), null);
    assert.equal(files.waitingBytes, 0);
    one?.append(chunk);
    const closed = new Promise<void>((resolve) => files.close(resolve));
    assert.equal(files.waitingBytes, 0);
    await closed;
  } finally {
    rmSync(directory, { recursive: true });
  }
});
