import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { Permissions } from '../../../state/access/permissions.ts';
import { open, run, register, set } from '#test/support/state/kv.js';
import { readableRange } from './readable-range.ts';
import { sample } from '#test/support/full.js';

const letter = fc.constantFrom('a', 'b', '\xff');
const key = fc.array(letter, { minLength: 1, maxLength: 3 }).map((letters) => letters.join(''));
const prefix = fc.array(letter, { maxLength: 2 }).map((letters) => letters.join(''));

test('a range returns exactly the readable keys, in order', async () => {
  const property = fc.property(
    fc.uniqueArray(key, { maxLength: 20 }),
    fc.array(prefix, { maxLength: 3 }),
    fc.array(
      fc.record({ start: key, end: fc.option(key), right: fc.constantFrom('read', 'write', 'both') }),
      {
        maxLength: 2,
      },
    ),
    fc.record({
      start: fc.oneof(fc.constant(''), key),
      end: fc.option(key),
      reverse: fc.boolean(),
      limit: fc.integer({ min: 1, max: 4 }),
    }),
    (keys, read, ranges, range) => {
      const { machine } = open();
      const session = register(machine);
      const ops = keys.map((key) => set(key, 'v'));
      run(machine, { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops }, 1);
      const found: string[] = [];
      let { start, end } = range;
      for (let pages = 0; ; pages++) {
        assert(pages < 100, 'paging terminates');
        const query = { ...range, start, end, bytesMax: 1_000 };
        const permissions = new Permissions([{ read, write: [], manage: [], ranges }]);
        const page = readableRange(permissions, query, (part) => machine.range(part));
        found.push(...page.entries.map(({ key }) => key));
        if (page.next === null) break;
        if (range.reverse) end = page.next;
        else start = page.next;
      }
      const isWithin = (key: string): boolean =>
        key >= range.start && (range.end === null || key < range.end);
      const isReadable = (key: string): boolean =>
        read.some((prefix) => key.startsWith(prefix)) ||
        ranges.some(
          ({ start, end, right }) => right !== 'write' && key >= start && (end === null || key < end),
        );
      const wanted = keys.filter((key) => isWithin(key) && isReadable(key));
      wanted.sort();
      if (range.reverse) wanted.reverse();
      assert.deepEqual(found, wanted);
    },
  );
  await fc.assert(property, { seed: 3, numRuns: sample(300) });
});
