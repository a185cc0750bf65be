import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { bytes, Client, expire, open, set, run, type Opened } from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { defaultKvOptions } from '../options.ts';
import { ValueStorage } from '../values/value-storage.ts';
import { allOps } from '#test/support/state/op-arbitraries.js';
import { type KeyPin, PinnedKeys } from './pinned-keys.ts';
import type { RangePage, RangeQuery } from './range.ts';
import { prefixEnd } from '../../api/transaction.ts';
import { sample } from '#test/support/full.js';

const all: RangeQuery = { start: '', end: null, limit: 1_000, bytesMax: 1e9 };

const shown = ({ entries }: RangePage): string[] =>
  entries.map(
    ({ key, record }) => `${key}=${Buffer.from(record.value).toString('latin1')}@${record.version}`,
  );

/** Reads all pages and formats their entries with `shown`. */
function readAll(source: Pick<KeyPin, 'range'>, query: RangeQuery): string[] {
  const seen: string[] = [];
  let from: RangeQuery = query;
  for (;;) {
    const page = source.range(from);
    seen.push(...shown(page));
    if (page.next === null) return seen;
    from = query.reverse === true ? { ...from, end: page.next } : { ...from, start: page.next };
  }
}

test('the end of a prefix sorts after every key with that prefix', () => {
  assert.equal(prefixEnd('ab'), 'ac');
  assert.equal(prefixEnd('a\xff\xff'), 'b');
  assert.equal(prefixEnd('\xff'), null);
  assert.equal(prefixEnd(''), null);
});

test('ranges are paginated within their bounds in both directions', () => {
  const { machine } = open();
  const client = new Client(machine);
  const keys = ['a', 'b', 'b\x00', 'b\xff', 'c', 'd', '\xff'];
  client.batch(
    0,
    keys.map((key) => set(key, 'v')),
  );
  const keysOf = (query: Partial<RangeQuery>): string[] =>
    readAll(machine, { ...all, ...query }).map((entry) => entry.slice(0, entry.indexOf('=')));
  for (const limit of [1, 2, 3, 100]) {
    assert.deepEqual(keysOf({ limit }), keys);
    assert.deepEqual(keysOf({ limit, reverse: true }), keys.toReversed());
    assert.deepEqual(keysOf({ limit, start: 'b', end: 'c' }), ['b', 'b\x00', 'b\xff']);
    assert.deepEqual(keysOf({ limit, start: 'b', end: 'd', reverse: true }), ['c', 'b\xff', 'b\x00', 'b']);
    assert.deepEqual(keysOf({ limit, start: 'e', end: 'b' }), []);
  }
  assert.equal(machine.range({ ...all, bytesMax: 1 }).entries.length, 1);
});

/** A restarted server does not know where the hidden records are, so its first scan cannot skip them. */
function restarted({ machine, storage }: Opened): KvStateMachine {
  machine.save();
  return open({}, storage.copy()).machine;
}

test('a page examines a bounded number of records even if all were flushed', () => {
  const opened = open({ purgedRecordsMax: 1 });
  const { machine } = opened;
  const client = new Client(machine);
  client.batch(
    0,
    Array.from({ length: 5_000 }, (_, i) => set(`k${i}`, 'x')),
  );
  client.batch(0, [{ op: 'flush' }, set('z', 'y')]);
  const first = restarted(opened).range(all);
  assert.deepEqual(first.entries, []);
  assert.notEqual(first.next, null);
  assert.deepEqual(readAll(machine, all), ['z=y@5002']);
});

test('a page skips a bounded number of bytes, and the next page continues after them', () => {
  // Skipping a value in a value file reads nothing.
  const opened = open({ purgedRecordsMax: 1, separatedBytesMin: Infinity });
  const { machine } = opened;
  const client = new Client(machine);
  const value = 'x'.repeat(1024 * 1024);
  const names = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7', 'k8'];
  for (const name of names) client.do(0, set(name, value));
  client.batch(0, [{ op: 'flush' }, set('a', 'y'), set('z', 'y')]);
  const up = restarted(opened).range(all);
  assert.deepEqual([shown(up), up.next], [['a=y@11'], 'k3\0']);
  const down = restarted(opened).range({ ...all, reverse: true });
  assert.deepEqual([shown(down), down.next], [['z=y@12'], 'k5']);
  const middle = restarted(opened).range({ ...all, start: 'k3\0' });
  assert.deepEqual([middle.entries, middle.next], [[], 'k7\0']);
  assert.deepEqual(readAll(machine, all), ['a=y@11', 'z=y@12']);
  assert.deepEqual(readAll(machine, { ...all, reverse: true }), ['z=y@12', 'a=y@11']);
});

test('a pin is isolated from later changes until it is released', () => {
  const { machine } = open({ purgedRecordsMax: 2 });
  const client = new Client(machine);
  const { lease } = client.do(0, { op: 'lease-grant', ttlMs: 50 });
  assert(lease !== undefined);
  client.batch(0, [set('a', '1'), set('b', '1', { lease }), set('c', '1', { ttlMs: 9 }), set('e', '1')]);
  const pin = machine.pin();
  const before = readAll(machine, all);
  client.batch(5, [set('a', '2'), set('d', '2'), { op: 'delete', key: 'e', version: 0 }]);
  const later = machine.pin();
  client.do(5, { op: 'lease-revoke', lease });
  expire(machine, 20);
  client.batch(20, [{ op: 'flush' }, set('b', '3')]);
  while (machine.nextDeadlineMs()! < 1_000) expire(machine, machine.nextDeadlineMs()!);
  assert.deepEqual(readAll(machine, all), ['b=3@11']);
  assert.deepEqual(readAll(pin, { ...all, limit: 1 }), before);
  assert.deepEqual(readAll(later, all), ['a=2@5', 'b=1@2', 'c=1@3', 'd=2@6']);
  assert.equal(Buffer.from(pin.get('a')?.value ?? []).toString(), '1');
  assert.equal(pin.get('d'), undefined);
  assert.deepEqual([pin.version, later.version], [4, 7]);
  later.end('enough');
  assert.deepEqual(readAll(later, all), ['a=2@5', 'b=1@2', 'c=1@3', 'd=2@6'], 'the history takes over');
  run(machine, { command: 'compact', version: machine.version }, 1_000);
  assert.throws(() => later.range(all), { code: 'SNAPSHOT_EXPIRED', message: /enough/ });
  assert.deepEqual(readAll(pin, all), before, 'the records kept by the newer pin pass to the older one');
  pin.end('enough');
  pin.end('again');
  assert.equal(machine.pinned.bytes, 0);
  assert.equal(machine.pinned.count, 0);
});

test('pins end when the state is replaced', () => {
  const { machine } = open();
  const pin = machine.pin();
  machine.save();
  machine.load();
  assert.throws(() => pin.get('a'), { code: 'SNAPSHOT_EXPIRED', message: /another state/ });
});

test('the memory held by pins is bounded, and the oldest pin ends first', () => {
  const storage = new ValueStorage(new MemoryStorage(), defaultKvOptions);
  const pinned = new PinnedKeys(storage, 10_000);
  const old = new Uint8Array(3_000);
  const first = pinned.pin(0, () => true);
  for (const key of ['a', 'b']) pinned.changes(key, old);
  const second = pinned.pin(0, () => true);
  pinned.changes('c', old);
  assert.equal(pinned.count, 2);
  assert(pinned.bytes > 9_000 && pinned.bytes <= 10_000);
  pinned.changes('c', old);
  pinned.changes('d', old);
  assert.throws(() => first.get('a'), { code: 'SNAPSHOT_EXPIRED', message: /too much data has changed/ });
  assert.equal(second.get('e'), undefined);
  for (let i = 0; i < 10; i++) pinned.changes(`k${i}`, old);
  assert.throws(() => second.get('a'), { code: 'SNAPSHOT_EXPIRED' });
  assert.equal(pinned.bytes, 0);
});

test('any number of pins, created and released in any order, each show the keys as they were', async () => {
  const keys = ['a', 'b', 'c', 'd', 'e\xff'];
  const op = allOps({
    key: fc.constantFrom(...keys),
    value: fc.constantFrom('', '1', 'x').map(bytes),
    flags: fc.constant(0),
    ttlMs: fc.constantFrom(0, 0, 1, 20),
    version: fc.integer({ min: 1, max: 40 }),
    by: fc.constantFrom(1n),
    lease: fc.constantFrom(1, 2, 3),
  });
  const step = fc.oneof(
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constant('ops' as const), ops: fc.array(op, { maxLength: 3 }) }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('expire' as const) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('pin' as const) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('end' as const), which: fc.nat() }) },
  );
  const query = fc.record({
    start: fc.constantFrom('', 'b', 'c\x01'),
    end: fc.constantFrom(null, 'd', 'e\xff'),
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 2, 10),
    bytesMax: fc.constantFrom(1, 1e6),
  });
  const seen = (machine: Pick<KvStateMachine, 'get'>): unknown => keys.map((key) => machine.get(key));
  const property = fc.property(fc.array(step, { maxLength: 50, size: 'max' }), query, (steps, query) => {
    const opened = open({ purgedRecordsMax: 1 });
    const { machine } = opened;
    const client = new Client(machine);
    const pins: { pin: KeyPin; seen: unknown; scanned: string[] }[] = [];
    let stampMs = 0;
    for (const step of steps) {
      stampMs += 3;
      if (step.kind === 'ops') client.batch(stampMs, step.ops);
      else if (step.kind === 'expire') expire(machine, stampMs);
      else if (step.kind === 'pin') {
        pins.push({ pin: machine.pin(), seen: seen(machine), scanned: readAll(machine, query) });
      } else if (pins.length > 0) {
        for (const { pin } of pins.splice(step.which % pins.length, 1)) pin.end('enough');
      }
      for (const { pin, seen: before, scanned } of pins) {
        assert.deepEqual(seen(pin), before);
        assert.deepEqual(readAll(pin, query), scanned);
      }
    }
    for (const { pin } of pins) pin.end('enough');
    assert.equal(machine.pinned.bytes, 0);
  });
  await fc.assert(property, { seed: 31, numRuns: sample(150) });
});

test('a server with little memory keeps few records for a pin, and reads the others from the history', () => {
  const requestMemoryBytes = 400_000;
  const { machine } = open({ requestMemoryBytes });
  const client = new Client(machine);
  const keys = Array.from({ length: 400 }, (_, i) => `k${i}`);
  for (const key of keys) client.do(1, set(key, 'x'.repeat(900)));
  const pin = machine.pin();
  const seen = readAll(pin, all);
  for (const key of keys) {
    client.do(2, set(key, 'new'));
    assert.ok(machine.pinned.bytes <= requestMemoryBytes / 4, `${machine.pinned.bytes} bytes`);
  }
  assert.deepEqual(readAll(pin, all), seen);
});
