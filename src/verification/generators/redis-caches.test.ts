import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '../../api/ops.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import { Work } from '../../state/redis/work.ts';
import { append, checkSaved, remove } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { RedisCommands } from './redis-commands.ts';
import { sample, soak } from '#test/support/full.js';

const SEEDS = soak ? 300 : sample(6);
/** The rewrite budget is small, so that a Redis request that used it would defer other operations. */
const OPTIONS = { valueBytesMax: 4_096, longValueBytes: 100, rewrittenBytesMax: 3_000 };

/** Mixes the generated commands with SETs, cached scripts, random results and other protocols' writes. */
function randomOp(redis: Redis, generator: RedisCommands, prng: Prng): Op {
  const args = generator.next();
  const key = prng.chance(0.5) ? (args[1] ?? 'a') : 'a';
  const value = 'v'.repeat(prng.below(3_000));
  const script = `return {math.random(1e9), redis.pcall(unpack(ARGV)), ${prng.below(3)}}`;
  const choices: Op[] = [
    redis.opOf({ commands: [['SET', key, value]] }),
    redis.opOf({ commands: [['SET', key, value, 'PX', String(1 + prng.below(30))]] }),
    redis.opOf({ commands: [['eval', script, '0', ...args]] }),
    redis.opOf({ commands: [args, generator.next(), args], watched: [] }),
    prng.chance(0.5) ? append('redis/0/a', 'x') : remove('redis/0/a'),
  ];
  return choices[prng.below(25)] ?? redis.opOf({ commands: [args] });
}

test('a log has the same replies, work and state with and without caches', (t) => {
  const counted: string[] = [];
  const end = Reflect.get(Work.prototype, 'end');
  t.mock.method(Work.prototype, 'end', function (this: Work) {
    const spentMs = end.call(this);
    counted.push(`${Math.min(this.used, this.budget)} of ${this.budget}, ${Reflect.get(this, 'entryUsed')}`);
    return spentMs;
  });
  for (let seed = 0; seed < SEEDS; seed++) {
    const prng = createPrng(seed);
    const generator = new RedisCommands(prng, { mistakes: 0.1, memberBytes: seed % 2 === 0 ? 70 : 0 });
    const [fast, plain] = [new Redis(OPTIONS), new Redis({ ...OPTIONS, hasRedisCaches: false })];
    for (let entry = 0; entry < 4; entry++) {
      const ops = Array.from({ length: 80 }, () => randomOp(fast, generator, prng));
      if (entry % 2 === 0) ops.unshift(fast.opOf({ commands: generator.growth(), watched: [] }));
      const [actual, expected] = [fast, plain].map(({ client, opened }) => ({
        results: client.batch(1 + 10 * entry, ops),
        work: counted.splice(0),
        hash: opened.machine.stateHash(),
      }));
      const requests = ops.filter(({ op }) => op === 'redis');
      for (const [at, work] of expected!.work.entries()) {
        const about = `seed ${seed}: ${JSON.stringify(requests[at]).slice(0, 300)}`;
        assert.equal(actual!.work[at], work, `${actual!.work[at]} instead of ${work}; ${about}`);
      }
      assert.deepEqual(actual, expected, `seed ${seed}`);
      // The checkpoint moves the large values of one replica to files.
      if (entry === 1) checkSaved(fast.opened);
    }
  }
});
