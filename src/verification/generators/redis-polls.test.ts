import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { asText } from '../../base/byte-strings.ts';
import { createPrng } from '../../base/prng.ts';
import { commands, polledKeys, rowOf } from '../../state/redis/table.ts';
import { Redis } from '#test/support/state/redis/redis.js';
import { RedisCommands } from './redis-commands.ts';
import { largeCase } from '#test/support/full.js';

test(
  'a poll whose keys do not exist changes nothing in the log, and has the same reply as a read',
  largeCase,
  () => {
    const untested = new Set(commands.filter(({ flags }) => flags.has('poll')));
    for (let seed = 0; seed < 200; seed++) {
      const generator = new RedisCommands(createPrng(seed), { mistakes: 0.1 });
      const redis = new Redis();
      const { machine } = redis.opened;
      for (let count = 0; count < 40; count++) {
        const args = generator.next();
        const request = { database: 0, resp: seed % 2 === 0 ? 2 : 3, commands: [args] } as const;
        const findsNothing = polledKeys(request)?.every((key) => !machine.redis.has(key)) === true;
        const read = findsNothing ? machine.redis.read(request, NO_ORIGIN, redis.nowMs, null) : null;
        const { version } = machine;
        const { value = '', blocked = null } = redis.send(request);
        if (read === null) continue;
        assert.deepEqual(
          [args, asText(read.encoded), read.blocked, machine.version],
          [args, asText(value), blocked, version],
        );
        untested.delete(rowOf(args)!);
      }
    }
    assert.deepEqual(
      [...untested].map(({ name }) => name),
      [],
    );
  },
);
