import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { set } from '#test/support/state/kv.js';
import { KvStateMachine } from '../../state/machine/machine.ts';
import { MemoryStorage } from '../../state/values/memory-storage.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import type { Reply } from '../../api/replies.ts';
import type { Replicator } from '../../replication/replica/replicator.ts';
import type { WriteOutcome } from './kv-service.ts';
import { TestService } from '#test/support/server/service/service.js';

test('each denied write in a call gets its own error, even if its permission was revoked while it waited', () => {
  const clock = new ManualClock();
  const machine = new KvStateMachine(new MemoryStorage());
  machine.load();
  const script = new AccessScript(machine);
  const may = (...write: readonly string[]): void =>
    script.change({ action: 'set-role', role: 'app', grants: { read: [], write, manage: [] } });
  may('a', 'b');
  script.change(
    { action: 'set-user', user: 'ada', roles: ['admin'] },
    { action: 'set-user', user: 'app', roles: ['app'] },
    { action: 'switch', on: true },
  );
  const replicator: Replicator<Reply> = {
    propose(command, _deadlineMs, done) {
      clock.defer(() => {
        const result = machine.apply(command, machine.stampMs);
        // Change the permissions while the writes wait for a session.
        if (result.status === 'registered') may('b');
        done({ ok: true, result });
      });
    },
    readBarrier: (_deadlineMs, done) => clock.defer(() => done({ ok: true, stampMs: machine.stampMs })),
    leaderServer: () => null,
  };
  const service = new TestService(clock, machine, replicator);
  const app = service.gate.principal({ address: '', certificate: 'app' });
  const outcomes: WriteOutcome[] = [];
  const writes = ['a', 'b', 'c'].map((key) => set(key, ''));
  service.write(writes, 10_000, (outcome) => outcomes.push(outcome), app);
  while (outcomes.length === 0) clock.advance(1);
  const [outcome] = outcomes;
  assert.ok(outcome?.ok);
  assert.deepEqual(
    outcome.results.map(({ status }) => status),
    ['not-applied', 'ok', 'not-applied'],
  );
  assert.deepEqual([...(outcome.refusals?.keys() ?? [])].sort(), [0, 2]);
});
