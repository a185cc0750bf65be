import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { createPrng } from '../../base/prng.ts';
import { UNREAD } from './backend.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { openEnv } from './lmdb-env.ts';
import { EnvReader } from './lmdb-reader.ts';
import { EnvStates } from './lmdb-states.ts';
import { openReadOnly } from './lmdb-read-only.ts';
import { pointerText } from './pointer.ts';
import {
  at,
  bytes,
  contents,
  drain,
  checkpointAt,
  installed,
  realClock,
  snapshotOf,
  text,
  type Harness,
} from '#test/support/storage/store/store.js';
import type { Store } from './store.ts';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-lmdb-'));
after(() => fs.rmSync(root, { recursive: true }));
let directories = 0;
const newDirectory = (): string => path.join(root, String(directories++), 'state');

const open = (directory: string): Store =>
  openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
const close = (store: Store): Promise<Error | null> => new Promise((resolve) => store.close(resolve));
const until: Harness['until'] = async (condition) => {
  while (!condition()) await setImmediate();
};

const checkpoint = (store: Store, index: number, writes: Record<string, string>): Promise<void> =>
  checkpointAt({ until }, store, index, writes);

/** Creates a directory that holds a closed state at index 3. */
async function populatedDirectory(): Promise<string> {
  const directory = newDirectory();
  const store = open(directory);
  await checkpoint(store, 3, { ka: 'a', xb: 'b' });
  assert.equal(await close(store), null);
  return directory;
}

test('a returned value is unaffected by later writes to disk', async () => {
  const store = open(await populatedDirectory());
  const small = store.get('ka');
  await checkpoint(store, 4, { ka: 'A'.repeat(50_000) });
  const large = store.get('ka');
  await checkpoint(store, 5, { ka: 'changed', kb: 'B'.repeat(200_000) });
  await checkpoint(store, 6, { ka: 'C'.repeat(50_000), kb: 'gone' });
  assert.equal(text(small), 'a');
  assert.equal(text(large), 'A'.repeat(50_000));
  await close(store);
  assert.equal(text(large), 'A'.repeat(50_000));
});

/** Runs of large values, with small values before, between and after them. */
const mixed = Object.fromEntries(
  Array.from({ length: 400 }, (_, i) => [
    `k${String(i).padStart(3, '0')}`,
    String(i).repeat(i % 50 > 5 && i < 300 ? 40_000 : 1),
  ]),
);

test('a scan returns a mix of large and small values, including overwritten and deleted keys', async () => {
  const store = open(newDirectory());
  await checkpoint(store, 1, mixed);
  const now = new Map(Object.entries(mixed));
  for (const key of now.keys()) {
    if (key.endsWith('7')) store.put(key, bytes('new'));
    if (key.endsWith('7')) now.set(key, 'new');
    if (/[34]$/.test(key)) store.delete(key);
    if (/[34]$/.test(key)) now.delete(key);
  }
  const range = { start: 'k', end: 'l' };
  assert.deepEqual(contents(store, range), [...now]);
  assert.deepEqual(contents(store, { ...range, reverse: true }), [...now].toReversed());
  await close(store);
});

test('a scan reads few of the large values that may be hidden', async () => {
  const directory = newDirectory();
  const store = open(directory);
  const long = Array.from({ length: 400 }, (_, i) => [`k${i}`, 'x'.repeat(100_000)]);
  await checkpoint(store, 1, Object.fromEntries(long) as Record<string, string>);
  const state = fs.readdirSync(directory).find((name) => name !== 'CURRENT') ?? assert.fail();
  const env = new EnvStates(path.join(directory, state), openEnv(path.join(directory, state), false));
  for (const reverse of [false, true]) {
    const values = Array.from(
      new EnvReader(env.current, assert.fail).range({ start: 'k', end: 'l', reverse }, true),
      ([, value]) => value,
    );
    assert.equal(values.length, 400);
    assert.ok(values.filter((value) => value !== UNREAD).length < 10);
  }
  const hidden = Array.from(
    store.range({ start: 'k', end: 'l', isHidden: () => true }),
    ([, value]) => value,
  );
  assert.equal(hidden.length, 400);
  assert.ok(hidden.filter(({ length }) => length > 0).length < 10);
  await close(store);
});

test('the writer thread starts only on the first write, because exiting during its startup aborts the process', async () => {
  const directory = await populatedDirectory();
  let threads = 0;
  const count = (): void => void threads++;
  process.on('worker', count);
  const store = open(directory);
  assert.equal(text(store.get('ka')), 'a');
  await setImmediate();
  assert.equal(threads, 0);
  await checkpoint(store, 4, { ka: 'b' });
  assert.equal(threads, 1);
  process.off('worker', count);
  await close(store);
});

test('a read in the event-loop iteration in which a checkpoint completes sees its writes', async () => {
  const directory = await populatedDirectory();
  const deferred: (() => void)[] = [];
  const clock = { ...realClock, defer: (callback: () => void) => void deferred.push(callback) };
  const store = openLmdbStore(directory, { clock, prng: createPrng(1) });
  // Force two replies into one iteration: before the first, read on the main thread and block until the second arrives.
  process.once('worker', (worker) => {
    worker.prependOnceListener('message', () => {
      assert.equal(text(store.get('xb')), 'b');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    });
  });
  let seen: string | undefined;
  store.onCheckpoint = () => {
    seen = text(store.get('ka'));
  };
  const install = store.beginInstall(at(9));
  for (const chunk of snapshotOf(at(9), { kb: 'staged' }).slice(0, 1)) install.write(chunk, () => undefined);
  deferred.shift()?.();
  install.write(snapshotOf(at(9), { kb: 'staged' })[1] ?? assert.fail(), () => undefined);
  store.put('ka', bytes('new'));
  store.advance(at(4));
  store.setLogDurable(4);
  store.checkpoint();
  for (let next = deferred.shift(); next !== undefined; next = deferred.shift()) next();
  await until(() => seen !== undefined);
  assert.equal(seen, 'new');
  await close(store);
});

test('a closed state can be opened read-only, and rejects writes', async () => {
  const directory = await populatedDirectory();
  const state = openReadOnly(directory);
  assert.deepEqual(state.position, at(3));
  assert.deepEqual(contents(state.storage), [
    ['ka', 'a'],
    ['xb', 'b'],
  ]);
  assert.deepEqual(contents(state.storage, { start: '', end: 'z', reverse: true, limit: 1 }), [['xb', 'b']]);
  assert.deepEqual(contents(state.storage, { start: '', end: 'z', limit: 0 }), []);
  assert.equal(text(state.storage.get('ka')), 'a');
  assert.throws(() => state.storage.put('ka', bytes('x')), { code: 'INVALID_ARGUMENT' });
  assert.throws(() => state.storage.delete('ka'), { code: 'INVALID_ARGUMENT' });
  state.close();
  assert.throws(() => openReadOnly(newDirectory()), {
    code: 'STORE_DAMAGED',
    message: /no kvraft state found/,
  });
});

test('a state with an unsupported format, a bad pointer or missing data is rejected, naming the file', async () => {
  const cases: [(directory: string) => void, RegExp][] = [
    [
      (directory) => fs.writeFileSync(`${directory}/CURRENT`, 'kvraft-state 7\nx'),
      /CURRENT has format 7.*reads format 3/,
    ],
    [
      (directory) => fs.writeFileSync(`${directory}/CURRENT`, 'something'),
      /CURRENT is not a kvraft state pointer/,
    ],
    [
      (directory) => fs.writeFileSync(`${directory}/CURRENT`, pointerText('state-9')),
      /state-9\/data.mdb.* is missing/,
    ],
    [(directory) => fs.rmSync(`${directory}/state-1/data.mdb`), /state-1\/data.mdb.* is missing/],
    [(directory) => fs.rmSync(`${directory}/CURRENT`), /CURRENT is missing, but .*state-1 exists/],
    [
      (directory) => fs.writeFileSync(`${directory}/state-1/data.mdb`, 'x'.repeat(10_000)),
      /data.mdb, byte 0: not a valid LMDB meta page/,
    ],
  ];
  for (const [damage, message] of cases) {
    const directory = await populatedDirectory();
    damage(directory);
    const files = fs.readdirSync(directory, { recursive: true });
    assert.throws(() => open(directory), { code: 'STORE_DAMAGED', message });
    assert.deepEqual(fs.readdirSync(directory, { recursive: true }), files, 'nothing was removed');
  }
});

test('a truncated data file is rejected without crashing the process', async () => {
  const directory = newDirectory();
  const store = open(directory);
  const writes = Array.from({ length: 3_000 }, (_, i) => [`k${i}`, 'x'.repeat(200)]);
  await checkpoint(store, 3, Object.fromEntries(writes));
  await checkpoint(store, 4, { kz: 'x'.repeat(50_000) });
  assert.equal(await close(store), null);
  const data = `${directory}/state-1/data.mdb`;
  const whole = fs.readFileSync(data);
  for (const kept of [
    whole.length - 1,
    whole.length - 4_096,
    whole.length - 60_000,
    whole.length >> 1,
    8_192,
  ]) {
    fs.writeFileSync(data, whole.subarray(0, kept));
    const refused = { code: 'STORE_DAMAGED', message: new RegExp(`only ${kept} of \\d+ bytes`) };
    assert.throws(() => open(directory), refused);
    assert.throws(() => openReadOnly(directory), refused);
  }
  fs.writeFileSync(data, whole);
  const reopened = open(directory);
  assert.equal(contents(reopened, { start: 'k', end: 'l' }).length, 3_001);
  await close(reopened);
});

test('a value corrupted on disk is never returned, and causes a fatal error', async () => {
  const directory = newDirectory();
  const made = open(directory);
  await checkpoint(made, 3, { ka: 'fine', kb: 'precious' });
  assert.equal(await close(made), null);
  const data = `${directory}/state-1/data.mdb`;
  const file = fs.readFileSync(data);
  for (let from = 0, at = 0; (at = file.indexOf('precious', from)) >= 0; from = at + 1) file.write('P', at);
  fs.writeFileSync(data, file);

  const damaged = { code: 'STORE_DAMAGED', message: /"kb" is damaged: rebuild this server/ };
  const reads: ((store: Store) => void)[] = [
    (store) => store.get('kb'),
    (store) => contents(store),
    (store) => drain(store.openSnapshot()),
  ];
  for (const read of reads) {
    const store = open(directory);
    const fatal: Error[] = [];
    store.onFatal = (error) => fatal.push(error);
    assert.equal(text(store.get('ka')), 'fine');
    assert.throws(() => read(store), damaged);
    assert.equal(fatal.length, 1);
    await close(store);
  }
  assert.throws(() => contents(openReadOnly(directory).storage), damaged);
});

test('a crash while a state is being created is not treated as corruption', async () => {
  const directory = await populatedDirectory();
  for (const dataBytes of [null, 0, 100, 8_192]) {
    const begun = newDirectory();
    fs.mkdirSync(`${begun}/state-1`, { recursive: true });
    fs.writeFileSync(`${begun}/CURRENT.state-1`, '');
    if (dataBytes !== null) fs.writeFileSync(`${begun}/state-1/data.mdb`, new Uint8Array(dataBytes));
    const store = open(begun);
    await checkpoint(store, 1, {});
    await close(store);
    assert.deepEqual(fs.readdirSync(begun).sort(), fs.readdirSync(directory).sort());
  }
});

test('an install removes the files of the old state and of aborted installs', async () => {
  const directory = await populatedDirectory();
  const store = open(directory);
  store.beginInstall(at(7)).abort();
  const finishing = store.beginInstall(at(8));
  for (const chunk of snapshotOf(at(8), {})) {
    let taken = false;
    finishing.write(chunk, () => (taken = true));
    await until(() => taken);
  }
  finishing.finish(() => assert.fail('aborted'));
  finishing.abort();
  await installed({ until }, store, at(9), snapshotOf(at(9), { ka: 'new' }));
  await until(() => fs.readdirSync(directory).length === 2);
  assert.deepEqual(fs.readdirSync(directory).sort(), ['CURRENT', 'state-4']);
  await close(store);
  for (const name of ['state-5', 'state-12']) fs.mkdirSync(`${directory}/${name}`);
  fs.writeFileSync(`${directory}/CURRENT.state-5`, pointerText('state-5'));
  const reopened = open(directory);
  assert.deepEqual(fs.readdirSync(directory).sort(), ['CURRENT', 'state-4'], 'leftovers are removed on open');
  assert.deepEqual(contents(reopened), [['ka', 'new']]);
  await close(reopened);
});

test('no buffer is detached from the main thread, because that would slow it down permanently', async (context) => {
  const directory = await populatedDirectory();
  const { mock } = context.mock.method(Worker.prototype, 'postMessage');
  const store = open(directory);
  await checkpoint(store, 4, { kb: 'b' });
  await installed({ until }, store, at(9), snapshotOf(at(9), { ka: 'new' }));
  assert.equal(await close(store), null);
  assert.ok(mock.callCount() > 4);
  for (const { arguments: posted } of mock.calls) assert.equal(posted.length, 1, 'no buffer is transferred');
});

test('the death of the writer thread is fatal, and the store can still be closed', async () => {
  for (const busy of [false, true]) {
    // The stores of other tests may also start their threads now.
    const workers: Worker[] = [];
    const note = (worker: Worker): number => workers.push(worker);
    process.on('worker', note);
    const store = open(newDirectory());
    await checkpoint(store, 1, { ka: 'a' });
    process.off('worker', note);
    const fatal: Error[] = [];
    store.onFatal = (error) => fatal.push(error);
    store.onCheckpoint = () => assert.fail('a dead thread writes nothing');
    if (busy) {
      store.advance(at(2));
      store.setLogDurable(2);
      store.checkpoint();
    }
    await Promise.all(workers.map((worker) => worker.terminate()));
    await until(() => fatal.length > 0);
    assert.equal(fatal.length, 1);
    assert.match(fatal[0]?.message ?? '', /state writer thread died/);
    assert.equal(await close(store), null);
  }
});

test('the size of the entries on disk follows writes and deletions, while the file keeps its size', async () => {
  const store = open(newDirectory());
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  await checkpoint(store, 1, Object.fromEntries(keys.map((key) => [key, 'x'.repeat(10_000)])));
  assert.ok(store.entryBytesOnDisk >= 2_000_000 && store.entryBytesOnDisk <= store.bytesOnDisk);
  for (const key of keys.slice(1)) store.delete(key);
  await checkpoint(store, 2, {});
  assert.ok(store.entryBytesOnDisk < 100_000 && store.bytesOnDisk >= 2_000_000);
  await close(store);
});
