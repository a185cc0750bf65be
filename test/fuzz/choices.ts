import type { Prng } from '#dist/base/prng.js';

/**
 * Tokens that are significant in every line-based protocol: separators, line endings, digits, names and
 * forbidden bytes.
 */
export const lineWords: readonly string[] = [' ', '\t', '\r', '\n', '\r\n', '0', '9', 'a', '\0', 'noreply'];

/** Picks a uniformly random item. */
export function pick<T>(prng: Prng, list: readonly T[]): T {
  return list[prng.below(list.length)] as T;
}

/** Picks an item with a probability proportional to its weight. */
export function pickWeighted<T>(prng: Prng, list: readonly (readonly [weight: number, item: T])[]): T {
  let at = prng.below(list.reduce((sum, [weight]) => sum + weight, 0));
  for (const [weight, item] of list) {
    if (at < weight) return item;
    at -= weight;
  }
  throw new RangeError('weights must be positive integers');
}

export const repeat = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

/** Drops, duplicates, replaces and inserts some bytes, favouring those that are significant in the protocol. */
export function mutate(prng: Prng, input: string, meaningful: readonly string[]): string {
  let text = input;
  for (let changes = 1 + prng.below(4); changes > 0; changes--) {
    const at = prng.below(text.length + 1);
    const drop = prng.below(prng.chance(0.2) ? 20 : 3);
    const insert = pickWeighted(prng, [
      [3, ''],
      [3, pick(prng, meaningful)],
      [2, String.fromCodePoint(prng.below(256))],
      [1, text.slice(at, at + prng.below(30))],
    ]);
    text = text.slice(0, at) + insert + text.slice(at + drop);
  }
  return text;
}

/** Splits the bytes into random chunks, from a single chunk down to one byte each. */
export function* chunks(prng: Prng, input: Buffer): Generator<Buffer> {
  const longest = pickWeighted(prng, [
    [2, input.length + 1],
    [2, 1 + prng.below(64)],
    [1, 4],
    [1, 1],
  ]);
  for (let at = 0; at < input.length;) {
    const end = Math.min(input.length, at + 1 + prng.below(longest));
    // Copy the chunk, as a socket would, because the receiver may keep or modify it.
    yield Buffer.from(input.subarray(at, end));
    at = end;
  }
}
