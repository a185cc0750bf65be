import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { aofOf } from '#test/support/aof.js';
import { DataFile } from './data-file.ts';

const NAMES = Array.from({ length: 10_000 }, (_, at) => `key${at}`);
const OPEN_BLOCK = aofOf('MULTI', ...NAMES.map((name) => `SET ${name} ${'v'.repeat(100)}`));
const BLOCK = Buffer.concat([OPEN_BLOCK, aofOf('EXEC')]);

/** `most` is the highest number of commands that arrive at once. */
async function read(...contents: Buffer[]) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'data-file-'));
  const path = join(directory.path, 'appendonly.aof');
  writeFileSync(path, Buffer.concat(contents));
  await using file = await DataFile.open({ path, name: path });
  const names: unknown[] = [];
  let [most, readBytes] = [0, 0];
  const onRead = (bytes: number): void => void (readBytes += bytes);
  for await (const { commands } of file.read({ nowMs: 0, signal: new AbortController().signal, onRead })) {
    for (const [, name] of commands) names.push(name);
    most = Math.max(most, commands.length);
  }
  return { names, most, readBytes, tornBytes: file.tornBytes };
}

test('the commands of large blocks arrive in order, and in small groups', async () => {
  const { names, most, readBytes, tornBytes } = await read(BLOCK, BLOCK, aofOf('DEL last'));
  assert.deepEqual([names, tornBytes], [[...NAMES, ...NAMES, 'last'], 0]);
  assert.equal(readBytes, 2 * BLOCK.length + aofOf('DEL last').length);
  assert(most < NAMES.length / 3, `${most} commands at once`);
});

test('no command of a large block without an end is returned', async () => {
  for (const torn of [OPEN_BLOCK, BLOCK.subarray(0, -1)]) {
    const { names, tornBytes } = await read(BLOCK, torn);
    assert.deepEqual([names, tornBytes], [NAMES, torn.length]);
  }
});

test('damage in a large block is reported', async () => {
  await assert.rejects(
    read(OPEN_BLOCK, Buffer.from('?')),
    /expected a command; the first 0 bytes are intact/,
  );
});
