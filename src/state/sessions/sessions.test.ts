import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BatchCommand } from '../../api/ops.ts';
import type { KvStateMachine } from '../machine/machine.ts';
import {
  append,
  checkSaved,
  Client,
  expire,
  open,
  register,
  run,
  set,
  textOf,
} from '#test/support/state/kv.js';
import { encodeResults, type Reply } from '../../api/replies.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { defaultKvOptions } from '../options.ts';
import { StateHash } from '../format/state-hash.ts';
import { Sessions } from './sessions.ts';

const request = (number: number, lowest: number, more: Partial<BatchCommand> = {}): BatchCommand => ({
  command: 'batch',
  session: 1,
  number,
  lowest,
  atomic: false,
  ops: [append('a', String(number))],
  ...more,
});

const statusOf = (machine: KvStateMachine, number: number, lowest: number, stampMs = 0): Reply['status'] =>
  run(machine, request(number, lowest), stampMs).status;

test('a repeated request number is not executed again and gets the recorded reply', () => {
  const { machine } = open();
  register(machine);
  const first = run(machine, request(1, 1), 0);
  assert.deepEqual(first, { status: 'ok', results: [{ status: 'ok', version: 1 }] });
  run(machine, request(2, 1), 0);
  assert.deepEqual(run(machine, request(1, 1), 0), first);
  assert.equal(textOf(machine, 'a'), '12');
});

test('a recorded reply does not retain a larger buffer than its value', () => {
  const client = new Client(open().machine);
  client.do(0, set('a', 'x'.repeat(10_000)));
  client.do(0, { op: 'touch', key: 'a', ttlMs: 0 });
  client.number--;
  const { value } = client.do(0, { op: 'touch', key: 'a', ttlMs: 0 });
  assert.equal(value?.length, 10_000);
  assert.equal(value.buffer.byteLength, 10_000);
});

test('a large value is recorded without a copy only if it fills its buffer', () => {
  const sessions = new Sessions(open().storage, new StateHash(), defaultKvOptions);
  const id = sessions.register(0)!;
  const whole = Buffer.alloc(2e6, 1);
  const values = [Buffer.from('first'), whole, Buffer.alloc(4e6, 2).subarray(2e6), Buffer.from('last')];
  sessions.record(
    id,
    1,
    values.map((value) => ({ status: 'ok', version: 0, value, flags: 0 })),
    0,
  );
  const recorded = sessions.recorded(id, 1)!.map(({ value }) => value!);
  assert.ok(values.every((value, at) => value.equals(recorded[at]!)));
  assert.ok(recorded[1] === whole);
  assert.equal(recorded[2]!.buffer.byteLength, 2e6 + 'firstlast'.length);
});

test('the results of failed operations are also recorded', () => {
  const { machine } = open();
  register(machine);
  const ops = [set('b', '1', { when: 'present' })];
  const first = run(machine, request(1, 1, { ops }), 0);
  run(machine, request(2, 1, { ops: [set('b', '2')] }), 0);
  assert.deepEqual(run(machine, request(1, 1, { ops }), 0), first);
});

test('requests may arrive in any order, and each is executed once', () => {
  const { machine } = open();
  register(machine);
  for (const number of [3, 1, 3, 2, 1, 2]) assert.equal(statusOf(machine, number, 1), 'ok');
  assert.equal(textOf(machine, 'a'), '312');
});

test('an acknowledged request number is stale, and its reply is dropped', () => {
  const { machine } = open();
  register(machine);
  statusOf(machine, 1, 1);
  statusOf(machine, 3, 3);
  assert.equal(statusOf(machine, 1, 1), 'stale');
  assert.equal(statusOf(machine, 2, 1), 'stale', 'a skipped number can no longer be executed');
  assert.equal(statusOf(machine, 3, 3), 'ok');
  assert.equal(textOf(machine, 'a'), '13');
});

test("an old copy of a request does not lower its session's acknowledged number", () => {
  const { machine } = open();
  register(machine);
  statusOf(machine, 5, 5);
  statusOf(machine, 6, 1);
  assert.equal(statusOf(machine, 4, 4), 'stale');
  assert.equal(textOf(machine, 'a'), '56');
});

test('a large jump in the lowest number drops every earlier reply', () => {
  const { machine, storage } = open();
  register(machine);
  for (let number = 1; number <= 10; number++) statusOf(machine, number, 1);
  machine.save();
  assert.equal(statusOf(machine, 2 ** 53 - 1, 2 ** 53 - 1), 'ok');
  checkSaved({ machine, storage });
  assert.equal([...storage.range({ start: 's', end: 't' })].length, 2, 'the session and one reply');
});

test('a request for an unknown or ended session is rejected', () => {
  const { machine } = open();
  assert.equal(statusOf(machine, 1, 1), 'session-expired');
  register(machine);
  statusOf(machine, 1, 1);
  assert.deepEqual(run(machine, { command: 'end-session', session: 1 }, 0), { status: 'ended' });
  assert.equal(statusOf(machine, 1, 1), 'session-expired');
  assert.deepEqual(run(machine, { command: 'keep-alive', session: 1 }, 0), { status: 'session-expired' });
  assert.deepEqual(run(machine, { command: 'end-session', session: 1 }, 0), { status: 'ended' });
  assert.equal(textOf(machine, 'a'), '1');
});

test('an expire command ends a session that has been idle for its TTL', () => {
  const { machine } = open({ sessionTtlMs: 1_000 });
  register(machine, 0);
  register(machine, 0);
  register(machine, 0);
  assert.equal(machine.nextDeadlineMs(), 1_000);
  statusOf(machine, 1, 1, 400);
  assert.equal(machine.nextDeadlineMs(), 1_000, 'the others were not used');
  run(machine, { command: 'keep-alive', session: 2 }, 600);
  assert.deepEqual(expire(machine, 999), { status: 'expired', keys: 0, sessions: 0 });
  assert.deepEqual(expire(machine, 1_000), { status: 'expired', keys: 0, sessions: 1 });
  assert.equal(machine.nextDeadlineMs(), 1_400);
  assert.deepEqual(expire(machine, 1_599), { status: 'expired', keys: 0, sessions: 1 });
  assert.equal(statusOf(machine, 1, 1, 1_599), 'session-expired');
  assert.equal(machine.sessionCount, 1);
});

test('an overdue session survives if it is used before an expire command ends it', () => {
  const { machine } = open({ sessionTtlMs: 1_000 });
  register(machine, 0);
  assert.equal(statusOf(machine, 1, 1, 5_000), 'ok');
  assert.deepEqual(expire(machine, 5_999), { status: 'expired', keys: 0, sessions: 0 });
});

test('at the session limit, the least recently used session is evicted unless it was used very recently', () => {
  const { machine } = open({ sessionsMax: 3 });
  for (const stampMs of [0, 100, 200]) register(machine, stampMs);
  assert.equal(statusOf(machine, 1, 1, 300), 'ok');
  const next = { command: 'register', sparedMs: 1_000 } as const;
  assert.deepEqual(run(machine, next, 1_099), { status: 'too-many-sessions' });
  assert.deepEqual(run(machine, next, 1_100), { status: 'registered', session: 4 });
  assert.deepEqual(run(machine, { command: 'keep-alive', session: 2 }, 1_100), { status: 'session-expired' });
  assert.deepEqual(run(machine, next, 1_100), { status: 'too-many-sessions' });
  assert.deepEqual(run(machine, next, 5_000), { status: 'registered', session: 5 });
  assert.equal(statusOf(machine, 2, 2, 5_000), 'ok', 'no more sessions are evicted than necessary');
  const always = { command: 'register', sparedMs: 0 } as const;
  assert.deepEqual(run(machine, always, 5_000), { status: 'registered', session: 6 });
});

test('sessions last used at the same time are evicted identically after a restart', () => {
  const options = { sessionsMax: 3 };
  const { machine, storage } = open(options);
  for (const stampMs of [0, 0, 1]) register(machine, stampMs);
  // Session 1 is used last, but with the same timestamp.
  for (const session of [2, 1]) run(machine, { command: 'keep-alive', session }, 1);
  machine.save();
  const restarted = open(options, storage.copy()).machine;
  for (const replica of [machine, restarted]) run(replica, { command: 'register', sparedMs: 1_000 }, 2_000);
  assert.equal(restarted.stateHash(), machine.stateHash());
});

test('a register command from an older log evicts only expired sessions', () => {
  const { machine } = open({ sessionsMax: 2, sessionTtlMs: 1_000 });
  register(machine, 0);
  register(machine, 500);
  assert.deepEqual(run(machine, { command: 'register' }, 999), { status: 'too-many-sessions' });
  assert.deepEqual(run(machine, { command: 'register' }, 1_000), { status: 'registered', session: 3 });
  assert.deepEqual(run(machine, { command: 'register' }, 1_000), { status: 'too-many-sessions' });
});

test('session ids are not reused, even after a restart', () => {
  const opened = open();
  for (let i = 1; i <= 3; i++)
    run(opened.machine, { command: 'end-session', session: register(opened.machine) }, 0);
  opened.machine.save();
  assert.equal(register(open({}, opened.storage).machine), 4);
});

test('a request number too far above the lowest unanswered one is not executed', () => {
  const { machine } = open({ sessionRepliesMax: 4 });
  register(machine);
  assert.equal(statusOf(machine, 4, 1), 'ok');
  assert.equal(statusOf(machine, 5, 1), 'window-full');
  assert.equal(textOf(machine, 'a'), '4');
  assert.equal(statusOf(machine, 5, 2), 'ok');
  assert.equal(statusOf(machine, 4, 1), 'ok', 'a recorded reply is returned even if the window is full');
});

test('preview predicts the verdict for a request without changing the state', () => {
  const { machine } = open({ sessionRepliesMax: 4 });
  register(machine);
  statusOf(machine, 3, 2);
  const before = machine.stateHash();
  const verdicts = [
    machine.preview(9, 1, 1),
    machine.preview(1, 1, 1),
    machine.preview(1, 2, 2),
    machine.preview(1, 3, 2),
    machine.preview(1, 5, 2),
    machine.preview(1, 6, 2),
    machine.preview(1, 6, 3),
  ];
  assert.deepEqual(verdicts, [
    'session-expired',
    'stale',
    'execute',
    'repeated',
    'execute',
    'window-full',
    'execute',
  ]);
  assert.equal(machine.stateHash(), before);
});

test('executed requests, their results and acknowledgements survive a restart', () => {
  const before = open();
  register(before.machine);
  statusOf(before.machine, 1, 1);
  const second = run(
    before.machine,
    request(2, 2, { ops: [set('b', '1', { when: 'present' }), append('b', 'x')] }),
    0,
  );
  before.machine.save();
  statusOf(before.machine, 3, 3);
  const third = run(before.machine, request(4, 3), 7);
  before.machine.save();
  const { machine, storage } = open({}, before.storage.copy());
  assert.equal(machine.stateHash(), before.machine.stateHash());
  assert.equal(statusOf(machine, 2, 2, 8), 'stale');
  assert.deepEqual(run(machine, request(4, 3), 8), third);
  assert.equal(second.status, 'ok');
  assert.equal(textOf(machine, 'a'), '134');
  checkSaved({ machine, storage });
});

test('a reply that is acknowledged before a save is never written', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  for (let i = 0; i < 50; i++) client.do(0, append('a', 'x'));
  machine.save();
  assert.equal([...storage.range({ start: 's', end: 't' })].length, 2, 'the session and its last reply');
});

test('an ended session leaves nothing in the storage', () => {
  const { machine, storage } = open();
  register(machine);
  statusOf(machine, 1, 1);
  machine.save();
  statusOf(machine, 2, 1);
  run(machine, { command: 'end-session', session: 1 }, 0);
  machine.save();
  assert.deepEqual([...storage.range({ start: 's', end: 't' })], []);
});

const storedSizes = (storage: StateStorage): number[] =>
  Array.from(storage.range({ start: 's', end: 't' }), ([, { length }]) => length);

const keyOf = (...numbers: number[]): string =>
  `s${numbers.map((number) => String.fromCharCode(number).padStart(8, '\0')).join('')}`;

test('a large reply is saved as one entry, and is loaded and removed whole even if release 4 has stored it in parts', () => {
  const values = [1, 2_500, 1].map((size) => Buffer.alloc(size, 'a pattern of 23 letters'));
  const results = values.map((value) => [{ status: 'ok', version: 0, value, flags: 0 } as const]);
  for (const isSplit of [false, true]) {
    const { storage } = open();
    const sessions = new Sessions(storage, new StateHash(), defaultKvOptions);
    const id = sessions.register(0)!;
    for (const [at, each] of results.entries()) sessions.record(id, at + 1, each, 0);
    sessions.save();
    assert.equal(storedSizes(storage).length, 4);
    if (isSplit) {
      const large = encodeResults(results[1]!);
      for (const [part, key] of [keyOf(1, 2), keyOf(1, 2, 1), keyOf(1, 2, 2)].entries())
        storage.put(key, large.subarray(1_000 * part, 1_000 * (part + 1)));
      sessions.load(id);
    }
    for (const [at, value] of values.entries())
      assert.ok(value.equals(sessions.recorded(id, at + 1)![0]!.value!));
    sessions.admit(id, 3, 3, 1);
    sessions.save();
    assert.equal(storedSizes(storage).length, 2, 'the session and its last reply');
  }
});
