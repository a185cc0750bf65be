import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { NameTable } from './name-table.ts';
import { commands } from './table.ts';

const table = new NameTable(commands);
const byName = new Map(commands.map((row) => [row.name, row]));

test('every row is found in any case', () => {
  for (const row of commands) {
    const mixed = row.name.replace(/./g, (char, at) => (at % 2 === 0 ? char.toUpperCase() : char));
    for (const name of [row.name, row.name.toUpperCase(), mixed]) assert.equal(table.get(name), row);
  }
});

test('a name with one other byte finds only the row that it spells', () => {
  const byte = fc.integer({ min: 0, max: 255 });
  const property = fc.property(fc.constantFrom(...byName.keys()), fc.nat(), byte, (known, at, code) => {
    const [before, after] = [known.slice(0, at % known.length), known.slice((at % known.length) + 1)];
    // The second character differs from the original in the bit that distinguishes the cases of a letter.
    for (const char of [code, known.charCodeAt(before.length) ^ 0x20]) {
      const name = before + String.fromCharCode(char) + after;
      assert.equal(table.get(name), byName.get(name.toLowerCase()));
    }
  });
  fc.assert(property, { seed: 1, numRuns: 2_000 });
  assert.equal(table.get(''), undefined);
  assert.equal(table.get('get'.repeat(1_000)), undefined);
});
