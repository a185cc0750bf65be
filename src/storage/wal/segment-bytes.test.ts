import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { readerOf } from '../../verification/sim/disk-file.ts';
import { SegmentBytes } from './segment-bytes.ts';

const FILE = Buffer.from(Uint32Array.from({ length: 150_000 }, (_, at) => at * 2_654_435_761).buffer);

test('a view returns the right bytes for any sequence of offsets and lengths', () => {
  const prng = createPrng(3);
  const segment = new SegmentBytes(readerOf(FILE));
  let start = 0;
  for (let i = 0; i < 500; i++) {
    start = prng.chance(0.3) ? prng.below(FILE.length) : Math.min(FILE.length, start + prng.below(90_000));
    const end = start + prng.below(prng.chance(0.1) ? 400_000 : 1_000);
    assert.ok(segment.view(start, end).equals(FILE.subarray(start, end)), `${start} to ${end}`);
  }
});

test('the chunks cover the file and overlap enough that every header is whole in one of them', () => {
  const overlap = 56;
  const from = 512;
  const whole = Array.from(new SegmentBytes(readerOf(FILE)).chunks(from, overlap), ({ chunk, at }) => {
    assert.ok(chunk.equals(FILE.subarray(at, at + chunk.length)));
    return { at, end: at + chunk.length };
  });
  assert.ok(whole.length > 3);
  for (let at = from; at + overlap <= FILE.length; at += 8) {
    assert.ok(
      whole.some((chunk) => chunk.at <= at && at + overlap <= chunk.end),
      `byte ${at}`,
    );
  }
});

test('a file truncated during reading yields only the bytes that remain', () => {
  const reader = readerOf(FILE.subarray(0, 1_000));
  const segment = new SegmentBytes({ ...reader, size: () => FILE.length });
  assert.equal(segment.view(900, 2_000).length, 100);
  assert.equal(segment.view(5_000, 6_000).length, 0);
});
