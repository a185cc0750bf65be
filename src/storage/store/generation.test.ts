import assert from 'node:assert/strict';
import { test } from 'node:test';
import v8 from 'node:v8';
import vm from 'node:vm';
import * as fc from 'fast-check';
import { SortedKeys } from '../../base/sorted-keys.ts';
import { encodeRecord } from '../../state/format/records.ts';
import { Generation } from './generation.ts';
import { bytes, text } from '#test/support/storage/store/store.js';
import { largeCase, sample } from '#test/support/full.js';

v8.setFlagsFromString('--expose-gc');
const collectGarbage = vm.runInNewContext('gc') as () => void;

function heapBytes(): number {
  collectGarbage();
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Keeps measured generations alive, because freeing one would distort the next measurement. */
const measured: Generation[] = [];

/** Returns the ratio of a generation's estimated size to its measured size. */
function measure(entries: number, make: (i: number) => Uint8Array | null): number {
  const generation = new Generation();
  const before = heapBytes();
  for (let i = 0; i < entries; i++) generation.put(`k${String(i).padStart(30, '0')}`, make(i));
  const taken = heapBytes() - before;
  measured.push(generation);
  return generation.bytes / taken;
}

test(
  'the size estimate of a generation is close to its real memory use, for all value sizes',
  largeCase,
  () => {
    const record = (bytes: number) => (version: number) =>
      encodeRecord({ version, flags: 0, expiresAtMs: 0, lease: 0, value: new Uint8Array(bytes) });
    const shares = [
      measure(30_000, record(10)),
      measure(30_000, record(100)),
      measure(10_000, record(1_000)),
      measure(1_000, record(20_000)),
      measure(30_000, () => null),
    ];
    // A fifth of the memory may be in a partly filled slab.
    for (const share of shares)
      assert(share > 0.55 && share < 1.4, shares.map((each) => each.toFixed(2)).join(' '));
  },
);

test('replaced values use no more memory than live ones, whether small or large', () => {
  const generation = new Generation();
  const sizes = [10, 1_000, 40_000, 300_000];
  for (let i = 0; i < 2_000; i++) generation.put(`k${i % 40}`, new Uint8Array(sizes[i % 4] ?? 0));
  const bytes = 10 * sizes.reduce((sum, size) => sum + size, 0);
  // Between two writes, usage may exceed the limit by one chunk.
  assert(generation.usedBytes < 2 * bytes + 600_000, `${generation.usedBytes} of ${bytes}`);
  for (let i = 0; i < 40; i++) assert.equal(generation.get(`k${i}`)?.length, sizes[i % 4]);
});

test('memory stays bounded when one key is overwritten repeatedly among other keys', () => {
  for (const size of [1_000, 5_000, 20_000, 40_000]) {
    for (const others of [3, 10]) {
      const generation = new Generation();
      for (let i = 0; i < others; i++) generation.put(`k${i}`, new Uint8Array(size));
      let most = 0;
      for (let i = 0; i < 1_000; i++) {
        generation.put('k hot', new Uint8Array(size));
        most = Math.max(most, generation.usedBytes);
      }
      const bytes = (others + 1) * size;
      assert(most < 3 * bytes + 10_000, `${most} of ${bytes}`);
    }
  }
});

const keyArbitrary = fc
  .tuple(fc.constantFrom('\0', 'a', 'b', 'k', '\xff'), fc.string({ unit: 'binary-ascii', maxLength: 2 }))
  .map(([namespace, rest]) => namespace + rest);
const boundArbitrary = fc.oneof(keyArbitrary, fc.constantFrom('', 'a', 'b', 'c', 'l', '\u0100'));
const stepArbitrary = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('put' as const), key: keyArbitrary }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('remove' as const), key: keyArbitrary }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('sort' as const), key: keyArbitrary }) },
  { weight: 1, arbitrary: fc.constant({ do: 'follow' as const }) },
  {
    weight: 2,
    arbitrary: fc.record({
      do: fc.constant('scan' as const),
      start: boundArbitrary,
      end: boundArbitrary,
      reverse: fc.boolean(),
    }),
  },
);

test('a scan returns the entries in order, for any sequence of writes, scans and new generations', async () => {
  const run = fc.property(fc.array(stepArbitrary, { size: 'large', maxLength: 200 }), (steps) => {
    let generation = new Generation();
    let model = new Map<string, string | null>();
    steps.forEach((step, i) => {
      if (step.do === 'put') {
        const value = i % 5 === 0 ? null : `value ${i}`;
        generation.put(step.key, value === null ? null : bytes(value));
        model.set(step.key, value);
      } else if (step.do === 'remove') {
        generation.remove(step.key);
        model.delete(step.key);
      } else if (step.do === 'sort') {
        generation.sortSome(step.key, 1);
      } else if (step.do === 'follow') {
        generation = new Generation(generation);
        model = new Map();
      } else {
        const { start, end, reverse } = step;
        const found = [...generation.range(start, end, reverse)].map(([key, value]) => [
          key,
          value === null ? null : text(value),
        ]);
        const expected = [...model].filter(([key]) => key >= start && key < end);
        expected.sort(([a], [b]) => (a < b ? -1 : 1));
        assert.deepEqual(found, reverse ? expected.reverse() : expected);
      }
    });
  });
  await fc.assert(run, { numRuns: sample(300), seed: 1 });
});

test('only scanned namespaces are kept sorted, and only for a few generations after the last scan', () => {
  const fill = (generation: Generation): number => {
    for (let i = 0; i < 1_000; i++) generation.put(`k${i}`, bytes('value'));
    generation.put('x', bytes('value'));
    return generation.bytes;
  };
  const first = new Generation();
  const bytesUnordered = fill(first);
  assert.equal([...first.range('x', 'y', false)].length, 1);
  assert.ok(first.bytes < bytesUnordered + 100, 'the scan covered another namespace');
  assert.equal([...first.range('k', 'l', false)].length, 1_000);
  assert.ok(first.bytes > bytesUnordered + 40_000);
  let last = first;
  let kept = 0;
  for (; kept < 100; kept++) {
    last = new Generation(last);
    assert.deepEqual([...last.range('k', 'l', false)], [], 'an empty scan does not keep a namespace sorted');
    if (fill(last) === bytesUnordered) break;
  }
  assert.ok(kept > 1 && kept < 20, `${kept} generations`);
});

test('the expiry indexes are sorted before their first scan', () => {
  for (const namespace of ['x', 'y', 'L']) {
    const generation = new Generation(new Generation());
    for (let i = 0; i < 1_000; i++) generation.put(`${namespace}${i}`, bytes('value'));
    const before = generation.bytes;
    assert.equal([...generation.range(namespace, `${namespace}~`, false)].length, 1_000);
    assert.equal(generation.bytes, before);
  }
});

test('sorting one namespace does not disturb a scan in progress over another', () => {
  const generation = new Generation();
  for (let i = 0; i < 600; i++) for (const name of ['a', 'k']) generation.put(`${name}${i}`, bytes('value'));
  const outer = generation.range('k', 'l', false);
  const keys: string[] = [];
  for (let i = 0; i < 300; i++) keys.push(outer.next().value?.[0] ?? '');
  assert.equal([...generation.range('a', 'b', true)].length, 600);
  for (const [key] of outer) keys.push(key);
  assert.deepEqual(keys, Array.from({ length: 600 }, (_, i) => `k${i}`).sort());
});

test('a namespace can be sorted in bounded steps, between which its entries change and move', (t) => {
  const generation = new Generation();
  const keys = new Set(Array.from({ length: 2_000 }, (_, i) => `k${i}`));
  for (const key of keys) generation.put(key, bytes('value'));
  const add = t.mock.method(SortedKeys.prototype, 'add');
  let steps = 0;
  for (; !generation.sortSome('k', 100); steps++) {
    assert(add.mock.callCount() <= 101 * (steps + 1));
    generation.put(`k${1_999 - steps}`, new Uint8Array(20_000));
    generation.put(`k${1_999 - steps}`, null);
    generation.put(`knew${steps}`, null);
    keys.add(`knew${steps}`);
    generation.remove(`k${1_000 + steps}`);
    keys.delete(`k${1_000 + steps}`);
  }
  assert(steps >= 19, `${steps} steps`);
  const size = generation.bytes;
  const scanned = Array.from(generation.range('k', 'l', false), ([key]) => key);
  assert.deepEqual(scanned, [...keys].sort());
  assert.equal(generation.bytes, size, 'the scan had nothing to sort');
});
