import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { replacedIn } from '../members/rebuild.ts';
import { nodePlatform } from '../runtime/platform.ts';
import { discardableSpace, recordRepair, repairLimit } from './repair-log.ts';

test('repairs keep the latest damaged copy and those of manual rebuilds, and stop after three in an hour', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'replaced-1'));
  writeFileSync(join(directory, 'repairs.json'), '{ damaged');
  for (const number of [2, 3, 4]) {
    assert.equal(repairLimit(directory, nodePlatform), '');
    const earlier = replacedIn(directory);
    mkdirSync(join(directory, `replaced-${number}`));
    await recordRepair(directory, 'bit rot', earlier, nodePlatform, silentLogger);
  }
  assert.deepEqual(readdirSync(directory).sort(), ['repairs.json', 'replaced-1', 'replaced-4']);
  assert.match(repairLimit(directory, nodePlatform), /3 times within an hour/);
  const later = Date.now() + 3_600_000;
  t.mock.method(Date, 'now', () => later);
  assert.equal(repairLimit(directory, nodePlatform), '');
});

test("a discard frees the state, damaged copies and the log's entries, but not the log's files or other copies", (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const sizes = {
    'state/data': 1,
    'replaced-1/damage.txt': 20,
    'replaced-2/data': 4_000,
    'log/segment': 50_000,
  };
  for (const [file, bytes] of Object.entries(sizes)) {
    mkdirSync(dirname(join(directory, file)));
    writeFileSync(join(directory, file), Buffer.alloc(bytes));
  }
  const { discardedBytes, keptBytes } = discardableSpace(directory, nodePlatform, 300);
  assert.deepEqual([discardedBytes, keptBytes], [321, 4_000]);
  assert.equal(
    discardableSpace(directory, nodePlatform, 300, 0).discardedBytes,
    320,
    'a snapshot in transfer is no outdated data',
  );
});
