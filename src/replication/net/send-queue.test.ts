import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SendQueue } from './tcp-frame-sender.ts';

test('the queue preserves its bytes for any push and take sizes', async () => {
  const pushes = fc.array(fc.oneof(fc.nat(50), fc.nat(20_000)), { maxLength: 30 });
  await fc.assert(
    fc.property(
      pushes,
      fc.array(fc.integer({ min: 1, max: 30_000 }), { minLength: 1 }),
      (sizes, takeSizes) => {
        const queue = new SendQueue();
        const buffers = sizes.map((size, i) => Buffer.alloc(size, i));
        for (const buffer of buffers) queue.push(buffer);
        const taken: Buffer[] = [];
        for (let i = 0; queue.bytes > 0; i++) {
          const capacity = takeSizes[i % takeSizes.length]!;
          const before = queue.bytes;
          const chunks = queue.take(capacity);
          const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
          assert.equal(bytes, Math.min(capacity, before));
          assert.equal(queue.bytes, before - bytes);
          taken.push(...chunks);
        }
        assert.deepEqual(Buffer.concat(taken), Buffer.concat(buffers));
      },
    ),
    { seed: 11, numRuns: 200 },
  );
});

test('small buffers are joined into one, large ones are not copied', () => {
  const queue = new SendQueue();
  const large = Buffer.alloc(100_000);
  for (const buffer of [Buffer.of(1), Buffer.of(2), large, Buffer.of(3)]) queue.push(buffer);
  const chunks = queue.take(200_000);
  assert.deepEqual(
    chunks.map((chunk) => chunk.length),
    [2, 100_000, 1],
  );
  assert.equal(chunks[1]?.buffer, large.buffer);
});

test('take returns nothing for an empty queue or a limit of zero', () => {
  const queue = new SendQueue();
  assert.deepEqual(queue.take(100), []);
  queue.push(Buffer.of(1));
  assert.deepEqual(queue.take(0), []);
  assert.equal(queue.bytes, 1);
});
