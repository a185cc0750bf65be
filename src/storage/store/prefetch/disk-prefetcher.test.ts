import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { ManualFetcher } from '#test/support/storage/store/prefetch.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { DiskPrefetcher } from './disk-prefetcher.ts';

const MIB = 1024 * 1024;
const WAIT_MS = 100;

function start() {
  const clock = new ManualClock();
  const fetcher = new ManualFetcher();
  const kernel = { diskReads: 0 };
  const prefetcher = new DiskPrefetcher(clock, fetcher, () => kernel.diskReads);
  /** A trial in which each key depends on the one before. */
  const chain =
    (...keys: string[]) =>
    (): void => {
      for (const key of keys) prefetcher.beforeLookup('data', key);
    };
  const load = (...trials: (() => void)[]): { readonly waits: boolean; calls: number } => {
    const state = { calls: 0, waits: prefetcher.load(trials, WAIT_MS, () => state.calls++) };
    return state;
  };
  const read = (count: number, durationMs: number, { diskReads = 1, bytes = 100 } = {}): void => {
    for (let i = 0; i < count; i++) {
      const startMs = prefetcher.beforeLookup('data', 'key');
      clock.advance(durationMs);
      kernel.diskReads += diskReads;
      prefetcher.afterRead(startMs, bytes);
    }
  };
  return { clock, fetcher, prefetcher, chain, load, read };
}

test('prefetching is active only while reads wait for the disk', () => {
  const { clock, prefetcher, read } = start();
  read(1_000, 0.005);
  assert.equal(prefetcher.isActive, false, 'fast reads, while a scrub uses the disk');
  read(100, 5, { diskReads: 0 });
  assert.equal(prefetcher.isActive, false, 'a busy processor');
  for (let stalls = 0; stalls < 20; stalls++) {
    read(1_000, 0.005);
    read(1, 4);
    assert.equal(prefetcher.isActive, false, 'a busy processor, while a scrub uses the disk');
  }
  read(100, 0.5, { bytes: MIB });
  assert.equal(prefetcher.isActive, false, 'large values');
  read(20, 0.2);
  assert.equal(prefetcher.isActive, true);
  clock.advance(1_000);
  assert.equal(prefetcher.isActive, false);
  read(1, 5);
  assert.equal(prefetcher.isActive, false, 'a single miss');
});

test('rare misses start prefetching if each takes long', () => {
  const { prefetcher, read } = start();
  for (let misses = 0; misses < 2; misses++) {
    read(200, 0.005, { diskReads: 0 });
    read(1, 10);
  }
  assert.equal(prefetcher.isActive, true);
});

test('slow fetches keep prefetching active', () => {
  const { clock, fetcher, prefetcher, chain, read } = start();
  read(2, 5);
  for (let i = 0; i < 10; i++) {
    prefetcher.start([chain(`key-${i}`)]);
    read(1, 400);
    fetcher.pending.shift()?.done(5);
    assert.equal(prefetcher.isActive, true);
  }
  clock.advance(1_000);
  assert.equal(prefetcher.isActive, false);
});

test('a load fetches independent keys together, and dependent ones in rounds', () => {
  const { fetcher, chain, load } = start();
  const first = load(chain('a', 'b'), chain('c'));
  const second = load(chain('a'));
  assert.equal(fetcher.pending.length, 2);
  fetcher.finish();
  assert.deepEqual([first.calls, second.calls, fetcher.pending.length], [0, 1, 1]);
  fetcher.finish();
  assert.equal(first.calls, 1);
  assert.equal(load(chain('a', 'b', 'c')).waits, false);
});

test('a load ends after a limited number of rounds, and if a trial throws', () => {
  const { fetcher, chain, load } = start();
  const long = load(chain(...Array.from({ length: 100 }, (_, at) => `key-${at}`)));
  while (fetcher.pending.length > 0) fetcher.finish();
  assert.deepEqual([long.calls, fetcher.finished.length], [1, 8]);
  assert.equal(load(() => assert.fail()).waits, false);
});

test('a fetch that hangs delays a load only until its timeout', () => {
  const { clock, fetcher, prefetcher, chain, load } = start();
  const hung = load(chain('a', 'b'));
  clock.advance(WAIT_MS);
  assert.deepEqual([hung.calls, prefetcher.timeoutCount], [1, 1]);
  fetcher.finish();
  assert.deepEqual([hung.calls, fetcher.pending.length], [1, 0]);
});

test('the bytes in flight are limited, and old fetches no longer count as in memory', () => {
  const { fetcher, prefetcher, load } = start();
  const loadPart = (at: number): boolean => load(() => prefetcher.expectRead('file', at * MIB, MIB)).waits;
  const waits = Array.from({ length: 100 }, (_, at) => loadPart(at));
  assert.deepEqual([waits.indexOf(false), fetcher.pending.length], [64, 64]);
  fetcher.finish();
  for (let at = 100; at < 200; at++) {
    assert.deepEqual([loadPart(0), loadPart(at)], [false, true]);
    fetcher.finish();
  }
  assert.equal(loadPart(1), true);
});

test('no trial runs after a stop, and closing ends all loads', () => {
  const { fetcher, prefetcher, chain, load } = start();
  const [first, second] = [load(chain('a', 'b')), load(chain('c'), chain('d'))];
  prefetcher.stop();
  fetcher.finish(0, 1);
  assert.deepEqual([first.calls, second.calls, fetcher.pending.length], [1, 0, 2]);
  prefetcher.close();
  assert.equal(second.calls, 1);
  assert.equal(load(chain('e')).waits, false);
});

test('in any order of loads, fetches and timeouts, each load that waits ends exactly once', () => {
  for (let seed = 0; seed < 50; seed++) {
    const prng = createPrng(seed);
    const { clock, fetcher, prefetcher, chain, load } = start();
    const some = <T>(make: () => T): T[] => Array.from({ length: 1 + prng.below(3) }, make);
    const trials = (): (() => void)[] => some(() => chain(...some(() => `key-${prng.below(200)}`)));
    const loads: ReturnType<typeof load>[] = [];
    for (let step = 0; step < 300; step++) {
      const choice = prng.below(10);
      if (choice < 2) loads.push(load(...trials()));
      else if (choice < 3) prefetcher.start(trials());
      else if (choice < 4) clock.advance(prng.below(WAIT_MS / 2));
      else fetcher.finish(prng.below(fetcher.pending.length + 1), 1);
    }
    if (prng.chance(0.5)) prefetcher.close();
    while (fetcher.pending.length > 0) fetcher.finish();
    const check = (): void => {
      for (const { waits, calls } of loads) assert.equal(calls, Number(waits), `seed ${seed}`);
    };
    check();
    clock.advance(WAIT_MS);
    check();
  }
});
