import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadPageModule } from '../support/page-modules.ts';

type Row = { readonly key: string };
type Scan = { readonly start: string };
const { takePage } = await loadPageModule<{
  readonly takePage: (
    prefix: string,
    scan: Scan,
    page: Row[],
    next: string | null,
  ) => { rows: Row[]; next: Scan | null };
}>('web/console/keys/numbers-last.ts');

const PREFIX = 'q:';
const PAGE = 1_000;

/** Lists a folder with these names page by page, as the server returns it. */
function list(names: readonly string[]): string[] {
  const stored = names.map((name) => PREFIX + name).sort();
  const listed: Row[] = [];
  for (let scan: Scan | null = { start: '' }; scan !== null;) {
    const start = decodeURIComponent(scan.start);
    const keys = stored.filter((key) => key >= start).map(encodeURIComponent);
    const page = keys.slice(0, PAGE).map((key) => ({ key }));
    const { rows, next } = takePage(encodeURIComponent(PREFIX), scan, page, keys[PAGE] ?? null);
    listed.push(...rows);
    scan = next;
  }
  return listed.map(({ key }) => decodeURIComponent(key).slice(PREFIX.length));
}

const numbers = (length: number): string[] => Array.from({ length }, (_, at) => String(at + 1));
const NAMES = ['', '-1', '007', '1a', 'meta', 'wait', 'é'];

test('a folder lists its names first, and then its numbers by value', () => {
  for (const count of [0, 12, 994, 1_000, 10_000])
    assert.deepEqual(list([...numbers(count), ...NAMES]), [...NAMES, ...numbers(count)]);
});

test('too many numbers to sort follow the names, and every key is listed once', () => {
  const others = numbers(1_500).map((number) => `job-${number}`);
  const names = [...NAMES, ...others].sort();
  const listed = list([...numbers(15_000), ...names]);
  assert.deepEqual(listed.toSorted(), [...numbers(15_000), ...names].sort());
  assert.ok(listed.indexOf('wait') < listed.indexOf('1'));
});
