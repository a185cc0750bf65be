import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { readRecords } from './batch-format.ts';
import { keyOf } from '../../common/byte-map.ts';
import { readJournal, writeJournal } from './lmdb-journal.ts';
import { POSITION_KEY } from './keys.ts';
import { openLmdbStore } from './lmdb-backend.ts';
import { openEnv } from './lmdb-env.ts';
import { openReadOnly } from './lmdb-read-only.ts';
import { encodePosition } from './position-record.ts';
import { SnapshotDecoder } from './snapshot-format.ts';
import { sealValue } from './sealed-value.ts';
import {
  at,
  bytes,
  contents,
  drain,
  encoded,
  checkpointAt,
  realClock,
} from '#test/support/storage/store/store.js';
import { startLocalWriter } from '#test/support/storage/store/local-writer.js';
import type { Store } from './store.ts';
import { largeCase } from '#test/support/full.js';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-journal-'));
after(() => fs.rmSync(root, { recursive: true }));
let directories = 0;
const newDirectory = (): string => path.join(root, String(directories++), 'state');

const open = (directory: string): Store =>
  openLmdbStore(directory, { clock: realClock, prng: createPrng(1) });
const close = (store: Store): Promise<Error | null> => new Promise((resolve) => store.close(resolve));
const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
};

const encodedValues = (entries: Record<string, string | null>): Buffer =>
  encoded(Object.entries(entries).map(([key, value]) => [key, value === null ? null : bytes(value)]));

/** Returns the index and the sorted entries of a snapshot of the store. */
function shown(store: Store): { index: number; entries: [string, string][] } {
  const snapshot = store.openSnapshot();
  const decoder = new SnapshotDecoder(snapshot.position);
  const entries: [string, string][] = [];
  for (const part of drain(snapshot).flatMap((chunk) => decoder.push(chunk))) {
    readRecords(part, (key, value) =>
      entries.push([key, Buffer.from(value ?? assert.fail()).toString('latin1')]),
    );
  }
  snapshot.close();
  return { index: snapshot.position.index, entries };
}

/**
 * Creates a state at index 3 with an interrupted write to index 5: the journal and one of its three entries
 * are on disk.
 */
async function cutShort(): Promise<{ directory: string; journal: string }> {
  const directory = newDirectory();
  const store = open(directory);
  await checkpointAt({ until }, store, 3, { ka: 'a', kb: 'b', kd: 'd' });
  assert.equal(await close(store), null);
  const state = `${directory}/state-1`;
  writeJournal(state, [encodedValues({ kc: 'c' }), encodedValues({ kb: null, ka: 'A' })]);
  const env = openEnv(state, false);
  await env.put(POSITION_KEY, encodePosition({ position: at(5), installedIndex: 0, hasJournal: true }));
  await env.put('ka', sealValue('ka', bytes('A')));
  await env.close();
  return { directory, journal: `${state}/journal` };
}

const WHOLE = [
  ['ka', 'A'],
  ['kc', 'c'],
  ['kd', 'd'],
];

test('a write interrupted by a crash is fully visible after reopening, and is then completed', async () => {
  const { directory, journal } = await cutShort();
  const looked = openReadOnly(directory);
  assert.deepEqual(looked.position, at(5));
  assert.deepEqual(contents(looked.storage), WHOLE);
  assert.equal(looked.storage.get('kb'), undefined);
  assert.equal(Buffer.from(looked.storage.get('kc') ?? []).toString(), 'c');
  looked.close();

  const store = open(directory);
  assert.deepEqual(store.position, at(5));
  assert.deepEqual(store.durablePosition, at(5));
  assert.deepEqual(contents(store), WHOLE);
  assert.deepEqual(shown(store), { index: 5, entries: WHOLE });
  // New writes are layered on top, and the interrupted write is checkpointed first.
  store.put('kc', bytes('later'));
  store.advance(at(6));
  let checkpoints = 0;
  store.onCheckpoint = () => checkpoints++;
  store.setLogDurable(6);
  await until(() => checkpoints === 1);
  fs.rmSync(journal);
  store.checkpoint();
  await until(() => checkpoints === 2);
  assert.equal(await close(store), null);
  const ended = openReadOnly(directory);
  assert.deepEqual(ended.position, at(6));
  assert.deepEqual(contents(ended.storage), [
    ['ka', 'A'],
    ['kc', 'later'],
    ['kd', 'd'],
  ]);
  ended.close();
});

test('a required journal that is missing or corrupted is reported as damage, with its path', async () => {
  const { directory, journal } = await cutShort();
  const intact = fs.readFileSync(journal);
  for (let offset = 0; offset < intact.length; offset++) {
    const changed = Buffer.from(intact);
    changed.writeUInt8(changed.readUInt8(offset) ^ 1, offset);
    fs.writeFileSync(journal, changed);
    assert.throws(() => readJournal(path.dirname(journal)), { code: 'STORE_DAMAGED' });
    fs.writeFileSync(journal, intact.subarray(0, offset));
    assert.throws(() => readJournal(path.dirname(journal)), { code: 'STORE_DAMAGED' });
  }
  assert.throws(() => open(directory), {
    code: 'STORE_DAMAGED',
    message: /journal holds part of the state/,
  });
  fs.rmSync(journal);
  assert.throws(() => openReadOnly(directory), {
    code: 'STORE_DAMAGED',
    message: /journal .* it is missing/,
  });
});

test('a journal written over a longer one ignores the leftover bytes', () => {
  const directory = newDirectory();
  fs.mkdirSync(directory, { recursive: true });
  writeJournal(directory, [encodedValues({ ka: 'x'.repeat(500) }), encodedValues({ kb: 'b' })]);
  writeJournal(directory, [encodedValues({ kc: 'c' })]);
  assert.deepEqual([...readJournal(directory).entries.all()].map(keyOf), ['kc']);
});

const ROUNDS_MAX = 200;

test(
  'each snapshot taken during a large write shows the state at exactly one position',
  largeCase,
  async () => {
    const store = open(newDirectory());
    const states = new Map<number, [string, string][]>();
    // A fast write may finish between two snapshots, so repeat until one is observed in progress.
    let wasSeen = false;
    for (let index = 1; index <= 3 || !wasSeen; index++) {
      assert.ok(index <= ROUNDS_MAX, 'a write is observed in progress');
      for (let key = 0; key < 6_000; key++) {
        const name = `k${String((key * 7 + index) % 10_000).padStart(5, '0')}`;
        if (key % 10 === 0) store.delete(name);
        else store.put(name, bytes(`${index}:${key}`));
      }
      store.advance(at(index));
      states.set(index, contents(store));
      store.setLogDurable(index);
      store.checkpoint();
      while (store.durablePosition.index < index) {
        const { index: shownIndex, entries } = shown(store);
        assert.deepEqual(entries, states.get(shownIndex) ?? []);
        wasSeen ||= shownIndex === index;
        await new Promise((resolve) => setImmediate(resolve));
      }
    }
    assert.equal(await close(store), null);
  },
);

test('a close that runs out of time leaves a large write in the journal, for the next start', async () => {
  const directory = newDirectory();
  const thread = startLocalWriter();
  const deliver = thread.postMessage;
  const held: { type: string }[] = [];
  thread.postMessage = (message: { type: string }) => {
    held.push(message);
    if (message.type === 'stop') for (const each of held) deliver(each);
  };
  const store = openLmdbStore(directory, { clock: realClock, prng: createPrng(1) }, () => thread);
  for (let i = 0; i < 1_500; i++) store.put(`k${i}`, bytes('value'));
  store.advance(at(1));
  store.setLogDurable(1);
  store.checkpoint();
  await until(() => held.some(({ type }) => type === 'write'));
  await new Promise((resolve) => store.close(resolve, 0));
  const reopened = open(directory);
  assert.deepEqual([reopened.position, reopened.dirtyBytes > 0], [at(1), true]);
  assert.equal([...reopened.range({ start: 'k', end: 'l' })].length, 1_500);
  assert.equal(await close(reopened), null);
});
