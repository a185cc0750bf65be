import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { readRecords, recordBytes } from './batch-format.ts';
import { parsePointer, pointerText } from './pointer.ts';
import { decodePosition, encodePosition } from './position-record.ts';
import { at, encoded } from '#test/support/storage/store/store.js';
import type { StateKey } from './store.ts';

type Entry = [StateKey, Uint8Array | null];

function decode(bytes: Uint8Array): Entry[] {
  const entries: Entry[] = [];
  readRecords(
    bytes,
    (key, value) => void entries.push([key, value === null ? null : Uint8Array.from(value)]),
  );
  return entries;
}

const entryArbitrary: fc.Arbitrary<Entry> = fc.tuple(
  fc.uint8Array({ minLength: 1, maxLength: 30 }).map((bytes) => `k${Buffer.from(bytes).toString('latin1')}`),
  fc.option(fc.uint8Array({ maxLength: 50 })),
);

test('entries round-trip, and truncated entries are rejected', async () => {
  await fc.assert(
    fc.property(fc.array(entryArbitrary, { maxLength: 5 }), (entries) => {
      const bytes = encoded(entries);
      assert.deepEqual(decode(bytes), entries);
      let whole = 0;
      const ends = new Set([0, ...entries.map((entry) => (whole += recordBytes(...entry)))]);
      for (let length = 0; length < bytes.length; length++) {
        if (ends.has(length)) continue;
        assert.throws(() => decode(bytes.subarray(0, length)), { code: 'PROTOCOL' });
      }
    }),
    { seed: 5, numRuns: 50 },
  );
});

test('entries with an invalid key length are rejected', () => {
  for (const length of [0, 1_978]) {
    const bytes = Buffer.alloc(6 + length + 10);
    bytes.writeUInt16LE(length, 0);
    assert.throws(() => decode(bytes), { code: 'PROTOCOL' });
  }
});

test('a position record round-trips, and any flipped bit is detected', () => {
  for (const hasJournal of [false, true]) {
    const record = { position: { ...at(2 ** 40), stampMs: 12.375 }, installedIndex: 77, hasJournal };
    const bytes = encodePosition(record);
    assert.deepEqual(decodePosition(bytes, 'here'), record);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const changed = bytes.slice();
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      assert.throws(() => decodePosition(changed, 'here'), { code: 'STORE_DAMAGED', message: /here/ });
    }
    assert.throws(() => decodePosition(bytes.subarray(0, -1), 'here'), { code: 'STORE_DAMAGED' });
  }
  assert.throws(() => decodePosition(undefined, 'here'), { code: 'STORE_DAMAGED' });
  assert.throws(() => decodePosition(new Uint8Array(2), 'here'), { code: 'STORE_DAMAGED' });
});

test('the error for an unsupported state format names both formats', () => {
  const bytes = encodePosition({ position: at(1), installedIndex: 0, hasJournal: false });
  bytes[0] = 9;
  assert.throws(() => decodePosition(bytes, 'here'), { message: /here has format 9.*reads format 3/ });
  const pointer = pointerText('state-3').replace('3', '2');
  assert.throws(() => parsePointer(Buffer.from(pointer), 'there'), { message: /there has format 2/ });
});

test('a valid pointer file yields the state name, and malformed ones are rejected', () => {
  assert.equal(parsePointer(Buffer.from(pointerText('state-12')), 'p'), 'state-12');
  for (const text of [
    '',
    'state-1',
    'kvraft-state 3\n',
    'kvraft-state 3\nstate-1',
    'kvraft-state 3\n../x\n',
  ]) {
    assert.throws(() => parsePointer(Buffer.from(text), 'p'), { code: 'STORE_DAMAGED', message: /^p / });
  }
});
