import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { chunkKey } from '../../common/state-files.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { StateBackup } from '../backup/backup.ts';
import { checkState } from '../saved/check-state.ts';
import {
  bytes,
  checkSaved,
  Client,
  open,
  type Opened,
  remove,
  run,
  set,
  textOf,
} from '#test/support/state/kv.js';
import { MemoryStorage } from './memory-storage.ts';
import { fileName, isValueFile, REFERENCE_BYTES } from '../format/reference.ts';
import { getSaved } from './saved-values.ts';
import { ValueFile } from './value-file.ts';
import { StandIn, wholeOf } from '../format/stand-in.ts';
import { EntryLog, RETAINED } from '../format/entry-log.ts';
import { ValueStorage } from './value-storage.ts';
import { sample, soak } from '#test/support/full.js';
import { retainedBytes } from '#test/support/retained-bytes.js';

const runs = soak ? 10_000 : sample(200);

const options = { separatedBytesMin: 40, valueFileBytesMin: 300, recentValueBytesMax: 8_000 };
const text = (value: Uint8Array | undefined): string | undefined =>
  value && Buffer.from(value).toString('latin1');

const key = fc.constantFrom('ka', 'kb', 'kc', 'kd', 'ke', 'ua', 'ub');
const LOOKS_LIKE_A_REFERENCE = '\xff'.repeat(REFERENCE_BYTES);
const step = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({ key, bytes: fc.constantFrom(0, 39, 40, 100, 400), retains: fc.boolean() }),
  },
  { weight: 2, arbitrary: fc.record({ key, bytes: fc.constantFrom(null, -1), retains: fc.boolean() }) },
  { weight: 4, arbitrary: fc.record({ work: fc.constantFrom(1, 2_000, 5_000) }) },
  { weight: 1, arbitrary: fc.record({ releases: fc.nat(10) }) },
  { weight: 3, arbitrary: fc.constantFrom('checkpoint' as const, 'restart' as const, 'defragment' as const) },
);

test('the storage behaves like a map, wherever collection is interrupted, and its files stay bounded', async () => {
  let recalled = 0;
  let collected = 0;
  const property = fc.property(fc.array(step, { maxLength: 150, size: 'max' }), (steps) => {
    let below = new MemoryStorage();
    const load = (): ValueStorage => {
      const loaded = new ValueStorage(below, options);
      loaded.load();
      return loaded;
    };
    let storage = load();
    const model = new Map<string, string>();
    let retained: { readonly position: number; readonly id: number; readonly value: string }[] = [];
    let start = 0;
    const checkpoint = (): void => {
      assert.ok(storage.separate(Infinity, start));
      storage.save();
      storage.check();
    };
    for (const [position, action] of steps.entries()) {
      if (action === 'defragment') storage.defragment();
      else if (action === 'checkpoint') checkpoint();
      else if (action === 'restart') {
        checkpoint();
        below = below.copy();
        storage = load();
      } else if ('work' in action) storage.separate(action.work, start);
      else if ('releases' in action) {
        start = Math.min(position, start + action.releases);
        retained = retained.filter((each) => each.position >= start);
      } else {
        const old = model.get(action.key);
        const head = storage.lazyGet(action.key, true);
        assert.equal(head?.length, old?.length);
        for (let i = 0; i < Math.min(56, old?.length ?? 0); i++) assert.equal(head?.[i], old?.charCodeAt(i));
        assert.equal(text(head && wholeOf(head)), old);
        const id = action.retains && head instanceof StandIn ? storage.retain(head, position) : null;
        if (id !== null) retained.push({ position, id, value: old ?? '' });
        if (action.bytes === null) {
          model.delete(action.key);
          storage.delete(action.key);
          continue;
        }
        const value = action.bytes < 0 ? LOOKS_LIKE_A_REFERENCE : ''.padEnd(action.bytes, `${position} `);
        model.set(action.key, value);
        storage.put(action.key, bytes(value));
        assert.equal(text(storage.get(action.key)), value);
      }
    }
    const verify = (): void => {
      const entries = [...storage.range({ start: 'k', end: 'v' })].map(([key, value]) => [key, text(value)]);
      assert.deepEqual(entries, [...model].sort());
      for (const { id, value } of retained) assert.equal(text(storage.recall(id, null)), value);
    };
    verify();
    // Each checkpoint has a limited budget.
    for (let i = 0; i < 300; i++) if (storage.separate(Infinity, start)) storage.save();
    checkpoint();
    verify();
    const { files, nextFile } = getSaved(below);
    const total = files.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
    assert.ok(total <= 2 * storage.bytesInUse(start) + options.valueFileBytesMin);
    assert.deepEqual(
      below.files.names(),
      files.map(({ number }) => fileName(number)),
    );
    assert.equal(storage.isDefragmenting, false);
    recalled += retained.length;
    collected += nextFile - 1 - files.length;
  });
  await fc.assert(property, { seed: 34, numRuns: runs });
  assert.ok(
    recalled > runs && collected > runs,
    `only ${recalled} values and ${collected} files were covered`,
  );
});

/** A storage on a disk of limited size, whose checkpoints complete when the test says so. */
class SmallStorage extends MemoryStorage {
  capacity = Infinity;
  readonly waiting: ((error: Error | null) => void)[] = [];

  constructor() {
    super();
    Object.assign(this.files, { freeBytes: () => this.capacity - this.fileBytes });
  }

  get fileBytes(): number {
    return [...this.range({ start: 'h', end: 'i' })].reduce((sum, [, chunk]) => sum + chunk.length, 0);
  }

  whenDurable(done: (error: Error | null) => void): void {
    this.waiting.push(done);
  }
}

test('garbage collection does not fill a nearly full disk, and continues in the space that it frees', () => {
  const FILE_BYTES = 100_000;
  const value = new Uint8Array(10_000);
  for (const [freeBytes, isDefragmented] of [
    [0, true],
    [FILE_BYTES, false],
    [FILE_BYTES, true],
    [3 * FILE_BYTES, true],
  ] as const) {
    const below = new SmallStorage();
    const storage = new ValueStorage(below, { ...options, valueFileBytesMin: FILE_BYTES });
    storage.load();
    /** Makes a checkpoint, and all those that it requests. */
    const checkpoints = (): void => {
      do {
        for (const done of below.waiting.splice(0)) done(null);
        assert.ok(storage.separate(Infinity, 0));
        storage.save();
        assert.ok(below.fileBytes <= below.capacity - freeBytes / 4, 'the checkpoint has space left');
      } while (below.waiting.length > 0);
    };
    for (let i = 0; i < 320; i++) storage.put(`k${i}`, value);
    checkpoints();
    const before = below.fileBytes;
    below.capacity = before + freeBytes;
    for (let i = 0; i < 320; i++) if (i % 10 >= 3) storage.delete(`k${i}`);
    if (isDefragmented) storage.defragment();
    checkpoints();
    assert.equal(storage.isDefragmenting, false);
    const bytesMax = (isDefragmented ? 1.01 : 2.01) * storage.bytesInUse(0) + FILE_BYTES;
    assert.ok(freeBytes === 0 ? below.fileBytes === before : below.fileBytes <= bytesMax);

    // Files without any value in use are removed even from a full disk.
    for (let i = 0; i < 320; i++) storage.delete(`k${i}`);
    checkpoints();
    assert.equal(below.fileBytes, 0);
  }
});

test('garbage collection leaves headroom for the values that arrive after it has begun', () => {
  const FILE_BYTES = 100_000;
  const value = new Uint8Array(10_000);
  for (const freeFiles of [6, 8, 12]) {
    const below = new SmallStorage();
    const storage = new ValueStorage(below, { ...options, valueFileBytesMin: FILE_BYTES });
    storage.load();
    storage.fitTo(64 * FILE_BYTES);
    for (let i = 0; i < 500; i++) storage.put(`k${i}`, value);
    assert.ok(storage.separate(Infinity, 0));
    storage.save();
    const before = below.fileBytes;
    below.capacity = before + freeFiles * FILE_BYTES;
    for (let i = 0; i < 500; i += 10) storage.delete(`k${i}`);
    storage.defragment('urgent');
    assert.equal(storage.separate(1, 0), false);
    for (let i = 0; i < 20; i++) storage.put(`new${i}`, value);
    assert.ok(storage.separate(Infinity, 0));
    storage.save();
    assert.ok(below.fileBytes > before + 2.5 * FILE_BYTES, 'the checkpoint has collected a file');
    const leftFiles = (below.capacity - below.fileBytes) / FILE_BYTES;
    assert.ok(leftFiles >= freeFiles / 2 - 0.5, `${leftFiles} of ${freeFiles} files still fit`);
  }
});

/** Saves a checkpoint that has collected the only value file, but is not durable yet. */
function collectedFile(): SmallStorage {
  const below = new SmallStorage();
  const storage = new ValueStorage(below, options);
  storage.load();
  storage.put('ka', new Uint8Array(400));
  assert.ok(storage.separate(Infinity, 0));
  storage.save();
  for (const done of below.waiting.splice(0)) done(null);
  storage.delete('ka');
  assert.ok(storage.separate(Infinity, 0));
  storage.save();
  assert.deepEqual(getSaved(below).files, []);
  return below;
}

test('a collected value file is removed only once its checkpoint is durable', () => {
  const below = collectedFile();
  assert.deepEqual(below.files.names(), [fileName(1)]);
  for (const done of below.waiting.splice(0)) done(null);
  assert.deepEqual(below.files.names(), []);
});

test('a collected value file stays if its checkpoint fails', () => {
  const below = collectedFile();
  assert.notEqual(below.waiting.length, 0);
  for (const done of below.waiting.splice(0)) done(new Error('the disk is full'));
  assert.deepEqual(below.files.names(), [fileName(1)]);
});

const LARGE = 10_000;
const large = (name: string): string => ''.padEnd(LARGE, name);
const names = Array.from({ length: 200 }, (_, i) => `key-${i}`);

/** Creates a machine with a large value for each name, and saves it. */
function filled(more = {}): Opened & { readonly client: Client } {
  const opened = open({ valueFileBytesMin: 100_000, ...more }, undefined, {
    bytesMax: 4_000_000,
    msMax: Infinity,
  });
  const client = new Client(opened.machine);
  for (const name of names) client.do(1, set(name, large(name)));
  checkSaved(opened);
  return { ...opened, client };
}

function bytesIn({ storage }: Opened, prefix: string): number {
  let sum = 0;
  for (const [, value] of storage.range({ start: prefix, end: `${prefix}\xff` })) sum += value.length;
  return sum;
}

function backupOf(opened: Opened): (Buffer | null)[] {
  const backup = new StateBackup(heldAt(opened, 5));
  return [backup.next(Infinity), backup.next(Infinity)];
}

test('large values that were saved outside the value files stay readable', () => {
  const inline = filled({ separatedBytesMin: Infinity });
  inline.client.do(1, set('key-0', large('second')));
  checkSaved(inline);
  const { storage } = inline;
  assert.deepEqual(storage.files.names().filter(isValueFile), []);
  assert.equal(storage.get('vvalues'), undefined);
  const opened = open({}, storage);
  new Client(opened.machine).do(2, set('key-0', large('third')));
  checkSaved(opened);
  const reopened = open({}, storage.copy()).machine;
  assert.equal(storage.get('kkey-0')?.length, REFERENCE_BYTES);
  assert.deepEqual([textOf(reopened, 'key-0'), textOf(reopened, 'key-1')], [large('third'), large('key-1')]);
  assert.equal(text(reopened.get('key-0', { at: 201 })?.value), large('second'));
});

test('the history reads a value whose entry has no head, as release 3 wrote it', (t) => {
  const opened = filled();
  const HANDLE_BYTES = 12;
  const original = Reflect.get(EntryLog.prototype, 'append');
  const append = t.mock.method(
    EntryLog.prototype,
    'append',
    function (this: EntryLog, type: number, key: string, value: Uint8Array | null) {
      if ((type & RETAINED) === 0) return original.call(this, type, key, value);
      original.call(this, type, key, value?.subarray(0, HANDLE_BYTES) ?? null);
    },
  );
  opened.client.do(2, remove('key-1'));
  assert.ok(append.mock.calls.some(({ arguments: [type] }) => (type & RETAINED) !== 0));
  checkSaved(opened);
  const { machine } = open({}, opened.storage.copy());
  assert.equal(text(machine.get('key-1', { at: 200 })?.value), large('key-1'));
});

test('replacing a value that is in a file copies nothing, and the history still counts its size', () => {
  const opened = filled();
  const { machine, client } = opened;
  const before = bytesIn(opened, 'h');
  for (const name of names) client.do(2, set(name, 'small'));
  checkSaved(opened);
  assert.ok(bytesIn(opened, 'h') - before < 2 * LARGE);
  assert.equal(text(machine.get('key-7', { at: 200 })?.value), large('key-7'));
  assert.ok(machine.space.bytesInUse > 200 * LARGE);
  assert.notEqual(machine.nextDeadlineMs(), 0);
  for (const name of names) client.do(2, set(name, large(name)));
  machine.save();
  for (const name of names) client.do(2, remove(name));
  assert.equal(machine.nextDeadlineMs(), 0, 'the history has reached its size limit');
});

test('a put or delete reads no value file, and the history and pins still get the old value', (t) => {
  const opened = filled();
  const { machine, client } = opened;
  const read = t.mock.method(ValueFile.prototype, 'read');
  client.do(2, set('key-1', 'small'));
  client.do(2, remove('key-2'));
  assert.equal(read.mock.callCount(), 0);
  for (const name of ['key-1', 'key-2'])
    assert.equal(text(machine.get(name, { at: 200 })?.value), large(name));

  const pin = machine.pin();
  client.do(3, set('key-3', 'small'));
  const [entry] = pin.range({ start: 'key-3', end: null, limit: 1, bytesMax: Infinity }).entries;
  assert.equal(text(entry?.record.value), large('key-3'));
  checkSaved(opened);
});

test('the state hash and backups do not depend on where values are', () => {
  const [separated, inline] = [filled(), filled({ separatedBytesMin: Infinity })];
  for (const { client } of [separated, inline])
    for (const name of names.slice(50)) client.do(2, remove(name));
  assert.equal(separated.machine.stateHash(), inline.machine.stateHash());
  assert.deepEqual(backupOf(separated), backupOf(inline));
});

test('a few old values in the history do not keep the files that a large delete has emptied', () => {
  const opened = filled();
  const { machine, client } = opened;
  // The last keys to go are spread over all files.
  for (let i = 0; i < names.length; i++) client.do(2, remove(`key-${(i * 37) % names.length}`));
  run(machine, { command: 'compact', version: machine.version - 5 }, 3);
  assert.ok(machine.space.bytesInUse < 6 * LARGE);
  machine.space.defragment();
  while (machine.space.isDefragmenting) checkSaved(opened);
  assert.ok(bytesIn(opened, 'h') < 30 * LARGE);
  assert.equal(
    machine.range({ start: '', end: null, limit: 9, bytesMax: Infinity }, { at: 395 }).entries.length,
    5,
  );
});

test('damage to a value file is reported, and garbage collection drops no value because of it', () => {
  const { storage } = filled();
  const damaged = (at: number): MemoryStorage => {
    const copy = storage.copy();
    const chunk = Buffer.from(copy.get(chunkKey(fileName(1), 0)) ?? []);
    chunk.writeUInt8(chunk.readUInt8(at) ^ 1, at);
    copy.put(chunkKey(fileName(1), 0), chunk);
    assert.throws(() => checkState(copy), { code: 'STORE_DAMAGED', message: /values-00000001 is damaged/ });
    return copy;
  };
  const inValue = open({}, damaged(500));
  assert.throws(() => inValue.machine.get('key-0'), { code: 'STORE_DAMAGED', message: /from byte 13 to/ });
  assert.throws(() => backupOf(inValue), { code: 'STORE_DAMAGED' });
  assert.equal(textOf(inValue.machine, 'key-1'), large('key-1'));

  const inKey = damaged(10);
  const values = new ValueStorage(inKey, { ...options, valueFileBytesMin: 1_000_000 });
  values.load();
  for (const name of names.slice(1)) values.delete(`k${name}`);
  values.defragment();
  assert.throws(() => values.separate(Infinity, 0), { code: 'STORE_DAMAGED', message: /does not list all/ });
  assert.ok(text(values.get('kkey-0'))?.endsWith(large('key-0')));

  const missing = storage.copy();
  missing.files.remove(fileName(2));
  assert.throws(() => open({}, missing), { code: 'STORE_DAMAGED', message: /values-00000002 is missing/ });
});

for (const count of [200, 2_000])
  test(`${count} large values that are created and deleted between two checkpoints do not accumulate in memory`, () => {
    const storage = new ValueStorage(new MemoryStorage(), options);
    const before = retainedBytes();
    for (let i = 0; i < count; i++) {
      const name = Buffer.from(`k${i}`.padEnd(2_000)).toString('latin1');
      storage.put(name, new Uint8Array(options.separatedBytesMin));
      storage.delete(name);
    }
    const grown = retainedBytes() - before;
    assert.ok(grown < 2 ** 20, `${grown} bytes for ${count} keys`);
    assert.ok(storage.separate(2 ** 15, 0), 'the checkpoint looks up at most 128 keys');
  });
