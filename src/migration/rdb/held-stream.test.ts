import assert from 'node:assert/strict';
import { test } from 'node:test';
import { largeCase } from '#test/support/full.js';
import { retainedBytes } from '#test/support/retained-bytes.js';
import { inParts, type Row } from '../../api/collections/read.ts';
import { HeldStream } from './held-stream.ts';

/** Long names make a stream large with few rows. */
const CONSUMERS = ['a', 'b', 'c'].map((name) => name.repeat(700));

/** The ids from 1 to `count` are pending, with the consumers in turn. Only every tenth is an entry. */
function* rowsOf(count: number): Generator<Row, void> {
  for (let id = 10; id < count; id += 10) yield ['entry', `${id}-0`, 'f', 'v'];
  yield ['stream', `${count}-0`, String(count), '0-0'];
  yield ['group', 'g', `${count}-0`, String(count)];
  for (const [at, name] of CONSUMERS.entries()) {
    yield ['consumer', 'g', name, '1', '1'];
    for (let id = at + 1; id <= count; id += CONSUMERS.length)
      yield ['delivered', 'g', name, `${id}-0`, '1', '1'];
  }
}

async function held(count: number): Promise<HeldStream> {
  const stream = new HeldStream();
  for await (const { rows } of inParts([rowsOf(count)])) stream.add(rows);
  return stream;
}

test('a large stream gets a placeholder for each pending entry that is gone', async () => {
  const count = 7_000;
  using stream = await held(count);
  const rows = (await Array.fromAsync(stream.parts())).flatMap((part) => part.rows);
  const ids = Array.from({ length: count }, (_, at) => at + 1);
  const isEntry = (id: number): boolean => id % 10 === 0 && id < count;
  const groups = [...rowsOf(count)].filter(([kind]) => kind !== 'entry').slice(1);
  assert(stream.isLarge);
  assert.deepEqual(rows, [
    ...ids.map((id) => ['entry', `${id}-0`, ...(isEntry(id) ? ['f', 'v'] : [])]),
    ...groups.map((row) => (row[0] === 'consumer' ? row.slice(0, 3) : row)),
    ...ids.filter((id) => id > 10 && !isEntry(id)).map((id) => ['deleted', `${id}-0`]),
    ['trim', String(count / 10 - 1)],
    ['stream', `${count}-0`, String(count), '0-0'],
  ]);
});

test('the pending entries of a large stream are not kept in memory', largeCase, async () => {
  const before = retainedBytes();
  using stream = await held(150_000);
  let [most, parts, lastId] = [retainedBytes(), 0, 0];
  for await (const { rows } of stream.parts()) {
    if (parts++ % 200 === 0) most = Math.max(most, retainedBytes());
    for (const [kind, id] of rows) if (kind === 'entry') assert.equal(id, `${++lastId}-0`);
  }
  assert.equal(lastId, 150_000);
  assert(most - before < 12 * 1024 * 1024, `${most - before} bytes`);
});
