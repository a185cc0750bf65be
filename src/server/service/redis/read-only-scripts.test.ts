import assert from 'node:assert/strict';
import { test } from 'node:test';
import { releaseOf } from '../../../common/releases.ts';
import { rowOf } from '../../../state/redis/table.ts';
import { Bench } from '#test/support/server/service/server-session.js';

test('read-only scripts go through the log until all servers can store one without running it', () => {
  const { machine, service } = new Bench();
  const args = ['EVAL_RO', 'return 1', '0'];
  machine.upgrade(releaseOf('localScripts') - 1, 0);
  assert.equal(service.redis.scripts.needsLog(rowOf(args)!, args), true);
  machine.upgrade(releaseOf('localScripts'), 0);
  assert.equal(service.redis.scripts.needsLog(rowOf(args)!, args), false);
});
