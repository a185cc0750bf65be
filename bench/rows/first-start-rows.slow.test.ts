import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { whyWithout } from '#test/support/programs.js';
import type { SystemName } from '../load/job.ts';
import { createSystem } from '../systems/installed.ts';
import { firstStartRow } from './first-start-rows.ts';
import type { Format } from './redis-files.ts';
import type { Effort } from './row.ts';
import type { Sample } from './sample.ts';

const options = { skip: whyWithout('valkey-server') };

async function start(name: SystemName, format: Format, loadsDump: boolean): Promise<Sample> {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-bench-'));
  const system = await createSystem(name, { folder, keysMax: 0, loadsDump });
  return firstStartRow('small', format, 1_501)
    .measure(system, {} as Effort)
    .finally(() => system.stop());
}

for (const name of ['kvraft-single', 'valkey-alone'] as const)
  for (const format of ['dump', 'aof'] as const)
    test(`${name} serves all keys of the ${format}`, options, async () => {
      const { values } = await start(name, format, format === 'dump');
      assert.ok((values['startSeconds'] ?? 0) > 0);
    });

test('a start fails if the server has ignored the file', options, async () => {
  await assert.rejects(start('valkey-alone', 'dump', false), /serves 0 of 1501 keys/);
});
