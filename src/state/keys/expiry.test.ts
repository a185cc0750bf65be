import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ExpiryIndex, remainingSeconds } from '../format/expiry.ts';
import {
  append,
  cas,
  checkSaved,
  Client,
  expire,
  open,
  remove,
  set,
  textOf,
} from '#test/support/state/kv.js';
import { MemoryStorage } from '../values/memory-storage.ts';

test('a key is removed by the first expire command at or after its expiry time', () => {
  const { machine, storage } = open();
  const client = new Client(machine, 100);
  client.do(100, set('a', '1', { ttlMs: 50 }));
  assert.equal(machine.nextDeadlineMs(), 150);
  assert.deepEqual(expire(machine, 149), { status: 'expired', keys: 0, sessions: 0 });
  assert.equal(textOf(machine, 'a'), '1');
  assert.deepEqual(expire(machine, 150), { status: 'expired', keys: 1, sessions: 0 });
  assert.equal(machine.get('a'), undefined);
  assert.equal(machine.version, 2);
  assert.equal(machine.keyCount, 0);
  checkSaved({ machine, storage });
});

test('a key past its expiry time stays readable until a log entry expires it', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 50 }));
  client.do(1_000, set('b', '1'));
  assert.equal(textOf(machine, 'a'), '1');
});

test("a write treats a key that has expired by the write's timestamp as absent", () => {
  const due = [
    { op: set('a', '2', { when: 'absent' }), status: 'ok', value: '2' },
    { op: set('a', '2', { when: 'present' }), status: 'not-found', value: undefined },
    { op: cas('a', '2', 1), status: 'not-found', value: undefined },
    { op: remove('a'), status: 'not-found', value: undefined },
    { op: append('a', '2'), status: 'ok', value: '2' },
  ];
  for (const { op, status, value } of due) {
    for (const atomic of [false, true]) {
      const { machine, storage } = open();
      const client = new Client(machine);
      client.do(0, set('a', '1', { ttlMs: 50, flags: 9 }));
      const [result] = client.batch(50, [op], atomic);
      assert.equal(result?.status, status);
      assert.equal(textOf(machine, 'a'), value);
      assert.equal(machine.version, status === 'ok' ? 3 : 2, 'the expiry took version 2');
      assert.equal(machine.get('a')?.flags, status === 'ok' ? 0 : undefined);
      assert.equal(
        machine.nextDeadlineMs(),
        client.session > 0 ? 600_050 : null,
        'only the session has a deadline',
      );
      checkSaved({ machine, storage });
    }
  }
});

test('a write one millisecond before the expiry time still finds the key', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 50 }));
  assert.equal(client.do(49, append('a', '2')).status, 'ok');
  assert.equal(textOf(machine, 'a'), '12');
});

test('a failed atomic batch still removes the expired keys that it touched', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 50 }));
  const results = client.batch(60, [set('b', '1'), cas('a', '2', 1)], true);
  assert.deepEqual(
    results.map(({ status }) => status),
    ['not-applied', 'not-found'],
  );
  assert.equal(machine.get('a'), undefined);
  assert.equal(machine.version, 2);
});

test('a later write removes or replaces the TTL', () => {
  const { machine } = open({ sessionTtlMs: 1_000_000 });
  const client = new Client(machine);
  client.do(0, set('a', '1', { ttlMs: 50 }));
  client.do(10, set('a', '2'));
  assert.equal(machine.get('a')?.expiresAtMs, 0);
  client.do(20, set('a', '3', { ttlMs: 100 }));
  assert.equal(machine.nextDeadlineMs(), 120);
  client.do(20, cas('a', '4', 3));
  assert.equal(machine.nextDeadlineMs(), 1_000_020);
  client.do(30, set('a', '5', { ttlMs: 30 }));
  client.do(30, remove('a'));
  expire(machine, 500);
  assert.equal(machine.version, 6, 'nothing was left to expire');
});

test('an expire command removes a bounded number of keys, oldest first, and the rest stay hidden even after a restart', () => {
  const { machine, storage } = open({ expiredKeysMax: 3, eagerKeysMax: 0 });
  const client = new Client(machine);
  for (const key of ['e', 'd', 'c']) client.do(0, set(key, '1', { ttlMs: 20 }));
  for (const key of ['b', 'a']) client.do(0, set(key, '1', { ttlMs: 10 }));
  assert.deepEqual(expire(machine, 30), { status: 'expired', keys: 3, sessions: 0 });
  assert.deepEqual(
    ['a', 'b', 'c', 'd', 'e'].map((key) => textOf(machine, key)),
    [undefined, undefined, undefined, undefined, undefined],
  );
  assert.equal(machine.keyCount, 2);
  assert.equal(machine.nextDeadlineMs(), 50);
  machine.save();
  const { machine: restarted } = open({ expiredKeysMax: 3, eagerKeysMax: 0 }, storage.copy());
  for (const each of [machine, restarted]) {
    assert.equal(textOf(each, 'd'), undefined);
    assert.deepEqual(expire(each, 49), { status: 'expired', keys: 0, sessions: 0 });
    assert.deepEqual(expire(each, 50), { status: 'expired', keys: 2, sessions: 0 });
    assert.equal(each.nextDeadlineMs(), 600_000);
  }
  assert.equal(machine.stateHash(), restarted.stateHash());
});

test('a huge TTL is capped at the largest safe timestamp', () => {
  const { machine, storage } = open();
  const client = new Client(machine, 1_000);
  client.do(1_000, set('a', '1', { ttlMs: Number.MAX_SAFE_INTEGER }));
  assert.equal(machine.get('a')?.expiresAtMs, Number.MAX_SAFE_INTEGER);
  assert.equal(expire(machine, Number.MAX_SAFE_INTEGER - 1).status, 'expired');
  assert.equal(textOf(machine, 'a'), '1');
  expire(machine, Number.MAX_SAFE_INTEGER);
  assert.equal(machine.get('a'), undefined);
  checkSaved({ machine, storage });
});

test('an empty state machine has no deadline', () => {
  const { machine } = open();
  assert.equal(machine.nextDeadlineMs(), null);
});

test('the deadline command removes the expired keys', () => {
  const { machine } = open();
  new Client(machine).do(0, set('a', '1', { ttlMs: 50 }));
  assert.deepEqual(machine.apply(machine.deadlineCommand(), 50), { status: 'expired', keys: 1, sessions: 0 });
});

test('the expiry index reports the earliest time correctly after random additions and removals', async () => {
  const entry = fc.record({
    atMs: fc.nat(30).map((n) => n * 2 ** 31),
    key: fc.constantFrom('a', 'b', '\xff'),
  });
  const passedMs = fc.constantFrom(0, 0, 0, 2 ** 31, 2 ** 32 + 1);
  const steps = fc.array(fc.record({ add: fc.boolean(), entry, ask: fc.boolean(), passedMs }), {
    maxLength: 60,
  });
  const property = fc.property(steps, (todo) => {
    const index = new ExpiryIndex(new MemoryStorage());
    const model = new Map<string, number>();
    let stampMs = 0;
    const first = (afterMs: number): number | null => {
      const times = [...model.values()].filter((atMs) => atMs > afterMs);
      return times.length === 0 ? null : Math.min(...times);
    };
    for (const { add, entry, ask, passedMs } of todo) {
      const name = `${entry.atMs} ${entry.key}`;
      if (add) {
        index.add(entry.atMs, entry.key);
        model.set(name, entry.atMs);
      } else {
        index.remove(entry.atMs, entry.key);
        model.delete(name);
      }
      stampMs += passedMs;
      if (!ask) continue;
      assert.equal(index.nextMs(), first(-1));
      assert.equal(index.nextAfterMs(stampMs), first(stampMs));
    }
  });
  await fc.assert(property, { seed: 4, numRuns: 500 });
});

test('finding the earliest expiry time does not rescan deleted entries', () => {
  const storage = new MemoryStorage();
  const starts: string[] = [];
  const index = new ExpiryIndex({
    files: storage.files,
    get: (key) => storage.get(key),
    put: (key, value) => storage.put(key, value),
    delete: (key) => storage.delete(key),
    range: (options) => {
      starts.push(options.start);
      return storage.range(options);
    },
  });
  for (let atMs = 1; atMs <= 100; atMs++) index.add(atMs, 'key');
  for (let atMs = 1; atMs < 100; atMs++) {
    index.remove(atMs, 'key');
    assert.equal(index.nextMs(), atMs + 1);
    assert.equal(index.nextMs(), atMs + 1);
  }
  assert.equal(starts.length, 99, 'one search after each removal');
  assert.deepEqual(starts, starts.toSorted());
  assert.equal(new Set(starts).size, starts.length);
});

test('remaining seconds are rounded up, are at least 1, and are 0 for a key without a TTL', () => {
  assert.equal(remainingSeconds(300_000, 0), 300);
  assert.equal(remainingSeconds(300_000, 1), 300);
  assert.equal(remainingSeconds(300_000, 1_000), 299);
  assert.equal(remainingSeconds(300_000, 299_999), 1);
  assert.equal(remainingSeconds(300_000, 400_000), 1);
  assert.equal(remainingSeconds(0, 400_000), 0);
});
