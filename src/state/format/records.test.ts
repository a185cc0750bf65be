import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseSortableNumber, sortableNumber, writeUint53 } from './binary.ts';
import { append, bytes, cas, checkSaved, Client, open, set } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import {
  appendToRecord,
  checkRecord,
  decodeRecord,
  decodeWithHistory,
  encodeRecord,
  historyOf,
  permanentRecord,
  mark,
  nameTransaction,
  transientRecords,
  recordVersion,
  type RecordView,
} from './records.ts';

const ALONE = { isAtomic: false, allocate: permanentRecord };
const EMPTY = { flags: 0, expiresAtMs: 0, lease: 0, value: new Uint8Array(0) };

const view = fc.record({
  version: fc.maxSafeNat(),
  flags: fc.nat(0xffff_ffff),
  expiresAtMs: fc.maxSafeNat(),
  lease: fc.maxSafeNat(),
  value: fc.uint8Array().map((value) => Buffer.from(value)),
});

test('a record decodes to what was encoded', async () => {
  const property = fc.property(view, (record) => {
    const encoded = encodeRecord(record);
    assert.deepEqual({ ...decodeRecord(encoded) }, { ...record });
    checkRecord('key', encoded);
  });
  await fc.assert(property, { seed: 10, numRuns: 300 });
});

test('the layout of a record is fixed', () => {
  const version = 2 ** 53 - 1;
  const hex = (view: Partial<RecordView>): string => {
    const whole = { version, flags: 0x01020304, expiresAtMs: 0, lease: 0, value: bytes('abc'), ...view };
    const record = encodeRecord(whole, undefined, ALONE);
    return Buffer.from(record).toString('hex');
  };
  const [first, end] = ['ffffffffffff1f00', '04030201c2412435'];
  const timed = { expiresAtMs: 5, lease: 6, marks: mark.stale };
  assert.equal(hex({}), [first, first, '01000000000000', '40', end, '616263'].join(''));
  const fields = ['0500000000000000', '06000000000000'];
  const history = [first, '0100000000000000', first];
  assert.equal(hex(timed), [first, ...fields, '81', end, ...history, '616263'].join(''));
  const ofRelease1 = Buffer.from([first, ...fields, '01', end, '616263'].join(''), 'hex');
  assert.deepEqual(decodeWithHistory(ofRelease1), {
    ...{ version, flags: 0x01020304, value: bytes('abc'), ...timed },
    history: { created: version, changes: 1, modified: version },
  });
});

test('appending to a record gives the same bytes as encoding the longer value', async () => {
  const property = fc.property(view, fc.uint8Array(), fc.maxSafeNat(), (record, tail, version) => {
    const old = encodeRecord(record);
    const longer = appendToRecord(old, version, tail);
    const value = Buffer.concat([record.value, tail]);
    assert.deepEqual(longer, encodeRecord({ ...record, version, value }, old));
  });
  await fc.assert(property, { seed: 11, numRuns: 300 });
});

/** All combinations of the properties that require the long header. */
const form = fc.record({
  expiresAtMs: fc.constantFrom(0, 5),
  lease: fc.constantFrom(0, 6),
  isAtomic: fc.boolean(),
  isSameChange: fc.boolean(),
});

test("a record's history stays exact for large change counts and across header formats", async () => {
  const start = fc.record({
    created: fc.integer({ min: 1, max: 2 ** 52 }),
    changes: fc.constantFrom(1, 2 ** 32 - 1, 2 ** 40, 2 ** 53 - 1 - 20),
  });
  const property = fc.property(start, fc.array(form, { maxLength: 10 }), ({ created, changes }, steps) => {
    let record = encodeRecord({ version: created, ...EMPTY });
    writeUint53(record, 16, changes);
    record[23] = 0x40;
    let expected = { created, changes, modified: created };
    for (const { isAtomic, isSameChange, ...ends } of steps) {
      const version = recordVersion(record) + (isSameChange ? 0 : 3);
      record = encodeRecord({ ...EMPTY, ...ends, version }, record, { ...ALONE, isAtomic });
      if (!isSameChange) expected = { created, changes: expected.changes + 1, modified: version };
      if (isAtomic && !isSameChange) {
        expected.modified = version + 2;
        nameTransaction(record, version - 1, version + 2);
      }
      assert.deepEqual(historyOf(record), expected);
      const { expiresAtMs, lease } = decodeRecord(record);
      assert.deepEqual({ expiresAtMs, lease }, ends);
    }
  });
  await fc.assert(property, { seed: 13, numRuns: 500 });
});

test('numbers encoded in keys sort numerically', async () => {
  const property = fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (a, b) => {
    assert.equal(sortableNumber(a) < sortableNumber(b), a < b);
    assert.equal(sortableNumber(a).length, 8);
    assert.equal(parseSortableNumber(`xx${sortableNumber(a)}y`, 2), a);
  });
  await fc.assert(property, { seed: 12, numRuns: 500 });
});

test('the transient record allocator reuses its buffer and returns the requested length', () => {
  const allocate = transientRecords();
  const first = allocate(40);
  assert.equal(first.length, 40);
  assert.equal(allocate(40), first);
  const longer = allocate(50);
  assert.deepEqual([longer.length, longer.buffer], [50, first.buffer]);
  const large = allocate(1_000_000);
  assert.equal(large.length, 1_000_000);
  assert.notEqual(allocate(1_000_000).buffer, large.buffer);
});

test('later writes do not modify the records or results of an earlier batch', () => {
  for (const atomic of [false, true]) {
    const { machine, storage } = open();
    const client = new Client(machine);
    const putHash = (key: string, value: string): Op => ({ op: 'put-hash', key, value: bytes(value) });
    const touch: Op = { op: 'touch', key: 'touched', ttlMs: 1_000 };
    const run = (ops: Op[]): readonly (Uint8Array | undefined)[] => {
      const reply = client.batch(0, ops, atomic);
      return reply.map(({ value }) => value);
    };
    run([
      set('a', 'aaaa'),
      set('b', 'bbbb'),
      set('touched', 'tttt'),
      append('new', 'nnnn'),
      set('hash', 'hhhh'),
    ]);
    const pin = machine.pin();
    const answered = run([touch, putHash('hash', 'x'), cas('a', 'AAAA', 1), touch]);
    const texts = (): (string | undefined)[] =>
      answered.map((value) => value && Buffer.from(value).toString());
    assert.deepEqual(texts(), ['tttt', 'hhhh', undefined, 'tttt']);
    run([set('c', 'cccc'), set('d', 'dddd'), set('touched', 'TTTT'), set('hash', 'HHHH')]);
    assert.deepEqual(texts(), ['tttt', 'hhhh', undefined, 'tttt']);
    const now = (key: string): string => Buffer.from(machine.get(key)?.value ?? []).toString();
    assert.deepEqual(['a', 'b', 'c', 'd', 'new'].map(now), ['AAAA', 'bbbb', 'cccc', 'dddd', 'nnnn']);
    assert.equal(Buffer.from(pin.get('a')?.value ?? []).toString(), 'aaaa');
    const events = machine.past.changes(1, 5);
    assert(events !== 'compacted');
    assert.deepEqual(
      events.map(({ record }) => Buffer.from(record?.value ?? []).toString()),
      ['aaaa', 'bbbb', 'tttt', 'nnnn', 'hhhh'],
    );
    checkSaved({ machine, storage });
  }
});
