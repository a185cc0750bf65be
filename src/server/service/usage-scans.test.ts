import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { GuardedStore } from '#test/support/server/service/access/guarded-store.js';
import { nodeClock } from '../../base/node-clock.ts';
import { UsageScan } from '../../state/usage/usage-scan.ts';

const REQUEST = { prefix: '', depth: 3, limit: 10, sinceMs: 1_000 };

/** Scans that continue until `finish`, for the user `app`. */
function endlessScans(t: TestContext) {
  const store = new GuardedStore(nodeClock);
  const principal = store.gate.principal();
  principal.enter(store.gate.byCertificate('app'));
  let isOver = false;
  t.mock.method(UsageScan.prototype, 'step', () => isOver);
  return {
    store,
    started: t.mock.method(store.machine, 'scanUsage').mock,
    measure: (signal?: AbortSignal) => store.service.usage.measure(principal, REQUEST, signal),
    finish: () => (isOver = true),
  };
}

const nextTurn = (): Promise<void> => new Promise((resolve) => nodeClock.nextTurn(resolve));

test('scans yield to other work, run one at a time, and end when their caller leaves', async (t) => {
  const { started, measure, finish } = endlessScans(t);
  const [running, waiting] = [new AbortController(), new AbortController()];
  const cancelled = [running, waiting].map(({ signal }) =>
    assert.rejects(measure(signal), { code: 'ABORTED' }),
  );
  const others = Array.from({ length: 7 }, () => measure());
  await assert.rejects(measure(), { code: 'OVERLOADED' });
  await nextTurn();
  assert.equal(started.callCount(), 1);
  waiting.abort();
  running.abort();
  await Promise.all(cancelled);
  finish();
  await Promise.all(others);
  assert.equal(started.callCount(), 8);
});

test('a user who loses a permission during a scan does not get its result', async (t) => {
  const { store, measure, finish } = endlessScans(t);
  const result = measure();
  await nextTurn();
  store.change({ action: 'set-user', user: 'app', roles: [] });
  finish();
  await assert.rejects(result, { code: 'PERMISSION_DENIED' });
});
