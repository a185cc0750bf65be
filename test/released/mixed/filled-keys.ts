import type { Client } from '#dist/client/index.js';

const PREFIX = 'filled/';
const AT_ONCE = 2_000;
/** Keys per range read. A server keeps a range's snapshot for only a minute. */
const SLICE = 50_000;

const keyOf = (number: number): string => `${PREFIX}${String(number).padStart(9, '0')}`;
const valueOf = (number: number): string => `value ${number} `.padEnd(100, '.');

/** Writes `keys` keys that never change afterwards. */
export async function fill(client: Client, keys: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const number = next++;
      await client.put(keyOf(number), valueOf(number));
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, write));
}

/** Fails unless exactly the written keys exist, with their original values. */
export async function checkFilled(client: Client, keys: number): Promise<void> {
  let number = 0;
  for (let found = SLICE; found === SLICE;) {
    found = 0;
    for await (const entry of client.range({ start: keyOf(number), end: `${PREFIX}:`, limit: SLICE })) {
      if (entry.key !== keyOf(number) || entry.string() !== valueOf(number))
        throw new Error(`expected ${keyOf(number)}, but found ${entry.key} with value "${entry.string()}"`);
      number++;
      found++;
    }
  }
  if (number !== keys) throw new Error(`${keys} keys were written, but ${number} were found`);
}
