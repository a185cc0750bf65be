import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { FakeBackend } from '#test/support/storage/store/fake-backend.js';
import { makeStore } from '#test/support/storage/store/overlay-store.js';
import { OverlayStore } from './overlay-store.ts';
import { at, bytes, contents, snapshotOf, text, virtualTime } from '#test/support/storage/store/store.js';

test('a generation that exceeds the size threshold is frozen at the next entry boundary', () => {
  const { backend, scheduler, store, fill, finish, checkpoints } = makeStore();
  store.setLogDurable(100);
  fill(0, 50);
  store.advance(at(1));
  scheduler.runFor(10);
  assert.equal(backend.pending, null);
  fill(50, 150);
  scheduler.runFor(10);
  assert.equal(backend.pending, null, 'nothing is frozen in the middle of an entry');
  store.advance(at(2));
  fill(150, 160);
  finish();
  assert.deepEqual(backend.position, at(2));
  assert.deepEqual(checkpoints, [2]);
  assert.equal([...backend.range({ start: 'k', end: 'l' })].length, 150);
  assert.equal(contents(store).length, 160);
});

test('a small generation is checkpointed after one second without writes', () => {
  const { backend, scheduler, store, fill, finish } = makeStore();
  store.setLogDurable(100);
  fill(0, 1);
  store.advance(at(1));
  scheduler.runFor(900);
  fill(1, 2);
  store.advance(at(2));
  scheduler.runFor(1_000);
  assert.equal(backend.pending, null);
  scheduler.runFor(100);
  finish();
  assert.deepEqual(backend.position, at(2));
  scheduler.runFor(60_000);
  assert.equal(backend.pending, null, 'nothing is written without new changes');
});

test('under a steady trickle of writes, checkpoints occur at random intervals of at most thirty seconds', () => {
  const { backend, scheduler, store, fill, checkpoints } = makeStore();
  store.setLogDurable(10_000);
  let sinceMs = 0;
  const waits: number[] = [];
  for (let i = 1; waits.length < 20; i++) {
    fill(0, 1);
    store.advance(at(i));
    scheduler.runFor(100);
    if (backend.pending !== null) {
      waits.push(scheduler.nowMs - sinceMs);
      sinceMs = scheduler.nowMs;
      backend.pending.finish(null);
    }
  }
  assert.equal(checkpoints.length, 20);
  assert.ok(
    waits.every((waitMs) => waitMs >= 18_000 && waitMs <= 30_200),
    waits.join(' '),
  );
  assert.ok(new Set(waits).size > 10);
});

test('a store with an infinite checkpoint interval makes no timed checkpoints', () => {
  const { backend, scheduler, store, finish } = makeStore(10_000, Infinity);
  store.setLogDurable(100);
  for (let index = 1; index <= 100; index++) {
    store.put('ka', bytes(String(index)));
    store.advance(at(index));
    scheduler.runFor(2_000);
  }
  assert.equal(backend.pending, null);
  store.checkpoint();
  finish();
  assert.equal(store.durablePosition.index, 100);
});

test('servers that apply the same writes checkpoint at different points', () => {
  const filledAt = [1, 2, 3, 4, 5, 6].map((seed) => {
    const backend = new FakeBackend();
    const { scheduler, startIncarnation } = virtualTime();
    const store = new OverlayStore(backend, {
      clock: startIncarnation(),
      prng: createPrng(seed),
      checkpointBytes: 100_000,
    });
    store.setLogDurable(10_000);
    let index = 0;
    for (; backend.pending === null; index++) {
      store.put(`k${index}`, bytes('x'.repeat(30)));
      store.advance(at(index + 1));
      scheduler.runFor(1);
    }
    return index;
  });
  assert.ok(new Set(filledAt).size >= 5, filledAt.join(' '));
});

test('in-memory state is saved to the store before a generation is frozen', () => {
  const { backend, store, finish } = makeStore();
  store.beforeFreeze = () => {
    store.put('s', bytes(`at ${store.position.index}`));
    return true;
  };
  store.setLogDurable(100);
  store.advance(at(4));
  store.checkpoint();
  store.advance(at(5));
  finish();
  assert.deepEqual(backend.position, at(4));
  assert.equal(text(backend.get('s')), 'at 4');
});

test('large in-memory state is saved in chunks, and the generation is frozen after the last one', () => {
  const { backend, scheduler, store, finish } = makeStore(8_000);
  const limits = new Set<number>();
  let calls = 0;
  store.beforeFreeze = (bytesMax) => {
    limits.add(bytesMax);
    store.put(`s${++calls}`, bytes('chunk'));
    if (calls < 4) return false;
    store.put('s', bytes(`at ${store.position.index}`));
    return true;
  };
  store.setLogDurable(100);
  store.advance(at(4));
  store.checkpoint();
  store.checkpoint();
  assert.equal(calls, 1, 'one chunk at a time');
  for (let index = 5; calls < 4; index++) {
    store.put('k', bytes(`${index}`));
    store.advance(at(index));
    scheduler.runFor(1);
  }
  const { index } = store.position;
  store.put('k', bytes('later'));
  store.advance(at(index + 1));
  finish();
  assert.deepEqual(backend.position, at(index));
  assert.equal(text(backend.get('s')), `at ${index}`);
  assert.equal(text(backend.get('k')), `${index}`);
  for (const chunk of ['s1', 's2', 's3', 's4']) assert.equal(text(backend.get(chunk)), 'chunk');
  assert.deepEqual([...limits], [1_000]);
});

test('installing a snapshot cancels a freeze in progress', async () => {
  const { backend, scheduler, store } = makeStore();
  let calls = 0;
  store.beforeFreeze = () => ++calls > 3;
  store.setLogDurable(100);
  const install = store.beginInstall(at(9));
  for (const chunk of snapshotOf(at(9), {})) {
    install.write(chunk, () => undefined);
    scheduler.runFor(1);
  }
  install.finish(() => undefined);
  store.advance(at(4));
  store.checkpoint();
  install.commit();
  scheduler.runFor(60_000);
  assert.equal(calls, 1);
  assert.equal(backend.pending, null);
});

test('saving, freezing and checkpointing keep up with any write rate', () => {
  for (const valueBytes of [20, 300, 16_000]) {
    const { backend, scheduler, store, checkpoints } = makeStore(1_000_000);
    // Bytes of in-memory state that are not saved yet, such as the changes that watches resume from.
    let unsaved = 0;
    store.beforeFreeze = (bytesMax) => {
      const chunk = Math.min(unsaved, bytesMax);
      unsaved -= chunk;
      store.put(`s${scheduler.nowMs}`, new Uint8Array(chunk));
      return unsaved === 0;
    };
    store.setLogDurable(1e9);
    let index = 0;
    for (let turn = 0; turn < 100; turn++) {
      for (let bytes = 0; bytes < 400_000; bytes += valueBytes + 10) {
        store.put(`k${index % 50_000}`, new Uint8Array(valueBytes));
        unsaved = Math.min(unsaved + valueBytes, 1_500_000);
        store.advance(at(++index));
      }
      scheduler.runFor(1);
      backend.pending?.finish(null);
      assert.ok(store.dirtyBytes < 10_000_000, `${store.dirtyBytes} in turn ${turn}`);
    }
    assert.ok(checkpoints.length > 5, `${checkpoints.length} checkpoints of values of ${valueBytes} bytes`);
  }
});

test('closing a store during a freeze first writes the generation to disk', () => {
  const { backend, scheduler, store } = makeStore();
  const limits: number[] = [];
  store.beforeFreeze = (bytesMax) => {
    limits.push(bytesMax);
    store.put('s', bytes(`chunk ${limits.length}`));
    return limits.length === 2;
  };
  store.setLogDurable(100);
  store.put('k', bytes('value'));
  store.advance(at(4));
  store.checkpoint();
  let closed = false;
  store.close(() => (closed = true));
  assert.equal(limits[1], Infinity);
  scheduler.runFor(10);
  assert.equal(closed, false);
  backend.pending?.finish(null);
  assert.equal(closed, true);
  assert.deepEqual(backend.position, at(4));
  assert.equal(text(backend.get('s')), 'chunk 2');
});
