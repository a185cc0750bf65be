import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '../../../api/ops.ts';
import { remove, set } from '#test/support/state/kv.js';
import { onlyRemovalsError, onlyRemoves } from './removals.ts';

const redis = (...commands: string[]): Op => ({
  op: 'redis',
  request: { database: 0, resp: 2, commands: commands.map((command) => command.split(' ')) },
});

test('only operations that cannot add data count as removals', () => {
  for (const op of [remove('key'), redis('DEL a'), redis('ltrim list 0 1', 'XACK s g 1')])
    assert.ok(onlyRemoves(op));
  for (const op of [set('key', ''), redis('DEL a', 'SET a b'), redis('EVAL script 0')])
    assert.ok(!onlyRemoves(op));
});

test('a refused batch is retried whole only if no removal would wait with it', () => {
  assert.equal(onlyRemovalsError([set('a', ''), set('b', '')]).retryable, true);
  assert.equal(onlyRemovalsError([set('a', ''), remove('b')]).retryable, false);
});
