import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionError } from '../../base/assert.ts';
import { KEY_BYTES_MAX } from './keys.ts';
import { diskFull } from '#test/support/storage/store/fake-backend.js';
import { largeCase } from '#test/support/full.js';
import { makeStore } from '#test/support/storage/store/overlay-store.js';
import { at, bytes, contents, snapshotOf, text } from '#test/support/storage/store/store.js';

test('a generation is not written until its last entry is durable in the log', () => {
  const { backend, scheduler, store, finish } = makeStore();
  store.put('ka', bytes('1'));
  store.advance(at(8));
  store.setLogDurable(7);
  store.checkpoint();
  scheduler.runFor(60_000);
  assert.equal(backend.pending, null);
  store.setLogDurable(8);
  finish();
  assert.deepEqual(store.durablePosition, at(8));
});

test('a checkpoint waits when a log truncation has lowered the durable index', () => {
  const { backend, scheduler, store } = makeStore();
  store.setLogDurable(10);
  store.setLogDurable(7);
  store.put('ka', bytes('1'));
  store.advance(at(8));
  store.checkpoint();
  scheduler.runFor(60_000);
  assert.equal(backend.pending, null);
});

test('a generation that fills up during a checkpoint is checkpointed right after it', () => {
  const { backend, scheduler, store, fill, finish, checkpoints } = makeStore();
  store.setLogDurable(100);
  fill(0, 10);
  store.advance(at(1));
  store.checkpoint();
  scheduler.runFor(10);
  fill(10, 1_000);
  store.advance(at(2));
  store.checkpoint();
  assert.deepEqual(backend.pending?.position, at(1), 'one checkpoint at a time');
  finish();
  finish();
  assert.deepEqual(checkpoints, [1, 2]);
  scheduler.runFor(10);
  assert.equal(backend.pending, null);
});

test('a checkpoint does nothing when everything is on disk', () => {
  const { backend, scheduler, store, finish } = makeStore();
  store.setLogDurable(100);
  store.checkpoint();
  store.advance(at(1));
  store.checkpoint();
  finish();
  store.checkpoint();
  scheduler.runFor(10);
  assert.equal(backend.pending, null);
});

test('a checkpoint on a full disk loses nothing, retries every second, and sets checkpointError', () => {
  const { backend, scheduler, store, fatal, checkpoints, finish } = makeStore();
  store.setLogDurable(100);
  store.put('ka', bytes('1'));
  store.put('kb', bytes('2'));
  store.advance(at(1));
  scheduler.runFor(1_100);
  for (let attempt = 0; attempt < 3; attempt++) {
    finish(diskFull());
    assert.match(store.checkpointError?.message ?? '', /no space/i);
    assert.ok(store.dirtyBytes > 0);
    store.put('kb', bytes(`${attempt}`));
    assert.equal(text(store.get('ka')), '1');
    scheduler.runFor(980);
    assert.equal(backend.pending, null);
    scheduler.runFor(20);
    assert.notEqual(backend.pending, null);
  }
  finish();
  assert.equal(store.checkpointError, null);
  assert.deepEqual(checkpoints, [1]);
  assert.deepEqual(contents(backend), [
    ['ka', '1'],
    ['kb', '2'],
  ]);
  assert.equal(text(store.get('kb')), '2');
  assert.deepEqual(fatal, []);
});

test('a checkpoint that does not fit is replaced by one without the data that was removed since', () => {
  const { backend, scheduler, store, checkpoints, finish } = makeStore(10_000_000);
  const results: unknown[] = [];
  store.setLogDurable(100);
  for (const key of ['ka', 'kb', 'kc']) store.put(key, bytes('1'));
  store.advance(at(1));
  store.whenDurable((error) => results.push(error));
  finish(diskFull());
  store.delete('ka');
  store.put('kb', bytes('2'));
  store.advance(at(2));
  store.setLogDurable(1);
  scheduler.runFor(1_000);
  assert.equal(text(store.get('kc')), '1');
  assert.deepEqual(results, []);
  store.setLogDurable(2);
  finish();
  assert.deepEqual(contents(backend), [
    ['kb', '2'],
    ['kc', '1'],
  ]);
  assert.deepEqual([checkpoints, results, store.checkpointError], [[2], [null], null]);
});

test('a key of an abandoned checkpoint stays deleted', () => {
  const { scheduler, store, finish, fill } = makeStore();
  store.setLogDurable(100);
  store.put('ka', bytes('1'));
  store.advance(at(1));
  store.checkpoint();
  finish(diskFull());
  fill(0, 1);
  store.advance(at(2));
  store.beforeFreeze = () => false;
  scheduler.runFor(1_000);
  store.delete('ka');
  assert.equal(store.get('ka'), undefined);
});

test('a checkpoint that is durable in its journal counts at once, and is completed instead of abandoned', () => {
  const { backend, scheduler, store, finish } = makeStore();
  store.setLogDurable(100);
  store.put('ka', bytes('1'));
  store.advance(at(1));
  store.checkpoint();
  backend.isInterrupted = true;
  finish(diskFull());
  assert.deepEqual(store.durablePosition, at(1));
  store.delete('ka');
  store.advance(at(2));
  scheduler.runFor(1_100);
  assert.deepEqual(backend.pending?.position, at(1));
});

test('a disk failure other than a full disk is fatal and is not retried', () => {
  const { backend, scheduler, store, fatal, finish } = makeStore();
  store.setLogDurable(100);
  store.advance(at(1));
  store.checkpoint();
  finish(new Error('broken'));
  scheduler.runFor(60_000);
  assert.equal(backend.pending, null);
  assert.deepEqual(
    fatal.map(({ message }) => message),
    ['broken'],
  );
  assert.equal(store.checkpointError, null);
});

test('a failure reported by the backend outside a write is fatal', () => {
  const { backend, fatal } = makeStore();
  backend.onFatal(new Error('the writer died'));
  assert.equal(fatal.length, 1);
});

test('dirtyBytes counts each key once and returns to zero after a checkpoint', () => {
  const { store, finish } = makeStore();
  store.setLogDurable(100);
  assert.equal(store.dirtyBytes, 0);
  store.put('ka', bytes('12345'));
  const one = store.dirtyBytes;
  assert.ok(one >= 7);
  store.put('ka', bytes('1234512345678'));
  assert.equal(store.dirtyBytes, one + 8);
  store.put('kb', bytes('1234512345678'));
  assert.equal(store.dirtyBytes, 2 * (one + 8));
  store.advance(at(1));
  store.checkpoint();
  assert.equal(store.dirtyBytes, 2 * (one + 8), 'the frozen generation counts until it is on disk');
  finish();
  assert.equal(store.dirtyBytes, 0);
  store.delete('ka');
  assert.ok(store.dirtyBytes > 0, 'a deletion counts until it is on disk');
});

test('the cache never returns a stale value, whether a checkpoint succeeds or fails', () => {
  const { backend, scheduler, store, finish } = makeStore();
  const get = (): string | undefined => text(store.get('k'));
  const write = (value: string | null, index: number): void => {
    if (value === null) store.delete('k');
    else store.put('k', bytes(value));
    store.advance(at(index));
    store.checkpoint();
    scheduler.runFor(10);
  };
  store.setLogDurable(100);
  write('1', 1);
  finish();
  assert.equal(get(), '1');
  write('2', 2);
  assert.equal(get(), '2');
  backend.pending?.finish(diskFull());
  assert.equal(get(), '2', 'the disk does not have it yet');
  scheduler.runFor(1_000);
  finish();
  assert.equal(get(), '2');
  write(null, 3);
  assert.equal(get(), undefined);
  finish();
  assert.equal(get(), undefined);
  assert.equal(backend.get('k'), undefined);
});

test('the cache gives up its memory once the data has been deleted', () => {
  const { backend, scheduler, store, finish } = makeStore(18_000_000);
  const keys = Array.from({ length: 100 }, (_, number) => `k${number}`);
  const checkpoint = (index: number): void => {
    store.advance(at(index));
    store.checkpoint();
    scheduler.runFor(1_000);
    finish();
  };
  store.setLogDurable(2);
  for (const key of keys) store.put(key, new Uint8Array(100_000));
  backend.entryBytesOnDisk = 10_000_000;
  checkpoint(1);
  assert(store.cachedBytes > 10_000_000);
  for (const key of keys) store.delete(key);
  backend.entryBytesOnDisk = 0;
  checkpoint(2);
  assert(store.cachedBytes < 5_000_000, `${store.cachedBytes} bytes`);
});

test('a key that is absent, or only read for an update, is read from the backend twice', () => {
  const { backend, store } = makeStore();
  backend.put('kdisk', bytes('old'));
  for (const [key, value] of [
    ['kdisk', 'old'],
    ['kabsent', undefined],
  ] as const) {
    const { gets } = backend;
    for (let read = 0; read < 5; read++) assert.equal(text(store.get(key, true)), value);
    assert.equal(backend.gets - gets, 2);
  }
});

test('a key that is too long to be stored is absent, and never enters the cache', () => {
  const { store } = makeStore();
  const before = store.cachedBytes;
  for (const length of [KEY_BYTES_MAX + 1, 2 ** 16, 70_000, 2 ** 17 + 5])
    for (let read = 0; read < 3; read++) assert.equal(store.get('k'.repeat(length)), undefined);
  assert.equal(store.cachedBytes, before);
});

test('a key that is cached as absent is found once it is written, by small and large checkpoints', () => {
  for (const others of [0, 100]) {
    const { store, finish, fill } = makeStore();
    store.setLogDurable(100);
    for (let read = 0; read < 3; read++) assert.equal(store.get('knew'), undefined);
    store.put('knew', bytes('1'));
    fill(0, others);
    store.advance(at(1));
    store.checkpoint();
    assert.equal(text(store.get('knew')), '1');
    finish();
    assert.equal(text(store.get('knew')), '1');
  }
});

test('a value on disk is read from the backend only once', () => {
  const { backend, store, finish, fill } = makeStore();
  store.setLogDurable(100);
  backend.put('kdisk', bytes('old'));
  assert.equal(text(store.get('kdisk')), 'old');
  fill(0, 10);
  store.advance(at(1));
  store.checkpoint();
  finish();
  const { gets } = backend;
  assert.equal(text(store.get('kdisk')), 'old');
  assert.equal(text(store.get('k000003')), 'x'.repeat(30), 'checkpointed values stay cached');
  assert.equal(backend.gets, gets);
  store.delete('k000003');
  assert.equal(store.get('k000003'), undefined);
});

test('a key created and deleted between two checkpoints is never written to disk', () => {
  const { backend, scheduler, store, finish } = makeStore();
  store.setLogDurable(100);
  store.put('kold', bytes('1'));
  store.advance(at(1));
  store.checkpoint();
  finish();
  store.put('kshort', bytes('1'));
  store.delete('kshort');
  store.put('kold', bytes('2'));
  store.delete('kold');
  store.advance(at(2));
  store.checkpoint();
  scheduler.runFor(10);
  assert.deepEqual(backend.pending?.keys, ['kold']);
  const deletion = store.dirtyBytes;
  // Repeat while a generation is being written. Its tombstone already hides the key, so no new one is needed.
  store.put('kold', bytes('3'));
  store.delete('kold');
  assert.equal(store.dirtyBytes, deletion);
  finish();
  assert.deepEqual(contents(store), []);
  assert.deepEqual(contents(backend), []);
});

test('taking the first or last key of a queue does not rescan the keys taken before', () => {
  for (const reverse of [false, true]) {
    const { backend, store, finish } = makeStore(Infinity);
    const key = (i: number): string => `kqueue/${String(i).padStart(6, '0')}`;
    const next = (): string | undefined =>
      contents(store, { start: 'kqueue/', end: 'kqueue0', limit: 1, reverse })[0]?.[0];
    for (let i = 0; i < 3_000; i++) store.put(key(i), bytes(''));
    for (const other of ['kconfig', 'kstate']) store.put(other, bytes(''));
    store.setLogDurable(1);
    store.advance(at(1));
    store.checkpoint();
    finish();
    for (let taken = 0; taken < 2_000; taken++) {
      const expected = key(reverse ? 2_999 - taken : taken);
      assert.equal(next(), expected);
      store.delete(expected);
    }
    assert.ok(backend.visited < 8 * 2_000, `${backend.visited} entries were touched`);
    const again = key(reverse ? 2_500 : 500);
    store.put(again, bytes(''));
    assert.equal(next(), again, 'a reinserted key is visible immediately');
  }
});

test('a large generation is encoded in slices, one per event-loop iteration', () => {
  const { backend, scheduler, store, fill } = makeStore(Infinity);
  store.setLogDurable(100);
  fill(0, 20_000);
  store.advance(at(1));
  store.checkpoint();
  let turns = 0;
  while (backend.pending === null) {
    assert.ok(scheduler.step());
    turns++;
  }
  assert.ok(turns >= 20, `${turns} turns`);
  assert.equal(backend.pending.keys.length, 20_000);
  assert.deepEqual(backend.pending.keys, backend.pending.keys.toSorted(), 'sorted');
});

test('writing to the store during a scan fails an assertion', () => {
  const { store } = makeStore();
  store.put('ka', bytes('1'));
  store.put('kb', bytes('2'));
  assert.throws(() => {
    for (const [key] of store.range({ start: 'k', end: 'l' })) store.delete(key);
  }, AssertionError);
  assert.deepEqual(contents(store), [['kb', '2']]);
});

test('writing an invalid key fails an assertion', () => {
  const { store } = makeStore();
  for (const key of ['', 'mine', `k${'x'.repeat(16_384)}`]) {
    assert.throws(() => store.put(key, bytes('')), AssertionError);
    assert.throws(() => store.delete(key), AssertionError);
  }
  store.put(`k${'x'.repeat(16_383)}`, bytes(''));
});

test('closing waits neither for the log nor for disk space', () => {
  for (const durable of [0, 1]) {
    const { backend, store, finish } = makeStore();
    store.setLogDurable(durable);
    store.advance(at(1));
    store.checkpoint();
    if (durable === 1) finish(diskFull());
    store.close(() => undefined);
    assert.equal(backend.closed, true);
    assert.equal(backend.pending, null);
  }
});

test('closing completes even if the checkpoint that it waits for fails', () => {
  for (const error of [diskFull(), new Error('broken')]) {
    const { backend, store, finish } = makeStore();
    store.setLogDurable(1);
    store.advance(at(1));
    store.checkpoint();
    store.close(() => undefined);
    assert.equal(backend.closed, false);
    finish(error);
    assert.equal(backend.closed, true);
  }
});

test('closing can save the writes that followed the checkpoint in progress', () => {
  const { backend, store, fill, finish, checkpoints } = makeStore();
  store.setLogDurable(2);
  for (const index of [1, 2]) {
    fill(index, index + 1);
    store.advance(at(index));
    store.checkpoint();
  }
  store.close(() => undefined, 1_000);
  finish();
  assert.equal(backend.closed, false);
  finish();
  assert.deepEqual([checkpoints, backend.closed], [[1, 2], true]);
});

test('closing gives up a checkpoint that exceeds its time', () => {
  const { backend, scheduler, store } = makeStore();
  store.setLogDurable(1);
  store.advance(at(1));
  store.close(() => undefined, 1_000);
  scheduler.runFor(999);
  assert.deepEqual([backend.pending?.position, backend.closed], [at(1), false]);
  scheduler.runFor(2);
  assert.equal(backend.closed, true);
});

test('closing aborts an install', () => {
  const { backend, store } = makeStore();
  store.beginInstall(at(9));
  store.close(() => undefined);
  assert.deepEqual(backend.installs, ['abort']);
});

test('a failed switch to a snapshot is fatal and leaves the position unchanged', () => {
  const { backend, scheduler, store, fatal } = makeStore();
  backend.commitError = new Error('rename failed');
  const install = store.beginInstall(at(9));
  for (const chunk of snapshotOf(at(9), {})) {
    install.write(chunk, () => undefined);
    scheduler.runFor(10);
  }
  install.finish(() => undefined);
  assert.throws(() => install.commit(), { message: 'rename failed' });
  assert.deepEqual(fatal, [backend.commitError]);
  assert.equal(store.position.index, 0);
});

test('after an install, a checkpoint waits for the new log regardless of how long the old log was', () => {
  const { backend, scheduler, store, finish } = makeStore();
  store.setLogDurable(50);
  const install = store.beginInstall(at(9));
  for (const chunk of snapshotOf(at(9), {})) {
    install.write(chunk, () => undefined);
    scheduler.runFor(1);
  }
  install.finish(() => undefined);
  install.commit();
  store.put('ka', bytes('1'));
  store.advance(at(10));
  store.checkpoint();
  scheduler.runFor(60_000);
  assert.equal(backend.pending, null);
  store.setLogDurable(10);
  finish();
  assert.deepEqual(store.durablePosition, at(10));
});

test('an install rejects an early commit, overlapping writes and a second install', () => {
  const { store } = makeStore();
  const install = store.beginInstall(at(9));
  const [header] = snapshotOf(at(9), {});
  assert.throws(() => install.commit(), AssertionError);
  install.write(header ?? assert.fail(), () => undefined);
  assert.throws(() => install.write(header ?? assert.fail(), () => undefined), AssertionError);
  assert.throws(() => store.beginInstall(at(10)), AssertionError);
});

test('the applied state can be held on a full disk, and later writes and checkpoints do not change it', () => {
  const { store, finish, scheduler } = makeStore();
  store.setLogDurable(100);
  for (const key of ['ka', 'kb', 'kc', 'kd']) store.put(key, bytes('disk'));
  store.advance(at(1));
  store.checkpoint();
  finish();
  for (const key of ['kb', 'kc']) store.put(key, bytes('frozen'));
  store.advance(at(2));
  store.checkpoint();
  finish(diskFull());
  store.put('kc', bytes('active'));
  store.delete('kd');
  store.advance(at(3));
  store.beforeFreeze = () => (store.put('ke', bytes('saved')), true);
  const held = store.holdAppliedState();
  store.put('kc', bytes('latest'));
  store.delete('ka');
  scheduler.runFor(1_000);
  finish();
  assert.deepEqual(held.position, at(3));
  const entries = held.read((state) => [...state.range({ start: 'k', end: 'l' })]);
  assert.deepEqual(
    entries.map(([key, value]) => `${key} ${text(value)}`),
    ['ka disk', 'kb frozen', 'kc active', 'ke saved'],
  );
});

test('many small entries start a checkpoint, and those that follow count as its lag', largeCase, () => {
  const { store, fill } = makeStore(Infinity);
  store.setLogDurable(3);
  const lags = [1, 2, 3].map((index) => {
    fill(100_000 * (index - 1), 100_000 * index);
    store.advance(at(index));
    return store.checkpointLag;
  });
  assert.deepEqual(lags, [0, 0, 100_000]);
});
