import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { limits } from '../common/limits.ts';
import { decodeAccessChange, encodeAccessChange, type AccessChange } from './access-change.ts';

const text = (value: string): Uint8Array => Buffer.from(value, 'latin1');

const changes: readonly AccessChange[] = [
  { action: 'set-user', user: 'Jürgen 🦊', when: 'absent', roles: ['a', 'é'], password: null },
  {
    action: 'set-user',
    user: 'a',
    password: { salt: 'c2FsdA==', hash: 'aGFzaA==', cost: [16_384, 8, 5] },
  },
  { action: 'remove-user', user: 'a b' },
  { action: 'set-role', role: 'r', grants: { read: ['', '\0\xff"\\'], write: [], manage: ['x/'] } },
  { action: 'remove-role', role: 'r' },
  { action: 'add-token', user: 'a', token: '0a', hash: 'aGFzaA==', ttlMs: 0 },
  { action: 'remove-token', token: '0a' },
  { action: 'switch', on: true },
];

test('an access change is encoded as plain ASCII and round-trips', () => {
  for (const change of changes) {
    const encoded = encodeAccessChange(change);
    assert(encoded.every((byte) => byte >= 0x20 && byte <= 0x7e));
    assert.deepEqual(decodeAccessChange(encoded), change);
  }
});

test('a malformed access change decodes to null', () => {
  const [first] = changes;
  const none = [
    '',
    'null',
    '[]',
    '{}',
    '{"action":"toString"}',
    '{"action":"switch"}',
    '{"action":"switch","on":1}',
    '{"action":"switch","on":true,"more":1}',
    '{"action":"remove-user","user":""}',
    '{"action":"remove-user","user":"a:b"}',
    '{"action":"remove-user","user":" a"}',
    '{"action":"remove-user","user":"a\\nb"}',
    '{"action":"remove-user","user":"\\ud800"}',
    `{"action":"remove-user","user":"${'a'.repeat(limits.nameCharsMax + 1)}"}`,
    '{"action":"set-role","role":"r","grants":{"read":["\\u0100"],"write":[],"manage":[]}}',
    '{"action":"set-role","role":"r","grants":{"read":[],"write":[]}}',
    '{"action":"add-token","user":"a","token":"__proto__","hash":"aa","ttlMs":0}',
    '{"action":"add-token","user":"a","token":"a","hash":"aa","ttlMs":-1}',
    'ü',
  ];
  for (const json of none) assert.equal(decodeAccessChange(text(json)), null, json);
  assert(first !== undefined);
  assert.equal(decodeAccessChange(encodeAccessChange(first).subarray(1)), null);
});

test('decoding an access change never throws', async () => {
  const json = fc.json().map(text);
  const property = fc.property(fc.oneof(json, fc.uint8Array()), (bytes) => {
    decodeAccessChange(bytes);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
