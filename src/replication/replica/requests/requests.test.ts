import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { createPrng } from '../../../base/prng.ts';
import { ClockKeeper } from '../time/clock-keeper.ts';
import { Deadlines } from '../time/log-time.ts';
import { Requests } from './requests.ts';

test("a leader confirms a follower's read only after its own migration", (t) => {
  t.mock.getter(ClockKeeper.prototype, 'isHolding', () => false);
  t.mock.method(ClockKeeper.prototype, 'poll', () => undefined);
  t.mock.method(Deadlines.prototype, 'take', () => 0);
  const confirmed: number[] = [];
  const node = { id: 0, commitIndex: 0, readIndex: (context: number) => confirmed.push(context) > 0 };
  const parts = {
    node,
    clock: new ManualClock(),
    prng: createPrng(1),
    options: {},
    wal: { segmentBytes: 1 << 20 },
  };
  let isMigrated = false;
  const hooks = {
    ...{ isMigrated: () => isMigrated, foundingIndex: () => 0, mayPropose: () => true },
    logTime: { nowMs: () => 0 },
  };
  const requests = new Requests(parts as never, hooks as never);
  requests.readIndex(7, 1);
  requests.send('');
  assert.deepEqual(confirmed, []);
  isMigrated = true;
  requests.send('');
  assert.deepEqual(confirmed, [7]);
});
