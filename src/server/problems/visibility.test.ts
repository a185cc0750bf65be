/** What the problems reveal to a user who is not an administrator. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Permissions } from '../../state/access/permissions.ts';
import { visibleStatus, type ServerStatus } from '../status/status.ts';
import { findProblems } from './problems.ts';
import { cluster, integrity, stopped, textOf } from '#test/support/server/problems/observations.js';

test('only administrators see the key and the user of a fatal request', () => {
  const enforcedPermissions = new Permissions([{ read: [''], write: [''], manage: [] }]);
  const visible = visibleStatus(stopped as ServerStatus, { enforcedPermissions });
  const problems = findProblems(cluster(visible));
  assert.equal(problems[0]?.code, 'fatal-request');
  assert.doesNotMatch(JSON.stringify([visible, problems]), /evalsha|ada|"k\b|throws/);
});

test('a user sees only the quotas and imports of keys that the user can read, and no details of damage', () => {
  const observation = cluster({
    ...(integrity({ damage: 'the key secret/1' }) as object),
    nearlyUsedQuotas: ['own/', 'secret/'].map((prefix) => ({ prefix, unit: 'keys', used: 1, limit: 1 })),
    importedDatabases: [1, 7],
    failures: [{ task: 'users', cause: 'secret', count: 1 }],
    failedLogins: [{ user: 'secret', address: '::1', count: 9 }],
  });
  const enforcedPermissions = new Permissions([{ read: ['own/', 'redis/1/'], write: [], manage: [] }]);
  const servers = observation.servers.map((row) =>
    row.up ? { ...visibleStatus(row, { enforcedPermissions }), up: row.up } : row,
  );
  const text = findProblems({ ...observation, servers })
    .map(textOf)
    .join('\n');
  assert.match(text, /is damaged[^]*"own\/"[^]*database 1 read-only/);
  assert.doesNotMatch(text, /secret/);
});
