import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sample } from '#test/support/full.js';
import { checkSaved, expire, setClock } from '#test/support/state/kv.js';
import { EPOCH_MS, Redis, wordsOf } from '#test/support/state/redis/redis.js';
import { createPrng } from '../../base/prng.ts';
import { prefixRange } from '../format/namespaces.ts';
import { EXPIRY_INDEXES } from './key-expiry.ts';

const HOUR_MS = 3_600_000;

const entriesOf = ({ opened }: Redis): string[] =>
  EXPIRY_INDEXES.flatMap((index) => Array.from(opened.storage.range(prefixRange(index)), ([key]) => key));

/** The memory that postponed entries can take is a share of that for a request. */
const withMemory = (requestMemoryBytes: number): Redis =>
  new Redis({ requestMemoryBytes, sessionTtlMs: Number.MAX_SAFE_INTEGER / 2 });

test('extending a TTL leaves the index alone until the state is saved', () => {
  const redis = new Redis();
  redis.block(['set a v ex 3600', `set b v pxat ${EPOCH_MS + HOUR_MS}`]);
  const before = entriesOf(redis);
  for (; redis.nowMs < 100; redis.nowMs++)
    redis.block(['set a v ex 3600', `pexpireat b ${EPOCH_MS + HOUR_MS + redis.nowMs}`]);
  assert.deepEqual(entriesOf(redis), before);
  checkSaved(redis.opened);
  assert.notDeepEqual(entriesOf(redis), before);
});

test('postponed entries are limited by the memory, and are moved in steps before a checkpoint', () => {
  const redis = withMemory(100 * 3_072);
  const setAll = (): unknown => redis.block(Array.from({ length: 300 }, (_, at) => `set k${at} v ex 3600`));
  setAll();
  const before = new Set(entriesOf(redis));
  const left = (): number => entriesOf(redis).filter((entry) => before.has(entry)).length;
  redis.nowMs++;
  setAll();
  assert.equal(left(), 100);
  assert.equal(redis.opened.machine.save(1_280), false);
  assert.equal(left(), 90);
});

test('a server that postpones entries has the results and the saved state of one that does not', () => {
  for (let seed = 1; seed <= sample(8); seed++) {
    const prng = createPrng(seed);
    const both = [withMemory(1), withMemory(seed % 2 === 0 ? 2 ** 30 : 3 * 2_048)] as const;
    let [nowMs, epochMs, postponing] = [1, EPOCH_MS, 0];
    const agree = (step: (redis: Redis) => unknown): void => {
      const [exact, lazy] = both.map((redis) => {
        redis.nowMs = nowMs;
        return [step(redis), redis.opened.machine.stateHash()];
      });
      assert.deepEqual(lazy, exact, `seed ${seed}`);
    };
    for (let count = 0; count < 400; count++) {
      const [key, other] = [`k${prng.below(6)}`, `k${prng.below(6)}`];
      // Round times make entries of one key collide.
      const ms = (1 + prng.below(8)) * 600_000 - (nowMs % 600_000);
      const commands = [
        ...[`set ${key} v px ${ms}`, `set ${key} v pxat ${epochMs + nowMs + ms}`, `pexpire ${key} ${ms} gt`],
        ...[`pexpire ${key} ${ms}`, `pexpire ${key} ${ms} gt`, `pexpireat ${key} ${epochMs + nowMs + ms} gt`],
        ...[`hset ${key} f v`, `hpexpire ${key} ${ms} fields 1 f`, `rename ${key} ${other}`, `del ${key}`],
        ...[`persist ${key}`, 'keys *', 'dbsize'],
      ];
      if (prng.chance(0.5)) commands.length = 5;
      const command = wordsOf(commands[prng.below(commands.length)]!);
      agree((redis) => redis.call(...command));
      if (String(entriesOf(both[0])) !== String(entriesOf(both[1]))) postponing++;
      nowMs += prng.chance(0.03) ? prng.below(HOUR_MS) : prng.below(1_000);
      const [exactMs, lazyMs] = both.map(({ opened }) => opened.machine.nextDeadlineMs() ?? Infinity);
      assert.ok(lazyMs! <= exactMs!, 'the leader misses no deadline');
      if (prng.chance(0.2)) agree(({ opened }) => expire(opened.machine, nowMs));
      if (prng.chance(0.02)) {
        const isAfterDowntime = prng.chance(0.5);
        epochMs += prng.below(HOUR_MS) - HOUR_MS / 4;
        agree(({ opened }) => setClock(opened.machine, epochMs, nowMs, isAfterDowntime));
      }
      if (prng.chance(0.01)) agree((redis) => (checkSaved(redis.opened), entriesOf(redis)));
    }
    assert.ok(postponing > 20, `seed ${seed} postponed entries in only ${postponing} steps`);
  }
});
