import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { PAYLOAD_BYTES_MAX, ringMemory, RingReader, RingWriter } from './byte-ring.ts';

test('records arrive intact and in order when the memory and the positions wrap around', () => {
  const prng = createPrng(11);
  const memory = ringMemory();
  // Both ends start just before the 32-bit positions overflow.
  new Int32Array(memory).fill(2 ** 31 - 2 ** 20, 0, 32);
  const [writer, reader] = [new RingWriter(memory), new RingReader(memory)];
  const sent: [number, number, Buffer][] = [];
  let next = 0;
  const check = (...record: [number, number, Buffer]): void => assert.deepEqual(record, sent[next++]);
  let full = 0;
  for (let i = 0; i < 4_000; i++) {
    const length = prng.below(prng.below(10) === 0 ? PAYLOAD_BYTES_MAX + 1 : 400);
    const payload = Buffer.alloc(length, prng.below(256));
    const record: [number, number, Buffer] = [1 + prng.below(15), prng.below(2 ** 32) | 0, payload];
    while (!writer.write(...record)) {
      full++;
      writer.publish();
      assert.ok(reader.read(check), 'the writer must be woken when space is free');
    }
    sent.push(record);
    if (prng.below(20) === 0) writer.publish();
    if (prng.below(1_000) === 0) reader.read(check);
  }
  writer.publish();
  reader.read(check);
  assert.equal(next, sent.length);
  assert.ok(full > 10);
});

test('the reader sees what was published, and is woken only if it sleeps', () => {
  const memory = ringMemory();
  const [writer, reader] = [new RingWriter(memory), new RingReader(memory)];
  let read = 0;
  const count = (): void => void read++;
  writer.write(1, 1, Buffer.from('a'));
  reader.read(count);
  assert.equal(read, 0);
  assert.ok(writer.publish(), 'the reader starts asleep');
  writer.write(1, 2, Buffer.from('b'));
  assert.ok(!writer.publish());
  reader.read(count);
  assert.equal(read, 2);
  writer.write(1, 3, Buffer.from('c'));
  assert.ok(!writer.publish());
  assert.ok(!reader.sleep(), 'there is something to read');
  reader.read(count);
  assert.ok(reader.sleep());
  writer.write(1, 4, Buffer.from('d'));
  assert.ok(writer.publish());
});
