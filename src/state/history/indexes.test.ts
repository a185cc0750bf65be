import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mergeLayers } from '../../base/merge-layers.ts';
import { createPrng } from '../../base/prng.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { HistoryCache, PAGE_BYTES } from './cache.ts';
import { CheckedFile } from './checked-file.ts';
import { FileSection, type IndexBytes } from './index-bytes.ts';
import { KeyIndex } from './key-index.ts';
import { RemovedKeys } from './removed-keys.ts';
import { mergePairs, SortedRuns, sortPairs } from './sorted-runs.ts';

const RUN_OF_RELEASE_5 = 16_384;

/** Stores the bytes in a file, at an offset where numbers cross the ends of pages. */
function inFile(...parts: Uint8Array[]): IndexBytes {
  const file = CheckedFile.open(new MemoryStorage().files, new HistoryCache(), 'f', 0) as CheckedFile;
  for (const part of [new Uint8Array(3), ...parts]) file.append(part);
  return new FileSection(file, 3, file.bytes - 3);
}

/** The key of each entry. Some keys are frequent, some are prefixes of others, and some share a long prefix. */
const KEYS = ((): string[] => {
  const prng = createPrng(1);
  const ending = (): string => Array.from({ length: prng.below(9) }, () => '\0a\xff'[prng.below(3)]).join('');
  const kinds = [() => 'hot', ending, () => `${'long'.repeat(9)}${ending()}`, () => `n${prng.below(1e6)}`];
  return Array.from({ length: 2 * RUN_OF_RELEASE_5 + 500 }, () => kinds[prng.below(kinds.length)]?.() ?? '');
})();

interface Indexes {
  readonly keys: KeyIndex;
  readonly removed: RemovedKeys;
}

/** Indexes a part of `KEYS`. An entry's offset is its number. */
function indexed(
  start: number,
  end: number,
  into: Indexes = { keys: new KeyIndex(), removed: new RemovedKeys() },
) {
  for (let offset = start; offset < Math.min(end, KEYS.length); offset++)
    for (const index of [into.keys, into.removed]) index.add(KEYS[offset] as string, offset);
  return into;
}

function compare({ keys, removed }: Indexes, count: number): void {
  const all = KEYS.slice(0, count);
  const prng = createPrng(count);
  for (const key of [
    'hot',
    'absent',
    ...Array.from({ length: 20 }, () => all[prng.below(count)] as string),
  ]) {
    const from = prng.below(count);
    const offsets: number[] = [];
    for (let at = all.indexOf(key); at >= 0; at = all.indexOf(key, at + 1)) offsets.push(at);
    // Another key can have the same hash.
    const found = [...keys.find(key, from)].filter((at) => all[at] === key);
    assert.deepEqual(
      found,
      offsets.filter((at) => at >= from),
    );
    let last = keys.findLast(key, from);
    while (last !== null && all[last] !== key) last = keys.findLast(key, last);
    assert.equal(last, offsets.findLast((at) => at < from) ?? null);
  }
  for (const [start, end, reverse] of [
    ['', 'n1', false],
    ['a\0', 'n2', true],
  ] as const) {
    const from = prng.below(count);
    const expected = [...new Set(all.slice(from))].filter((key) => key >= start && key < end).sort();
    const listed = Array.from(
      mergeLayers(removed.layers(start, end, reverse, from), reverse),
      ([key]) => key,
    );
    assert.deepEqual(reverse ? listed.toReversed() : listed, expected);
  }
}

/** Seals each of the parts, and opens them as one index. */
function sealed(parts: readonly Indexes[], isOneRun: boolean): Indexes {
  const pairs = parts.map(({ keys }) => keys.toBytes());
  const removals = parts.map(({ removed }) => removed.toBytes());
  let keyBytes = 0;
  const references = removals.map(({ bytes, references }) => {
    const moved = new Uint32Array(new Uint8Array(references).buffer).map((at) => at + keyBytes);
    keyBytes += bytes.length;
    return new Uint8Array(moved.buffer);
  });
  const secret = pairs[0]?.secret ?? '';
  const keys = inFile(...removals.map(({ bytes }) => bytes));
  return {
    keys: new KeyIndex({ pairs: inFile(...pairs.map(({ bytes }) => bytes)), secret, isOneRun }),
    removed: new RemovedKeys({ keys, references: inFile(...references), isOneRun }),
  };
}

test('an index finds its entries while it grows and once it is sealed, also if it is read as the runs of release 5', () => {
  const indexes = indexed(0, 0);
  let count = 0;
  for (const next of [1, 2, 700, 710, 5_000, 5_600, 17_000, KEYS.length]) {
    compare(indexed(count, next, indexes), next);
    count = next;
  }
  for (const isOneRun of [true, false]) compare(sealed([indexes], isOneRun), count);
});

test('an index of release 5, whose runs were sorted separately, finds its entries', () => {
  const runs = [0, 1, 2].map((run) => indexed(run * RUN_OF_RELEASE_5, (run + 1) * RUN_OF_RELEASE_5));
  compare(sealed(runs, false), KEYS.length);
});

test('a lookup in a sealed index reads about one page at any size, and a few more beside a frequent key', () => {
  for (const [count, hotShare, pagesMax] of [
    [10_000, 0, 1.5],
    [200_000, 0, 2],
    [100_000, 0.5, 8],
  ] as const) {
    const growing = new KeyIndex();
    for (let i = 0; i < count; i++) growing.add(i < hotShare * count ? 'hot' : `k${i}`, i);
    const { bytes, secret } = growing.toBytes();
    const section = inFile(bytes);
    const pages = new Set<number>();
    const uint32 = (at: number): number => (pages.add(Math.floor(at / PAGE_BYTES)), section.uint32(at));
    const pairs = { length: section.length, uint32, view: section.view.bind(section) };
    const index = new KeyIndex({ pairs, secret, isOneRun: true });
    let total = 0;
    for (let i = count - 500; i < count + 500; i++) {
      pages.clear();
      assert.equal([...index.find(`k${i}`, 0)].includes(i), i < count);
      total += pages.size;
    }
    assert.ok(total / 1_000 < pagesMax, `${total / 1_000} pages for ${count} entries`);
  }
});

test('no step sorts more than a batch, however long the list is and whenever it is read', () => {
  const [count, batchEntries] = [5_000, 600];
  const prng = createPrng(2);
  const pairs = Array.from({ length: count }, (_, i) => [i, prng.below(300) * 2 ** 23] as const);
  const words = new Uint32Array(pairs.flat());
  const runs = new SortedRuns({
    batchEntries,
    sort(start, end) {
      assert.ok(end - start <= batchEntries, `${end - start} entries at once`);
      sortPairs(words, start, end);
    },
    merge: (middle, end) => mergePairs(words, middle, end),
  });
  for (let length = 1; length <= count; length++) {
    runs.grown(length);
    if (prng.chance(0.01)) runs.of(length);
  }
  runs.end(count);
  assert.deepEqual(runs.of(count), [[0, count]]);
  assert.deepEqual([...words], pairs.toSorted((a, b) => a[1] - b[1]).flat());
});

test('both indexes sort their entries as they arrive, so that sealing has only a batch left', (t) => {
  const end = t.mock.method(SortedRuns.prototype, 'end');
  for (const index of [new KeyIndex(), new RemovedKeys()]) {
    end.mock.resetCalls();
    for (let i = 0; i < 70_000 && end.mock.callCount() === 0; i++) index.add(`k${i}`, i);
    assert.equal(end.mock.callCount(), 1);
  }
});
