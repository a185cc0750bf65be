import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StateFile } from '#dist/common/state-files.js';
import { at, checkpointAt, drain, installed, type Harness } from './store.ts';
import type { Store } from '#dist/storage/store/store.js';

const part = (length: number, fill: string): Buffer => Buffer.alloc(length, `${fill}-`);

function opened(store: Store, name: string, bytes: number): StateFile {
  const file = store.files.open(name, bytes);
  assert(file !== null, `${name} has ${bytes} bytes`);
  return file;
}

/** Tests the files that are part of a state. */
export function testFiles(name: string, makeOne: () => Harness): void {
  const first = part(70_000, 'first');
  const second = part(200_000, 'second');
  const whole = Buffer.concat([first, second]);

  test(`${name}: data appended to a file is durable after the next checkpoint, and can be truncated on open`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    const file = opened(store, 'one', 0);
    let taken = 0;
    file.append(first, () => taken++);
    assert.deepEqual(Buffer.from(file.read(69_990, 100)), first.subarray(69_990));
    file.append(second, () => taken++);
    assert.equal(file.bytes, whole.length);
    assert.deepEqual(Buffer.from(file.read(60_000, 20_000)), whole.subarray(60_000, 80_000));
    await checkpointAt(harness, store, 1, { ka: 'a' });
    assert.equal(taken, 2);
    assert.equal(store.dirtyBytes, 0);
    opened(store, 'two', 0).append(first);
    await harness.crash();
    const reopened = harness.open({});
    assert.equal(reopened.files.open('one', whole.length + 1), null);
    assert.equal(reopened.files.open('three', 1), null);
    const again = opened(reopened, 'one', 100_000);
    assert.equal(again.bytes, 100_000);
    assert.deepEqual(Buffer.from(again.read(0, whole.length)), whole.subarray(0, 100_000));
    again.append(second);
    assert.deepEqual(
      Buffer.from(again.read(99_999, 3)),
      Buffer.concat([whole.subarray(99_999, 100_000), second.subarray(0, 2)]),
    );
    reopened.files.remove('one');
    assert.equal(reopened.files.names().includes('one'), false);
    assert.equal(reopened.files.open('one', 1), null);
  });

  test(`${name}: a snapshot includes the files, even those removed while it is read`, async () => {
    const harness = makeOne();
    const store = harness.open({});
    opened(store, 'one', 0).append(whole);
    const growing = opened(store, 'two', 0);
    growing.append(first);
    await checkpointAt(harness, store, 5, { ca: 'before', ka: 'behind', z: 'last' });
    const snapshot = store.openSnapshot();
    const chunks = [snapshot.next(), snapshot.next()];
    store.files.remove('one');
    growing.append(second);
    await checkpointAt(harness, store, 6, { kb: 'b' });
    chunks.push(...drain(snapshot));
    snapshot.close();
    const other = makeOne();
    const copy = other.open({});
    opened(copy, 'old', 0).append(first);
    await installed(
      other,
      copy,
      at(5),
      chunks.filter((chunk) => chunk !== null),
    );
    assert.deepEqual(copy.files.names(), ['one', 'two']);
    for (const store of [copy, null]) {
      if (store === null) await other.crash();
      const now = store ?? other.open({});
      assert.deepEqual(Buffer.from(opened(now, 'one', whole.length).read(0, whole.length)), whole);
      assert.deepEqual(Buffer.from(opened(now, 'two', first.length).read(0, whole.length)), first);
      assert.deepEqual(
        ['ca', 'ka', 'z'].map((key) => Buffer.from(now.get(key) ?? []).toString()),
        ['before', 'behind', 'last'],
      );
    }
  });
}
