import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Collection } from './collection.ts';
import type { FieldClock } from './expiring-hash.ts';
import { measuredEnd, rowsOf } from './value-rows.ts';

test('a dump reads large elements one at a time, although their neighbors are small', () => {
  const large = 'x'.repeat(2 ** 23);
  const elements = [...Array<string>(100_000).fill('job'), large, large, large];
  let readBytes = 0;
  const scan = (
    from: number,
    to: number,
    _: boolean,
    visit: (key: string, value: string) => unknown,
  ): void => {
    readBytes = 0;
    elements.slice(from, to).every((element) => ((readBytes += element.length), visit('', element)));
  };
  const list = {
    type: 'list',
    length: elements.length,
    bytes: 3 * large.length,
    fieldTimes: null,
    trees: [{ scan }],
  };
  let count = 0;
  for (const [element] of rowsOf(list as unknown as Collection, {} as FieldClock, measuredEnd))
    assert.ok(element === elements[count++] && readBytes < 2 * large.length);
  assert.equal(count, elements.length);
});
