/** One log entry must not read an amount of data that grows with the store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RangeOptions } from '../../storage/store/store.ts';
import { StateBackup } from '../backup/backup.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, Client, expire, open, type Opened, run, set } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import { Redis } from '#test/support/state/redis/redis.js';
import type { TransactionRequest } from '../../api/transaction.ts';

/** Returns the number of entries that the storage's scans yield during an action. */
function scannedBy({ storage }: Opened, action: () => void): number {
  const range = storage.range.bind(storage);
  let count = 0;
  storage.range = function* (options: RangeOptions) {
    for (const entry of range(options)) {
      count++;
      yield entry;
    }
    return undefined;
  };
  action();
  storage.range = range;
  return count;
}

const puts = (prefix: string, count: number, value = ''): Op[] =>
  Array.from({ length: count }, (_, i) => set(prefix + i, value));

const transaction = (fields: Partial<TransactionRequest>): Op => ({
  op: 'transaction',
  transaction: { conditions: [], ifHeld: [], otherwise: [], ...fields },
});

const deleteAll = transaction({
  omitsLarge: true,
  ifHeld: [{ step: 'delete', range: { start: '', end: null }, withPrevious: false }],
});

function fill(client: Client, ops: readonly Op[]): void {
  for (let i = 0; i < ops.length; i += 500) client.batch(1, ops.slice(i, i + 500));
}

test('the first Redis request does not scan the keys that were loaded or restored before it', () => {
  const loaded = new Redis();
  fill(loaded.client, puts('redis/0/', 200));
  const restored = new Redis();
  const { machine } = restored.opened;
  const backup = 'ab'.repeat(16);
  const block = new StateBackup(heldAt(loaded.opened, 1)).next(Infinity) as Uint8Array;
  run(machine, { command: 'restore-begin', backup, attempt: 1, version: 1_000, logTimeMs: 1 }, 1);
  run(machine, { command: 'restore-block', backup, number: 0, block }, 1);
  run(machine, { command: 'restore-end', backup, blocks: 1 }, 1);
  for (const redis of [loaded, restored]) {
    assert.ok(scannedBy(redis.opened, () => assert.equal(redis.call('dbsize'), 200)) < 10);
    checkSaved(redis.opened);
  }
});

test('Redis commands do not scan the records that an earlier flush has left', () => {
  for (const flush of [
    (redis: Redis) => redis.call('flushdb'),
    (redis: Redis) => redis.client.do(1, { op: 'flush' }),
  ]) {
    const redis = new Redis();
    redis.call('set', 'first', '1');
    fill(redis.client, puts('redis/0/', 3_000));
    flush(redis);
    const scanned = scannedBy(redis.opened, () => {
      assert.deepEqual([redis.call('keys', '*'), redis.call('flushdb')], [[], 'OK']);
      redis.call('set', 'later', '1');
      assert.deepEqual([redis.call('flushdb'), redis.call('get', 'later')], ['OK', null]);
    });
    assert.ok(scanned < 10, `${scanned} records were scanned`);
    redis.settle();
    assert.equal(redis.opened.machine.keyCount, 0);
    checkSaved(redis.opened);
  }
});

const ALL = { start: '', end: null };

const hidings: Record<string, (redis: Redis) => unknown> = {
  FLUSHDB: (redis) => redis.call('flushdb'),
  'a flush': (redis) => redis.client.do(1, { op: 'flush' }),
  'a range deletion': (redis) => redis.client.do(1, deleteAll),
  expiry: (redis) => {
    redis.nowMs = 100;
    // Only the first scan passes the expired keys.
    assert.deepEqual(redis.call('keys', '*'), []);
  },
};

for (const [name, hide] of Object.entries(hidings))
  test(`scans skip the records that await removal after ${name}`, () => {
    const redis = new Redis({ eagerKeysMax: 10 });
    fill(
      redis.client,
      puts('redis/0/', 1_500).map((op) => ({ ...op, ttlMs: 50 })),
    );
    hide(redis);
    const names = ['1', '500 new', 'later'];
    for (const key of names) redis.call('set', key, '1');
    const { machine } = redis.opened;
    const conditions = [{ range: ALL, by: 'changes', relation: 'equal', operand: 1 } as const];
    const scanned = scannedBy(redis.opened, () => {
      assert.deepEqual(redis.block(['keys *', 'scan 0']), [names, ['0', names]]);
      assert.ok(names.includes(redis.call('randomkey') as string));
      for (const reverse of [false, true]) {
        const { entries, next } = machine.range({ ...ALL, reverse, limit: 10, bytesMax: Infinity });
        assert.deepEqual([entries.length, next], [names.length, null]);
      }
      assert.equal(redis.client.do(redis.nowMs, transaction({ conditions })).outcome?.held, true);
    });
    assert.ok(scanned < 300, `${scanned} records were scanned`);
    checkSaved(redis.opened);
  });

test('a SCAN outside the log returns a cursor instead of passing all expired keys', () => {
  const redis = new Redis({ eagerKeysMax: 10, expiredKeysMax: 1 });
  fill(
    redis.client,
    puts('redis/0/', 5_000).map((op) => ({ ...op, ttlMs: 50 })),
  );
  redis.call('set', 'later', '1');
  redis.client.do(100, transaction({}));
  const scan = (cursor: string): [string, string[]] => {
    const request = { database: 0, resp: 2, commands: [['scan', cursor]] } as const;
    const origin = { user: '', epochMs: 0, isLeader: true };
    return redis.opened.machine.redis.read(request, origin, 100, null).reply as [string, string[]];
  };
  const [cursor, keys] = scan('0');
  assert.deepEqual([keys, scan(cursor)], [[], ['0', ['later']]]);
  assert.notEqual(cursor, '0');
});

test('hidden records do not count against the scan limit of conditions', () => {
  const range = { start: '', end: null };
  const conditions = Array.from(
    { length: 101 },
    () => ({ range, by: 'changes', relation: 'equal', operand: 0 }) as const,
  );
  const client = new Client(open().machine);
  fill(client, [...puts('key-', 1_000), { op: 'flush' }]);
  assert.equal(client.do(1, transaction({ conditions })).status, 'ok');
});

test('the pages that are removed with their collections count against the limits of an entry', () => {
  const removals: ((redis: Redis, key: string) => unknown)[] = [
    (redis, key) => redis.call('pexpire', key, 10),
    (redis, key) => key === 'list-19' && redis.client.do(1, deleteAll),
    (redis, key) => key === 'list-19' && redis.client.do(1, { op: 'flush' }),
  ];
  for (const remove of removals) {
    const redis = new Redis({ eagerBytesMax: 50_000, expiredBytesMax: 50_000, purgedBytesMax: 50_000 });
    let pages = 0;
    for (let i = 0; i < 20; i++) {
      redis.call('rpush', `list-${i}`, ...Array<string>(40).fill('x'.repeat(1_000)));
      pages = redis.pageCount;
      remove(redis, `list-${i}`);
    }
    redis.nowMs = 100;
    expire(redis.opened.machine, redis.nowMs);
    assert.ok(
      redis.pageCount > pages / 2 && redis.pageCount < pages,
      `${redis.pageCount} of ${pages} pages remain`,
    );
    redis.settle();
    assert.equal(redis.pageCount, 0);
    checkSaved(redis.opened);
  }
});
