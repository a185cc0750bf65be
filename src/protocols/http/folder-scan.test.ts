import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { RangePage, RangeQuery } from '../../kv/range.ts';
import { FolderScan, type FolderQuery } from './folder-scan.ts';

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
    const from = this.#keys.findIndex((key) => key >= start);
    const all = from === -1 ? [] : this.#keys.slice(from, from + limit + 1);
    const found = all.filter((key) => end === null || key < end);
    const entries = found.slice(0, limit).map((key) => ({ key, record, facts }));
    this.read += entries.length;
    return { entries, next: found.length > limit ? `${entries.at(-1)?.key}\0` : null };
  };
}

/** Concatenates all pages of a scan. */
function folderScan(keys: Keys, query: Omit<FolderQuery, 'start' | 'bytesMax'>): string[] {
  const found: string[] = [];
  for (let start: string | null = ''; start !== null;) {
    const page = new FolderScan({ ...query, start, bytesMax: Infinity }, keys.range);
    while (page.step());
    assert.ok(page.entries.length + page.folders.length <= query.limit);
    found.push(...page.entries.map(({ key }) => key), ...page.folders);
    start = page.next;
  }
  return found;
}

test('a scan skips the contents of a folder, regardless of its size', () => {
  const inFolder = (folder: string): string[] =>
    Array.from({ length: 20_000 }, (_, i) => `${folder}/${String(i).padStart(6, '0')}`);
  const keys = new Keys([...inFolder('a'), ...inFolder('b'), 'c']);
  assert.deepEqual(folderScan(keys, { prefix: '', delimiter: '/', limit: 10 }).sort(), ['a/', 'b/', 'c']);
  assert.ok(keys.read < 50, `${keys.read} keys were read`);
});

test('every key is listed once, either directly or through its folder', () => {
  const text = fc
    .array(fc.constantFrom('a', 'b', '/', '//', '\xff'), { minLength: 1, maxLength: 5 })
    .map((parts) => parts.join(''));
  fc.assert(
    fc.property(
      fc.array(text, { maxLength: 60 }),
      fc.constantFrom('', 'a', 'a/', '\xff'),
      fc.constantFrom('/', '//', '\xff'),
      fc.integer({ min: 1, max: 5 }),
      (texts, prefix, delimiter, limit) => {
        const keys = [...new Set(texts)].sort();
        const expected = new Set(
          keys
            .filter((key) => key.startsWith(prefix))
            .map((key) => {
              const at = key.indexOf(delimiter, prefix.length);
              return at === -1 ? key : key.slice(0, at + delimiter.length);
            }),
        );
        assert.deepEqual(
          folderScan(new Keys(keys), { prefix, delimiter, limit }).sort(),
          [...expected].sort(),
        );
      },
    ),
    { seed: 7, numRuns: 2_000 },
  );
});
