import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { append, set } from '#test/support/state/kv.js';
import type { Op } from '../../../api/ops.ts';
import { oneKey, type TransactionRequest } from '../../../api/transaction.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import type { WriteOutcome } from '../requests.ts';

const KIB = 1_024;
const value = Buffer.alloc(100 * KIB);
const long = 'k'.repeat(1_000);
const hundred = <T>(item: T): T[] => Array.from({ length: 100 }, () => item);
const transaction = (parts: Partial<TransactionRequest>): TransactionRequest => ({
  ...{ conditions: [], ifHeld: [], otherwise: [] },
  ...parts,
});
const run = (parts: Partial<TransactionRequest>): Op => ({
  op: 'transaction',
  transaction: transaction(parts),
});
const put = { step: 'put', key: 'k', value, lease: 0, withPrevious: false } as const;

/** Operations of about 100 KiB. */
const largeOps: Readonly<Record<string, Op>> = {
  values: set('k', value.toString()),
  puts: run({ ifHeld: [put] }),
  'nested puts': run({ otherwise: [{ step: 'transaction', transaction: transaction({ ifHeld: [put] }) }] }),
  operands: run({ conditions: [{ range: oneKey('k'), by: 'value', relation: 'equal', operand: value }] }),
  bounds: run({
    ifHeld: hundred({ step: 'delete', range: { start: long, end: null }, withPrevious: false }),
  }),
  roles: {
    op: 'access',
    change: { action: 'set-role', role: 'r', grants: { read: hundred(long), write: [], manage: [] } },
  },
};

for (const [name, op] of Object.entries(largeOps)) {
  test(`the size limit of a batch includes ${name}`, () => {
    const clock = new ManualClock();
    const store = new GuardedStore(clock);
    const propose = store.propose.bind(store);
    let largest = 0;
    store.propose = (command, ...rest) => {
      largest = Math.max(largest, command.length);
      propose(command, ...rest);
    };
    const outcomes: boolean[] = [];
    for (let i = 0; i < 4; i++) store.service.write([op], 1_000, ({ ok }) => outcomes.push(ok));
    while (outcomes.length < 4) clock.advance(1);
    assert.deepEqual(outcomes, [true, true, true, true]);
    assert.ok(largest < 128 * KIB, `a batch has ${largest} bytes`);
  });
}

test('a partly executed call that loses a permission is never reported as not applied', () => {
  const clock = new ManualClock();
  const store = new GuardedStore(clock, { longValueBytes: 100, rewrittenBytesMax: 1_000 });
  const allow = (...write: string[]): void =>
    store.change({ action: 'set-role', role: 'app', grants: { read: [], write, manage: [] } });
  const write = (...ops: Op[]): WriteOutcome => {
    const outcomes: WriteOutcome[] = [];
    const app = store.gate.principal({ address: '', certificate: 'app' });
    store.service.write(ops, 1_000, (outcome) => outcomes.push(outcome), app);
    while (outcomes.length === 0) clock.advance(1);
    return outcomes[0] as WriteOutcome;
  };
  allow('a', 'b');
  write(set('a', 'x'.repeat(400)));
  const propose = store.propose.bind(store);
  // The first batch defers some appends. The second one, without the write to `b`, fails.
  store.propose = (command, deadlineMs, done) => {
    const error = new KvraftError('OVERLOADED', 'overloaded');
    store.propose = (_command, _deadlineMs, done) => clock.defer(() => done({ ok: false, error }));
    propose(command, deadlineMs, (outcome) => {
      allow('a');
      done(outcome);
    });
  };
  const outcome = write(...Array.from({ length: 5 }, () => append('a', 'y')), set('b', 'v'));
  assert.match(store.valueOf('a') ?? '', /y$/);
  assert.deepEqual(outcome.ok || [outcome.error.code, outcome.error.outcome], ['OVERLOADED', 'unknown']);
});

test('the writes that wait for the log are limited, although no connection holds their memory', () => {
  const clock = new ManualClock();
  const store = new GuardedStore(clock);
  store.change({ action: 'switch', on: false });
  const { service } = store;
  Object.assign(service.memory, { bytesMax: 250 * KIB });
  const codes: string[] = [];
  const writeFive = (): void => {
    const release = store.hold();
    const done = (outcome: WriteOutcome): void => void codes.push(outcome.ok ? 'ok' : outcome.error.code);
    for (let left = 5; left > 0; left--)
      service.write([largeOps['values']!], Infinity, done, service.gate.principal());
    clock.advance(0);
    release();
    clock.idle(1_000);
  };
  for (const _ of [1, 2]) {
    writeFive();
    assert.deepEqual(codes.splice(0), ['OVERLOADED', 'OVERLOADED', 'ok', 'ok', 'ok']);
  }
});
