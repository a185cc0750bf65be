import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeReply } from '../../../../api/redis/reply.ts';
import { bytesOf } from '../../../../base/byte-strings.ts';
import { createPrng } from '../../../../base/prng.ts';
import { RespParser } from './resp-parser.ts';

test('arguments of any size survive any division into chunks', () => {
  for (let seed = 0; seed < 100; seed++) {
    const prng = createPrng(seed);
    const below = (bound: number): number => Math.floor(prng.float() * bound);
    const size = (): number => [below(20), below(400), 1_015 + below(20), below(4_000)][below(4)] as number;
    const argument = (): string => String.fromCharCode(...Array.from({ length: size() }, () => below(256)));
    const commands = Array.from({ length: 6 }, () => Array.from({ length: 1 + below(5) }, argument));
    const input = bytesOf(commands.map((args) => encodeReply(args, 2)).join(''));
    const parser = new RespParser({ argumentBytesMax: () => Infinity, commandBytesMax: () => Infinity });
    const parsed: unknown[] = [];
    for (let at = 0; at < input.length;) {
      parser.push(input.subarray(at, (at += 1 + 3 * size())));
      if (at < input.length && below(3) === 0) continue;
      for (let next = parser.next(true); next !== null; next = parser.next(true)) parsed.push(next);
    }
    assert.deepEqual(parsed, commands, `seed ${seed}`);
  }
});
