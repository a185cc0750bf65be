import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { Command } from '../commands.ts';
import { KvStateMachine } from './machine.ts';
import { append, bytes, checkSaved, Client, expire, open, remove, run, set } from '#test/support/state/kv.js';
import type { OpParts } from '#test/support/state/op-arbitraries.js';
import { allOps, keyOps } from '#test/support/state/op-arbitraries.js';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces } from '../format/namespaces.ts';
import type { KvOptions } from '../options.ts';
import { sample } from '#test/support/full.js';

/** Small enough that every limit is reached within a few dozen commands. */
const options: Partial<KvOptions> = {
  valueBytesMax: 5,
  sessionsMax: 3,
  sessionTtlMs: 300,
  sessionRepliesMax: 6,
  sessionReplyBytesMax: 500,
  changeLogBytesMax: 900,
  expiredKeysMax: 2,
  purgedRecordsMax: 2,
  leasesMax: 1,
};

const key = fc.constantFrom('a', 'b', 'c', 'd', '\xff');
const value = fc.oneof(fc.string({ maxLength: 6 }), fc.constantFrom('0', '17')).map(bytes);
const ttlMs = fc.constantFrom(0, 0, 1, 20, 60);
const flags = fc.nat(2);
const version = fc.nat(40);
const by = fc.constantFrom(0n, 1n, 7n, 2n ** 64n - 1n);
const parts: OpParts = { key, value, flags, ttlMs, version, by, lease: fc.constantFrom(1, 2, 3) };
const session = fc.constantFrom(1, 1, 1, 2, 3, 4);
const batch = fc
  .record({
    session,
    number: fc.integer({ min: 1, max: 12 }),
    back: fc.nat(7),
    batch: fc.oneof(
      fc.record({ atomic: fc.constant(false), ops: fc.array(allOps(parts), { maxLength: 4 }) }),
      fc.record({ atomic: fc.constant(true), ops: fc.array(keyOps(parts), { maxLength: 4 }) }),
    ),
    more: fc.oneof(
      { weight: 5, arbitrary: fc.constant({}) },
      { weight: 1, arbitrary: fc.record({ fence: fc.record({ lock: key, token: version }) }) },
    ),
  })
  .map(({ back, batch, more, ...rest }) => ({
    command: 'batch' as const,
    ...rest,
    ...batch,
    ...more,
    lowest: Math.max(1, rest.number - back),
  }));
const command: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: batch },
  { weight: 1, arbitrary: fc.constant({ command: 'register' as const }) },
  { weight: 2, arbitrary: fc.record({ command: fc.constant('register' as const), sparedMs: fc.nat(60) }) },
  { weight: 1, arbitrary: fc.record({ command: fc.constant('keep-alive' as const), session }) },
  {
    weight: 1,
    arbitrary: fc.record({ command: fc.constant('end-session' as const), session: fc.constantFrom(2, 3) }),
  },
  { weight: 2, arbitrary: fc.constant({ command: 'expire' as const }) },
);
/** A log entry, and whether a server saves or restarts after it. */
const entry = fc.record({
  command,
  laterMs: fc.constantFrom(0, 0, 1, 15, 90),
  save: fc.boolean(),
  restart: fc.boolean(),
});
const first: fc.Arbitrary<typeof entry extends fc.Arbitrary<infer Entry> ? Entry : never> = fc.constant({
  command: { command: 'register' },
  laterMs: 0,
  save: false,
  restart: false,
});
const log = fc
  .tuple(first, fc.array(entry, { maxLength: 80, size: 'max' }))
  .map(([first, rest]) => [first, ...rest]);

/**
 * Returns the observable state of a machine. Keys and leases are left out while more is due than one command
 * removes: no reads happen until the next command, and what the machine hides until then is not saved.
 */
const observe = (machine: KvStateMachine, stampMs = 0): unknown => ({
  hash: machine.stateHash(),
  version: machine.version,
  keyCount: machine.keyCount,
  sessions: machine.sessionCount,
  deadline: machine.nextDeadlineMs(),
  ...((machine.nextDeadlineMs() ?? Infinity) > stampMs && {
    leases: [1, 2, 3, 4].map((lease) => machine.lease(lease)),
    records: ['a', 'b', 'c', 'd', '\xff'].map((key) => machine.get(key)),
  }),
  changes: [1, machine.version - 3].map((from) => machine.past.changes(from, 1_000)),
});

test('replicas that save and restart at different points return the same replies and reach the same state', async () => {
  const property = fc.property(log, (entries) => {
    const { machine: steady } = open(options);
    const saving = open(options);
    let restarting = open(options);
    let stampMs = 0;
    for (const { command, laterMs, save, restart } of entries) {
      stampMs += laterMs;
      const reply = run(steady, command, stampMs);
      assert.deepEqual(run(saving.machine, command, stampMs), reply);
      assert.deepEqual(run(restarting.machine, command, stampMs), reply);
      if (save) saving.machine.save();
      if (restart) {
        restarting.machine.save();
        restarting = open(options, restarting.storage.copy());
      }
      const seen = observe(steady, stampMs);
      assert.deepEqual(observe(saving.machine, stampMs), seen);
      assert.deepEqual(observe(restarting.machine, stampMs), seen);
    }
  });
  await fc.assert(property, { seed: 8, numRuns: sample(60) });
});

test('the incremental hash matches the stored state after every command', async () => {
  const property = fc.property(log, (entries) => {
    const opened = open(options);
    let stampMs = 0;
    for (const { command, laterMs } of entries) {
      stampMs += laterMs;
      run(opened.machine, command, stampMs);
      checkSaved(opened);
    }
  });
  await fc.assert(property, { seed: 9, numRuns: sample(60) });
});

test('the random logs cover every reply and result status', async () => {
  const seen = new Set<string>();
  const property = fc.property(log, (entries) => {
    const { machine } = open(options);
    let stampMs = 0;
    for (const { command, laterMs } of entries) {
      stampMs += laterMs;
      const reply = run(machine, command, stampMs);
      seen.add(reply.status);
      if (reply.status === 'ok') for (const { status } of reply.results) seen.add(`result ${status}`);
    }
  });
  await fc.assert(property, { seed: 8, numRuns: 250 });
  const replies = [
    'ok',
    'registered',
    'kept-alive',
    'ended',
    'expired',
    'session-expired',
    'stale',
    'window-full',
  ];
  const statuses = ['ok', 'deleted', 'not-found', 'version-mismatch', 'exists', 'too-large', 'not-applied'];
  statuses.push('not-a-number', 'fenced', 'lease-not-found', 'too-many-leases', 'won', 'deferred');
  const expected = [...replies, 'too-many-sessions', ...statuses.map((status) => `result ${status}`)];
  assert.deepEqual([...seen].toSorted(), expected.toSorted());
});

test('loading an installed state discards all of the previous state', () => {
  const source = open(options);
  const sourceClient = new Client(source.machine, 5);
  sourceClient.do(5, set('a', 'new', { ttlMs: 50 }));
  source.machine.save();
  const target = open(options);
  const client = new Client(target.machine, 1_000);
  for (let i = 0; i < 100; i++) client.do(1_000, set(`old${i}`, 'x', { ttlMs: 1 + i }));
  target.machine.save();
  client.do(1_000, set('unsaved', 'x'));
  target.machine.nextDeadlineMs();
  const old = [...target.storage.range({ start: '\x00', end: '\xff' })];
  for (const [key] of old) target.storage.delete(key);
  for (const [key, stored] of source.storage.range({ start: '\x00', end: '\xff' }))
    target.storage.put(key, stored);
  target.machine.load();
  assert.deepEqual(observe(target.machine), observe(source.machine));
  for (let number = 2; number < 120; number++) {
    const ops = [set(`k${number % 5}`, `${number}`, { ttlMs: number })];
    const command: Command = { command: 'batch', session: 1, number, lowest: number, atomic: false, ops };
    assert.deepEqual(run(target.machine, command, 4 + number), run(source.machine, command, 4 + number));
    assert.deepEqual(observe(target.machine), observe(source.machine));
    if (number % 4 === 0) checkSaved(target);
  }
  target.machine.save();
  assert.deepEqual(observe(open(options, target.storage).machine), observe(source.machine));
  const segments = [...target.storage.range({ start: 'c', end: 'd' })];
  assert(segments.length <= 12, 'dropped segments were deleted');
});

test('a decreasing timestamp fails an assertion', () => {
  const { machine } = open();
  run(machine, { command: 'expire' }, 10);
  assert.throws(() => run(machine, { command: 'expire' }, 9), { name: 'AssertionError' });
});

test('a state in an unsupported format is rejected with an error that names the formats', () => {
  const { machine, storage } = open();
  machine.save();
  const [[key, header] = assert.fail()] = storage.range({ start: 'v', end: 'w' });
  header[0] = 3;
  // Older formats had shorter headers.
  storage.put(key, header.subarray(0, 84));
  assert.throws(() => machine.load(), {
    code: 'STORE_DAMAGED',
    message: /has format 3, .* reads formats 4 and 5/,
  });
});

test('a write looks up its key once, whether or not the key exists', () => {
  class CountingStorage extends MemoryStorage {
    looks = 0;

    override get(key: string): Uint8Array | undefined {
      if (key.startsWith(namespaces.record)) this.looks++;
      return super.get(key);
    }
  }
  const storage = new CountingStorage();
  const client = new Client(open({}, storage).machine);
  for (const when of ['always', 'absent', 'present'] as const) {
    storage.looks = 0;
    client.do(1, set(`new-${when}`, 'value', { when }));
    client.do(1, set('old', 'value'));
    assert.equal(storage.looks, 2, when);
  }
});

test('every change to a key produces one event with its version', () => {
  const { machine } = open();
  const ops = [
    set('a', '1', { flags: 3 }),
    append('a', '2'),
    set('b', '1', { ttlMs: 5 }),
    remove('a'),
    remove('a'),
  ];
  new Client(machine).batch(0, ops);
  expire(machine, 5);
  const events = machine.past.changes(1, 100);
  assert(events !== 'compacted');
  const shown = events.map(({ version, type, key, record }) => {
    const value =
      record === null ? '' : ` ${Buffer.from(record.value).toString()} ${record.flags}/${record.version}`;
    return `${version} ${type} ${key}${value}`;
  });
  assert.deepEqual(shown, ['1 put a 1 3/1', '2 put a 12 3/2', '3 put b 1 0/3', '4 delete a', '5 expire b']);
});

test('a machine that has not been loaded answers like an empty one, and does not touch the files', (t) => {
  const saved = open();
  new Client(saved.machine).do(0, set('a', '1'));
  checkSaved(saved);
  const calls = (['names', 'open', 'remove'] as const).map(
    (name) => t.mock.method(saved.storage.files, name).mock,
  );
  const machine = new KvStateMachine(saved.storage, {}, { bytesMax: 2 ** 24, msMax: 1_000 });
  for (const part of [
    machine,
    machine.space,
    machine.past,
    machine.revisions,
    machine.access,
    machine.memory,
  ])
    for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(part))) Reflect.get(part, name);
  const answers = (it: KvStateMachine): unknown[] => [
    ...[it.version, it.oldestVersion, it.stateHash(), it.nextDeadlineMs(), it.leaseName(1)],
    ...[it.past.safeFrom, it.past.versionAt(1), it.past.madeAtMs(1), it.past.changes(1, 1)],
    ...[it.revisions.oldestWatchable(), it.space.bytesInUse, it.get('b', { at: 0 })],
  ];
  assert.deepEqual(answers(machine), answers(open().machine));
  assert.deepEqual(
    calls.map((mock) => mock.callCount()),
    [0, 0, 0],
  );
});
