import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkState } from '../saved/check-state.ts';
import { append, checkSaved, Client, expire, open, set, textOf } from '#test/support/state/kv.js';
import type { MemoryStorage } from '../values/memory-storage.ts';
import type { Op } from '../../api/ops.ts';
import { recordKey } from '../format/records.ts';

const flush: Op = { op: 'flush' };
const records = (storage: MemoryStorage): number => [...storage.range({ start: 'k', end: 'l' })].length;
const keys = (count: number): Op[] => Array.from({ length: count }, (_, i) => set(`k${100 + i}`, `${i}`));

test('a flush hides all keys at once without touching their records', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.batch(0, [...keys(50), set('due', 'x', { ttlMs: 50 })]);
  assert.deepEqual(client.do(10, flush), { status: 'ok', version: 52 });
  assert.equal(machine.keyCount, 0);
  assert.equal(records(storage), 51);
  assert.equal(machine.get('k100'), undefined);
  assert.equal(machine.get('due'), undefined);
  const events = machine.past.changes(52, 10);
  assert(events !== 'compacted');
  assert.deepEqual(events, [{ version: 52, type: 'flush', key: '', record: null }]);
  checkSaved({ machine, storage });
});

test('writes after a flush do not see the flushed keys', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), set('b', '1'), set('c', '1'), flush, append('a', '2')]);
  assert.equal(textOf(machine, 'a'), '2');
  assert.equal(client.do(0, set('b', '2', { when: 'present' })).status, 'not-found');
  const atomic = client.batch(0, [{ op: 'check', key: 'c', version: null }, set('c', '3')], true);
  assert.deepEqual(
    atomic.map(({ status }) => status),
    ['ok', 'ok'],
  );
  assert.equal(machine.keyCount, 2);
  assert.equal(machine.version, 6);
  assert.equal(machine.nextDeadlineMs(), machine.sessionTtlMs, 'nothing is left to purge');
  checkSaved({ machine, storage });
});

test('flushed records are purged in bounded batches, starting immediately and repeating every few milliseconds', () => {
  const opened = open({ purgedRecordsMax: 10 });
  const { machine, storage } = opened;
  const client = new Client(machine);
  client.batch(0, keys(25));
  client.batch(1_000, [flush, set('k110', 'new'), set('a', 'new')]);
  assert.equal(machine.nextDeadlineMs(), 1_000);
  const left: number[] = [];
  const { version } = machine;
  for (let stampMs = 1_000; machine.nextDeadlineMs() === stampMs; stampMs += 20) {
    expire(machine, stampMs);
    left.push(records(storage));
    checkSaved(opened);
  }
  assert.deepEqual(left, [17, 8, 2]);
  assert.equal(machine.version, version, 'a purge takes no version');
  assert.equal(machine.keyCount, 2);
  assert.equal(textOf(machine, 'k110'), 'new');
});

test('during writes, a leader purges batches of 200 records, 4 ms apart', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  for (const from of [0, 500, 1_000]) client.batch(0, keys(1_500).slice(from, from + 500));
  client.do(0, flush);
  expire(machine, 0);
  assert.equal(records(storage), 1_300);
  expire(machine, 3);
  assert.equal(records(storage), 1_300);
  expire(machine, 4);
  assert.equal(records(storage), 1_100);
});

test('an idle leader purges full batches', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  for (const from of [0, 500, 1_000]) client.batch(0, keys(1_500).slice(from, from + 500));
  client.do(0, flush);
  expire(machine, 1_000);
  assert.equal(records(storage), 500);
});

test('a purge examines a bounded number of bytes', () => {
  const { machine, storage } = open({ purgedBytesMax: 3_000 });
  const client = new Client(machine);
  client.batch(
    0,
    [1, 2, 3, 4, 5].map((i) => set(`k${i}`, 'x'.repeat(1_500))),
  );
  client.do(0, flush);
  expire(machine, 1_000);
  assert.equal(records(storage), 3);
});

test('a purge resumes where it was after a restart', () => {
  const before = open({ purgedRecordsMax: 10 });
  const client = new Client(before.machine);
  client.batch(0, keys(25));
  client.do(0, flush);
  expire(before.machine, 0);
  before.machine.save();
  const after = open({ purgedRecordsMax: 10 }, before.storage.copy());
  for (const each of [before, after]) {
    expire(each.machine, 50);
    assert.equal(records(each.storage), 5);
    assert.equal(each.machine.get('k124'), undefined);
    checkSaved(each);
  }
  assert.equal(after.machine.stateHash(), before.machine.stateHash());
});

test('a second flush restarts the purge, and flushed keys that expire meanwhile take no version', () => {
  const opened = open({ purgedRecordsMax: 1 });
  const { machine, storage } = opened;
  const client = new Client(machine);
  client.batch(0, [set('a', '1'), set('b', '1'), set('c', '1', { ttlMs: 5 }), set('d', '1'), flush]);
  expire(machine, 0);
  client.batch(0, [set('a', '2'), flush]);
  const { version } = machine;
  expire(machine, 5);
  assert.equal(records(storage), 2, 'a was purged, and c was removed when it expired');
  assert.equal(machine.version, version);
  expire(machine, 25);
  expire(machine, 45);
  assert.equal(records(storage), 0);
  checkSaved(opened);
});

test('a flushed state has a different hash from an unflushed one', () => {
  const flushed = open();
  const plain = open();
  for (const { machine } of [flushed, plain]) new Client(machine).do(0, set('a', '1'));
  const client = new Client(flushed.machine);
  const other = new Client(plain.machine);
  client.do(0, flush);
  other.do(0, set('b', '1'));
  assert.notEqual(flushed.machine.stateHash(), plain.machine.stateHash());
  flushed.machine.save();
  assert.equal(checkState(flushed.storage).keyCount, 0);
});

test('onChange fires for every change, whichever command caused it', () => {
  const { machine } = open();
  const client = new Client(machine);
  const reported: number[] = [];
  machine.onChange = () => reported.push(machine.version);
  client.batch(0, [set('a', '1'), set('b', '1')]);
  client.do(0, { op: 'touch', key: 'a', ttlMs: 0 });
  assert.deepEqual(reported, [2], 'a touch is not a change');
  client.do(0, { op: 'flush', delayMs: 100 });
  expire(machine, 99);
  assert.deepEqual(reported, [2]);
  expire(machine, 100);
  assert.deepEqual(reported, [2, 3], 'a delayed flush is a change');
});

test('flushed records and deleted ranges share each purge, so that neither waits for the other', () => {
  const opened = open({ purgedRecordsMax: 10, eagerKeysMax: 2 });
  const { machine, storage } = opened;
  const client = new Client(machine);
  client.batch(0, [...keys(50), flush]);
  const stored = (prefix: string): number =>
    [...storage.range({ start: recordKey(prefix), end: recordKey(`${prefix}~`) })].length;
  for (let round = 1; round <= 10; round++) {
    const stampMs = 20 * round;
    const range = { start: `z${100 + round}`, end: `z${101 + round}` };
    const ifHeld = [{ step: 'delete', range, withPrevious: false } as const];
    client.batch(stampMs, [
      ...Array.from({ length: 12 }, (_, i) => set(range.start + i, '')),
      { op: 'transaction', transaction: { conditions: [], ifHeld, otherwise: [], omitsLarge: true } },
    ]);
    const before = stored('z');
    expire(machine, stampMs);
    assert.equal(stored('k'), 50 - 5 * round);
    assert.ok(stored('z') < before && stored('z') >= before - 5);
    checkSaved(opened);
  }
});
