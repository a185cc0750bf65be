import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Alarm } from '../../api/access-change.ts';
import type { Op } from '../../api/ops.ts';
import { limits } from '../../common/limits.ts';
import { append, checkSaved, open, remove, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';

const alarm = (type: Alarm['type'], on = true, member = 0): Op => ({
  op: 'access',
  change: { action: 'set-alarm', type, member, on },
});

const statusOf = (redis: Redis, op: Op | string): string =>
  redis.client.do(redis.nowMs, typeof op === 'string' ? redis.opOf({ commands: [op.split(' ')] }) : op)
    .status;

test('in every protocol, NOSPACE refuses new data and CORRUPT also refuses removals, until they are disarmed', () => {
  const grant: Op = { op: 'lease-grant', ttlMs: 60_000 };
  const adding = [set('a', ''), append('a', 'x'), grant, 'set s 2', 'rpush l x'];
  const removing: (Op | string)[] = [
    remove('a'),
    { op: 'flush' },
    { op: 'lease-revoke', lease: 1 },
    'del s',
    'lpop l',
  ];
  const others: (Op | string)[] = [{ op: 'lease-keep-alive', lease: 1 }, 'get s', 'pfcount h', 'publish c m'];
  for (const [type, refused] of [
    ['NOSPACE', adding],
    ['CORRUPT', [...adding, ...removing]],
  ] as const) {
    for (const op of [...adding, ...removing, ...others]) {
      const redis = new Redis();
      for (const each of [set('a', '1'), grant, 'set s 1', 'rpush l a b', 'pfadd h a', alarm(type)])
        statusOf(redis, each);
      if (refused.includes(op as never)) {
        const before = structuredClone(redis.stored);
        assert.equal(statusOf(redis, op), 'no-space');
        assert.deepEqual(structuredClone(redis.stored), before);
        statusOf(redis, alarm(type, false));
      }
      assert.match(statusOf(redis, op), /^(ok|deleted)$/, `${type} ${JSON.stringify(op)}`);
    }
  }
});

test('alarms are a bounded set that survives a restart', () => {
  const redis = new Redis();
  for (let member = 0; member < limits.alarmsMax; member++) statusOf(redis, alarm('NOSPACE', true, member));
  const changes = [alarm('CORRUPT'), alarm('NOSPACE'), alarm('CORRUPT', false), alarm('NOSPACE', false)];
  assert.deepEqual(
    changes.map((op) => statusOf(redis, op)),
    ['too-large', 'ok', 'not-found', 'ok'],
  );
  assert.equal(statusOf(redis, set('a', '')), 'no-space');
  checkSaved(redis.opened);
  assert.equal(open({}, redis.opened.storage).machine.alarms.active.length, limits.alarmsMax - 1);
});
