import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timings } from './timings.ts';
import { Liveness, type InFlight } from './liveness.ts';

const busy: InFlight = { urgent: 1, count: 1, bytes: 100 };
const idle: InFlight = { urgent: 0, count: 0, bytes: 0 };

test('a leaderless server is detected even if it fails each request quickly', () => {
  const liveness = new Liveness(false);
  for (let attempt = 0; attempt < timings.leaderlessTicksMax; attempt++) {
    assert.equal(liveness.tick(busy), 'ask');
    liveness.answered(false);
    for (let i = 0; i < 20; i++) liveness.tick(idle);
  }
  assert.ok(liveness.leaderlessTicks > timings.leaderlessTicksMax);
});

test('the leaderless count does not grow while the connection is idle', () => {
  const liveness = new Liveness(false);
  for (let i = 0; i < 100; i++) liveness.tick(idle);
  assert.equal(liveness.leaderlessTicks, 1);
});

test('a server that had no leader before an idle period is pinged again instead of abandoned', () => {
  const liveness = new Liveness(false);
  for (let i = 0; i < 100; i++) liveness.tick(idle);
  assert.equal(liveness.tick(busy), 'ask');
  for (let i = 0; i < timings.silentTicksMax; i++) liveness.tick(busy);
  assert.ok(liveness.leaderlessTicks <= timings.leaderlessTicksMax);
  liveness.answered(true);
  assert.equal(liveness.leaderlessTicks, 0);
});

test('the leaderless count is reset when the server has a leader again', () => {
  const liveness = new Liveness(false);
  for (let i = 0; i < 3; i++) liveness.tick(busy);
  liveness.answered(true);
  liveness.tick(busy);
  assert.equal(liveness.leaderlessTicks, 0);
});

test('a server that stays silent after a ping is considered dead', () => {
  const liveness = new Liveness(true);
  const diagnoses = Array.from({ length: 60 }, () => liveness.tick({ ...busy, bytes: 0 }));
  const asked = diagnoses.indexOf('ask');
  assert.equal(asked, timings.pingTicks - 1);
  assert.equal(diagnoses.indexOf('dead'), asked + timings.silentTicksMax + 1);
});
