import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EtcdClient } from './etcd-client.ts';
import { ImportNotes } from './import-notes.ts';

test('the TTL of the progress record is renewed while the import runs, even if etcd is idle', async (t) => {
  t.mock.timers.enable({ apis: ['Date'] });
  const leases: bigint[] = [];
  let granted = 0n;
  const ask = (_service: string, method: string, { lease = 0n }) => {
    if (method === 'Put') leases.push(lease);
    return Promise.resolve(method === 'LeaseGrant' ? { ID: ++granted } : {});
  };
  const notes = new ImportNotes({ ask } as unknown as EtcdClient, 1, '');
  for (const [laterMs, revision] of [
    [0, 5],
    [10_000, 5],
    [10_000, 6],
    [3_600_000, 6],
  ] as const) {
    t.mock.timers.tick(laterMs);
    await notes.write({ revision, isWhole: true, landmarks: [] });
  }
  assert.deepEqual(leases, [1n, 1n, 2n]);
});
