import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { limits } from '../../common/limits.ts';
import { createPrng } from '../../base/prng.ts';
import type { Line } from '../../common/input/text.ts';
import { readLines } from './line-reader.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { largeCase } from '#test/support/full.js';

let directory: string;
before(() => {
  directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
});
after(() => rmSync(directory, { recursive: true, force: true }));

const sourceFile = (name: string): SourceFile => ({ path: join(directory, name), name });

async function all(text: string, offset = 0, number = 1): Promise<Line[]> {
  const file = sourceFile('lines');
  writeFileSync(file.path, text);
  const lines: Line[] = [];
  for await (const line of readLines(file, offset, number)) lines.push(line);
  return lines;
}

test('a file is split at line feeds, and each line reports its end offset', async () => {
  assert.deepEqual(await all(''), []);
  assert.deepEqual(await all('ä\n\nb'), [
    { text: 'ä', number: 1, endOffset: 3 },
    { text: '', number: 2, endOffset: 4 },
    { text: 'b', number: 3, endOffset: 5 },
  ]);
});

test("reading from a line's end offset returns the following lines", async () => {
  const prng = createPrng(1);
  const text = Array.from({ length: 300 }, () => 'x'.repeat(prng.below(2_000))).join('\n');
  const lines = await all(text);
  assert.equal(lines.map((line) => line.text).join('\n'), text);
  for (const at of [0, 1, 150, 299]) {
    const { endOffset, number } = lines[at]!;
    assert.deepEqual(await all(text, endOffset, number + 1), lines.slice(at + 1));
  }
});

test(
  'a line can hold the largest value fully escaped, but a much longer line is rejected',
  largeCase,
  async () => {
    const file = sourceFile('long');
    const bytes = 6 * limits.valueBytesCeiling;
    writeFileSync(file.path, '');
    truncateSync(file.path, bytes);
    assert.equal((await readLines(file, 0, 1).next()).value?.text.length, bytes);
    truncateSync(file.path, 2 * bytes);
    await assert.rejects(readLines(file, 0, 1).next(), {
      code: 'INVALID_ARGUMENT',
      message: 'long:1: the line is longer than any entry',
    });
  },
);

test('a last line that was cut inside a character can be skipped', async () => {
  const file = sourceFile('cut');
  writeFileSync(file.path, Buffer.from('a\nä').subarray(0, -1));
  const lines: string[] = [];
  for await (const { text } of readLines(file, 0, 1, { skipsPartialLine: true })) lines.push(text);
  assert.deepEqual(lines, ['a']);
});
