import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../base/clock.ts';
import { Admission } from './admission.ts';

test('the time for which the server is blocked does not count as a stall of its clients', () => {
  let nowMs = 0;
  let check = (): void => undefined;
  const setTimer = (_delayMs: number, run: () => void) => ((check = run), { cancel: () => undefined });
  const clock = { monotonicMs: () => nowMs, setTimer } as unknown as Clock;
  const admission = new Admission({ clock, inFlightBytesMax: 1_000 });
  let stalledSinceMs = -Infinity;
  const shed = (sinceMs: number): boolean => ((stalledSinceMs = sinceMs), false);
  admission.join({ pressureChanged: () => undefined, onCapacity: () => undefined, shed });
  admission.adjust(2_000, 2_000);
  let checks = 0;
  for (nowMs = 10_000; stalledSinceMs < 0; nowMs += 250, checks++) check();
  assert.equal(checks, 3_000 / 250);
  check();
  assert.equal(stalledSinceMs, 10_000);
});
