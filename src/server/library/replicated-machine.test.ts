import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { KvStateMachine } from '../../state/machine/machine.ts';
import { MemoryStorage } from '../../state/values/memory-storage.ts';
import { encodeCommand } from './command.ts';
import { Ledger } from '#test/support/server/library/ledger.js';
import { ReplicatedMachine } from './replicated-machine.ts';
import type { StateMachine } from './state-machine.ts';

const line = (text: string, number: number): Uint8Array =>
  encodeCommand({ member: 0, boot: 1, number, lowest: 1, data: Buffer.from(text) });

/** A state machine whose methods do nothing unless the test overrides them. */
const machineOf = <Result>(methods: Partial<StateMachine<Result>>): ReplicatedMachine<Result> =>
  new ReplicatedMachine(new MemoryStorage(), {
    apply: () => undefined as Result,
    snapshot: () => '',
    restore: () => undefined,
    ...methods,
  });

test('a command is executed once, and its caller gets the result or the exception', () => {
  const ledger = new Ledger();
  const machine = new ReplicatedMachine(new MemoryStorage(), ledger);
  assert.deepEqual(machine.apply(line('a', 1), 0), { status: 'executed', result: 0 });
  assert.deepEqual(machine.apply(line('a', 1), 0), { status: 'repeated' });
  assert.deepEqual(machine.apply(line('7', 2), 0), {
    status: 'threw',
    error: new RangeError('no 7 here'),
  });
  assert.deepEqual(ledger.lines, ['a', '7'], 'changes made before the exception are kept');
});

test('every executed command and expiry gets its own number and timestamp', () => {
  const contexts: unknown[] = [];
  const machine = machineOf({
    apply: (_command, context) => contexts.push(context),
    expire: (context) => void contexts.push(context),
    nextDeadlineMs: () => null,
  });
  machine.apply(line('a', 1), 10);
  machine.apply(line('a', 1), 20);
  machine.apply(machine.deadlineCommand(), 30);
  machine.apply(line('b', 2), 40);
  assert.deepEqual(contexts, [
    { number: 1, timeMs: 10 },
    { number: 2, timeMs: 30 },
    { number: 3, timeMs: 40 },
  ]);
});

test('a state machine restored from a snapshot continues where the original stopped', () => {
  const storage = new MemoryStorage();
  const [first, second] = [new Ledger(), new Ledger()];
  const before = new ReplicatedMachine(storage, first);
  const lines = Array.from({ length: 40 }, (_, i) => `${'x'.repeat(20_000)}${i}`);
  for (const [i, text] of lines.entries()) before.apply(line(text, i + 1), i);
  before.save();
  const saved = storage.size;
  assert.ok(saved > 3, 'the snapshot has several chunks');
  const after = new ReplicatedMachine(storage, second);
  after.load();
  assert.equal(second.snapshot(), first.snapshot());
  assert.equal(after.stateHash(), before.stateHash());
  assert.deepEqual(after.apply(line('again', 40), 50), { status: 'repeated' });

  second.lines = [];
  second.expire({ timeMs: 1_000, number: 0 });
  second.lines = [];
  after.save();
  assert.ok(storage.size < saved, 'obsolete chunks are deleted');
  const last = new Ledger();
  new ReplicatedMachine(storage, last).load();
  assert.deepEqual(last.lines, []);
});

test('a state machine can retain the command buffer', () => {
  let kept: Buffer = Buffer.alloc(0);
  const machine = machineOf({ apply: (command) => void (kept = command) });
  const bytes = line('mine', 1);
  machine.apply(bytes, 0);
  bytes.fill(0);
  assert.equal(kept.toString(), 'mine');
});

test('null, undefined, NaN and a missing method all mean no deadline', () => {
  for (const deadline of [null, undefined, Number.NaN])
    assert.equal(machineOf({ nextDeadlineMs: () => deadline }).nextDeadlineMs(), null);
  assert.equal(machineOf({}).nextDeadlineMs(), null);
  assert.equal(machineOf({ nextDeadlineMs: () => 5 }).nextDeadlineMs(), 5);
});

test('state machine bugs that could make replicas diverge are fatal, with a message that names the bug', () => {
  const foreign: unknown = runInNewContext('Promise.resolve()');
  for (const result of [Promise.resolve(), foreign]) {
    const late = machineOf({ apply: () => result });
    assert.throws(() => late.apply(line('a', 1), 0), /apply returned a promise/);
  }
  const broken = (): never => {
    throw new Error('a fault');
  };
  const machine = machineOf({ snapshot: broken, expire: broken, nextDeadlineMs: broken });
  assert.throws(() => machine.save(), /the state machine's snapshot threw: a fault/);
  assert.throws(
    () => machine.apply(machine.deadlineCommand(), 0),
    /the state machine's expire threw: a fault/,
  );
  assert.throws(() => machine.nextDeadlineMs(), /the state machine's nextDeadlineMs threw: a fault/);
  const wrong = machineOf({ snapshot: () => ({}) as string });
  assert.throws(
    () => wrong.save(),
    /a snapshot must be a string or a Uint8Array, not a value of type object/,
  );
});

test('a library replica and a key-value server reject the stored state of each other', () => {
  const storage = new MemoryStorage();
  new KvStateMachine(storage).save();
  const machine = new ReplicatedMachine(storage, new Ledger());
  assert.throws(() => machine.load(), { code: 'STORE_DAMAGED' });
  machine.save();
  assert.throws(() => new KvStateMachine(storage).load(), { code: 'STORE_DAMAGED' });
  assert.throws(() => machine.apply(Buffer.of(0xc1), 0), /an entry that is not a kvraft\/raft command/);
});
