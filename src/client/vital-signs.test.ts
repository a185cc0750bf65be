import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timings } from './timings.ts';
import { VitalSigns, type UnderWay } from './vital-signs.ts';

const busy: UnderWay = { urgent: 1, count: 1, bytes: 100 };
const idle: UnderWay = { urgent: 0, count: 0, bytes: 0 };

test('a leaderless server is detected even if it fails each request quickly', () => {
  const signs = new VitalSigns(false);
  for (let attempt = 0; attempt < timings.leaderlessTicksMax; attempt++) {
    assert.equal(signs.tick(busy), 'ask');
    signs.answered(false);
    for (let i = 0; i < 20; i++) signs.tick(idle);
  }
  assert.ok(signs.leaderlessTicks > timings.leaderlessTicksMax);
});

test('the leaderless count does not grow while the connection is idle', () => {
  const signs = new VitalSigns(false);
  for (let i = 0; i < 100; i++) signs.tick(idle);
  assert.equal(signs.leaderlessTicks, 1);
});

test('a server that had no leader before an idle period is pinged again instead of abandoned', () => {
  const signs = new VitalSigns(false);
  for (let i = 0; i < 100; i++) signs.tick(idle);
  assert.equal(signs.tick(busy), 'ask');
  for (let i = 0; i < timings.silentTicksMax; i++) signs.tick(busy);
  assert.ok(signs.leaderlessTicks <= timings.leaderlessTicksMax);
  signs.answered(true);
  assert.equal(signs.leaderlessTicks, 0);
});

test('the leaderless count is reset when the server has a leader again', () => {
  const signs = new VitalSigns(false);
  for (let i = 0; i < 3; i++) signs.tick(busy);
  signs.answered(true);
  signs.tick(busy);
  assert.equal(signs.leaderlessTicks, 0);
});

test('a server that stays silent after a ping is considered dead', () => {
  const signs = new VitalSigns(true);
  const diagnoses = Array.from({ length: 60 }, () => signs.tick({ ...busy, bytes: 0 }));
  const asked = diagnoses.indexOf('ask');
  assert.equal(asked, timings.pingTicks - 1);
  assert.equal(diagnoses.indexOf('dead'), asked + timings.silentTicksMax + 1);
});
