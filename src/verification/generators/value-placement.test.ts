import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { RedisCommands } from './redis-commands.ts';
import { checkSaved } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { sample } from '#test/support/full.js';

test('Redis commands give the same replies and hash with and without value files', () => {
  const [filed, plain] = [new Redis({ separatedBytesMin: 40 }), new Redis({ separatedBytesMin: Infinity })];
  const generator = new RedisCommands(createPrng(34), { mistakes: 0, members: 20, memberBytes: 70 });
  for (let i = 0; i < sample(800); i++) {
    const commands = [generator.next()];
    assert.deepEqual(filed.send({ commands }), plain.send({ commands }), commands[0]?.[0]);
    filed.opened.machine.save();
  }
  assert.equal(filed.opened.machine.stateHash(), plain.opened.machine.stateHash());
  checkSaved(filed.opened);
});
