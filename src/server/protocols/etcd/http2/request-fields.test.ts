/** The requirements of RFC 9113 for the fields of a request, by section. `rfc9113.test.ts` has the others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeFields } from '../wire/hpack.ts';
import { errorCode } from '../wire/http2-frames.ts';
import { fieldsOf, PUT, RawClient } from '#test/support/server/protocols/etcd/http2/raw-client.js';
import { requestFieldsOf } from './request-fields.ts';

const FIELDS = fieldsOf(PUT);
const plus = (fields: Record<string, string>): Buffer => Buffer.concat([FIELDS, encodeFields(fields)]);
const characters = (first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, i) => String.fromCharCode(first + i));
const pseudoFields = [':method', ':scheme', ':path'];

const malformed: Readonly<Record<string, readonly Buffer[]>> = {
  '8.1.1: an invalid or contradictory content-length': [
    ...['', '+5', '5, 5'].map((value) => plus({ 'content-length': value })),
    Buffer.concat([plus({ 'content-length': '5' }), encodeFields({ 'content-length': '6' })]),
  ],
  '8.2.1: a forbidden character in a field name': [
    ...characters(0, 0x20),
    ...characters(0x41, 0x5a),
    ...characters(0x7f, 0xff),
    ':',
  ].map((character) => plus({ [`a${character}`]: 'b' })),
  '8.2.1: an empty field name': [plus({ '': 'b' })],
  '8.2.1: NUL, LF, CR or outer white space in a field value': [
    'a\0b',
    'a\nb',
    'a\rb',
    'a\n',
    ' a',
    'a ',
    '\ta',
    'a\t',
  ].flatMap((value) => [plus({ a: value }), fieldsOf(PUT, { ':authority': value })]),
  '8.2.2: a connection-specific field': [
    'connection',
    'proxy-connection',
    'keep-alive',
    'transfer-encoding',
    'upgrade',
  ].map((name) => plus({ [name]: 'a' })),
  '8.2.2: a TE other than trailers': [plus({ te: 'trailers, gzip' })],
  '8.3: an undefined or response pseudo-header field': [':other', ':status'].map((name) =>
    Buffer.concat([encodeFields({ [name]: '200' }), FIELDS]),
  ),
  '8.3: a pseudo-header field after a regular field': [Buffer.concat([encodeFields({ a: 'b' }), FIELDS])],
  '8.3: a repeated pseudo-header field': [
    { ':method': 'POST' },
    { ':scheme': 'http' },
    { ':path': PUT },
    { ':authority': 'kv' },
  ].map((field) => Buffer.concat([encodeFields(field), FIELDS])),
  '8.3.1: a missing pseudo-header field': [
    Buffer.alloc(0),
    ...pseudoFields.map((name) => fieldsOf(PUT, { [name]: undefined })),
  ],
  '8.3.1: an empty or invalid pseudo-header field': pseudoFields.flatMap((name) =>
    ['', 'a b'].map((value) => fieldsOf(PUT, { [name]: value })),
  ),
  '8.3.1: a path that is not absolute': ['v3/kv/put', '*', `http://kv${PUT}`].map((path) => fieldsOf(path)),
  '8.3.1: user information in :authority': [fieldsOf(PUT, { ':authority': 'ada@kv' })],
  '8.5: CONNECT with :scheme or :path': [':scheme', ':path'].map((name) =>
    fieldsOf(PUT, { ':method': 'CONNECT', [name]: undefined }),
  ),
};

for (const [name, blocks] of Object.entries(malformed)) {
  test(`${name} makes a request malformed`, () => {
    const client = new RawClient();
    // The second call finds the block in the decoder's cache.
    for (const block of blocks.flatMap((each) => [each, each]))
      assert.equal(client.call(block).reset, errorCode.protocol, JSON.stringify(block.toString('latin1')));
    assert.equal(client.puts, 0);
    client.assertUsable();
  });
}

test('8.2.3: cookie fields are joined', () => {
  const list = [
    [':method', 'GET'],
    [':scheme', 'http'],
    [':path', '/'],
    ['cookie', 'a=1'],
    ['cookie', 'b=2'],
  ] as const;
  assert.equal(requestFieldsOf(list.map(([name, value]) => ({ name, value })))?.get('cookie'), 'a=1; b=2');
});

test('8.3.1: :authority takes precedence over Host', () => {
  const statusFor = (origin: string): string | undefined => {
    const block = fieldsOf('/v3/kv/put', { 'content-type': undefined, host: 'other', origin });
    return new RawClient().call(block, Buffer.from('{}')).blocks[0]?.[':status'];
  };
  assert.deepEqual([statusFor('http://kv'), statusFor('http://other')], ['200', '403']);
});

test('8.3.1, 8.3.2, 8.5: OPTIONS * and CONNECT are well-formed, and get an HTTP error', () => {
  const client = new RawClient();
  for (const fields of [
    { ':method': 'OPTIONS', ':scheme': 'https', ':path': '*' },
    { ':method': 'CONNECT', ':authority': 'kv:1' },
  ])
    assert.equal(client.response(client.open(encodeFields(fields))).blocks[0]?.[':status'], '404');
});
