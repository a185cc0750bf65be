import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { limits } from '../../../../common/limits.ts';
import type { KeyRange, TransactionRequest, TransactionStep } from '../../../../api/transaction.ts';
import { etcdAnswers } from '../etcd-answers.ts';
import { backendOf, bytesOf, openStore, serve } from '#test/support/server/protocols/etcd/etcd.js';
import type { Draft } from '../wire/message.ts';
import type { TxnRequest } from '../wire/messages/kv.ts';
import { checkKeys } from './check-transaction.ts';

const put = (key: string): TransactionStep => ({
  step: 'put',
  key,
  value: null,
  lease: 0,
  withPrevious: false,
});
const remove = (range: KeyRange): TransactionStep => ({ step: 'delete', range, withPrevious: false });
const all = (ifHeld: readonly TransactionStep[]): TransactionRequest => ({
  conditions: [],
  ifHeld,
  otherwise: [],
});
const inner = (steps: readonly TransactionStep[]): TransactionStep => ({
  step: 'transaction',
  transaction: all(steps),
});

test('a put conflicts exactly with the deletes that contain its key and, as in etcd, have an end', async () => {
  const key = fc.constantFrom(...'abcdefgh'.split(''));
  const ranges = fc.array(fc.record({ start: key, end: fc.option(key) }), { maxLength: 4 });
  await fc.assert(
    fc.property(ranges, ranges, key, (outer, nested, key) => {
      const check = (): void => checkKeys(all([...outer.map(remove), inner(nested.map(remove)), put(key)]));
      if ([...outer, ...nested].some(({ start, end }) => key >= start && end !== null && key < end))
        assert.throws(check, /duplicate key/);
      else check();
    }),
    { seed: 1, numRuns: 2_000 },
  );
});

test('a transaction runs up to the depth limit, and the error beyond it names a limit', async (t) => {
  const client = await serve(t, etcdAnswers(backendOf(openStore())));
  const nested = (depth: number): Draft<TxnRequest> => ({
    success: [depth === 1 ? { request_put: { key: bytesOf('k') } } : { request_txn: nested(depth - 1) }],
  });
  const ask = (request: Draft<TxnRequest>) => client.ask('etcdserverpb.KV', 'Txn', request);
  assert.equal((await ask(nested(limits.transactionDepthMax))).succeeded, true);
  await assert.rejects(
    ask(nested(limits.transactionDepthMax + 1)),
    /nested too deeply: the limit is 50 levels/,
  );
  await assert.rejects(ask(nested(500)), /nested too deeply: the limit is 128 levels/);
  const compare = Array.from({ length: limits.protobufItemsMax + 1 }, () => ({}));
  await assert.rejects(ask({ compare }), /too many messages and list items: the limit is 65536/);
});

test('the deletes of many nested transactions all count, and are not merged again for each', () => {
  let reads = 0;
  const steps = Array.from({ length: 1_000 }, (_, at) =>
    inner([
      remove({
        get start() {
          reads++;
          return `${at}a`;
        },
        end: `${at}b`,
      }),
    ]),
  );
  checkKeys(all([...steps, put('7b')]));
  assert.ok(reads < 200 * steps.length, `${reads} reads`);
  for (const key of ['0a', '900a', '999a'])
    assert.throws(() => checkKeys(all([inner(steps), put(key)])), /duplicate key/);
});
