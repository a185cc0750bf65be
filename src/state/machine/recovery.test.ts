import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, Client, expire, open, set, textOf } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { OLDEST_RELEASE, RELEASE } from '../../common/releases.ts';

const FAR = 2 ** 40;
const LARGE = 'v'.repeat(100_000);

for (let release = OLDEST_RELEASE; release <= RELEASE; release++) {
  test(`a recovery at release ${release} raises versions and ids, and takes locks from their holders`, () => {
    const old = open();
    old.machine.upgrade(release, 0);
    const holder = new Client(old.machine);
    const { lease = 0 } = holder.do(0, { op: 'lease-grant', ttlMs: 1_000 });
    const token = holder.do(0, set('lock', LARGE, { lease })).version;
    holder.do(0, set('brief', 'v', { lease, ttlMs: 600 }));
    const { version } = holder.do(0, set('plain', 'v'));
    checkSaved(old);
    old.machine.recover(FAR, 400);
    checkSaved(old);

    const opened = open({}, old.storage);
    const { machine } = opened;
    const client = new Client(machine, 400);
    assert.equal(machine.get('plain')?.version, version);
    assert.equal(machine.past.changes(version + 1, 10), 'compacted');
    assert.equal(machine.lease(lease), undefined);
    assert.equal(client.batch(400, [set('x', '1')], false, { lock: 'lock', token })[0]?.status, 'fenced');
    assert.ok(client.session > FAR);
    assert.ok(client.do(400, set('x', '1')).version > FAR);
    assert.ok((client.do(400, { op: 'lease-grant', ttlMs: 1 }).lease ?? 0) > FAR);
    expire(machine, 1_399);
    assert.deepEqual([textOf(machine, 'lock'), textOf(machine, 'brief')], [LARGE, undefined]);
    expire(machine, 1_400);
    assert.equal(machine.get('lock'), undefined);
    checkSaved(opened);
  });
}

test('a recovery keeps collections, and the pages of a leased string until it expires', () => {
  const redis = new Redis();
  const { lease = 0 } = redis.client.do(1, { op: 'lease-grant', ttlMs: 500 });
  redis.client.do(1, set('redis/0/paged', 'x', { lease }));
  redis.block(['setrange paged 20000 y', 'hset hash field value']);
  const read = (): unknown[] => [redis.call('get', 'paged'), redis.call('hgetall', 'hash')];
  const before = read();
  redis.opened.machine.recover(FAR, 1);
  checkSaved(redis.opened);
  assert.deepEqual(read(), before);
  redis.settle();
  assert.deepEqual([redis.opened.machine.keyCount, redis.pageCount], [1, 0]);
});
