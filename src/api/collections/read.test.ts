import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyError } from './commands.ts';
import { readBoundedPage, readPages, START, type Source } from './read.ts';

const MIB = 1_024 * 1_024;

/** A list on a server that refuses replies above 8 MiB. */
function listOf(sizes: readonly number[]): Source {
  const items = sizes.map((size) => 'x'.repeat(size));
  const range = ([, , from, to]: readonly string[]): string[] | ReplyError => {
    const found = items.slice(Number(from), Number(to) + 1);
    const bytes = found.reduce((sum, { length }) => sum + length, 0);
    return bytes > 8 * MIB ? new ReplyError('ERR the reply exceeds the size limit') : found;
  };
  return {
    database: 0,
    name: 'list',
    type: 'list',
    send: (_, commands) => Promise.resolve(commands.map(range)),
  };
}

const repeated = (count: number, size: number): number[] => new Array<number>(count).fill(size);

test('a page to display ends at its limit of rows or of bytes', async () => {
  const pageLengths = async (sizes: readonly number[]): Promise<number[]> => {
    const lengths: number[] = [];
    for (let cursor: string | null = START; cursor !== null;) {
      const page = await readBoundedPage(listOf(sizes), cursor, { rows: 50, bytes: 4 * MIB });
      lengths.push(page.rows.length);
      cursor = page.next;
    }
    return lengths;
  };
  assert.deepEqual(await pageLengths(repeated(120, 10)), [50, 50, 20]);
  assert.deepEqual(await pageLengths(repeated(10, MIB)), [4, 4, 2]);
  assert.deepEqual(await pageLengths([1, 5 * MIB, 5 * MIB, 1]), [2, 1, 1]);
});

test('reading all elements asks for fewer if a reply exceeds the size limit', async () => {
  let count = 0;
  for await (const rows of readPages(listOf(repeated(20, MIB)))) count += rows.length;
  assert.equal(count, 20);
});
