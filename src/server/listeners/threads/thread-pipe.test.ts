import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { nodeClock } from '../../../base/node-clock.ts';
import { createPrng } from '../../../base/prng.ts';
import { PAYLOAD_BYTES_MAX, ringMemory } from './byte-ring.ts';
import { ThreadPipe } from './thread-pipe.ts';

/** Creates both ends of a pipe in one thread, and records what they receive. */
function pair(): {
  near: ThreadPipe;
  far: ThreadPipe;
  got: Buffer[];
  answers: Buffer[];
  wakes: () => number;
} {
  const [up, down] = [ringMemory(), ringMemory()];
  const [got, answers]: [Buffer[], Buffer[]] = [[], []];
  let wakes = 0;
  const wake = (end: () => ThreadPipe) => () => {
    wakes++;
    setImmediate(() => end().woken());
  };
  const near = new ThreadPipe({
    clock: nodeClock,
    memory: { incoming: down, outgoing: up },
    wake: wake(() => far),
    receive: (_kind, _number, payload) => answers.push(payload),
  });
  const far: ThreadPipe = new ThreadPipe({
    clock: nodeClock,
    memory: { incoming: up, outgoing: down },
    wake: wake(() => near),
    receive: (_kind, _number, payload) => got.push(payload),
  });
  return { near, far, got, answers, wakes: () => wakes };
}

test('records sent in one iteration arrive as one batch and wake the other end once', async () => {
  const { near, far, got, answers, wakes } = pair();
  for (let i = 0; i < 100; i++) near.send(1, i, Buffer.from([i]));
  assert.equal(got.length, 0);
  while (got.length < 100) await turn();
  assert.deepEqual(Buffer.concat(got), Buffer.from(Array.from({ length: 100 }, (_, i) => i)));
  assert.equal(wakes(), 1);
  for (let i = 0; i < 100; i++) far.send(1, i, Buffer.from([i]));
  while (answers.length < 100) await turn();
  assert.equal(wakes(), 2);
});

test('records that do not fit in the ring are queued and arrive in order', async () => {
  const prng = createPrng(5);
  const { near, got } = pair();
  let hadCapacity = 0;
  near.onDrained = () => hadCapacity++;
  const sent: Buffer[] = [];
  for (let i = 0; i < 300; i++) {
    const payload = Buffer.alloc(prng.below(3 * PAYLOAD_BYTES_MAX), i);
    sent.push(payload);
    near.send(1, 7, payload);
    if (prng.below(10) === 0) await turn();
  }
  assert.ok(near.waitingBytes > 0);
  const bytes = sent.reduce((sum, { length }) => sum + length, 0);
  while (got.reduce((sum, { length }) => sum + length, 0) < bytes) await turn();
  assert.ok(Buffer.concat(got).equals(Buffer.concat(sent)));
  assert.equal(near.waitingBytes, 0);
  assert.ok(hadCapacity > 0);
});

test('a closed pipe delivers no more records', async () => {
  const { near, far, got } = pair();
  near.send(1, 1, Buffer.from('a'));
  while (got.length === 0) await turn();
  near.send(1, 1, Buffer.from('b'));
  far.close();
  for (let i = 0; i < 5; i++) await turn();
  far.woken();
  assert.equal(got.length, 1);
});

test('small records overtake large ones of other connections, and each connection keeps its order', async () => {
  const [up, down] = [ringMemory(), ringMemory()];
  const reported: [number, number][] = [];
  const near = new ThreadPipe({
    ...{ clock: nodeClock, memory: { incoming: down, outgoing: up } },
    wake: () => setImmediate(() => far.woken()),
    receive: () => undefined,
  });
  const far: ThreadPipe = new ThreadPipe({
    ...{ clock: nodeClock, memory: { incoming: up, outgoing: down } },
    wake: () => setImmediate(() => near.woken()),
    receive: (_kind, number, { length }) => reported.push([number, length]),
  });
  const long = 20 * 1_024 * 1_024;
  near.send(1, 1, Buffer.alloc(long));
  near.send(1, 1, Buffer.from('end'));
  // The pipe is now full.
  await turn();
  near.send(1, 2, Buffer.from('hello'));
  const bytesOf = (connection: number): number =>
    reported.reduce((sum, [number, length]) => (number === connection ? sum + length : sum), 0);
  while (bytesOf(2) === 0) await turn();
  assert.ok(bytesOf(1) < 3 * 1_024 * 1_024, `${bytesOf(1)} bytes were delivered first`);
  while (bytesOf(1) < long + 3) await turn();
  assert.deepEqual(reported.at(-1), [1, 3]);
});
