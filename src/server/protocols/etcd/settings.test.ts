import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SettingChanges } from '../../../api/settings.ts';
import { boundsOf, KvBench } from '#test/support/server/protocols/etcd/kv/kv-bench.js';
import { bytes, set } from '#test/support/state/kv.js';
import { WatchResponse } from './wire/messages/watch.ts';
import { encodeMessage } from './wire/protobuf.ts';

const ALL = boundsOf('', null);

function benchWith(settings: SettingChanges): KvBench {
  const bench = new KvBench();
  bench.write({ op: 'access', change: { action: 'set-settings', settings } });
  return bench;
}

test('an idle watch gets a progress notification after each interval', () => {
  for (const setting of [null, 200, 60_000]) {
    const bench = benchWith({ etcdProgressIntervalMs: setting });
    const { responses } = bench.watch({ ...ALL, progress_notify: true });
    for (const count of [1, 2]) {
      bench.clock.advance((setting ?? 5_000) - 1);
      assert.equal(responses.length, count);
      bench.clock.advance(1);
      assert.equal(responses.length, count + 1);
    }
  }
});

test('keys, values and previous values all count towards the size of a fragment', () => {
  for (const [keyBytes, valueBytes] of [
    [4_000, 0],
    [4, 4_000],
  ] as const) {
    const bench = benchWith({ etcdRequestBytesMax: 1_024 });
    const puts = Array.from({ length: 100 }, (_, i) => set(`${i}`.padEnd(keyBytes), 'v'.repeat(valueBytes)));
    bench.write(...puts, ...puts);
    const { responses } = bench.watch({ ...ALL, start_revision: 1, prev_kv: true, fragment: true });
    bench.settle();
    assert.equal(responses.flatMap(({ events }) => events).length, 200);
    for (const response of responses) assert(encodeMessage(WatchResponse, response).length < 513 * 1_024);
  }
});

test('only the quota on all keys activates the alarm, and only with etcdQuotaAlarm', () => {
  for (const [etcdQuotaAlarm, key, valueBytes, alarms] of [
    [null, 'a', 200, []],
    [1, 'small/a', 20, []],
    [1, 'small/a', 200, []],
    [1, 'a', 200, [{ type: 'NOSPACE', member: 1 }]],
  ] as const) {
    // With `prev_kv`, a put is a transaction.
    for (const prev_kv of [false, true]) {
      const bench = benchWith({ etcdQuotaAlarm });
      bench.write({ op: 'access', change: { action: 'set-quota', prefix: '', bytes: 100 } });
      bench.write({ op: 'access', change: { action: 'set-quota', prefix: 'small/', bytes: 10 } });
      bench.expire();
      bench.expire();
      const put = { key: bytes(key), value: Buffer.alloc(valueBytes), prev_kv };
      assert.throws(() => bench.ask('Put', put), /database space exceeded/);
      assert.deepEqual(bench.opened.machine.alarms.active, alarms);
    }
  }
});

test('a branch that is not taken does not activate the alarm', () => {
  const bench = benchWith({ etcdQuotaAlarm: 1 });
  bench.write({ op: 'access', change: { action: 'set-quota', prefix: '', keys: 1, bytes: 100 } });
  bench.expire();
  const put = (key: string, length: number) => ({
    request_put: { key: bytes(key), value: Buffer.alloc(length) },
  });
  const request = { success: [put('a', 1), put('b', 1)], failure: [put('a', 200)] };
  assert.throws(() => bench.ask('Txn', request), /database space exceeded/);
  assert.deepEqual(bench.opened.machine.alarms.active, []);
});
