import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { DiskProbe } from './disk-probe.ts';

test('the disk probe measures syncs and removes its file', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-probe-'));
  context.after(() => rmSync(folder, { recursive: true }));
  const probe = await DiskProbe.start(folder);
  await probe.stop();
  assert.ok(probe.maxMs > 0);
  for (const { fromMs, toMs } of probe.stalls) assert.ok(toMs > fromMs);
  assert.deepEqual(readdirSync(folder), []);
});
