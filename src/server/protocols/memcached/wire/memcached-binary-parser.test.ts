import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BinaryParser } from './memcached-binary-parser.ts';
import { binaryStatus, exptimeOf, type BinaryRequest } from './memcached-binary-requests.ts';
import { numbers, packet } from '#test/support/server/protocols/memcached/wire/memcached-binary.js';
import { memcachedLimits, type MemcachedLimits } from './memcached-requests.ts';
import { cuts } from '#test/support/api/wire/parse.js';

const smallLimits: MemcachedLimits = {
  ...memcachedLimits,
  keyBytesMax: 10,
  valueBytesMax: 20,
  skippedBytesMax: 100,
};

type Parsed = Record<string, unknown>;

/** Converts a request's value to text. */
const toParsed = (request: BinaryRequest): Parsed =>
  'value' in request ? { ...request, value: Buffer.from(request.value).toString('latin1') } : { ...request };

function parse(chunks: readonly string[]): { readonly requests: Parsed[]; readonly closed: boolean } {
  const parser = new BinaryParser(smallLimits);
  const requests: BinaryRequest[] = [];
  for (const part of chunks) parser.parse(Buffer.from(part, 'latin1'), requests);
  return { requests: requests.map(toParsed), closed: parser.closed };
}

/** Asserts the requests for every split of the input. */
function expect(input: string, requests: readonly Parsed[], closed = false): void {
  for (const chunks of cuts(input)) assert.deepEqual(parse(chunks), { requests, closed });
}

/** Returns the status of each rejected request, without its reason. */
function refused(input: string): (readonly [status: unknown, closed: boolean])[] {
  const { requests, closed } = parse([input]);
  return requests.filter(({ kind }) => kind === 'refused').map(({ status }) => [status, closed]);
}

const noop = packet(0x0a);
const noopRequest: Parsed = { kind: 'noop', opcode: 0x0a, opaque: 0, quiet: false };

test('the fields of each command are parsed from their specified positions', () => {
  const head = { opaque: 7, quiet: false, key: 'k', version: 5 };
  const more = { opaque: 7, cas: 5n, key: 'k' };
  const set = numbers(0xdead_beef, 7_200);
  expect(packet(0x01, { ...more, extras: set, value: 'one' }), [
    { ...head, kind: 'set', opcode: 0x01, flags: 0xdead_beef, exptime: 7_200, value: 'one' },
  ]);
  expect(packet(0x12, { ...more, extras: set }), [
    { ...head, kind: 'add', opcode: 0x12, quiet: true, flags: 0xdead_beef, exptime: 7_200, value: '' },
  ]);
  expect(packet(0x0e, { ...more, value: '!' }), [{ ...head, kind: 'append', opcode: 0x0e, value: '!' }]);
  expect(packet(0x0d, more), [{ ...head, kind: 'get', opcode: 0x0d, quiet: true, withKey: true }]);
  expect(packet(0x1d, { ...more, extras: numbers(-1) }), [
    { ...head, kind: 'gat', opcode: 0x1d, withKey: false, exptime: -1 },
  ]);
  expect(packet(0x05, { ...more, extras: numbers(2n ** 64n - 1n, 3n, 60) }), [
    { ...head, kind: 'incr', opcode: 0x05, delta: 2n ** 64n - 1n, initial: 3n, exptime: 60 },
  ]);
  expect(packet(0x16, { ...more, extras: numbers(1n, 3n, -1) }), [
    { ...head, kind: 'decr', opcode: 0x16, quiet: true, delta: 1n, initial: null, exptime: 0 },
  ]);
  const plain = { opaque: 0, quiet: false };
  expect(packet(0x08) + packet(0x18, { extras: numbers(60) }), [
    { ...plain, kind: 'flush_all', opcode: 0x08, exptime: 0 },
    { ...plain, kind: 'flush_all', opcode: 0x18, quiet: true, exptime: 60 },
  ]);
  expect(packet(0x10, { key: 'items' }), [{ ...plain, kind: 'stat', opcode: 0x10, group: 'items' }]);
});

test('a rejected packet is skipped, and its body is never parsed as requests', () => {
  const evil = packet(0x04, { key: 'evil' });
  for (const [input, status] of [
    [packet(0x01, { key: 'k', extras: numbers(0, 0), value: evil }), binaryStatus.tooLarge],
    [packet(0x00, { key: `long${evil}` }), binaryStatus.invalid],
    [packet(0x00, { key: 'k', value: evil }), binaryStatus.invalid],
    [packet(0x01, { key: 'k', value: evil }), binaryStatus.invalid],
    [packet(0x01, { extras: numbers(0, 0), value: evil }), binaryStatus.invalid],
    [packet(0x0a, { extras: evil }), binaryStatus.invalid],
    [packet(0x21, { key: 'PLAIN', value: evil }), binaryStatus.tooLarge],
    [packet(0x20, { value: evil }), binaryStatus.invalid],
    [packet(0xff, { value: evil }), binaryStatus.unknownCommand],
  ] as const) {
    for (const chunks of cuts(input + noop)) {
      const { requests, closed } = parse(chunks);
      assert.deepEqual(
        requests.map((request) => request['status']),
        [status, undefined],
      );
      assert.deepEqual([requests[1], closed], [noopRequest, false]);
    }
  }
});

test('a packet whose end is unknown closes the connection', () => {
  const long = packet(0x01, { key: 'k', extras: numbers(0, 0), value: 'v'.repeat(101) });
  assert.deepEqual(refused(long + noop), [[binaryStatus.tooLarge, true]]);
  const bytes = Buffer.from(packet(0x00, { key: 'k' }), 'latin1');
  bytes.writeUInt16BE(9, 2);
  assert.deepEqual(refused(bytes.toString('latin1') + noop), [[binaryStatus.invalid, true]]);
  expect(`${noop}get k\r\n${' '.repeat(20)}${noop}`, [noopRequest], true);
  expect(packet(0x07) + noop, [{ kind: 'quit', opcode: 0x07, opaque: 0, quiet: false }], true);
});

test('a negative expiry means already expired, although the field is unsigned', () => {
  assert.deepEqual(
    [0, 1, 0xffff_ffff, 0xffff_ffff - 86_400, 0xf000_0000].map(exptimeOf),
    [0, 1, -1, -86_401, 0xf000_0000],
  );
});

const run = { seed: 20_261, numRuns: 500 };
const bytes = (maxLength: number): fc.Arbitrary<string> =>
  fc.uint8Array({ maxLength, size: 'max' }).map((array) => Buffer.from(array).toString('latin1'));
const anyPacket = fc
  .record({
    opcode: fc.nat(0x26),
    extras: fc.constantFrom('', numbers(0), numbers(1, 2), numbers(1n, 2n, 3)),
    key: fc.oneof(fc.constantFrom('k', 'key', ''), bytes(12)),
    value: fc.oneof(fc.constantFrom('', noop), bytes(25)),
    opaque: fc.nat(),
  })
  .map(({ opcode, ...fields }) => packet(opcode, fields));
const offsets = fc.array(fc.nat(2_000), { maxLength: 8, size: 'max' });

function cut(input: string, offsets: readonly number[]): string[] {
  const at = offsets.map((offset) => offset % (input.length + 1)).toSorted((a, b) => a - b);
  return [0, ...at].map((from, i) => input.slice(from, at[i] ?? input.length));
}

test('each packet yields one request or rejection, regardless of chunk boundaries', async () => {
  await fc.assert(
    fc.property(fc.array(anyPacket, { maxLength: 8 }), offsets, (packets, offsets) => {
      const { requests, closed } = parse(cut(packets.join(''), offsets));
      if (!closed) assert.equal(requests.length, packets.length);
      assert.deepEqual({ requests, closed }, parse([packets.join('')]));
    }),
    run,
  );
});

test('arbitrary bytes never throw, parse the same in any chunks, and stay within the limits', async () => {
  const input = fc
    .tuple(fc.array(anyPacket, { maxLength: 4 }), bytes(60), fc.array(anyPacket, { maxLength: 2 }))
    .map(([before, middle, after]) => before.join('') + middle + after.join(''));
  await fc.assert(
    fc.property(input, offsets, (input, offsets) => {
      const { requests, closed } = parse(cut(input, offsets));
      assert.deepEqual({ requests, closed }, parse([input]));
      for (const { key = 'k', value = '' } of requests) {
        assert.ok(String(key).length <= smallLimits.keyBytesMax);
        assert.ok(String(value).length <= smallLimits.valueBytesMax);
      }
    }),
    run,
  );
});
