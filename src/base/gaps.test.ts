import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Gaps } from './gaps.ts';
import { sample } from '#test/support/full.js';
import { retainedBytes } from '#test/support/retained-bytes.js';

const VALUE = Uint8Array.of(1);
const KEYS = 300;
const keyOf = (i: number): string => `k${String(i).padStart(3, '0')}`;

const keyIndex = fc.nat(KEYS);
const stepArbitrary = fc.oneof(
  fc.record({ do: fc.constant('put' as const), from: keyIndex, count: fc.constantFrom(1, 3) }),
  fc.record({ do: fc.constant('delete' as const), from: keyIndex, count: fc.nat(KEYS) }),
  fc.record({
    do: fc.constant('scan' as const),
    start: keyIndex,
    end: keyIndex,
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 5, Infinity),
  }),
);

/** A model of a store's merged layers (null for a deleted key), with the gaps that scans have found in them. */
class Keys {
  readonly #gaps = new Gaps();
  readonly #values = new Map<string, Uint8Array | null>(
    Array.from({ length: KEYS }, (_, i) => [keyOf(i), VALUE]),
  );

  put(key: string): void {
    this.#values.set(key, VALUE);
    this.#gaps.put(key);
  }

  delete(key: string): void {
    this.#values.set(key, null);
  }

  /** Checks the result of a scan, and returns the number of live keys returned and tombstones skipped. */
  scan(from: number, to: number, reverse: boolean, limit = Infinity): { living: number; deletions: number } {
    const found: string[] = [];
    let deletions = 0;
    const layers = (start: string, end: string) => this.#entries(start, end, reverse);
    for (const [key, value] of this.#gaps.scan(keyOf(from), keyOf(to), reverse, layers)) {
      if (value === null) deletions++;
      else found.push(key);
      if (found.length === limit) break;
    }
    const living = this.#entries(keyOf(from), keyOf(to), reverse).filter(([, value]) => value !== null);
    assert.deepEqual(
      found,
      living.slice(0, limit).map(([key]) => key),
    );
    return { living: found.length, deletions };
  }

  #entries(start: string, end: string, reverse: boolean): [string, Uint8Array | null][] {
    const within = [...this.#values].filter(([key]) => key >= start && key < end);
    within.sort(([a], [b]) => (a < b === reverse ? 1 : -1));
    return within;
  }
}

test('a scan misses no live key, and a repeated scan skips few tombstones, under random puts and deletes', async () => {
  const property = fc.property(fc.array(stepArbitrary, { size: 'max', maxLength: 100 }), (steps) => {
    const keys = new Keys();
    for (const step of steps) {
      if (step.do === 'scan') {
        keys.scan(step.start, step.end, step.reverse, step.limit);
        continue;
      }
      for (let i = step.from; i < Math.min(KEYS, step.from + step.count); i++) keys[step.do](keyOf(i));
    }
    for (const reverse of [false, true]) {
      keys.scan(0, KEYS, reverse);
      const { living, deletions } = keys.scan(0, KEYS, reverse);
      // Allow a few tombstones on each side of every live key.
      assert.ok(deletions <= 16 * (living + 1), `${deletions} tombstones for ${living} keys`);
    }
  });
  await fc.assert(property, { seed: 1, numRuns: sample(200) });
});

test('all gaps are discarded once new keys have split them too often', () => {
  const gaps = new Gaps();
  const deleted = Array.from({ length: 8 }, (_, i): [string, null] => [`k${i}`, null]);
  const layers = (start: string, end: string) => deleted.filter(([key]) => key >= start && key < end);
  const passedOver = (): number => [...gaps.scan('k', 'l', false, layers)].length;
  assert.equal(passedOver(), 8);
  assert.equal(passedOver(), 0);
  for (let i = 0; i < 10_000; i++) gaps.put(`k0 ${i}`);
  assert.equal(passedOver(), 8);
});

for (const count of [200, 2_000])
  test(`${count} long keys that are written into a gap take bounded memory`, () => {
    const before = retainedBytes();
    const gaps = new Gaps();
    gaps.add('a', 'z');
    for (let i = 0; i < count; i++) gaps.put(Buffer.from(`k${i}`.padEnd(8_000)).toString('latin1'));
    const grown = retainedBytes() - before;
    assert.ok(grown < 3 * 2 ** 20, `${grown} bytes for ${count} keys`);
    gaps.add('a', 'z');
    assert.equal(gaps.isEmpty, false);
  });
