import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Slabs } from './slabs.ts';

const MIB = 1024 * 1024;

test('consecutive allocations share growing slabs and never overlap', () => {
  const slabs = new Slabs();
  const allocations = Array.from({ length: 3_000 }, (_, i) => slabs.copy(new Uint8Array(1_000).fill(i)));
  for (const [i, allocation] of allocations.entries()) {
    assert.ok(allocation.length === 1_000 && allocation.every((byte) => byte === i % 256), `allocation ${i}`);
  }
  const sizes = [...new Set(allocations.map(({ buffer }) => buffer))].map(({ byteLength }) => byteLength);
  assert.equal(sizes[0], 4 * 1024);
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  assert.ok(bytes < 1.35 * 3_000_000, `${bytes} bytes`);
  assert.ok(sizes.length < 40, `${sizes.length} slabs`);
});

test('slabs grow up to 16 mebibytes', () => {
  const slabs = new Slabs();
  const sizes = Array.from({ length: 200 }, () => slabs.allocate(MIB / 2).buffer.byteLength);
  assert.equal(Math.max(...sizes), 16 * MIB);
});

test('slabs shrink at a low allocation rate, but stay large enough to be returned to the operating system', () => {
  let nowMs = 0;
  const slabs = new Slabs({ monotonicMs: () => nowMs });
  for (let i = 0; i < 200; i++) slabs.allocate(MIB / 2);
  const sizes = new Set<number>();
  for (let second = 0; second < 3_600; second++) {
    nowMs += 1_000;
    const { byteLength } = slabs.allocate(16 * 1_024).buffer;
    if (second > 1_800) sizes.add(byteLength);
  }
  assert.deepEqual([...sizes], [MIB / 2]);
});

test('a large allocation gets its own memory, and any other fits into a slab', () => {
  const slabs = new Slabs();
  assert.equal(slabs.allocate(2 * MIB).buffer.byteLength, 2 * MIB);
  assert.equal(slabs.allocate(200_000).length, 200_000);
  assert.equal(slabs.allocate(0).length, 0);
});
