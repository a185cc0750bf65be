import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentReporter } from '../../common/reporter.ts';
import { SourceProgress } from '../progress.ts';
import { OverflowFile } from './overflow-file.ts';
import { TimeOrder, type HashWriter } from './time-order.ts';

const KEYS = Array.from({ length: 1_000 }, (_, at) => String((at * 7_919) % 1_009));

/** The keys in the order in which the writer gets them, and the warnings. */
async function written(): Promise<[keys: string[], warnings: string[]]> {
  const [keys, warnings]: [string[], string[]] = [[], []];
  const writer: HashWriter = {
    addFields: (rows) => Promise.resolve(rows.flat()),
    addTimes: (part) => Promise.resolve(void keys.push(...part)),
    finishAt: () => Promise.resolve(assert.equal(keys.length, KEYS.length)),
    discard: () => assert.fail(),
  };
  const reporter = { ...silentReporter, warn: (line: string) => void warnings.push(line) };
  const order = new TimeOrder(writer, new SourceProgress(reporter, '', 'bytes', 0), 4_096);
  for (const key of KEYS) await order.add([[key]]);
  await order.finishAt(null);
  return [keys, warnings];
}

test('the times are written in order', async () => {
  assert.deepEqual(await written(), [KEYS.toSorted(), []]);
});

test('a temporary file that cannot be written costs only the order', async (t) => {
  t.mock.method(OverflowFile.prototype, 'write', () => assert.fail('no space'));
  const [keys, warnings] = await written();
  assert.deepEqual(keys.sort(), KEYS.toSorted());
  assert.deepEqual(warnings, ['large collections load more slowly, because no space']);
});
