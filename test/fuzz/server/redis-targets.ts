/** The commands of the Redis protocol, from its command tables. Each target covers several, because there are hundreds. */
import type { Prng } from '#dist/base/prng.js';
import { encodeReply } from '#dist/api/redis/reply.js';
import { commandGroups } from '#dist/state/redis/table.js';
import { portCommandGroups } from '#dist/server/protocols/redis/dispatch.js';
import { pick, pickWeighted, repeat } from '../choices.ts';
import { tokenFor, type Target } from './target.ts';
import { extremeNumber, oddText, perhapsTruncated, smallNumber, word } from './values.ts';

const KEYWORDS = (
  'nx xx gt ex px count match type limit withscores byscore bylex rev left right min max block streams group maxlen ' +
  'id user auth setname on off filterby pattern kvraft notify-keyspace-events * ~ $ > - + (1 [a 1-1 inf'
).split(' ');

/** Gives the fuzzer's keys a value of each type. */
const SETUP = ['set 1 1', 'rpush a 1 a', 'hset b 1 a', 'sadd a/1 1 a', 'zadd a/2 1 a', 'xadd lock * 1 a'];

function commandOf(prng: Prng, { name, arity }: { readonly name: string; readonly arity: number }): string[] {
  const words = name.split('|');
  const count = Math.abs(arity) - words.length + (arity < 0 || prng.chance(0.1) ? prng.below(5) : 0);
  const argument = (): unknown =>
    pickWeighted<() => unknown>(prng, [
      [5, () => word(prng)],
      [4, () => smallNumber(prng)],
      [4, () => pick(prng, KEYWORDS)],
      [2, () => extremeNumber(prng)],
      [1, () => oddText(prng).slice(0, 60_000)],
    ])();
  return [...words, ...repeat(Math.max(0, count), () => String(argument()))];
}

export const redisTargets: readonly Target[] = [
  ...Object.entries(commandGroups),
  ...Object.entries(portCommandGroups).map(([group, rows]) => [`port ${group}`, rows] as const),
].map(([group, rows]) => ({
  name: `redis ${group}`,
  async send(prng, server) {
    const chosen = repeat(20, () => commandOf(prng, pick<(typeof rows)[number]>(prng, rows)));
    const all = [
      ['hello', pick(prng, ['2', '3']), 'auth', 'root', tokenFor(prng, server)],
      ...SETUP.map((command) => command.split(' ')),
      ...(prng.chance(0.3) ? [['multi'], ...chosen, ['exec']] : chosen),
    ];
    const request = perhapsTruncated(
      prng,
      Buffer.from(all.map((args) => encodeReply(args, 2)).join(''), 'latin1'),
    );
    const response = (await server.exchange('redisPort', request)).toString('latin1');
    return { request, response, isInternalError: response.includes('-ERR internal error') };
  },
}));
