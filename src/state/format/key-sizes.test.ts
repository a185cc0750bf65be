import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../common/limits.ts';
import { assertKey } from '../../storage/store/keys.ts';
import { keyTooLong } from './key-sizes.ts';
import { bytes, checkSaved, Client, open, run, set, textOf } from '#test/support/state/kv.js';
import type { BatchCommand, Op } from '../../api/ops.ts';
import type { TransactionStep } from '../../api/transaction.ts';

const transaction = (step: TransactionStep): Op => ({
  op: 'transaction',
  transaction: {
    conditions: [],
    ifHeld: [],
    otherwise: [{ step: 'transaction', transaction: { conditions: [], ifHeld: [step], otherwise: [] } }],
  },
});

const ceiling = limits.keyBytesCeiling;

test(`the log accepts keys of up to ${ceiling} bytes`, () => {
  const { machine } = open();
  const client = new Client(machine);
  const statusOf = (ops: Op[], more: Partial<BatchCommand> = {}): string | undefined => {
    const number = ++client.number;
    const batch = {
      command: 'batch',
      session: client.session,
      number,
      lowest: number,
      atomic: false,
    } as const;
    const reply = run(machine, { ...batch, ops, ...more }, 1);
    return reply.status === 'ok' ? reply.results[0]?.status : reply.status;
  };
  const outcomes = (key: string): unknown[] => [
    statusOf([set(key, 'plain')]),
    statusOf([set(key, 'atomic')], { atomic: true }),
    statusOf([set('a', '1')], { fence: { lock: key, token: 99 } }),
    statusOf([transaction({ step: 'put', key, value: bytes('1'), lease: 0, withPrevious: false })]),
    statusOf([transaction({ step: 'delete', range: { start: `${key}\0`, end: null }, withPrevious: false })]),
  ];
  assert.deepEqual(outcomes('k'.repeat(ceiling)), ['ok', 'ok', 'fenced', 'ok', 'ok']);
  assert.deepEqual(outcomes('k'.repeat(ceiling + 1)), [
    'malformed',
    'malformed',
    'malformed',
    'not-applied',
    'not-applied',
  ]);
  assert.equal(keyTooLong(ceiling), null);
  assert.match(keyTooLong(ceiling + 1)?.message ?? '', new RegExp(`limit of ${ceiling}`));
});

test('the longest key fits in the store with every index', () => {
  const opened = open();
  const client = new Client(opened.machine);
  const key = 'k'.repeat(limits.keyBytesCeiling);
  const { lease = 0 } = client.do(1, { op: 'lease-grant', ttlMs: 1_000 });
  client.do(1, set(key, 'v', { lease, ttlMs: 500 }));
  assert.equal(textOf(opened.machine, key), 'v');
  checkSaved(opened);
  const stored = [...opened.storage.range({ start: '', end: '\xff' })].filter(([name]) => name.endsWith(key));
  assert.equal(stored.length, 3);
  for (const [name] of stored) assertKey(name);
});
