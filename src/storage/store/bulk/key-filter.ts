/** A Bloom filter for the 32-bit hashes of keys. About one in 1,500 absent keys passes it. */

const BITS_PER_KEY = 16;
const PROBES = 8;

export type KeyFilter = Int32Array;

export const newFilter = (keys: number): KeyFilter =>
  new Int32Array(1 + Math.ceil((BITS_PER_KEY * keys) / 32));

/** Each probe mixes the hash again, and takes the word from its high bits and the bit from its low ones. */
const nextProbe = (probe: number): number => Math.imul(probe ^ (probe >>> 15), 0x2c1b_3c6d) + 1;

const wordOf = (filter: KeyFilter, probe: number): number => ((probe >>> 0) * filter.length * 2 ** -32) >>> 0;

export function addToFilter(filter: KeyFilter, hash: number): void {
  for (let left = PROBES, probe = hash; left > 0; left--, probe = nextProbe(probe) | 0) {
    const word = wordOf(filter, probe);
    filter[word] = (filter[word] as number) | (1 << probe);
  }
}

export function mayContain(filter: KeyFilter, hash: number): boolean {
  for (let left = PROBES, probe = hash; left > 0; left--, probe = nextProbe(probe) | 0)
    if (((filter[wordOf(filter, probe)] as number) & (1 << probe)) === 0) return false;
  return true;
}
