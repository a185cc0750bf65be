import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { checkSaved } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import { assertSameInBatches, Redis, replyOf } from '#test/support/state/redis/redis.js';
import { RedisError } from '../../api/redis/reply.ts';
import { needsLog } from '../../state/redis/command.ts';
import { commands, findCommand } from '../../state/redis/table.ts';
import { RedisCommands } from './redis-commands.ts';
import { redisSyntax } from './redis-syntax.ts';
import { sample, soak } from '#test/support/full.js';

const SEEDS = soak ? 1_000 : sample(30);

test('every Redis command has a pattern that fits its arity', () => {
  const generator = new RedisCommands(createPrng(1));
  assert.deepEqual([...redisSyntax.keys()].sort(), commands.map(({ name }) => name).sort());
  for (const command of commands)
    for (let i = 0; i < 20; i++) assert.equal(findCommand(generator.valid(command.name)), command);
});

test('no Redis command throws, and one that fails or only reads changes nothing', () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const generator = new RedisCommands(createPrng(seed), { mistakes: 0.4 });
    const redis = new Redis({ valueBytesMax: 4_096 });
    const { machine } = redis.opened;
    redis.send({ commands: generator.growth(), watched: [] });
    for (let step = 0; step < 200; step++) {
      const args = generator.next();
      const about = `seed ${seed}: ${JSON.stringify(args).slice(0, 500)}`;
      const [version, pages] = [machine.version, redis.pageCount];
      const reply = replyOf(redis.send({ commands: [args] }));
      if (reply instanceof Error) assert.doesNotMatch(reply.message, /internal error/, about);
      const command = findCommand(args);
      const row = command instanceof RedisError ? null : command;
      // A script keeps the writes before its error.
      if (row === null || !needsLog(row, args) || (reply instanceof Error && row.access !== 'logged'))
        assert.deepEqual([machine.version, redis.pageCount], [version, pages], about);
    }
    checkSaved(redis.opened);
  }
});

test('Redis commands have the same effects in one batch as in separate ones', () => {
  const redis = new Redis();
  for (let seed = 0; seed < SEEDS / 3; seed++) {
    const generator = new RedisCommands(createPrng(seed), { mistakes: 0.2 });
    const batch = (): Op[] =>
      Array.from({ length: 100 }, () => generator.next())
        // The seed of random choices depends on the position in the log entry.
        .filter((args) => !args.some((arg) => /rand|^spop$/i.test(arg)))
        .map((args) => redis.opOf({ commands: [args] }));
    const growth = redis.opOf({ commands: generator.growth(), watched: [] });
    assertSameInBatches([[growth, ...batch()], batch(), batch()], { valueBytesMax: 4_096 });
  }
});
