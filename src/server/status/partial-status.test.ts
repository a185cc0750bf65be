import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { statusOf } from './status.ts';

test('a part of the status does not hash the state, unless it includes the hash', (t) => {
  const { replica, machine } = lonelyServer().start(0);
  const { mock } = t.mock.method(machine, 'stateHash');
  statusOf({ replica } as never, ['id', 'term']);
  assert.equal(mock.callCount(), 0);
  assert.equal(statusOf({ replica } as never, ['stateHash']).stateHash, machine.stateHash());
});
