import assert from 'node:assert/strict';
import type { Prng } from '#dist/base/prng.js';
import { encodeReply } from '#dist/api/redis/reply.js';
import { commandBytes, RespFault, RespParser } from '#dist/server/protocols/redis/wire/resp-parser.js';
import { chunks, lineWords, mutate, pick, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';

const LIMITS = { argumentBytesMax: () => 60, commandBytesMax: () => 400 };
const WORDS = [...lineWords, '*', '$', '-', '"', "'", '\\', '\\x', '\xff', '*1\r\n$4\r\nEVIL\r\n', '$-1\r\n'];

const argumentOf = (prng: Prng): string =>
  repeat(prng.below(prng.chance(0.1) ? 40 : 4), () => pick(prng, WORDS)).join('');

/** Quotes an argument of an inline command. */
function quote(prng: Prng, arg: string): string {
  if (/^\w+$/.test(arg) && prng.chance(0.5)) return arg;
  if (!/[\n\\]/.test(arg) && prng.chance(0.5)) return `'${arg.replaceAll("'", "\\'")}'`;
  return `"${arg.replaceAll(/\W/g, (char) => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}

const encode = (prng: Prng, args: readonly string[]): string =>
  prng.chance(0.7)
    ? encodeReply(args, 2)
    : args.map((arg) => quote(prng, arg)).join(pick(prng, [' ', ' \t '])) +
      pick(prng, ['\n', '\r\n', ' \r\n\r\n']);

/** Parses the input. A connection that is busy lets several chunks accumulate. */
function parse(
  input: Iterable<Buffer>,
  isAuthenticated: boolean,
  isBusy: () => boolean,
): (string[] | RespFault)[] {
  const parser = new RespParser(LIMITS);
  const results: (string[] | RespFault)[] = [];
  const drain = (): void => {
    for (let next = parser.next(isAuthenticated); next !== null; next = parser.next(isAuthenticated))
      results.push(next);
    assert.ok(
      parser.startedBytes <= LIMITS.commandBytesMax(),
      'an incomplete command stays within the limit',
    );
  };
  for (const chunk of input) {
    parser.push(chunk);
    if (!isBusy()) drain();
  }
  drain();
  return results;
}

export const redisProtocol: FuzzProtocol = {
  name: 'redis',
  about:
    'the RESP parser: commands arrive unchanged, and the results are the same however the input is split',
  run(prng) {
    const commands = repeat(1 + prng.below(6), () => repeat(1 + prng.below(11), () => argumentOf(prng)));
    const valid = commands.map((args) => encode(prng, args)).join('');
    const isValid = prng.chance(0.4);
    const isAuthenticated = isValid || prng.chance(0.7);
    const input = Buffer.from(isValid ? valid : mutate(prng, valid, WORDS), 'latin1');
    const whole = parse([input], isAuthenticated, () => false);
    assert.deepEqual(
      parse(chunks(prng, input), isAuthenticated, () => prng.chance(0.3)),
      whole,
    );
    if (!isValid) return;
    const fits = (args: readonly string[]): boolean =>
      commandBytes(args) <= LIMITS.commandBytesMax() &&
      args.every((arg) => arg.length <= LIMITS.argumentBytesMax());
    assert.deepEqual(
      whole.map((result) => (result instanceof RespFault ? result.isFatal : result)),
      commands.map((args) => fits(args) && args),
    );
  },
};
