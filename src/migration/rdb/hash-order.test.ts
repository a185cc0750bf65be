import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { test, type TestContext } from 'node:test';
import { inParts, isPartFull, rowBytes, type Row } from '../../api/collections/read.ts';
import { hashText } from '../../api/redis/encoding.ts';
import { createPrng } from '../../base/prng.ts';
import { silentReporter } from '../../common/reporter.ts';
import { SourceProgress } from '../progress.ts';
import { HashOrder } from './hash-order.ts';

const RUN_BYTES = 32 * 1024;

function randomRows(seed: number, count: number): Row[] {
  const prng = createPrng(seed);
  const text = (): string => String.fromCharCode(Math.floor(256 * prng.float())).repeat(70 * prng.float());
  return Array.from({ length: count }, (_, at) =>
    [at === 0 ? '' : text() + at, text(), '9'].slice(0, 1 + (at % 3)),
  );
}

/** Checks that the writer gets each row once, in parts that fit, and returns their order. */
async function written(rows: readonly Row[], reporter = silentReporter): Promise<Row[]> {
  using progress = new SourceProgress(reporter, '', 'bytes', 0);
  const result: Row[] = [];
  const ends: (number | null)[] = [];
  const add = (part: readonly Row[]): Promise<void> => {
    const bytes = part.reduce((sum, row) => sum + rowBytes(row), 0);
    assert(ends.length === 0 && part.length > 0 && !isPartFull(part.length - 1, bytes));
    return Promise.resolve(void result.push(...part));
  };
  const finishAt = (atMs: number | null): Promise<void> => Promise.resolve(void ends.push(atMs));
  const order = new HashOrder({ add, finishAt, discard: () => assert.fail() }, progress, RUN_BYTES);
  for await (const part of inParts([rows])) await order.add(part.rows);
  await order.finishAt(7);
  assert.deepEqual(ends, [7]);
  const sorted = (all: readonly Row[]): string[] => all.map((row) => JSON.stringify(row)).sort();
  assert.deepEqual(sorted(result), sorted(rows));
  return result;
}

/** How often a row goes back to an earlier page, if a page has at least a millionth of all hashes. */
function descentsOf(rows: readonly Row[]): number {
  const pages = rows.map(([field = '']) => hashText(field) >>> 12);
  return pages.filter((page, at) => page < (pages[at - 1] ?? 0)).length;
}

function mockFs<Name extends 'appendFileSync' | 'closeSync'>(
  t: TestContext,
  name: Name,
  replacement: (typeof fs)[Name],
): { callCount(): number } {
  const { mock } = t.mock.method(fs, name, replacement);
  syncBuiltinESMExports();
  t.after(() => (mock.restore(), syncBuiltinESMExports()));
  return mock;
}

test('rows are written in the order of their hashes, from one run or many', async () => {
  for (const count of [1, 300, 1_100, 12_000])
    assert.equal(descentsOf(await written(randomRows(count, count))), 0);
});

test('a row that has its own page is written at once', async () => {
  const large = ['field', 'x'.repeat(100_000)];
  const [first, ...rest] = await written(randomRows(1, 3_000).toSpliced(2_000, 0, large));
  assert.deepEqual([first, descentsOf(rest)], [large, 0]);
});

test('a range of hashes that exceeds the buffer loses no row', async () => {
  await written(Array.from({ length: 3_000 }, (_, at) => ['same', String(at).padEnd(100)]));
});

for (const failing of [1, 2, 4])
  test(`a temporary file that fills up costs only the order, at every write number ${failing}`, async (t) => {
    const { appendFileSync } = fs;
    let writes = 0;
    mockFs(t, 'appendFileSync', (file, bytes) => {
      const fails = ++writes % failing === 0;
      appendFileSync(file, fails ? bytes.slice(0, 100) : bytes);
      if (fails) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    });
    const warnings: string[] = [];
    const reporter = { ...silentReporter, warn: (line: string) => void warnings.push(line) };
    const descents = descentsOf(await written(randomRows(failing, 6_000), reporter));
    assert.match(warnings.join('\n'), /^large collections load more slowly, .* is full: .*TMPDIR$/);
    assert(descents > 0 && descents <= 2 * writes, `${descents} descents after ${writes} writes`);
  });

test('the temporary file is closed after a failure and a discard', async (t) => {
  const closes = mockFs(t, 'closeSync', fs.closeSync);
  const [refuse, done] = [() => Promise.reject(new Error('refused')), () => Promise.resolve()];
  for (const end of [
    (order: HashOrder) => order.discard(),
    (order: HashOrder) => assert.rejects(order.finishAt(null), /refused/),
    (order: HashOrder) => assert.rejects(order.add([['x'.repeat(5_000)]]), /refused/),
  ]) {
    const order = new HashOrder(
      { add: refuse, finishAt: done, discard: done },
      new SourceProgress(silentReporter, '', 'bytes', 0),
      1,
    );
    await order.add([['a']]);
    const before = closes.callCount();
    await end(order);
    assert.equal(closes.callCount(), before + 1);
  }
});
