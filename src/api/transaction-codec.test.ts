import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TransactionRequest } from './transaction.ts';
import { decodeTransaction, encodeTransaction } from './transaction-codec.ts';
import { allOf } from '#test/support/state/txn/transactions.js';

const value = Buffer.from('v');
const all = { start: 'a', end: null };
const one = { start: 'a', end: 'a\0' };
const nothing: TransactionRequest = { conditions: [], ifHeld: [], otherwise: [] };
const bounds = { modifiedMin: 1, modifiedMax: 2, createdMin: 3, createdMax: 4 };

/** Every element of a transaction, with its encoding in the log. */
const stored: readonly (readonly [Partial<TransactionRequest>, hex: string])[] = [
  [{}, '93909090'],
  [
    {
      conditions: [
        { range: one, by: 'lease', relation: 'not-equal', operand: 7 },
        { range: all, by: 'value', relation: 'less', operand: value },
      ],
    },
    '939295c40161c402610004030795c40161c00302c401769090',
  ],
  [
    { conditions: [{ range: all, by: 'lease', relation: 'less', operand: -2n }], omitsLarge: true },
    '949195c40161c00402d3fffffffffffffffe9090c3',
  ],
  [
    {
      ifHeld: [
        {
          step: 'get',
          selection: allOf(all, { limit: 3, sortedBy: 'value', isDescending: true, what: 'keys', ...bounds }),
        },
      ],
    },
    '9390919b01c40161c00304c3010102030490',
  ],
  [
    {
      ifHeld: [
        { step: 'put', key: 'a', value, lease: 7, withPrevious: true },
        { step: 'put', key: 'a', value: null, lease: null, withPrevious: false },
      ],
    },
    '9390929502c40161c4017607c39502c40161c0c0c290',
  ],
  [
    {
      otherwise: [
        { step: 'delete', range: one, withPrevious: true },
        { step: 'transaction', transaction: nothing },
      ],
    },
    '939090929403c40161c4026100c39404909090',
  ],
];

test('the log encoding of transactions does not change', () => {
  for (const [parts, hex] of stored) {
    const transaction = { ...nothing, ...parts };
    assert.equal(Buffer.from(encodeTransaction(transaction)).toString('hex'), hex);
    assert.deepEqual(decodeTransaction(Buffer.from(hex, 'hex')), transaction);
  }
});

test('a truncated or too deeply nested transaction decodes to null', () => {
  for (const [, hex] of stored) {
    const bytes = Buffer.from(hex, 'hex');
    for (let length = 0; length < bytes.length; length++)
      assert.equal(decodeTransaction(bytes.subarray(0, length)), null);
  }
  let nested = nothing;
  for (let i = 0; i < 60; i++)
    nested = { ...nothing, ifHeld: [{ step: 'transaction', transaction: nested }] };
  assert.equal(decodeTransaction(encodeTransaction(nested)), null);
});

test('a bigint operand is valid only as a lease name in a transaction that omits large values', () => {
  const isValid = (
    by: 'lease' | 'created',
    operand: bigint,
    more: Partial<TransactionRequest>,
  ): boolean[] => {
    const inner: TransactionRequest = {
      ...nothing,
      conditions: [{ range: one, by, relation: 'less', operand }],
    };
    const outer: TransactionRequest = {
      ...nothing,
      otherwise: [{ step: 'transaction', transaction: inner }],
    };
    return [inner, outer].map((each) => decodeTransaction(encodeTransaction({ ...each, ...more })) !== null);
  };
  assert.deepEqual(isValid('lease', 7n, { omitsLarge: true }), [true, true]);
  assert.deepEqual(isValid('lease', 7n, {}), [false, false]);
  assert.deepEqual(isValid('created', 7n, { omitsLarge: true }), [false, false]);
  assert.deepEqual(isValid('lease', 2n ** 63n, { omitsLarge: true }), [false, false]);
});
