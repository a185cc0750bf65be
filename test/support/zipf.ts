import type { Prng } from '#dist/base/prng.js';

/** Draws numbers below `count`, where the chance of `n` is proportional to 1 / (n + 1) ** `exponent`. */
export function zipf(prng: Prng, count: number, exponent = 0.9): () => number {
  let total = 0;
  const sums = Float64Array.from({ length: count }, (_, n) => (total += (n + 1) ** -exponent));
  return () => {
    const point = (prng.uint32() / 2 ** 32) * total;
    let [low, high] = [0, count - 1];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (sums[middle]! <= point) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}
