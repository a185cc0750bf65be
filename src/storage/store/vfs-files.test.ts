import assert from 'node:assert/strict';
import fs, { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { filesIn } from './vfs-files.ts';

const MIB = 1024 * 1024;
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

test('the free space is known before the first file is written', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  try {
    assert.ok(Number.isFinite(filesIn(directory).freeBytes()));
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('freeBytes anticipates the appends and removals in progress', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  try {
    t.mock.method(fs, 'statfsSync', () => ({ blocks: 100, bavail: 10, frsize: 4_096 }));
    const files = filesIn(directory);
    files.open('one', 0)?.append(chunk);
    assert.equal(files.freeBytes(), 40_960 - chunk.length);
    await new Promise((done) => files.settle(done));
    assert.equal(files.freeBytes(), 40_960);
    files.remove('one');
    assert.equal(files.freeBytes(), 40_960 + chunk.length);
    await new Promise<void>((resolve) => files.close(resolve));
    assert.equal(files.freeBytes(), 40_960);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('freeBytes counts each block once while a large file is being freed', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    rmSync(directory, { recursive: true });
  });
  const files = filesIn(directory);
  const diskBytes = 13 * MIB;
  files.open('large', 0)?.append(Buffer.alloc(diskBytes));
  await new Promise((done) => files.settle(done));
  let usedBytes = diskBytes;
  const reported: number[] = [];
  t.mock.method(fs, 'statfsSync', () => ({
    blocks: diskBytes / 4_096,
    bavail: (diskBytes - usedBytes) / 4_096,
    frsize: 4_096,
  }));
  t.mock.method(fs, 'ftruncate', (_: number, size: number, done: (error: null) => void) => {
    reported.push(files.freeBytes());
    usedBytes = size;
    setImmediate(done, null);
  });
  syncBuiltinESMExports();
  files.remove('large');
  await new Promise<void>((resolve) => files.close(resolve));
  usedBytes = 0;
  assert.deepEqual(reported, [diskBytes, diskBytes, diskBytes]);
  assert.equal(files.freeBytes(), diskBytes);
});

test('a hold keeps the files that existed when it began, and no later ones', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  try {
    const files = filesIn(directory);
    const stored = (): string[] =>
      ['one', 'two', 'three'].filter((name) => existsSync(join(directory, 'files', name)));
    files.open('one', 0)?.append(chunk);
    const first = files.hold();
    files.open('two', 0)?.append(chunk);
    files.remove('one');
    const second = files.hold();
    files.open('three', 0)?.append(chunk);
    files.remove('two');
    files.remove('three');
    assert.deepEqual(stored(), ['one', 'two']);
    assert.deepEqual(first.read('one', 0, chunk.length), chunk);
    first.release();
    assert.deepEqual(stored(), ['two']);
    assert.deepEqual(second.read('two', 0, chunk.length), chunk);
    second.release();
    assert.deepEqual(stored(), []);
    await new Promise<void>((resolve) => files.close(resolve));
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('appends within one turn keep a limited amount in memory, and read back in order', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-files-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const files = filesIn(directory);
  const file = files.open('values', 0) ?? assert.fail();
  const chunks = Array.from({ length: 70 }, (_, at) => Buffer.alloc(MIB, at));
  for (const bytes of chunks) file.append(bytes);
  assert.equal(files.waitingBytes, 64 * MIB);
  for (const at of [1, 63, 64, 69]) assert.deepEqual([...file.read(at * MIB - 1, 2)], [at - 1, at]);
  assert.equal(await new Promise((resolve) => files.settle(resolve)), null);
  await new Promise<void>((resolve) => files.close(resolve));
  assert(readFileSync(join(directory, 'files', 'values')).equals(Buffer.concat(chunks)));
});
