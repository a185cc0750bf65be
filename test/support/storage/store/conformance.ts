import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import * as fc from 'fast-check';
import { CACHE_BYTES, Comparison, stepArbitrary } from './comparison.ts';
import { testFiles } from './files.ts';
import { testInstalls } from './installs.ts';
import {
  at,
  bytes,
  contents,
  drain,
  checkpointAt,
  installed,
  snapshotOf,
  text,
  type Harness,
} from './store.ts';
import type { Store } from '#dist/storage/store/store.js';

/** Tests the behaviour that the overlay store must have on every backend. */
export function testConformance(name: string, makeHarness: () => Harness, randomRuns: number): void {
  const harnesses: Harness[] = [];
  const makeOne = (): Harness => {
    const harness = makeHarness();
    harnesses.push(harness);
    return harness;
  };
  after(async () => {
    for (const harness of harnesses) await harness.dispose();
  });

  const stepsArbitrary = fc.array(stepArbitrary, { minLength: 20, maxLength: 80 });
  test(`${name}: the store behaves like a plain map across all layers and across crashes`, async () => {
    await fc.assert(
      fc.property(stepsArbitrary, fc.constantFrom(...CACHE_BYTES), async (steps, cacheBytes) => {
        const harness = makeOne();
        const comparison = new Comparison(harness, cacheBytes);
        for (const step of steps) await comparison.take(step);
        await comparison.crash();
        comparison.check();
      }),
      { seed: 11, numRuns: randomRuns },
    );
  });

  testCheckpoints(name, makeOne);
  testSnapshots(name, makeOne);
  testInstalls(name, makeOne);
  testFiles(name, makeOne);
}

function testCheckpoints(name: string, makeOne: () => Harness): void {
  test(`${name}: a new store is empty and at position zero`, () => {
    const store = makeOne().open({});
    assert.deepEqual(store.position, { index: 0, term: 0, stampMs: 0 });
    assert.deepEqual(store.durablePosition, store.position);
    assert.deepEqual(contents(store), []);
    assert.equal(store.dirtyBytes, 0);
    assert.equal(store.installedIndex, 0);
    assert.equal(store.checkpointError, null);
  });

  test(`${name}: a crash loses only what was applied after the last checkpoint`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    await checkpointAt(harness, store, 7, { kb: 'two', ka: 'one', kc: 'three' });
    store.put('kd', bytes('lost'));
    store.delete('ka');
    store.advance(at(8));
    assert.deepEqual(contents(store), [
      ['kb', 'two'],
      ['kc', 'three'],
      ['kd', 'lost'],
    ]);
    await harness.crash();
    const reopened = harness.open({});
    assert.deepEqual(reopened.position, at(7));
    assert.deepEqual(reopened.durablePosition, at(7));
    assert.deepEqual(contents(reopened), [
      ['ka', 'one'],
      ['kb', 'two'],
      ['kc', 'three'],
    ]);
  });

  test(`${name}: a checkpoint without writes still saves the position`, async () => {
    const harness = makeOne();
    await checkpointAt(harness, harness.open({}), 3, {});
    await harness.crash();
    assert.deepEqual(harness.open({}).position, at(3));
  });

  test(`${name}: close waits for the checkpoint in progress and does not start another`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    store.put('ka', bytes('on disk'));
    store.advance(at(1));
    store.setLogDurable(2);
    store.checkpoint();
    store.put('ka', bytes('lost'));
    store.advance(at(2));
    let closed: Error | null | undefined;
    store.close((error) => (closed = error));
    await harness.until(() => closed !== undefined);
    assert.equal(closed, null);
    const reopened = harness.open({});
    assert.deepEqual(reopened.position, at(1));
    assert.equal(text(reopened.get('ka')), 'on disk');
  });

  test(`${name}: values of all sizes are read back from disk`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const sizes = [0, 1, 4_000, 16_384, 16_385, 40_000, 3_000_000];
    const value = (size: number): string => Buffer.alloc(size, `${size}-`).toString('latin1');
    await checkpointAt(harness, store, 1, Object.fromEntries(sizes.map((size) => [`k${size}`, value(size)])));
    await harness.crash();
    const reopened = harness.open({});
    const kept = sizes.map((size) => reopened.get(`k${size}`));
    const scanned = new Map(reopened.range({ start: 'k', end: 'l' }));
    for (const [i, size] of sizes.entries()) {
      assert.equal(text(kept[i]), value(size));
      assert.equal(text(scanned.get(`k${size}`)), value(size));
    }
  });

  test(`${name}: ranges on disk include the start and exclude the end, in both directions`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const keys = ['ka', 'kb', 'kb\0', 'kc', 'ke'];
    await checkpointAt(harness, store, 1, Object.fromEntries(keys.map((key) => [key, key])));
    checkRanges(store, keys, ['', 'k', ...keys, 'kd', 'l', '\u0100']);
  });

  test(`${name}: lookups and range bounds may be longer than the stored keys`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const longest = 'k'.padEnd(1_977, 'p');
    const keys = [longest.slice(0, -1), longest, `${longest.slice(0, -1)}q`];
    await checkpointAt(harness, store, 1, Object.fromEntries(keys.map((key) => [key, key])));
    const asked = keys.flatMap((key) => [`${key}\0`, key.padEnd(2_000, 'a'), key.padEnd(5_000, '\xff')]);
    for (const key of asked) assert.equal(store.get(key), undefined);
    checkRanges(store, keys, [...keys, ...asked]);
  });

  test(`${name}: long keys with common prefixes are found, ordered and removed`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    // The lengths surround the ends of the chunks in which LMDB stores a long key.
    const keys = [1_909, 1_910, 1_911, 3_820, 3_821, 8_210]
      .flatMap((length) => ['\0', 'p', '\xff'].map((last) => 'k'.padEnd(length - 1, 'p') + last))
      .concat('k'.padEnd(4_000, '\xff'), 'x'.repeat(2_000), 'y')
      .sort();
    await checkpointAt(harness, store, 1, Object.fromEntries(keys.map((key) => [key, key])));
    const bounds = ['', ...keys.filter((_, at) => at % 2 === 0), 'k'.padEnd(3_820, 'p') + '\0\0', '\u0100'];
    checkRanges(store, keys, bounds);
    const kept = keys.filter((_, at) => at % 3 === 1);
    for (const key of keys) if (!kept.includes(key)) store.delete(key);
    await checkpointAt(harness, store, 2, {});
    await harness.crash();
    const reopened = harness.open({});
    assert.deepEqual(
      contents(reopened, { start: '', end: '\u0100' }),
      kept.map((key) => [key, key]),
    );
    for (const key of keys)
      assert.equal(reopened.get(key)?.length, kept.includes(key) ? key.length : undefined);
  });

  test(`${name}: keys of all lengths are read back from disk in byte order`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const keys = [1, 2, 511, 512, 1_976, 1_977].flatMap((length) =>
      length === 1 ? ['k'] : ['\x7f', '\x80', '\xff'].map((last) => `k${last.padStart(length - 1, 'p')}`),
    );
    await checkpointAt(harness, store, 1, Object.fromEntries(keys.map((key) => [key, key])));
    await harness.crash();
    const scanned = contents(harness.open({}), { start: 'k', end: 'l' });
    const byteOrder = (a: string, b: string): number =>
      Buffer.compare(Buffer.from(a, 'latin1'), Buffer.from(b, 'latin1'));
    assert.deepEqual(
      scanned,
      keys.toSorted(byteOrder).map((key) => [key, key]),
    );
  });
}

/** Checks the range between every pair of bounds, in both directions, against the sorted `keys`. */
function checkRanges(store: Store, keys: readonly string[], bounds: readonly string[]): void {
  for (const start of bounds) {
    for (const end of bounds) {
      const expected = keys.filter((key) => key >= start && key < end);
      assert.deepEqual(
        Array.from(store.range({ start, end }), ([key]) => key),
        expected,
      );
      const reversed = Array.from(store.range({ start, end, reverse: true }), ([key]) => key);
      assert.deepEqual(reversed, expected.reverse());
    }
  }
}

function testSnapshots(name: string, makeOne: () => Harness): void {
  test(`${name}: a snapshot is isolated from later writes`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const writes = Object.fromEntries(
      Array.from({ length: 3_000 }, (_, i) => [`k${i}`, `value ${i}`.repeat(20)]),
    );
    await checkpointAt(harness, store, 5, writes);
    const expected = contents(store);
    store.put('kdirty', bytes('is not in it'));
    const snapshot = store.openSnapshot();
    assert.deepEqual(snapshot.position, at(5));
    const chunks = [snapshot.next(), snapshot.next()];
    store.delete('k0');
    await checkpointAt(harness, store, 6, { k1: 'changed', k2999: 'changed', z: 'new' });
    chunks.push(...drain(snapshot));
    snapshot.close();
    const other = makeOne();
    const copy = other.open({});
    await installed(
      other,
      copy,
      at(5),
      chunks.filter((chunk) => chunk !== null),
    );
    assert.deepEqual(contents(copy), expected);
  });

  test(`${name}: whenDurable waits for the writes before it, even during a checkpoint or at the same index`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    await installed(harness, store, at(4), snapshotOf(at(4), { ka: 'installed' }));
    const results: unknown[] = [];
    store.whenDurable((error) => results.push(error));
    let freezes = 0;
    store.beforeFreeze = () => ++freezes > 0;
    await harness.until(() => freezes === 1);
    store.put('ka', bytes('later'));
    store.whenDurable((error) => results.push(error));
    await harness.until(() => results.length === 2);
    assert.deepEqual(results.slice(), [null, null]);
    await harness.crash();
    const reopened = harness.open({});
    assert.equal(text(reopened.get('ka')), 'later');
    assert.equal(reopened.installedIndex, 4, 'the log may not have been reset yet');
    // The log never becomes durable up to this index, so the checkpoint waits until the state is replaced.
    reopened.advance(at(5));
    reopened.whenDurable((error) => results.push(error));
    await installed(harness, reopened, at(9), snapshotOf(at(9), {}));
    assert.match(String(results[2]), /replaced/);
  });

  test(`${name}: a snapshot expires when it is closed, left idle, or its state is replaced`, async () => {
    const harness = makeOne();
    const store = harness.open({ snapshotIdleMsMax: 20 });
    await checkpointAt(harness, store, 1, { ka: '1' });
    const snapshots = Array.from({ length: 8 }, () => store.openSnapshot());
    assert.throws(() => store.openSnapshot(), { code: 'OVERLOADED', retryable: true });
    const [first, second] = snapshots;
    first?.close();
    first?.close();
    assert.throws(() => first?.next(), { code: 'SNAPSHOT_EXPIRED' });
    let passed = false;
    harness.clock.setTimer(25, () => (passed = true));
    await harness.until(() => passed);
    assert.throws(() => second?.next(), {
      code: 'SNAPSHOT_EXPIRED',
      message: /it was not read for 20 ms/,
    });
    const last = store.openSnapshot();
    await installed(harness, store, at(2), snapshotOf(at(2), {}));
    assert.throws(() => last.next(), { code: 'SNAPSHOT_EXPIRED' });
  });
}
