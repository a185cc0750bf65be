import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, open } from '#test/support/state/kv.js';
import { Redis, wordsOf } from '#test/support/state/redis/redis.js';
import type { Op } from '../../api/ops.ts';
import { textOf } from '../../base/byte-strings.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import { checkState } from '../saved/check-state.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';

const ALL = { start: '\0', end: '\u00ff' };
const READS = ['HGETALL h', 'LRANGE l 0 -1', 'ZRANGE z 0 -1 WITHSCORES', 'XRANGE x - +'].map(wordsOf);
/** Exceeds the work limit, which discards the writes of the request. */
const ABORT = ['SRANDMEMBER', 'one', '-1000000000'];

const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)] as T;

function drawCommand(prng: Prng): string[] {
  const name = (): string => String(prng.below(600));
  const value = (): string => name().padEnd(prng.chance(0.01) ? 9_000 : prng.below(120), '.');
  const some = (draw: () => string[]): string[] =>
    Array.from({ length: 1 + prng.below(prng.chance(0.2) ? 150 : 3) }, draw).flat();
  const key = pick(prng, ['h', 'l', 'z', 'x']);
  if (prng.chance(0.01))
    return pick(prng, [
      ['DEL', key],
      ['COPY', key, 'copy', 'REPLACE'],
      ['RENAME', key, 'moved'],
    ]);
  return pick(prng, [
    () => ['HSET', 'h', ...some(() => [name(), value()])],
    () => ['HDEL', 'h', ...some(() => [name()])],
    () => [pick(prng, ['LPUSH', 'RPUSH']), 'l', ...some(() => [value()])],
    () =>
      pick(prng, [
        ['LPOP', 'l', '9'],
        ['LTRIM', 'l', '1', name()],
        ['LSET', 'l', '70', value()],
      ]),
    () => ['ZADD', 'z', ...some(() => [name(), name()])],
    () => ['ZPOPMIN', 'z', String(prng.below(30))],
    () => ['XADD', 'x', 'MAXLEN', '40', '*', 'field', value().repeat(3)],
  ])();
}

function drawOp(prng: Prng, redis: Redis): Op {
  if (prng.chance(0.7)) return redis.opOf({ commands: [drawCommand(prng)] });
  const commands = Array.from({ length: 4 }, () => drawCommand(prng));
  if (prng.chance(0.6)) commands.push(ABORT);
  if (prng.chance(0.7)) return redis.opOf({ commands, watched: [] });
  const script = 'for _, each in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(each)) end';
  return redis.opOf({ commands: [['EVAL', script, '0', JSON.stringify(commands)]] });
}

/** The replies to read-only requests, now or at an earlier version. */
function contentsOf({ opened: { machine }, nowMs }: Redis, at?: number): string[] {
  const origin = { user: '', epochMs: 0, isLeader: true };
  return READS.map((args) =>
    machine.redis
      .read({ database: 0, resp: 2, commands: [args], ...(at !== undefined && { at }) }, origin, nowMs, null)
      .encoded.toString('latin1'),
  );
}

function copyInto(target: MemoryStorage, source: MemoryStorage): MemoryStorage {
  for (const [key] of Array.from(target.range(ALL))) target.delete(key);
  for (const [key, value] of source.range(ALL)) target.put(key, value);
  return target;
}

for (const [seed, pageCacheBytesMax] of [2 ** 30, 40_000, 2 ** 30].entries()) {
  test(`aborted requests, reads, snapshots and restores see the same pages with and without the cache (seed ${seed})`, () => {
    const prng = createPrng(seed);
    const workingSetBytes = seed === 2 ? 32 * 1024 : 2 ** 30;
    const cached = new Redis({ pageCacheBytesMax, workingSetBytes });
    const plain = new Redis({ pageCacheBytesMax: 0, workingSetBytes, hasRedisCaches: false });
    const both = [cached, plain];
    for (const redis of both) redis.call('SADD', 'one', 'member');
    let snapshot: { storage: MemoryStorage; number: number; contents: string[] } | null = null;
    let aborts = 0;
    for (let step = 0; step < 150; step++) {
      const { version } = cached.opened.machine;
      const ops = Array.from({ length: 1 + prng.below(4) }, () => drawOp(prng, cached));
      plain.opened.machine.internals.redis.pages.dropCache();
      const [results, expected] = both.map((redis) => redis.client.batch(++redis.nowMs, ops));
      assert.deepEqual(results, expected);
      aborts += results?.filter(({ exceeded }) => exceeded !== undefined).length ?? 0;
      if (prng.chance(0.1)) for (const redis of both) redis.settle();
      if (prng.chance(0.2)) assert.equal(cached.opened.machine.stateHash(), plain.opened.machine.stateHash());
      if (prng.chance(0.2)) assert.deepEqual(contentsOf(cached), contentsOf(plain));
      if (prng.chance(0.1)) assert.deepEqual(contentsOf(cached, version), contentsOf(plain, version));
      if (prng.chance(0.1)) cached.opened.machine.save(10_000);
      if (prng.chance(0.04)) {
        checkSaved(cached.opened);
        const storage = copyInto(new MemoryStorage(), cached.opened.storage);
        assert.equal(open({}, storage).machine.stateHash(), plain.opened.machine.stateHash());
        snapshot = { storage, number: cached.client.number, contents: contentsOf(plain) };
      } else if (snapshot !== null && prng.chance(0.03)) {
        for (const redis of both) {
          copyInto(redis.opened.storage, snapshot.storage);
          redis.opened.machine.load();
          redis.client.number = snapshot.number;
        }
        assert.deepEqual(contentsOf(cached), snapshot.contents);
      }
    }
    assert(aborts > 10 && plain.pageCount > 10, `${aborts} aborts, ${plain.pageCount} pages`);
    for (const redis of both) checkSaved(redis.opened);
    const [pages, expected] = both.map(({ opened }) =>
      Array.from(
        opened.machine.internals.storage.range(prefixRange(namespaces.page)),
        ([key, page]) => key + textOf(page),
      ),
    );
    assert.deepEqual(pages, expected);
  });
}

test('changed pages reach the storage only beyond the limit of the cache', () => {
  const redis = new Redis({ pageCacheBytesMax: 100_000 });
  const storedCount = (): number => [...redis.opened.storage.range(prefixRange(namespaces.page))].length;
  const push = (count: number): unknown => redis.call(...wordsOf(`RPUSH l ${count}*(${'x'.repeat(1_000)})`));
  push(40);
  assert.equal(storedCount(), 0);
  push(400);
  const count = storedCount();
  assert(count < redis.pageCount && count >= redis.pageCount - 25, String(count));
});

test('a save in small steps ends although each batch changes more pages than a step stores', () => {
  // Moving the stored pages to value files would take steps of its own.
  const redis = new Redis({ separatedBytesMin: Infinity });
  const { machine, storage } = redis.opened;
  let steps = 0;
  const change = (): unknown => redis.call(...wordsOf(`HSET h 300*(# ${String(steps).padEnd(200, '.')})`));
  change();
  for (; !machine.save(10_000); change()) assert(++steps < 20);
  assert(steps > 2);
  assert.equal(checkState(storage).stateHash, machine.stateHash());
});
