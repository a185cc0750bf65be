import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { replacedIn } from '../members/rebuild.ts';
import { recordRepair, repairLimit } from './repair-log.ts';

test('repairs keep the latest damaged copy and those of manual rebuilds, and stop after three in an hour', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'replaced-1'));
  writeFileSync(join(directory, 'repairs.json'), '{ damaged');
  for (const number of [2, 3, 4]) {
    assert.equal(repairLimit(directory), '');
    const earlier = replacedIn(directory);
    mkdirSync(join(directory, `replaced-${number}`));
    await recordRepair(directory, 'bit rot', earlier, silentLogger);
  }
  assert.deepEqual(readdirSync(directory).sort(), ['repairs.json', 'replaced-1', 'replaced-4']);
  assert.match(repairLimit(directory), /3 times within an hour/);
  const later = Date.now() + 3_600_000;
  t.mock.method(Date, 'now', () => later);
  assert.equal(repairLimit(directory), '');
});
