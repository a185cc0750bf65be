import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Packr } from 'msgpackr/pack';
import { bytes, Client, open, register, run, set } from './kv.test-support.ts';
import { decodeSentOp } from './op-codec.ts';
import type { Op } from './ops.ts';
import type { OpResult } from './replies.ts';
import { oneKey } from './transactions/transaction.ts';
import { allOf } from './transactions/transactions.test-support.ts';

const touch: Op = { op: 'touch', key: 'a', ttlMs: 1_000 };

const putAndGet: Op = {
  op: 'transaction',
  transaction: {
    conditions: [],
    ifHeld: [
      { step: 'put', key: 'a', value: bytes('1'), lease: 0, withPrevious: false },
      { step: 'get', selection: allOf(oneKey('a')) },
      { step: 'put', key: 'b', value: bytes('2'), lease: 0, withPrevious: false },
    ],
    otherwise: [],
  },
};

/** Sends operations to a new machine, each as request 1 of one session. */
function repeater(...setup: readonly Op[]): (op: Op) => OpResult | undefined {
  const { machine } = open();
  machine.upgrade(2, 0);
  new Client(machine).batch(0, setup);
  const session = register(machine);
  return (op) => {
    const reply = run(machine, { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops: [op] }, 0);
    return reply.status === 'ok' ? reply.results[0] : assert.fail(reply.status);
  };
}

test('a repeated transaction returns the same result object', () => {
  const send = repeater();
  const first = send(putAndGet);
  const found = { key: 'a', value: bytes('1'), created: 2, changes: 1, modified: 2, lease: 0 };
  assert.deepEqual(first?.outcome?.results[1], { step: 'get', found: [found], isMore: false, count: 1 });
  assert.deepEqual(send(putAndGet)?.outcome, first?.outcome);
});

test('a transaction that reuses the number of another request gets the stored result', () => {
  const send = repeater(set('a', 'not a transaction result'));
  send(touch);
  const { status, value = [], outcome } = send(putAndGet) ?? {};
  assert.deepEqual([status, Buffer.from(value).toString(), outcome], ['ok', 'not a transaction result', undefined]);
});

test('a transaction that names a property of a list of choices is not applied', () => {
  const condition = [bytes('a'), null, 'length', 0, 1];
  const op = decodeSentOp([17, null, new Packr({ useRecords: false }).pack([[condition], [], []])]);
  assert(op !== null);
  assert.equal(repeater(set('a', '1'))(op)?.status, 'not-applied');
});

test('from release 3 on, a touch does not depend on whether the server restarted after the last atomic batch', () => {
  const running = open();
  const client = new Client(running.machine);
  client.batch(0, [set('a', '1'), set('b', '2')], true);
  running.machine.upgrade(3, 0);
  running.machine.save();
  const restarted = open({}, running.storage.copy());
  const batch = { command: 'batch', session: client.session, number: 2, lowest: 2, atomic: false } as const;
  for (const { machine } of [running, restarted]) run(machine, { ...batch, ops: [touch] }, 0);
  assert.equal(running.machine.stateHash(), restarted.machine.stateHash());
});
