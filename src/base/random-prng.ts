import { randomInt } from 'node:crypto';
import { createPrng, type Prng } from './prng.ts';

const SEEDS = 2 ** 48 - 1;

/** Creates a randomly seeded generator for use outside the simulator. */
export const randomPrng = (): Prng => createPrng(randomInt(SEEDS));
