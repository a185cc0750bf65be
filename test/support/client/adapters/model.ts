/** Helpers for the tests that compare an adapter with its library's in-memory store. */
import type { TestContext } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import type { Client } from '#dist/client/index.js';

export const HOUR_MS = 3_600_000;
/** The cluster's clock keeps running while the stores' clock is frozen. */
export const TOLERANCE_MS = HOUR_MS / 4;

/** Keys on both sides of each size limit, long keys that differ only at the end, and one that UTF-8 cannot encode. */
export const KEYS = [
  ...['a', 'a:b', 'ü', 'half\ud800', 'half\ud801'],
  ...[240, 251, 1_100, 5_000].map((length) => 'k'.repeat(length)),
  ...['x', 'y:z'].map((end) => `${'€'.repeat(100)}:${end}`),
];

export type Pick = <T>(choices: readonly T[]) => T;

export function picker(seed: number): Pick {
  const prng = createPrng(seed);
  return <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
}

/** Runs randomly chosen actions, and `check` after each. A failure lists the last actions. */
export async function play(
  pick: Pick,
  steps: number,
  actions: Record<string, (key: string) => unknown>,
  check: () => Promise<void>,
): Promise<void> {
  const calls: string[] = [];
  for (let step = 0; step < steps; step++) {
    const [name, key] = [pick(Object.keys(actions)), pick(KEYS)];
    calls.push(`${name} of key ${KEYS.indexOf(key)}`);
    try {
      await actions[name]?.(key);
      await check();
    } catch (cause) {
      throw new Error(`the stores differ after ${calls.slice(-10).join(', ')}`, { cause });
    }
  }
}

/** Stops `Date.now`. Returns a function that advances it, and shortens the keys' lifetimes by as much. */
export function controlTime(t: TestContext, client: Client, prefix: string): (ms: number) => Promise<void> {
  let nowMs = Date.now();
  // `t.mock.method` would record a stack trace for each of the many calls.
  const original = Date.now.bind(Date);
  Date.now = () => nowMs;
  t.after(() => void (Date.now = original));
  return async (ms) => {
    nowMs += ms;
    for await (const { keyBytes, ttl } of client.keys({ prefix })) {
      const left = (ttl ?? Infinity) - ms;
      if (left < TOLERANCE_MS) await client.delete(keyBytes);
      else if (left < Infinity) await client.touch(keyBytes, left);
    }
  };
}
