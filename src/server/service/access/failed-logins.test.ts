import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { silentLogger } from '../../../base/logger.ts';
import { FailedLogins } from './failed-logins.ts';

test('failed logins are logged once a minute for each client, and once a second in all', () => {
  const clock = new ManualClock();
  const lines: string[] = [];
  const logins = new FailedLogins(clock, { ...silentLogger, warn: (_, message) => lines.push(message) });
  for (let second = 0; second <= 60; second++, clock.advance(1_000)) {
    logins.record('app', '::1');
    logins.record('', '::2');
  }
  for (let at = 3; at < 100; at++) logins.record('app', `::${at}`);
  assert.deepEqual(lines, [
    'refused 1 login of user "app" from ::1',
    'refused 2 logins with an unknown user or token from ::2',
    'refused 61 logins of user "app" from ::1',
    'refused 1 login of user "app" from ::3',
  ]);
});
