import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Permissions } from '../../state/access/permissions.ts';
import type { MonitorStatus } from './member-status.ts';
import { SUBSYSTEMS, visibleMonitor, visibleStatus, type ServerStatus } from './status.ts';
import type { Fields, Subsystem } from './subsystem.ts';
import * as space from './subsystems/space.ts';

type NamesOf<Rows> = Rows extends unknown ? keyof Rows : never;

// The compiler checks that every field has a row in `SUBSYSTEMS`, and that one which cannot be omitted says what others see.
'id' as keyof ServerStatus satisfies NamesOf<(typeof SUBSYSTEMS)[number]['fields']>;
({ a: { read: () => 1 } }) satisfies Fields<{ a?: number }>;
// @ts-expect-error: an optional field needs a row too.
({}) satisfies Fields<{ a?: number }>;
// @ts-expect-error: the row lacks `othersSee`.
({ a: { read: () => 1 } }) satisfies Fields<{ a: number }>;

const viewerWith = (manage: string[]) => ({
  enforcedPermissions: new Permissions([{ read: ['own/'], write: [], manage }]),
});
const [user, administrator] = [viewerWith(['own/']), viewerWith([''])];

const later = { ofLaterVersion: 'secret' };
const failures = [{ task: 'users', cause: 'secret', count: 1, ...later }];

test('a field is hidden from other users unless its row says otherwise', (t) => {
  const status = { id: 1, leaderId: null, diskSpace: 'short', ...later } as unknown as ServerStatus;
  assert.deepEqual(visibleStatus(status, user), { id: 1, leaderId: null, diskSpace: 'short' });

  const row = space.fields.diskSpace;
  const original = { ...row };
  t.after(() => Object.assign(row, original));
  Reflect.deleteProperty(row, 'othersSee');
  assert.deepEqual(visibleStatus(status, user), { id: 1, leaderId: null });
  assert.deepEqual(visibleStatus(status, administrator), status);
  assert.deepEqual(visibleStatus(status, { enforcedPermissions: null }), status);
});

test('other users get the sensitive fields without their secrets', () => {
  const status = {
    stateHash: 'secret',
    integrity: { damage: 'secret', lastRepair: { at: 1, damage: 'secret', ...later }, ...later },
    backupReport: { period: { fromMs: 1, location: 'secret' } },
    nearlyUsedQuotas: [{ prefix: 'secret/' }],
    tls: { mode: 'allow', clients: 'secret', ...later },
    failedLogins: [{ user: 'secret' }],
    failures,
  } as unknown as ServerStatus;
  const visible = visibleStatus(status, user);
  assert.deepEqual(Object.keys(visible), Object.keys(status));
  assert.doesNotMatch(JSON.stringify(visible), /secret/);
});

test('other users see only the listed fields of a monitor', () => {
  const status = { id: 1, view: 2, failures, ...later } as unknown as MonitorStatus;
  const visible = { id: 1, view: 2, failures: [{ task: 'users', cause: '', count: 1 }] };
  assert.deepEqual(visibleMonitor(status, user), visible);
  assert.deepEqual(visibleMonitor(status, administrator), status);
});

test('no field, problem code or rank is declared twice', () => {
  const subsystems: Subsystem<ServerStatus>[] = SUBSYSTEMS;
  const rows = subsystems.flatMap(({ problems = {} }) => Object.entries(problems));
  for (const values of [
    subsystems.flatMap(({ fields }) => Object.keys(fields)),
    rows.map(([code]) => code),
    rows.map(([, { rank }]) => String(rank)),
  ])
    assert.deepEqual(values, [...new Set(values)]);
});
