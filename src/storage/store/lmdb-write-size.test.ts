import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { EnvWriter } from './env-writer.ts';
import { openEnv } from './lmdb-env.ts';
import { dataFileBytes } from './lmdb-file.ts';

test('LMDB gets the transactions that fit into its free pages, and none that would fail on a full disk', async (t) => {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/kvraft-size-`);
  const writer = new EnvWriter(directory, openEnv(directory, false));
  t.after(async () => {
    await writer.close();
    fs.rmSync(directory, { recursive: true });
  });
  let isFull = false;
  t.mock.method(fs, 'statfsSync', () => ({ frsize: 4_096, blocks: 1e6, bavail: isFull ? 0 : 1e6 }));
  const prng = createPrng(1);
  const keyOf = (number: number): string => `k${`${number}`.padStart(5, '0')}`;
  const recordsOf = (numbers: number[], bytes: number | null) =>
    numbers.map((number) => ({ key: keyOf(number), value: bytes === null ? null : Buffer.alloc(bytes) }));
  const all = Array.from({ length: 2_000 }, (_, at) => 2 * at);
  await writer.writeInParts(recordsOf(all, 200), null);
  const outcomes = { written: 0, refused: 0 };
  for (let step = 0; step < 60; step++) {
    const numbers = new Set(Array.from({ length: 1 + prng.below(32) }, () => prng.below(4_000)));
    const records = recordsOf(
      [...numbers].sort((a, b) => a - b),
      prng.chance(0.5) ? null : prng.below(1_000),
    );
    const before = dataFileBytes(directory);
    isFull = step % 6 !== 0;
    try {
      await writer.writeInParts(records, null);
    } catch (error) {
      assert.ok(isFull && (error as NodeJS.ErrnoException).code === 'ENOSPC', String(error));
      outcomes.refused++;
      continue;
    }
    if (!isFull) continue;
    outcomes.written++;
    assert.equal(dataFileBytes(directory), before, `step ${step} needs no disk space`);
  }
  assert.ok(outcomes.written > 10 && outcomes.refused > 0, JSON.stringify(outcomes));
});
