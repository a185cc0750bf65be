/** What a seed decides. */
import type { Prng } from '#dist/base/prng.js';
import type { Configuration } from './side.ts';

export const pick = <T>(prng: Prng, choices: readonly T[]): T => choices[prng.below(choices.length)]!;

export const shuffled = <T>(prng: Prng, items: readonly T[]): T[] =>
  items
    .map((item) => [prng.uint32(), item] as const)
    .sort(([a], [b]) => a - b)
    .map(([, item]) => item);

/** Puts each directive into the file or among the flags. The name of one that can be repeated includes its first value, as in `user app`. */
export function configure(prng: Prng, directives: Readonly<Record<string, string | number>>): Configuration {
  const [lines, flags]: [string[], string[]] = [[], []];
  for (const [name, value] of shuffled(prng, Object.entries(directives))) {
    if (prng.chance(0.5)) lines.push(`${name} ${value === '' ? '""' : value}`);
    else flags.push(...`--${name} ${value}`.split(' '));
  }
  return { lines, flags };
}
