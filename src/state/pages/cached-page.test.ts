import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sample } from '#test/support/full.js';
import { checkSaved } from '#test/support/state/kv.js';
import { lowerSettings, Redis, wordsOf } from '#test/support/state/redis/redis.js';
import { createPrng, type Prng } from '../../base/prng.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { CachedPage } from './cached-page.ts';
import { Leaf } from './leaf.ts';

const FILLS = [
  'HSET h 400*(# #)',
  'RPUSH l 400*(#)',
  'ZADD z 400*(# #)',
  `RPUSH q 40*(${'x'.repeat(700)})`,
].map(wordsOf);

/** Exceeds the lowered limit for replies, which discards the writes of the request. */
const ABORT = ['SRANDMEMBER', 'one', '-200'];

/** A command that edits few entries, so that its pages record their undo instead of being copied. */
function drawEdit(prng: Prng, suffixes: readonly string[]): string[] {
  const name = (): string => String(prng.below(500));
  const value = name().padEnd(prng.chance(0.02) ? 5_000 : prng.below(80), '.');
  const suffix = suffixes[prng.below(suffixes.length)] as string;
  const commands = [
    `HSET h${suffix} ${name()} ${value}`,
    `HDEL h${suffix} ${name()}`,
    `HGET h${suffix} ${name()}`,
    `LPUSH l${suffix} ${value}`,
    `RPOP l${suffix} 2`,
    `LSET l${suffix} ${name()} ${value}`,
    `LREM l${suffix} 0 ${name()}`,
    `ZADD z${suffix} ${name()} ${name()}`,
    `ZPOPMIN z${suffix}`,
    `ZRANK z${suffix} ${name()}`,
    `RPUSH q${suffix} ${value.repeat(9)}`,
    `LTRIM q${suffix} ${prng.chance(0.05) ? 12 : 1} -1`,
  ];
  return wordsOf(commands[prng.below(commands.length)] as string);
}

/** Two machines with the same requests. The second reads every page from its storage. */
class Pair {
  readonly cached = new Redis();
  readonly plain = new Redis({ pageCacheBytesMax: 0 });

  constructor() {
    this.send([['SADD', 'one', 'a member'], ...FILLS]);
  }

  /** Returns true if the block was aborted. */
  send(commands: string[][]): boolean {
    this.plain.opened.machine.internals.redis.pages.dropCache();
    const [result, expected] = [this.cached, this.plain].map((each) => each.send({ commands, watched: [] }));
    assert.deepEqual(result, expected);
    return result?.exceeded !== undefined;
  }

  assertSameHash(): void {
    assert.equal(this.cached.opened.machine.stateHash(), this.plain.opened.machine.stateHash());
  }

  run(prng: Prng, suffixes: readonly string[]): void {
    let aborts = 0;
    for (let step = 0; step < sample(1_200); step++) {
      const commands = Array.from({ length: 1 + prng.below(prng.chance(0.1) ? 60 : 6) }, () =>
        drawEdit(prng, suffixes),
      );
      if (prng.chance(0.5)) commands.splice(1 + prng.below(commands.length), 0, ABORT);
      aborts += Number(this.send(commands));
      if (prng.chance(0.05)) this.cached.flushPages();
      if (prng.chance(0.1)) this.assertSameHash();
    }
    assert(aborts > 50, String(aborts));
    assert.deepEqual(this.cached.stored, this.plain.stored);
  }
}

test('requests that are aborted midway leave no edit in a cached page', (t) => {
  lowerSettings(t, { redisReplyBytesMax: 1_000 });
  const pair = new Pair();
  pair.run(createPrng(1), ['']);
  checkSaved(pair.cached.opened);
});

test('damaged collections that share their pages give the same results with and without the cache', (t) => {
  lowerSettings(t, { redisReplyBytesMax: 1_000 });
  const pair = new Pair();
  for (const { opened } of [pair.cached, pair.plain]) {
    const { storage } = opened.machine.internals;
    const records = [...storage.range(prefixRange(`${namespaces.record}redis/0/`))];
    for (const [key, record] of records) storage.put(`${key}2`, record);
  }
  assert(!pair.send(['HSET h 7 new', 'HGET h2 7', 'HSET h2 7 newer', 'HGET h 7'].map(wordsOf)));
  pair.run(createPrng(2), ['', '', '', '2']);
});

test('the history keeps the committed pages of a collection that a request edits and then deletes', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  redis.call(...wordsOf('RPUSH l 400*(#)'));
  const items = redis.call('LRANGE', 'l', 0, -1);
  const at = machine.version;
  redis.block(['LSET l 5 edited', 'RPOP l', 'DEL l']);
  const request = { database: 0, resp: 2, commands: [['LRANGE', 'l', '0', '-1']], at } as const;
  const origin = { user: '', epochMs: 0, isLeader: true };
  assert.deepEqual(machine.redis.read(request, origin, redis.nowMs, null).reply, items);
});

test('an aborted request leaves no undo record in a leaf that it has merged', (t) => {
  lowerSettings(t, { redisReplyBytesMax: 1_000 });
  const redis = new Redis();
  redis.call('SADD', 'one', 'a member');
  redis.call(...wordsOf('RPUSH l 400*(#)'));
  // This leaves 16 items in the first leaf and 34 in the second, so the next removal merges them.
  redis.call('LPOP', 'l', 48);
  for (let item = 70; item < 100; item++) redis.call('LREM', 'l', 1, item);
  const merges = t.mock.method(Leaf.prototype, 'joined');
  assert(redis.send({ commands: [['LPOP', 'l'], ABORT], watched: [] }).exceeded !== undefined);
  assert.equal(merges.mock.callCount(), 1);
  // A record can refer to an argument, and so keep the whole request in memory.
  const restores = t.mock.method(CachedPage.prototype, 'restore');
  redis.flushPages();
  assert.equal(restores.mock.callCount(), 0);
});

test('a leaf that an aborted request has enlarged returns to the memory that the cache has counted', () => {
  const leaf = Object.assign(new Leaf(), { page: 1 });
  leaf.insert(0, 'key', 'value');
  const cached = Object.assign(new CachedPage(1, leaf, null), { bytes: leaf.memoryBytes });
  (cached.lend() as Leaf).insert(0, 'large', 'x'.repeat(4_000));
  cached.release();
  assert.deepEqual([cached.committed.length, cached.committed.memoryBytes], [1, cached.bytes]);
});

test('a leaf that is read repeatedly is cached, within the limit', () => {
  const redis = new Redis({ pageCacheBytesMax: 20_000 });
  const { pages } = redis.opened.machine.internals.redis;
  redis.call(...wordsOf('RPUSH l 4000*(#)'));
  redis.flushPages();
  pages.dropCache();
  for (let read = 0; read < 10; read++) redis.call('LINDEX', 'l', 0);
  assert(pages.cached(1, 1)?.committed.isLeaf === true);
  for (let read = 0; read < 10; read++) redis.call('LRANGE', 'l', 0, -1);
  const leaves = Array.from({ length: 70 }, (_, page) => pages.cached(1, page)).filter(
    (cached) => cached?.committed.isLeaf,
  );
  assert(leaves.reduce((sum, cached) => sum + (cached?.bytes ?? 0), 0) <= 20_000);
});
