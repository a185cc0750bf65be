import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { limits } from '../../../../common/limits.ts';
import { toJson } from './json.ts';
import { isEnum, messageIn, type Message, type MessageField } from './message.ts';
import { RangeRequest, TxnRequest } from './messages/kv.ts';
import { LeaseGrantResponse } from './messages/lease.ts';
import { WatchCreateRequest } from './messages/watch.ts';
import { decodeMessage, encodeMessage, MessageReader } from './protobuf.ts';
import { services, type Method } from './services.ts';
import { sample } from '#test/support/full.js';

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

test('a message is encoded as other libraries encode it', () => {
  const request = {
    key: Buffer.from('a'),
    range_end: Buffer.from('b'),
    limit: 300,
    sort_order: 'DESCEND',
  } as const;
  assert.equal(hex(encodeMessage(RangeRequest, request)), '0a016112016218ac022802');
  // A negative number takes ten bytes.
  assert.equal(hex(encodeMessage(LeaseGrantResponse, { TTL: -1 })), '18ffffffffffffffffff01');
  assert.equal(hex(encodeMessage(LeaseGrantResponse, { ID: 2n ** 62n + 1n })), '10818080808080808040');
});

test('a string in a field of bytes is encoded with one byte for each character', async () => {
  await fc.assert(
    fc.property(
      fc.uint8Array({ maxLength: 400, size: 'max' }),
      fc.constantFrom(0x7f, 0xff),
      (drawn, mask) => {
        const bytes = drawn.map((byte) => byte & mask);
        const text = Buffer.from(bytes).toString('latin1');
        const asText = { key: text, range_end: text, limit: 1 };
        const asBytes = { key: bytes, range_end: bytes, limit: 1 };
        assert.deepEqual(encodeMessage(RangeRequest, asText, 5), encodeMessage(RangeRequest, asBytes, 5));
        assert.deepEqual(toJson(RangeRequest, asText), toJson(RangeRequest, asBytes));
      },
    ),
    { seed: 1 },
  );
});

test('repeated numbers are decoded both packed and unpacked', () => {
  const filters = ['NODELETE', 'NOPUT'];
  for (const text of ['28012800', '2a020100', '28012a0100']) {
    assert.deepEqual(decodeMessage(WatchCreateRequest, Buffer.from(text, 'hex'))?.filters, filters);
  }
});

test('unknown fields are skipped', () => {
  const known = encodeMessage(RangeRequest, { key: Buffer.from('a'), serializable: true });
  // A varint, a fixed64, a string and a fixed32.
  const unknown = Buffer.from(`a006ff01a106${'00'.repeat(8)}a206026162a506${'00'.repeat(4)}`, 'hex');
  const read = decodeMessage(RangeRequest, Buffer.concat([unknown, known]));
  assert.equal(read?.key.toString(), 'a');
  assert.equal(read?.serializable, true);
});

const uint = fc.maxSafeNat();

/** Generates values for a field, in their decoded form. */
function valueFor(field: MessageField, depth: number): fc.Arbitrary<unknown> {
  const { kind } = field;
  if (isEnum(kind)) return fc.constantFrom(...kind.names);
  switch (kind) {
    case 'bytes':
      return fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));
    case 'string':
      return fc.string({ unit: 'grapheme' });
    case 'bool':
      return fc.boolean();
    case 'int64':
      return fc.maxSafeInteger();
    case 'uint64':
    case 'uint32':
      return uint;
    case 'id':
      return fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
    default:
      return messageFor(messageIn(field) as Message, depth - 1);
  }
}

function messageFor(message: Message, depth: number): fc.Arbitrary<Readonly<Record<string, unknown>>> {
  const fields: Record<string, fc.Arbitrary<unknown>> = {};
  for (const field of message.fields) {
    if (depth === 0 && messageIn(field) !== null) continue;
    const value = valueFor(field, depth);
    fields[field.name] = field.isRepeated ? fc.array(value, { maxLength: 3 }) : value;
  }
  return fc.record(fields, { requiredKeys: [] }).map((values) => ({ ...message.empty, ...values }));
}

test('every message survives an encode and decode round trip', async () => {
  const messages = Object.values(services).flatMap((methods) =>
    Object.values<Method>(methods).flatMap(({ request, response }) => [request, response]),
  );
  for (const message of messages) {
    const isSame = (value: Readonly<Record<string, unknown>>): void =>
      assert.deepEqual(decodeMessage(message, encodeMessage(message, value as never)), value);
    await fc.assert(fc.property(messageFor(message, 3), isSame), { numRuns: sample(20), seed: 1 });
  }
});

test('a truncated message is rejected wherever it is cut', async () => {
  const whole = encodeMessage(TxnRequest, {
    success: [{ request_put: { key: Buffer.from('a'), value: Buffer.alloc(200), lease: 1n } }],
  });
  for (let length = 1; length < whole.length; length++) {
    assert.equal(decodeMessage(TxnRequest, whole.subarray(0, length)), null);
  }
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => void decodeMessage(TxnRequest, bytes)),
    { numRuns: 5_000, seed: 1 },
  );
});

test('a wrong wire type or an unknown enum value is rejected, and invalid UTF-8 is not', () => {
  for (const text of ['0801', '1a00', '2803', '28ffffffffffffffffff01'])
    assert.equal(decodeMessage(RangeRequest, Buffer.from(text, 'hex')), null, text);
  assert.equal(decodeMessage(LeaseGrantResponse, Buffer.from('2201ff', 'hex'))?.error, '\ufffd');
});

test('default values are not encoded, and are decoded whether or not they are sent', () => {
  for (const message of [RangeRequest, LeaseGrantResponse, WatchCreateRequest] as Message[])
    assert.equal(hex(encodeMessage(message, message.empty)), '');
  assert.deepEqual(decodeMessage(RangeRequest, Buffer.from('0a00180028003800', 'hex')), RangeRequest.empty);
});

test('nested messages, list items and unknown fields count toward the limit on items', () => {
  for (const [message, item] of [
    [TxnRequest, '0a00'],
    [WatchCreateRequest, '2801'],
    [RangeRequest, 'a00600'],
  ] as [Message, string][]) {
    const [within, beyond] = [3, 4].map(
      (count) => new MessageReader(Buffer.from(item.repeat(count), 'hex'), 3),
    );
    assert.notEqual(within?.read(message), null);
    assert.equal(within?.items, 3);
    assert.equal(beyond?.read(message), null);
    assert.match(beyond?.excess ?? '', /too many messages and list items/);
  }
});

test('messages that are nested too deeply are rejected', () => {
  const excessAt = (levels: number): string | null => {
    let nested = {};
    // Transactions and request ops alternate.
    for (let level = levels - 1; level > 0; level--)
      nested = level % 2 === 1 ? { success: [nested] } : { request_txn: nested };
    const reader = new MessageReader(encodeMessage(TxnRequest, nested), 1_000);
    assert.equal(reader.read(TxnRequest) === null, reader.excess !== null);
    return reader.excess;
  };
  assert.equal(excessAt(limits.protobufDepthMax), null);
  assert.match(excessAt(limits.protobufDepthMax + 1) ?? '', /nested too deeply/);
});
