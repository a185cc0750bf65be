import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '../../../../base/node-clock.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { open } from '#test/support/state/kv.js';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { backendOf, serve } from '#test/support/server/protocols/etcd/etcd.js';
import { maintenanceAnswers } from './maintenance-answers.ts';

const MAINTENANCE = 'etcdserverpb.Maintenance';

for (const isRevoked of [false, true]) {
  test(`a snapshot ${isRevoked ? 'stops when its token is removed' : 'completes with a valid token'}`, async (t) => {
    const store = new GuardedStore(nodeClock);
    const token = store.addToken('ada');
    const backend = backendOf(store);
    store.holdState = (_stale, _deadlineMs, done) => {
      if (isRevoked) token.end();
      done({ ok: true, state: heldAt(open(), 1_000), stampMs: 1_000 });
    };
    const client = await serve(t, { [MAINTENANCE]: maintenanceAnswers(backend) }, store);
    const call = client.open(MAINTENANCE, 'Snapshot', { token: token.text });
    call.send({});
    call.stream.end();
    await call.closed;
    assert.equal(call.status?.code, isRevoked ? 16 : 0);
    assert.equal(
      store.machine.lastBackupMs !== null,
      !isRevoked,
      'only a complete snapshot counts as a backup',
    );
  });
}
