/** Verifies that the checks of the mixed-version tests detect faults. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Entry, Range, Watch, WatchEvent } from '#dist/client/index.js';
import { faultsOfHolds } from './lockers.ts';
import { Observer, type Watching } from './observer.ts';

const put = (version: number, key: string, value = `${version}`): WatchEvent & Entry => ({
  type: 'put',
  ...{ key, version, ttl: null, flags: 0, keyBytes: Buffer.from(key), value: Buffer.from(value) },
  string: () => value,
  json: () => JSON.parse(value),
});

/** A fake store with the given events for a full watch and a prefix watch, and the given range entries. */
function store(
  all: readonly WatchEvent[],
  ofPrefix: readonly WatchEvent[],
  entries: readonly Entry[],
): Watching {
  const version = all.at(-1)?.version ?? 0;
  return {
    watch: ({ prefix, signal } = {}) => {
      const events = prefix === undefined ? all : ofPrefix;
      return {
        started: Promise.resolve(1),
        async *[Symbol.asyncIterator]() {
          yield* events;
          await new Promise((_, reject) =>
            signal?.addEventListener('abort', () => reject(new Error('aborted'))),
          );
        },
        [Symbol.asyncDispose]: async () => undefined,
      } satisfies Watch;
    },
    range: () =>
      ({
        version: Promise.resolve(version),
        isPartial: false,
        async *[Symbol.asyncIterator]() {
          yield* entries;
        },
        [Symbol.asyncDispose]: async () => undefined,
      }) satisfies Range,
  };
}

const faultsOf = async (...given: Parameters<typeof store>): Promise<string> =>
  (await (await Observer.start(store(...given), ['a'])).finish()).join();

const [one, two, three] = [put(1, 'a'), put(2, 'b'), put(3, 'a')];

test('a watch that misses, repeats or invents a change is detected', async () => {
  assert.equal(await faultsOf([one, two, three], [one, three], [three]), '');
  assert.match(await faultsOf([one, three], [one, three], [three]), /reported change 3 after 1/);
  assert.match(await faultsOf([one, two, two, three], [one, three], [three]), /reported change 2 after 2/);
  assert.match(
    await faultsOf([one, two, three], [three], [three]),
    /the watch of a reported different changes/,
  );
  assert.match(
    await faultsOf([one, two, three], [one, three], [put(3, 'a', 'other')]),
    /reported a as 3 3, .* is 3 other/,
  );
  assert.match(await faultsOf([one, two, three], [one, three], []), /reported a as 3 3, but it is undefined/);
});

test('overlapping lock holders and decreasing fencing tokens are detected', () => {
  const hold = (token: number, fromMs: number, toMs: number) => ({ lock: 'l', token, fromMs, toMs });
  assert.deepEqual(faultsOfHolds([hold(5, 3, 4), hold(4, 1, 2), { ...hold(1, 1, 9), lock: 'other' }]), []);
  assert.match(faultsOfHolds([hold(4, 1, 3), hold(5, 2, 4)]).join(), /held l at the same time/);
  assert.match(faultsOfHolds([hold(5, 1, 2), hold(4, 3, 4)]).join(), /token 4 after 5/);
});
