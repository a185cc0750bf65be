import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rowOf } from '../../../state/redis/table.ts';
import { Bench } from '#test/support/server/service/server-session.js';

test('read-only scripts stay out of the log', () => {
  const { service } = new Bench();
  const args = ['EVAL_RO', 'return 1', '0'];
  assert.equal(service.redis.scripts.needsLog(rowOf(args)!, args), false);
});
