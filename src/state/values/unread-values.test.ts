/** Only a request that uses a value reads it from its file. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '../../api/ops.ts';
import type { TransactionRequest } from '../../api/transaction.ts';
import { checkSaved, remove, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { allOf, everything } from '#test/support/state/txn/transactions.js';
import { ValueReads } from '#test/support/state/values/value-reads.js';

const KEYS = Array.from({ length: 12 }, (_, i) => `key-${i}`);
const VALUE = 'x'.repeat(2_000);
const PAGE = { ...everything, limit: 100, bytesMax: Infinity };

const transaction = (fields: Partial<TransactionRequest>): Op => ({
  op: 'transaction',
  transaction: { conditions: [], ifHeld: [], otherwise: [], omitsLarge: true, ...fields },
});
const deleteAll = transaction({ ifHeld: [{ step: 'delete', range: everything, withPrevious: false }] });

const requests: Record<string, (redis: Redis) => unknown> = {
  'DEL and UNLINK': (redis) => [redis.call('del', 'key-0'), redis.call('unlink', ...KEYS)],
  FLUSHDB: (redis) => redis.call('flushdb'),
  'EXISTS, TYPE and TTL': (redis) => redis.block(['exists key-0', 'type key-1', 'ttl key-2'], []),
  'KEYS, SCAN, RANDOMKEY and DBSIZE': (redis) => redis.block(['keys *', 'scan 0', 'randomkey', 'dbsize']),
  overwriting: (redis) => redis.block(['mset key-0 a key-1 b', 'set key-2 c xx', 'setnx key-3 d']),
  expiry: (redis) => (redis.nowMs += 100_000),
  'a flush': ({ client }) => client.do(100, { op: 'flush' }),
  'an atomic batch': ({ client }) =>
    client.batch(100, [remove('redis/0/key-0'), set('redis/0/key-1', '')], true),
  'a range deletion': ({ client }) => client.do(100, deleteAll),
  'a condition and a count': ({ client }) =>
    client.do(
      100,
      transaction({
        conditions: [{ range: everything, by: 'changes', relation: 'equal', operand: 1 }],
        ifHeld: [{ step: 'get', selection: allOf(everything, { what: 'count' }) }],
      }),
    ),
  'a new quota': ({ client }) =>
    client.do(100, { op: 'access', change: { action: 'set-quota', prefix: 'redis/', keys: 100 } }),
};

for (const [name, request] of Object.entries(requests))
  test(`no value is read by ${name}, by the later removals, or by listing the keys and their changes`, () => {
    // The keys are removed at once, or hidden and removed later.
    for (const eagerKeysMax of [100, 2]) {
      const redis = new Redis({ eagerKeysMax });
      const { machine } = redis.opened;
      redis.settle();
      redis.nowMs = 100;
      for (const key of KEYS) redis.call('set', key, VALUE, 'ex', 60);
      checkSaved(redis.opened);
      const at = machine.version;
      {
        using reads = new ValueReads();
        request(redis);
        redis.settle();
        machine.range({ ...PAGE, keysOnly: true, withFacts: true });
        assert.equal(machine.range({ ...PAGE, keysOnly: true }, { at }).entries.length, KEYS.length);
        machine.past.changes(1, Infinity, Infinity, { withPrevious: true, omits: 'all' });
        machine.past.changes(at + 1, Infinity, Infinity, { withPrevious: true, omits: 'previous' });
        assert.equal(reads.bytes, 0);
        const values = machine
          .range(PAGE, { at })
          .entries.map(({ record }) => Buffer.from(record.value).toString());
        assert.deepEqual(values, Array<string>(KEYS.length).fill(VALUE));
        assert.ok(reads.bytes > KEYS.length * VALUE.length);
      }
      checkSaved(redis.opened);
    }
  });

test('a pin keeps the values of the keys that are deleted', () => {
  const redis = new Redis();
  redis.call('set', 'key', VALUE);
  checkSaved(redis.opened);
  const pin = redis.opened.machine.pin();
  redis.call('del', 'key');
  assert.equal(Buffer.from(pin.get('redis/0/key')?.value ?? []).toString(), VALUE);
});
