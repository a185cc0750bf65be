import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { whyWithout } from '#test/support/programs.js';
import { createValkeyAlone } from '../systems/fixed-leader.ts';
import { leaderPort } from './outside-client.ts';
import { redisBenchmark } from './redis-benchmark.ts';

test('a run of redis-benchmark fails at an error reply', { skip: whyWithout('valkey-server') }, async (t) => {
  const valkey = await createValkeyAlone({
    folder: mkdtempSync(join(tmpdir(), 'kvraft-bench-')),
    keysMax: 0,
  });
  t.after(() => valkey.stop());
  await valkey.start();
  const port = await leaderPort(valkey);
  const traffic = { connections: 4, pipeline: 50, keys: 1 };
  const { operations } = await redisBenchmark(port, ['SET', 'key', 'text'], traffic, 1_000);
  assert.ok(operations > 0);
  await assert.rejects(redisBenchmark(port, ['LPUSH', 'key', 'element'], traffic, 1_000), /WRONGTYPE/);
});
