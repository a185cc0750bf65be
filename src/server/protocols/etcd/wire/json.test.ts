import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fromJson, JsonFault } from './json.ts';
import { message } from './message.ts';
import { decodeMessage, encodeMessage } from './protobuf.ts';

const Sample = message('Sample', {
  id: [1, 'id'],
  quantity: [2, 'int64'],
  unsigned: [3, 'uint64'],
  name: [4, 'string'],
  ids: [5, 'id', 'repeated'],
  inner: [6, message('Inner', {})],
});
/** Encodes `Sample.quantity` exactly. */
const Exact = message('Exact', { quantity: [2, 'id'] });

const SAFE = BigInt(Number.MAX_SAFE_INTEGER);
const int64 = fc.oneof(
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  fc.bigInt({ min: SAFE - 3n, max: SAFE + 3n }),
);

test('ids are exact as JSON numbers and strings, whatever text surrounds them', async () => {
  const name = fc
    .array(fc.constantFrom('"', '\\', ':', ',', '9007199254740993', ' '))
    .map((parts) => parts.join(''));
  await fc.assert(
    fc.property(int64, name, fc.constantFrom('', '"'), (id, name, quote) => {
      const number = `${quote}${id}${quote}`;
      const text = `{"name":${JSON.stringify(name)}, "id": ${number},"ids":[${number},\n${number}],"x":1234567890123456789.5e1}`;
      assert.deepEqual(fromJson(Sample, text), { ...Sample.empty, id, name, ids: [id, id] });
    }),
    { seed: 1 },
  );
});

test('both encodings saturate quantities beyond the safe integers', async () => {
  await fc.assert(
    fc.property(int64, (quantity) => {
      const expected = Number(quantity > SAFE ? SAFE : quantity < -SAFE ? -SAFE : quantity);
      assert.equal(fromJson(Sample, `{"quantity":${quantity}}`).quantity, expected);
      assert.equal(fromJson(Sample, `{"quantity":"${quantity}"}`).quantity, expected);
      assert.equal(decodeMessage(Sample, encodeMessage(Exact, { quantity }))?.quantity, expected);
    }),
    { seed: 1 },
  );
});

test('an integer outside its type is rejected', () => {
  assert.equal(fromJson(Sample, '{"unsigned":18446744073709551615}').unsigned, 2 ** 64);
  for (const member of [
    '"id":9223372036854775808',
    '"quantity":-9223372036854775809',
    '"unsigned":18446744073709551616',
    '"unsigned":-1',
    '"id":1e30',
    '"name":9007199254740993',
    '"inner":9007199254740993',
  ])
    assert.throws(() => fromJson(Sample, `{${member}}`), JsonFault, member);
  for (const text of [
    '{"id":09007199254740993}',
    '{"a":1,9007199254740993:1}',
    `[9007199254740993,"${'\\"'.repeat(1e6)}`,
  ])
    assert.throws(() => fromJson(Sample, text), SyntaxError);
});
