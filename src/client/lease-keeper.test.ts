import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { LeaseKeeper } from './lease-keeper.ts';

test('a lease is kept although each renewal takes 40% of its TTL', () => {
  const clock = new ManualClock();
  const core = {
    onClose: () => () => undefined,
    write(_request: unknown, done: (outcome: object) => void) {
      const timer = clock.setTimer(4_000, () => done({ ok: true, value: [{ status: 'ok', lease: 1 }] }));
      return { end: () => timer.cancel() };
    },
  };
  const keeper = new LeaseKeeper({ core: core as never, clock, ttlMs: 10_000, onLost: assert.ifError });
  keeper.grant(Infinity, assert.ifError);
  for (let step = 0; step < 600; step++) clock.advance(100);
  assert.equal(keeper.isHeld, true);
});
