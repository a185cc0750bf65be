import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { EtcdRefusal, type EtcdClient } from './etcd-client.ts';
import { ImportNotes } from './import-notes.ts';

test('the TTL of the progress record is renewed while the import runs, even if etcd is idle', async (t) => {
  t.mock.timers.enable({ apis: ['Date'] });
  const asked: string[] = [];
  const exists = new KvraftError('INVALID_ARGUMENT', '', {
    cause: new EtcdRefusal(9, 'lease already exists'),
  });
  const ask = (_service: string, method: string) => {
    asked.push(method);
    return method === 'LeaseGrant' && asked.length > 1 ? Promise.reject(exists) : Promise.resolve({});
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
  assert.deepEqual(asked, ['LeaseGrant', 'Put', 'Put', 'LeaseGrant', 'LeaseKeepAlive', 'Put']);
});
