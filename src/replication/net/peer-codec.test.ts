import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { AssertionError } from '../../base/assert.ts';
import { KvraftError } from '../../common/errors.ts';
import type { AppendEntries, Entry } from '../raft/types.ts';
import { checksumOf } from '../../base/checksum.ts';
import { FRAME_HEADER_BYTES, FrameDecoder } from '../../common/frame.ts';
import { pack } from '../../common/msgpack.ts';
import { decodeMessage, MessageEncoder } from './peer-codec.ts';
import { anyMessage, messageOfType, messageTypes } from '#test/support/replication/net/peer-messages.js';
import type { PeerMessage } from './transport.ts';

const SEED = 20_240_611;

const payloadOf = (message: PeerMessage): Buffer =>
  Buffer.concat(new MessageEncoder().encode(message)).subarray(FRAME_HEADER_BYTES);

const isProtocolError = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'PROTOCOL';

/** A payload from raw fields. */
const raw = (...fields: unknown[]): Buffer => pack(fields, 0);

function refused(payload: Buffer, message: RegExp): void {
  assert.throws(
    () => decodeMessage(payload),
    (error) => isProtocolError(error) && message.test((error as Error).message),
  );
}

const entry = (index: number, term: number, data = ''): Entry => ({
  index,
  term,
  type: 'normal',
  stampMs: 5,
  data: Buffer.from(data),
});

const append = (entries: readonly Entry[], to = 2): AppendEntries => ({
  type: 'AppendEntries',
  from: 1,
  to,
  term: 9,
  prevLogIndex: (entries[0]?.index ?? 1) - 1,
  prevLogTerm: 1,
  entries,
  leaderCommit: 3,
});

for (const type of messageTypes) {
  test(`${type} survives an encoding round trip`, async () => {
    await fc.assert(
      fc.property(messageOfType(type), (message) => {
        assert.deepEqual(decodeMessage(payloadOf(message)), message);
      }),
      { seed: SEED, numRuns: 50 },
    );
  });
}

test('a truncated message, or one with a trailing byte, is rejected', async () => {
  await fc.assert(
    fc.property(anyMessage, (message) => {
      const payload = payloadOf(message);
      for (let end = 0; end < payload.length; end++) {
        assert.throws(() => decodeMessage(payload.subarray(0, end)), isProtocolError);
      }
      assert.throws(() => decodeMessage(Buffer.concat([payload, Buffer.of(0xc0)])), isProtocolError);
    }),
    { seed: SEED, numRuns: 40 },
  );
});

test('mutated messages decode or throw the protocol error, never anything else', async () => {
  const mutation = fc.record({
    at: fc.nat(),
    byte: fc.nat(255),
    kind: fc.constantFrom('set', 'insert', 'remove'),
  });
  let failures = 0;
  await fc.assert(
    fc.property(anyMessage, fc.array(mutation, { minLength: 1, maxLength: 4 }), (message, mutations) => {
      const bytes = [...payloadOf(message)];
      for (const { at, byte, kind } of mutations) {
        const offset = at % bytes.length;
        if (kind === 'set') bytes[offset] = byte;
        else bytes.splice(offset, kind === 'remove' ? 1 : 0, ...(kind === 'insert' ? [byte] : []));
        if (bytes.length === 0) bytes.push(byte);
      }
      try {
        decodeMessage(Buffer.from(bytes));
      } catch (error) {
        failures++;
        if (!isProtocolError(error)) throw error;
      }
    }),
    { seed: SEED, numRuns: 3_000 },
  );
  assert.ok(failures > 1_000, 'most mutations are invalid');
});

test('random bytes never throw anything but the protocol error', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      assert.throws(() => decodeMessage(Buffer.from(bytes)), isProtocolError);
    }),
    { seed: SEED, numRuns: 3_000 },
  );
});

test('a field of the wrong type or out of range is rejected, and the error names it', () => {
  refused(pack('text', 0), /not an array/);
  refused(raw(), /too few fields/);
  refused(raw('Heartbeat'), /field 0 is not an unsigned integer/);
  refused(raw(99), /unknown message type 99/);
  refused(raw(8, 1, 2), /too few fields/);
  refused(raw(8, 1, 2, 3, 4), /too many fields/);
  refused(raw(8, -1, 2, 3), /field 1 is not an unsigned integer/);
  refused(raw(8, 2 ** 32, 2, 3), /field 1 is not a member/);
  refused(raw(8, 1, 2, 1.5), /field 3 is not an unsigned integer/);
  refused(raw(8, 1, 2, 2 ** 53), /field 3 is not an unsigned integer/);
  refused(raw(8, 1, 2, Number.NaN), /field 3 is not an unsigned integer/);
  refused(raw(2, 1, 2, 3, 1, true), /field 4 is not a boolean/);
  refused(raw(16, 1, 'text'), /field 2 is not bytes/);
  refused(raw(17, 1, 3), /field 2 is not one of the choices/);
  refused(raw(7, 1, 2, 3, 4, 5, 6, [1, 1], [], [], []), /not sorted/);
  refused(raw(7, 1, 2, 3, 4, 5, 6, [2, 1], [], [], []), /not sorted/);
  refused(raw(7, 1, 2, 3, 4, 5, 6, 7, [], [], []), /field 7 is not a list/);
});

test('an acknowledgement can omit the sync duration, as version 0.6.0 does at cluster version 1', () => {
  const fields = { from: 1, to: 2, term: 3, success: true, index: 4, hintIndex: 0, hintTerm: 0 };
  const message: PeerMessage = { type: 'AppendEntriesResponse', ...fields };
  assert.deepEqual(payloadOf(message), raw(4, 1, 2, 3, true, 4, 0, 0));
  assert.deepEqual(decodeMessage(payloadOf(message)), message);
});

test('invalid log entries are rejected', () => {
  const head = [3, 1, 2, 9, 4, 5, 0];
  const data = Buffer.of(1);
  assert.equal(decodeMessage(raw(...head, [[5, 0, 1, data]])).type, 'AppendEntries');
  refused(raw(...head, [[4, 0, 1, data]]), /terms decrease/);
  refused(
    raw(...head, [
      [6, 0, 1, data],
      [5, 0, 1, data],
    ]),
    /terms decrease/,
  );
  refused(raw(...head, [[10, 0, 1, data]]), /later term/);
  refused(raw(...head, [[5, 2, 1, data]]), /not one of the choices/);
  refused(raw(...head, [[5, 0, 1]]), /entry: too few/);
  refused(raw(...head, [[5, 0, 1, data, 1]]), /entry: too many/);
  refused(raw(...head, [5]), /entry: not an array/);
  refused(raw(3, 1, 2, 9, 2 ** 53 - 1, 5, 0, [[5, 0, 1, data]]), /index exceeds the maximum/);
});

test('the encoding matches the bytes in the protocol documentation', () => {
  const frameOf = (message: PeerMessage): string =>
    Buffer.concat(new MessageEncoder().encode(message)).toString('hex');
  const heartbeat = { type: 'Heartbeat', from: 1, to: 2, term: 7, leaderCommit: 300, readRound: 5 } as const;
  assert.equal(frameOf(heartbeat), '090000001c9447829605010207cd012c05');
  const appended: AppendEntries = {
    type: 'AppendEntries',
    from: 1,
    to: 2,
    term: 7,
    prevLogIndex: 9,
    prevLogTerm: 6,
    entries: [{ index: 10, term: 7, type: 'normal', stampMs: 1_000, data: new Uint8Array([0x68, 0x69]) }],
    leaderCommit: 8,
  };
  assert.equal(frameOf(appended), '13000000d2a367c7980301020709060891940700cd03e8c4026869');
});

test('decoded entries do not alias the payload', () => {
  const payload = payloadOf(append([entry(1, 1, 'abc')]));
  const message = decodeMessage(payload) as AppendEntries;
  payload.fill(0);
  assert.equal(Buffer.from(message.entries[0]?.data ?? []).toString(), 'abc');
});

test('large entry data is sent without copying, and round-trips among small entries', () => {
  const lengths = [3, 4_096, 4_097, 2 ** 16 - 1, 2 ** 16, 0, 300_000];
  const entries = lengths.map((length, i) => ({ ...entry(i + 1, 1), data: Buffer.alloc(length, i + 1) }));
  const parts = new MessageEncoder().encode(append(entries));
  const isSentAsItIs = ({ data }: Entry): boolean =>
    parts.some((part) => part.buffer === data.buffer && part.byteOffset === data.byteOffset);
  assert.deepEqual(entries.map(isSentAsItIs), [false, false, true, true, true, false, true]);
  const decoded = decodeMessage(Buffer.concat(parts).subarray(FRAME_HEADER_BYTES)) as AppendEntries;
  assert.deepEqual(decoded.entries, entries);
});

test('received entries have correct checksums, and the last one is derived without reading its data', () => {
  for (const lengths of [[4_096], [3, 70_000], [5_000, 300_000], [300_000, 5_000], [5_000, 3]]) {
    const entries = lengths.map((length, i) => ({
      ...entry(i + 1, 1),
      data: Buffer.alloc(length, `${i}xy`),
    }));
    const decoder = new FrameDecoder(1_000_000);
    decoder.push(Buffer.concat(new MessageEncoder().encode(append(entries))));
    const came = (decodeMessage(decoder.next() as Buffer) as AppendEntries).entries;
    const last = came.at(-1)?.data as Uint8Array;
    if (last.length >= 4_096) last.fill(0);
    assert.deepEqual(
      came.map(({ data }) => checksumOf(data)),
      entries.map(({ data }) => crc32(data)),
    );
  }
});

test('entries are encoded once for all followers, until the cache is cleared', () => {
  const entries = [entry(1, 1, 'a'), entry(2, 1, 'b'), entry(3, 1, 'c')];
  const encoder = new MessageEncoder();
  const [, first] = encoder.encode(append(entries, 2));
  const [head, second] = encoder.encode(append([...entries], 3));
  assert.equal(second, first);
  const message = decodeMessage(Buffer.concat([head!, second!]).subarray(FRAME_HEADER_BYTES));
  assert.deepEqual(message, append(entries, 3));
  encoder.forget();
  assert.notEqual(encoder.encode(append(entries, 2))[1], first);
});

test('the encoder cache never returns the encoding of different entries', () => {
  const [a, b, c] = [entry(1, 1, 'a'), entry(2, 1, 'b'), entry(3, 1, 'c')];
  const encoder = new MessageEncoder();
  for (const entries of [
    [a, b, c],
    [b, c],
    [c],
    [a, b],
    [entry(1, 1, 'x'), b, c],
    [entry(2, 1, 'y')],
    [a, b, c],
  ]) {
    const payload = Buffer.concat(encoder.encode(append(entries))).subarray(FRAME_HEADER_BYTES);
    assert.deepEqual((decodeMessage(payload) as AppendEntries).entries, entries);
  }
});

test('encoding entries with an index gap fails an assertion', () => {
  const encoder = new MessageEncoder();
  assert.throws(() => encoder.encode(append([entry(1, 1), entry(3, 1)])), AssertionError);
});

test('a value of the maximum size survives a round trip', () => {
  const data = Buffer.alloc(16 * 1024 * 1024, 7);
  const message = append([{ ...entry(1, 1), data }]);
  const decoded = decodeMessage(payloadOf(message)) as AppendEntries;
  assert.equal(Buffer.compare(Buffer.from(decoded.entries[0]!.data), data), 0);
});
