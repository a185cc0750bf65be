import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, deleteFrom, remove, run, set, textOf } from '#test/support/state/kv.js';
import { EPOCH_MS, Redis } from '#test/support/state/redis/redis.js';
import type { Op } from '../../api/ops.ts';

const KEY = 'redis/0/secret:a';
const WITHHELD = { code: 'COMPACTED', message: /history off for the prefix "redis\/0\/secret:"/ };
const OFF = {
  op: 'access',
  change: { action: 'set-quota', prefix: 'redis/0/secret:', history: false },
} as const;
const ALL = { start: '', end: null, limit: 100, bytesMax: Infinity };

function withSecret(): Redis {
  const redis = new Redis();
  redis.client.batch(1, [OFF, set('redis/0/plain', 'old'), set(KEY, 'burn', { ttlMs: 60_000 })]);
  return redis;
}

const ENDS: Record<string, Op | null> = {
  replaced: set(KEY, 'next'),
  deleted: remove(KEY),
  'deleted with a range': deleteFrom('redis/0/secret:'),
  flushed: { op: 'flush' },
  expired: null,
};

test('the history stays off when the limits change, until a change turns it on', () => {
  const redis = withSecret();
  const { quotas, withheld } = redis.opened.machine;
  const change = { action: 'set-quota', prefix: OFF.change.prefix, keys: 10 } as const;
  redis.client.do(1, { op: 'access', change });
  assert.throws(() => withheld.check(KEY), WITHHELD);
  redis.client.do(1, { op: 'access', change: { ...change, history: true } });
  assert.deepEqual([withheld.isEmpty, quotas.find(change.prefix)?.limits.history], [true, undefined]);
});

for (const [how, op] of Object.entries(ENDS))
  test(`no read returns a value that was ${how} under a quota without history`, () => {
    const redis = withSecret();
    const { machine } = redis.opened;
    const at = machine.version;
    const readRedis = (name: string) =>
      machine.redis.read(
        { database: 0, resp: 2, commands: [['get', name]], at },
        { user: '', epochMs: EPOCH_MS, isLeader: true },
        redis.nowMs,
        null,
      ).reply;
    redis.client.do(1, set('redis/0/plain', 'new'));
    assert.equal(machine.range(ALL, { at }).entries.length, 2, 'a value that is still there can be read');
    assert.equal(readRedis('secret:a'), 'burn');

    if (op === null) redis.nowMs = 60_000;
    else redis.client.do(1, op);
    redis.settle();
    assert.notEqual(textOf(machine, KEY), 'burn');
    assert.throws(() => machine.get(KEY, { at }), WITHHELD);
    assert.throws(() => machine.get(KEY, { at, ignoresCompaction: true }), WITHHELD);
    assert.throws(() => machine.range(ALL, { at }), WITHHELD);
    assert.throws(() => machine.past.changesOf(KEY, Infinity, 10), WITHHELD);
    assert.throws(() => readRedis('secret:a'), WITHHELD);

    assert.equal(readRedis('plain'), 'old');
    assert.equal(machine.range({ ...ALL, keysOnly: true }, { at }).entries.length, 2);
    assert.equal(machine.range(ALL, { at, since: at }).entries.length, 2, 'a read that began earlier');
    checkSaved(redis.opened);
  });

test('a compaction drops the values in overdue replies, and their requests still do not execute again', () => {
  const redis = withSecret();
  const { machine } = redis.opened;
  const { session } = redis.client;
  assert.equal(redis.call('getdel', 'secret:a'), 'burn');
  const { number } = redis.client;
  run(machine, { command: 'compact', version: 1 }, 5_000);
  assert.notEqual(machine.recordedResults(session, number), null);
  run(machine, { command: 'compact', version: 1 }, 5_001);
  assert.equal(machine.recordedResults(session, number), null);
  assert.equal(machine.preview(session, number, number), 'results-lost');
  checkSaved(redis.opened);
});

test('the setting is part of the state hash', () => {
  const [off, on] = [new Redis(), new Redis()];
  off.client.do(1, { op: 'access', change: { ...OFF.change, keys: 5 } });
  on.client.do(1, { op: 'access', change: { action: 'set-quota', prefix: OFF.change.prefix, keys: 5 } });
  assert.notEqual(off.opened.machine.stateHash(), on.opened.machine.stateHash());
});
