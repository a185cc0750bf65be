import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { RangePage, RangeQuery } from '../../../state/keys/range.ts';
import { FolderScan, PAGE_COST_MAX, type FolderQuery } from './folder-scan.ts';
import { sample } from '#test/support/full.js';

const record = { version: 1, flags: 0, expiresAtMs: 0, lease: 0, value: new Uint8Array() };
const facts = { created: 1, changes: 1, bytes: 1 };

/** A fake store of sorted keys that counts how many are read. */
class Keys {
  read = 0;
  readonly #keys: readonly string[];

  constructor(keys: readonly string[]) {
    this.#keys = keys;
  }

  readonly range = ({ start, end, limit }: RangeQuery): RangePage => {
    let from = 0;
    for (let step = 2 ** 20; step >= 1; step /= 2)
      if ((this.#keys[from + step - 1] ?? start) < start) from += step;
    const all = this.#keys.slice(from, from + limit + 1);
    const found = all.filter((key) => end === null || key < end);
    const entries = found.slice(0, limit).map((key) => ({ key, record, facts }));
    this.read += entries.length;
    return { entries, next: found.length > limit ? `${entries.at(-1)?.key}\0` : null };
  };
}

const defaults = { prefix: '', delimiters: ['/'], limit: 1_000, only: undefined, countMax: undefined };

/** Concatenates all pages of a scan. A folder is followed by its count. */
function folderScan(keys: Keys, given: Partial<FolderQuery>): string[] {
  const query = { ...defaults, ...given };
  const found: string[] = [];
  for (let start: string | null = ''; start !== null;) {
    const page = new FolderScan({ ...query, start, bytesMax: Infinity }, keys.range);
    const before = keys.read;
    while (page.step());
    assert.ok(page.entries.length + page.folders.length <= query.limit);
    assert.ok(
      keys.read - before <= PAGE_COST_MAX + (query.countMax ?? 0) + 1_000,
      'a page takes bounded work',
    );
    found.push(
      ...page.entries.map(({ key }) => key),
      ...page.folders.map(({ prefix, count }) => `${prefix} ${count}`),
    );
    start = page.next;
  }
  return found;
}

const numbered = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, i) => `${prefix}${String(i).padStart(6, '0')}`);

test('a scan skips the contents of a folder, regardless of its size', () => {
  const keys = new Keys([...numbered('a/', 20_000), ...numbered('b/', 20_000), 'c']);
  assert.deepEqual(folderScan(keys, {}).sort(), ['a/ 1', 'b/ 1', 'c']);
  assert.ok(keys.read < 50, `${keys.read} keys were read`);
});

test('pages that omit keys or count folders take bounded work, and never split a count', () => {
  const folders = numbered('f', 30).map((name) => `${name}/`);
  const keys = new Keys([...numbered('a', 120_000), ...folders.flatMap((name) => numbered(name, 4_000))]);
  assert.deepEqual(
    folderScan(keys, { only: 'folders', countMax: 10_000 }),
    folders.map((name) => `${name} 4000`),
  );
  const small = new Keys([...numbered('a', 120_000).map((name) => `${name}/`), 'b']);
  assert.deepEqual(folderScan(small, { only: 'keys' }), ['b']);
});

test('every key is listed once, either directly or through its folder', async () => {
  const text = fc
    .array(fc.constantFrom('a', 'b', '/', ':', '//', '\xff'), { minLength: 1, maxLength: 5 })
    .map((parts) => parts.join(''));
  const queries = fc.record({
    prefix: fc.constantFrom('', 'a', 'a/', '\xff'),
    delimiters: fc.constantFrom(['/'], ['//'], ['\xff'], ['/', ':']),
    limit: fc.integer({ min: 1, max: 5 }),
    only: fc.constantFrom(undefined, 'keys', 'folders'),
    countMax: fc.constantFrom(undefined, 2, 7, 100),
  });
  await fc.assert(
    fc.property(fc.array(text, { maxLength: 80, size: 'max' }), queries, (texts, query) => {
      const { prefix, delimiters, only, countMax = 1 } = query;
      const keys = [...new Set(texts)].sort();
      const folderOf = new RegExp(`^${prefix}.*?(?:${delimiters.join('|')})`);
      const expected = keys.flatMap((key) => {
        const [folder] = folderOf.exec(key) ?? [];
        if (!key.startsWith(prefix) || only === (folder === undefined ? 'folders' : 'keys')) return [];
        if (folder === undefined) return key;
        return `${folder} ${Math.min(countMax, keys.filter((each) => each.startsWith(folder)).length)}`;
      });
      assert.deepEqual(folderScan(new Keys(keys), query).sort(), [...new Set(expected)].sort());
    }),
    { seed: 7, numRuns: sample(2_000) },
  );
});
