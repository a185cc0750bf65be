import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Packr } from 'msgpackr/pack';
import { bytes, Client, open, register, run, set } from '#test/support/state/kv.js';
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';
import { oneKey } from '../../api/transaction.ts';
import { allOf } from '#test/support/state/txn/transactions.js';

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

/** Returns a function that sends operations to a new machine, each as request 1 of the same session. */
function repeater(...setup: readonly Op[]): (op: Op) => OpResult | undefined {
  const { machine } = open();
  new Client(machine).batch(0, setup);
  const session = register(machine);
  return (op) => {
    const reply = run(
      machine,
      { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops: [op] },
      0,
    );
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
  const { status, value = [] } = send(putAndGet) ?? {};
  assert.deepEqual([status, Buffer.from(value).toString()], ['ok', 'not a transaction result']);
});

test('no value in any field of a logged transaction makes the state machine throw', () => {
  const packr = new Packr({ useRecords: false });
  const [key, all] = [bytes('a'), new Uint8Array()];
  const condition = [all, null, 0, 1, 0];
  const steps = [
    [1, all, null, 0, 1, true, 0, 0, 0, 0, 0],
    [2, key, key, 0, true],
    [3, key, bytes('b'), true],
    [4, [], [], []],
  ];
  const strange = [
    'length',
    'map',
    '1',
    { toString: 0, valueOf: 0 },
    [],
    [[]],
    null,
    true,
    -1,
    0.5,
    2n ** 63n,
    key,
  ];
  const { machine } = open();
  const client = new Client(machine);
  for (const list of [condition, ...steps] as unknown[][]) {
    for (const [at, original] of list.entries()) {
      for (const value of strange) {
        client.batch(0, [set('a', '1'), set('b', '2')]);
        list[at] = value;
        const op = [17, null, packr.pack([[condition], steps, steps])];
        const number = ++client.number;
        const reply = machine.apply(packr.pack([1, client.session, number, number, false, [op]]), 0);
        assert.equal(reply.status, 'ok');
      }
      list[at] = original;
    }
  }
});

test('a touch does not depend on whether the server restarted after the last atomic batch', () => {
  const running = open();
  const client = new Client(running.machine);
  client.batch(0, [set('a', '1'), set('b', '2')], true);
  running.machine.save();
  const restarted = open({}, running.storage.copy());
  const batch = { command: 'batch', session: client.session, number: 2, lowest: 2, atomic: false } as const;
  for (const { machine } of [running, restarted]) run(machine, { ...batch, ops: [touch] }, 0);
  assert.equal(running.machine.stateHash(), restarted.machine.stateHash());
});
