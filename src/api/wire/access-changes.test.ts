import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AccessChange } from '../access-change.ts';
import { accessFailure } from './access-changes.ts';

test('a change that is not applied names the version that it needs, unless it can remove the last administrator', () => {
  const grants = { read: [], write: [], manage: [], backup: true } as const;
  const cases: [AccessChange, RegExp][] = [
    [{ action: 'set-settings', settings: { redisRdbVersion: 9 } }, /setting requires version 0\.7\.0/],
    [
      { action: 'remove-quota', prefix: 'a/', ifLimits: null },
      /condition on a quota requires version 0\.7\.0/,
    ],
    [{ action: 'set-role', role: 'r', grants }, /no administrator/],
    [{ action: 'remove-user', user: 'u' }, /no administrator/],
  ];
  for (const [change, message] of cases)
    assert.match(accessFailure(change, 'not-applied')?.message ?? '', message);
});
