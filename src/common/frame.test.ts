import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionError } from '../base/assert.ts';
import { KvraftError } from './errors.ts';
import { EMPTY_FRAME, FrameDecoder, FrameTail, packFrame, sealFrame, FRAME_HEADER_BYTES } from './frame.ts';
import { unpack } from './msgpack.ts';

const MIB = 1024 * 1024;

const isProtocolError = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'PROTOCOL';

const values: readonly unknown[] = [
  [1, 'a'],
  'x'.repeat(700),
  7,
  { a: [1, 2] },
  Buffer.alloc(3_000, 1),
  null,
];
const stream = Buffer.concat(values.map((value) => packFrame(value)));

/** Feeds the chunks to a decoder in order, and returns the decoded payloads. */
function decode(chunks: readonly Buffer[], frameBytesMax = MIB): unknown[] {
  const decoder = new FrameDecoder(frameBytesMax);
  const payloads: Buffer[] = [];
  for (const chunk of chunks) {
    decoder.push(chunk);
    for (let payload = decoder.next(); payload !== null; payload = decoder.next()) payloads.push(payload);
  }
  // Decode only at the end, to check that later input does not overwrite earlier payloads.
  return payloads.map((payload) => (payload.length === 0 ? 'empty' : unpack(payload)));
}

test('frames are decoded from one chunk, from any split, and byte by byte', () => {
  assert.deepEqual(decode([stream]), values);
  for (let at = 0; at <= stream.length; at++) {
    assert.deepEqual(decode([stream.subarray(0, at), stream.subarray(at)]), values);
  }
  assert.deepEqual(decode([...stream].map((byte) => Buffer.of(byte))), values);
});

test('an empty frame is decoded, whole or in chunks', () => {
  const twice = Buffer.concat([EMPTY_FRAME, EMPTY_FRAME]);
  assert.deepEqual(decode([twice]), ['empty', 'empty']);
  assert.deepEqual(decode([...twice].map((byte) => Buffer.of(byte))), ['empty', 'empty']);
});

test('a frame may be sealed in several parts', () => {
  const whole = packFrame('abcdef');
  const head = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), whole.subarray(8, 10)]);
  sealFrame(head, new FrameTail().add(whole.subarray(10, 12)).add(whole.subarray(12)));
  assert.deepEqual(Buffer.concat([head, whole.subarray(10)]), whole);
});

test('a frame from a single chunk aliases it, and any other frame is copied', () => {
  const frame = packFrame('abc');
  const decoder = new FrameDecoder(MIB);
  decoder.push(frame);
  assert.equal(decoder.next()?.buffer, frame.buffer);
  decoder.push(frame.subarray(0, 9));
  assert.equal(decoder.next(), null);
  decoder.push(frame.subarray(9));
  assert.notEqual(decoder.next()?.buffer, frame.buffer);
});

test('the full size of a partial frame is reported once its header has arrived', () => {
  const decoder = new FrameDecoder(MIB);
  const frame = packFrame('abc');
  const announced = [...frame].map((byte) => {
    decoder.push(Buffer.of(byte));
    decoder.next();
    return decoder.announcedBytes;
  });
  const rest = frame.length - FRAME_HEADER_BYTES;
  assert.deepEqual(announced, [
    ...new Array<number>(FRAME_HEADER_BYTES - 1).fill(0),
    ...new Array<number>(rest).fill(frame.length),
    0,
  ]);
});

test('corruption of any byte of a frame is detected', () => {
  const frame = packFrame([1, 'abc', 2]);
  for (let at = 0; at < frame.length; at++) {
    const damaged = Buffer.from(frame);
    damaged[at] = damaged[at]! ^ 0x10;
    const decoder = new FrameDecoder(frame.length);
    decoder.push(damaged);
    // If the corrupted length is larger but within the limit, the decoder waits for more bytes, which would
    // then fail the checksum.
    try {
      assert.equal(decoder.next(), null);
      assert.ok(at < 4);
    } catch (error) {
      assert.ok(isProtocolError(error));
    }
  }
});

test('an oversized frame is rejected from its header alone', () => {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt32LE(1_001);
  assert.throws(() => decode([header], 1_000), /a frame of 1001 bytes exceeds the limit of 1000/);
  assert.throws(
    () =>
      decode(
        [...header].map((byte) => Buffer.of(byte)),
        1_000,
      ),
    isProtocolError,
  );
  header.writeUInt32LE(1_000);
  assert.deepEqual(decode([header], 1_000), []);
  const http = Buffer.from('GET / HTTP/1.1\r\nHost: example\r\n\r\n');
  assert.throws(() => decode([http], 64 * MIB), isProtocolError);
});

test('buffers grow with the bytes received, not with the length in the header', () => {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUInt32LE(60 * MIB);
  const before = process.memoryUsage().arrayBuffers;
  const decoders = Array.from({ length: 50 }, () => {
    const decoder = new FrameDecoder(64 * MIB);
    decoder.push(Buffer.concat([header, Buffer.alloc(100)]));
    assert.equal(decoder.next(), null);
    return decoder;
  });
  const grown = process.memoryUsage().arrayBuffers - before;
  assert.ok(grown < MIB, `50 claims of 60 MiB took ${grown} bytes`);
  const chunk = Buffer.alloc(64 * 1024);
  for (let i = 0; i < 16; i++) {
    decoders[0]!.push(chunk);
    assert.equal(decoders[0]!.next(), null);
  }
  const more = process.memoryUsage().arrayBuffers - before - grown;
  assert.ok(more < 8 * MIB, `1 MiB of a frame took ${more} bytes`);
});

test('pushing a chunk before the previous one is consumed fails an assertion', () => {
  const decoder = new FrameDecoder(MIB);
  decoder.push(stream);
  assert.throws(() => decoder.push(stream), AssertionError);
});
