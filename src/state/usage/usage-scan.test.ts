import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, open, remove, run, set } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { createPrng } from '../../base/prng.ts';
import { rangeOf } from '../../api/transaction.ts';
import { ValueFile } from '../values/value-file.ts';
import type { UsageRow } from './prefix-table.ts';
import { reportOf, type UsageReport } from './report.ts';
import type { UsageQuery, UsageScan } from './usage-scan.ts';

const MINUTE_MS = 60_000;

function begin(store: Redis, query: Partial<UsageQuery> = {}): UsageScan {
  const { prefix = '' } = query;
  const defaults = { prefix, ranges: [rangeOf(prefix)], depth: 3, limit: 10, sinceMs: 60 * MINUTE_MS };
  return store.opened.machine.scanUsage({ ...defaults, ...query }, store.nowMs);
}

function measure(store: Redis, query: Partial<UsageQuery> = {}): UsageReport {
  const scan = begin(store, query);
  while (!scan.step());
  return reportOf(scan, query.limit ?? 10);
}

function fill(store: Redis, count: number, keyOf: (at: number) => string, valueBytes: number): void {
  for (let from = 0; from < count; from += 500) {
    const length = Math.min(500, count - from);
    const ops = Array.from({ length }, (_, at) => set(keyOf(from + at), 'v'.repeat(valueBytes)));
    store.client.batch(store.nowMs, ops);
  }
}

test('sizes and growth agree with a model, without reading values from their files', (t) => {
  const store = new Redis({ separatedBytesMin: 300 });
  const prng = createPrng(1);
  const sizes = new Map<string, number>();
  const history = new Map<string, number>();
  const past = new Map<number, Map<string, number>>();
  for (let second = 1; second <= 600; second++) {
    store.nowMs = second * 1_000;
    for (let i = 0; i < 5; i++) {
      const prefix = `${'abc'[prng.below(3)]}/`;
      const key = prefix + prng.below(second);
      const before = sizes.get(key);
      const value = before !== undefined && prng.chance(0.4) ? null : 'v'.repeat(prng.below(600));
      store.client.do(store.nowMs, value === null ? remove(key) : set(key, value));
      history.set(prefix, (history.get(prefix) ?? 0) + 8 + (before === undefined ? key.length : 32 + before));
      if (value === null) sizes.delete(key);
      else sizes.set(key, key.length + value.length);
    }
    past.set(second, new Map(sizes));
    if (second % 50 === 0) store.opened.machine.save();
  }
  const { files } = store.opened.storage;
  const valueFiles = files.names().filter((name) => name.startsWith('values-'));
  assert(valueFiles.length > 0);
  const reads = t.mock.method(ValueFile.prototype, 'read');
  const { prefixes, growthMs, recentMs } = measure(store, { sinceMs: 5 * MINUTE_MS });
  assert.equal(reads.mock.callCount(), 0);
  assert.deepEqual([growthMs, recentMs, prefixes.length], [5 * MINUTE_MS, MINUTE_MS, 3]);
  for (const row of prefixes) {
    const at = (second: number): [keys: number, bytes: number] => {
      const own = [...(past.get(second) ?? [])].filter(([key]) => key.startsWith(row.key));
      return [own.length, own.reduce((sum, [, bytes]) => sum + bytes, 0)];
    };
    const [keys, bytes] = at(600);
    assert.deepEqual(
      [row.keys, row.bytes, row.growthKeys, row.growthBytes, row.recentGrowthBytes, row.historyBytes],
      [keys, bytes, keys - at(300)[0], bytes - at(300)[1], bytes - at(540)[1], history.get(row.key)],
    );
  }
});

test('keys that are overwritten during a scan are counted once, and do not seem to grow', () => {
  const store = new Redis();
  const prng = createPrng(2);
  const keyOf = (at: number): string => `steady/${String(at).padStart(4, '0')}`;
  fill(store, 4_000, keyOf, 9);
  store.nowMs = 10 * MINUTE_MS;
  const scan = begin(store, { sinceMs: MINUTE_MS });
  let steps = 0;
  for (; !scan.step(); steps++) fill(store, 200, () => keyOf(prng.below(4_000)), 9);
  const { total, growing } = reportOf(scan, 10);
  assert(steps > 10);
  assert.deepEqual([total.keys, total.bytes, total.growthKeys, total.growthBytes], [4_000, 80_000, 0, 0]);
  assert.deepEqual(growing, []);
});

test('a prefix that still grows comes before a larger one that has stopped, and overwriting is only history', () => {
  const store = new Redis();
  fill(store, 1_000, (at) => `app/users/${at}`, 900);
  for (let minute = 1; minute <= 10; minute++) {
    store.nowMs = minute * MINUTE_MS;
    fill(store, 10, (at) => `app/events/${minute}-${at}`, 100);
    fill(store, 50, () => 'app/cache/page', 900);
  }
  const { growing, history, prefixes } = measure(store);
  assert.deepEqual(
    growing.map(({ key }) => key),
    ['app/events/', 'app/users/'],
  );
  assert.deepEqual([history[0]?.key, history[0]?.isKey], ['app/cache/page', true]);
  assert.deepEqual(
    prefixes.map(({ key, level }) => `${level} ${key}`),
    ['0 app/', '1 app/users/', '1 app/events/', '1 app/cache/'],
  );
});

test('Redis keys have the names of their applications, and a collection counts with its pages', () => {
  const store = new Redis();
  const elements = Array.from({ length: 5_000 }, (_, at) => String(at).padEnd(100));
  store.send({ database: 3, commands: [['RPUSH', 'bull:mail:wait', ...elements]] });
  store.call('SADD', 'old:set', ...elements);
  store.call('SET', 'sess:secret-id', '{}');
  store.nowMs = 10 * MINUTE_MS;
  store.call('DEL', 'old:set');
  store.settle();
  const report = measure(store, { sinceMs: MINUTE_MS });
  const [list, session] = report.largestKeys;
  assert.deepEqual(
    [list?.database, list?.name, list?.type, list?.elements],
    [3, 'bull:mail:wait', 'list', 5_000],
  );
  assert(list !== undefined && list.bytes >= 500_000 && list.bytes < 550_000);
  assert.equal(session?.name, 'sess:secret...');
  assert.doesNotMatch(JSON.stringify(report), /secret-id/);
  assert.deepEqual(
    report.prefixes.map(({ name }) => name),
    ['bull:mail:', 'sess:'],
  );
  const [deleted] = report.history;
  assert(deleted?.name === 'old:set' && deleted.historyBytes > 500_000 && deleted.growthBytes <= -500_000);
});

test('any number of prefixes take bounded memory, and the largest stay exact', () => {
  const store = new Redis();
  fill(store, 20_000, (at) => `user:${at}:a:b`, 1);
  fill(store, 2_000, (at) => `user:5000:large:${at}`, 1);
  const scan = begin(store);
  const rowsIn = (row: UsageRow): number => row.children.reduce((sum, child) => sum + rowsIn(child), 1);
  while (!scan.step()) assert(rowsIn(scan.table.root) <= 16_385);
  const { total, prefixes, isApproximate } = reportOf(scan, 3);
  assert.deepEqual([total.keys, total.growthKeys, isApproximate], [22_000, 22_000, true]);
  assert.deepEqual(
    prefixes.map(({ key, keys }) => `${key} ${keys}`),
    ['user: 22000', 'user:5000: 2001', 'user:5000:large: 2000'],
  );
});

test('only the given ranges count, also in the history', () => {
  const store = new Redis();
  for (const prefix of ['a/', 'b/', 'c/', 'b/']) fill(store, 5, (at) => prefix + at, 7);
  const report = measure(store, { ranges: [rangeOf('a/'), rangeOf('c/')] });
  assert.deepEqual([report.total.keys, report.total.bytes, report.total.historyBytes], [10, 100, 110]);
  assert.doesNotMatch(JSON.stringify(report), /b\//);
});

test('a compaction can discard the last change, and with it every sealed file', () => {
  const store = new Redis();
  const { machine, storage } = store.opened;
  fill(store, 2, () => 'key', 900);
  const { version } = machine;
  machine.space.sealHistory();
  run(machine, { command: 'compact', version: version + 1 }, store.nowMs);
  machine.space.defragment();
  assert.equal(machine.oldestVersion, version + 1);
  assert.equal(storage.files.names().length, 0);
  assert.equal(machine.get('key', { at: version })?.value.length, 900);
  store.client.do(store.nowMs, remove('key'));
  checkSaved(store.opened);
  assert.equal(open({}, storage).machine.stateHash(), machine.stateHash());
});

test('the databases that head their prefixes do not count against the limit', () => {
  const store = new Redis();
  fill(store, 240, (at) => `redis/${at % 2}/p${at % 24}:${at}`, 10);
  const { prefixes } = measure(store, { depth: 1 });
  assert.equal(prefixes.filter(({ level }, at) => (prefixes[at + 1]?.level ?? 0) <= level).length, 10);
});
