import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytes, set } from '#test/support/state/kv.js';
import type { Draft } from '../wire/message.ts';
import type { TxnRequest } from '../wire/messages/kv.ts';
import { nameOf } from './key-values.ts';
import { KvBench } from '#test/support/server/protocols/etcd/kv/kv-bench.js';

const key = bytes('a');
const write = [{ request_delete_range: { key: bytes('other') } }];

const grant = (bench: KvBench, id: bigint): number =>
  bench.write({ op: 'lease-open', ttlMs: 60_000, name: nameOf(id) })[0]?.lease ?? assert.fail();

test('a lease comparison uses the ids that clients see, as signed numbers', () => {
  const bench = new KvBench();
  const named = [900n, -7n, 2n ** 63n - 1n, 2n ** 53n + 1n, -(2n ** 63n), 1n];
  const leases = new Map(named.map((id) => [id, grant(bench, id)]));
  const unnamed = bench.write({ op: 'lease-grant', ttlMs: 60_000 })[0]?.lease ?? assert.fail();
  leases.set(BigInt(unnamed), unnamed).set(0n, 0);
  const check = (id: bigint): void => {
    for (const lease of [...leases.keys(), -1n, 2n, 2n ** 53n]) {
      const wanted = { EQUAL: id === lease, NOT_EQUAL: id !== lease, GREATER: id > lease, LESS: id < lease };
      for (const result of ['EQUAL', 'NOT_EQUAL', 'GREATER', 'LESS'] as const) {
        const compare = [{ key, target: 'LEASE', result, lease } as const];
        // Only a transaction that writes is evaluated by the state machine.
        const held = [[], write].map((success) => bench.ask('Txn', { compare, success }).succeeded);
        assert.deepEqual(held, [wanted[result], wanted[result]], `${id} ${result} ${lease}`);
      }
    }
  };
  check(0n);
  for (const [id, lease] of leases) {
    bench.write(set('a', '', lease === 0 ? {} : { lease }));
    check(id);
  }
});

test('a nested comparison sees a lease that was granted again with the same id after the request arrived', () => {
  const bench = new KvBench();
  const lease = grant(bench, 77n);
  const again = { op: 'lease-open', ttlMs: 60_000, name: 77n } as const;
  const ops = [{ op: 'lease-revoke', lease } as const, again, set('a', '', { lease: lease + 1 })];
  bench.service.write(ops, Infinity, () => undefined);
  const inner: Draft<TxnRequest> = { compare: [{ key, target: 'LEASE', lease: 77n }], success: write };
  const { responses } = bench.ask('Txn', { success: [{ request_txn: inner }] });
  assert.equal(responses[0]?.response_txn?.succeeded, true);
});
