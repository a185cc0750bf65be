import { randomInt } from 'node:crypto';
import { createPrng, type Prng } from '../base/prng.ts';

const SEEDS = 2 ** 48 - 1;

/** Creates a randomly seeded generator for one component of a production server. */
export const randomPrng = (): Prng => createPrng(randomInt(SEEDS));
