import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeAccessChange, type AccessChange, type QuotaChange } from '../../api/access-change.ts';
import { limits } from '../../common/limits.ts';
import { RELEASE } from '../../common/releases.ts';
import { AWAITING_RESTORE } from '../access/access.ts';
import { encodeBlock } from './backup-block.ts';
import { StateBackup } from './backup.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import type { ManagingCommand } from '../commands.ts';
import { checkSaved, Client, expire, open, run, set, textOf, type Opened } from '#test/support/state/kv.js';
import { recordOfRelease1 } from '#test/support/state/release-1.js';
import type { KvStateMachine } from '../machine/machine.ts';
import { encodeRecord } from '../format/records.ts';
import type { Reply } from '../../api/replies.ts';

const BACKUP = 'ab'.repeat(16);
const FAR = 2 ** 40;

/** Runs a management command, authorized at the current access version. */
const manage = (machine: KvStateMachine, command: ManagingCommand, stampMs: number): Reply => {
  const { version } = machine.access;
  return run(machine, { ...command, ...(version > 0 && { access: version }) }, stampMs);
};

const begin = (
  machine: KvStateMachine,
  stampMs: number,
  attempt = 1,
  backup = BACKUP,
  logTimeMs = 0,
): Reply => manage(machine, { command: 'restore-begin', backup, attempt, version: FAR, logTimeMs }, stampMs);
const block = (machine: KvStateMachine, stampMs: number, number: number, bytes: Uint8Array): Reply =>
  manage(machine, { command: 'restore-block', backup: BACKUP, number, block: bytes }, stampMs);
const end = (machine: KvStateMachine, stampMs: number, blocks: number): Reply =>
  manage(machine, { command: 'restore-end', backup: BACKUP, blocks }, stampMs);

function blocksOf(opened: Opened, stampMs: number): Uint8Array[] {
  const backup = new StateBackup(heldAt(opened, stampMs));
  const blocks: Uint8Array[] = [];
  for (let next = backup.next(1); next !== null; next = backup.next(1)) blocks.push(next);
  return blocks;
}

test('restored keys keep their values, versions and remaining TTLs', () => {
  const source = open();
  const writer = new Client(source.machine);
  writer.batch(1_000, [
    set('a', '1', { flags: 7 }),
    set('b', '2', { ttlMs: 500 }),
    set('a', '3', { flags: 8 }),
  ]);
  const blocks = blocksOf(source, 1_100);

  const target = open();
  const { machine } = target;
  assert.deepEqual(begin(machine, 50, 1, BACKUP, 1_100), { status: 'restoring', next: 0, isOver: false });
  for (const [i, bytes] of blocks.entries()) block(machine, 60, i, bytes);
  assert.deepEqual(end(machine, 60, 2), { status: 'restoring', next: 2, isOver: true });
  assert.deepEqual(machine.get('a'), source.machine.get('a'));
  assert.equal(machine.get('b')?.version, 2);
  assert.equal(machine.get('b')?.expiresAtMs, 50 + 400);
  assert.equal(machine.keyCount, 2);
  checkSaved(target);

  const client = new Client(machine, 60);
  assert.ok(client.session > FAR, 'session ids from before the restore are not reused');
  assert.equal(client.do(60, set('new', '1')).version, FAR + 1);
  expire(machine, 450);
  assert.equal(textOf(machine, 'b'), undefined);
  checkSaved(target);
});

test('during a restore, writes are rejected and blocks are accepted only once and in order', () => {
  const source = open();
  new Client(source.machine).batch(0, [set('a', '1'), set('b', '2'), set('c', '3')]);
  const [a, b, c] = blocksOf(source, 0) as [Uint8Array, Uint8Array, Uint8Array];

  const target = open();
  const { machine } = target;
  const session = new Client(machine).session;
  const write = (): Reply => {
    const batch = { command: 'batch', session, number: 1, lowest: 1, atomic: false } as const;
    return run(machine, { ...batch, ops: [set('x', '1')] }, 0);
  };
  begin(machine, 0);
  assert.equal(machine.isHalfRestored, true);
  assert.deepEqual(write(), { status: 'half-restored' });
  const next = (number: number): Reply => ({ status: 'restoring', next: number, isOver: false });
  assert.deepEqual(block(machine, 0, 1, b), next(0));
  assert.deepEqual(block(machine, 0, 0, a), next(1));
  assert.deepEqual(block(machine, 0, 0, a), next(1));
  assert.deepEqual(end(machine, 0, 3), next(1));
  assert.deepEqual(begin(machine, 0, 2), next(1), 'another attempt with the same backup resumes');
  assert.deepEqual(begin(machine, 0, 3, 'cd'.repeat(16)), { status: 'other-restore' });
  checkSaved(target);

  // Simulate a server that restarts in the middle of the restore.
  const again = open({}, target.storage.copy());
  assert.equal(again.machine.isHalfRestored, true);
  for (const each of [machine, again.machine]) {
    block(each, 0, 1, b);
    block(each, 0, 2, c);
    assert.deepEqual(end(each, 0, 3), { status: 'restoring', next: 3, isOver: true });
  }
  assert.equal(machine.stateHash(), again.machine.stateHash());
  assert.equal(write().status, 'ok');
  assert.deepEqual(begin(machine, 0, 5, 'cd'.repeat(16)), {
    status: 'not-empty',
    keys: 4,
    isRestored: false,
  });
  assert.deepEqual(begin(machine, 0, 4), { status: 'not-empty', keys: 4, isRestored: true });
});

test('a duplicate begin command that arrives after the end does not start another restore', () => {
  const { machine } = open();
  begin(machine, 0, 9);
  end(machine, 0, 0);
  assert.deepEqual(begin(machine, 0, 9), { status: 'restoring', next: 0, isOver: true });
  assert.equal(machine.isHalfRestored, false);
});

test('the same backup can be restored again after all keys were deleted', () => {
  const source = open();
  new Client(source.machine).batch(0, [set('a', '1')]);
  const [a] = blocksOf(source, 0) as [Uint8Array];
  const target = open();
  const { machine } = target;
  for (const attempt of [1, 2, 3]) {
    assert.deepEqual(begin(machine, attempt, attempt), { status: 'restoring', next: 0, isOver: false });
    block(machine, attempt, 0, a);
    end(machine, attempt, 1);
    assert.equal(textOf(machine, 'a'), '1', `after attempt ${attempt}`);
    new Client(machine, attempt).do(attempt, { op: 'flush' });
    assert.deepEqual(begin(machine, attempt, 100 + attempt), { status: 'purging', keys: 1 });
    expire(machine, attempt);
  }
  checkSaved(target);
});

test('an aborted restore leaves no keys, and cannot be completed afterwards', () => {
  const source = open();
  new Client(source.machine).batch(0, [set('a', '1')]);
  const [a] = blocksOf(source, 0) as [Uint8Array];
  const target = open();
  const { machine } = target;
  begin(machine, 0);
  block(machine, 0, 0, a);
  const drop = (): Reply => manage(machine, { command: 'restore-drop' }, 0);
  assert.deepEqual(drop(), { status: 'restoring', next: 0, isOver: true });
  assert.equal(machine.keyCount, 0);
  assert.equal(textOf(machine, 'a'), undefined);
  assert.notDeepEqual(end(machine, 0, 1), { status: 'restoring', next: 1, isOver: true });
  assert.deepEqual(drop(), { status: 'no-restore' });
  expire(machine, 100);
  checkSaved(target);
});

test('a restored lock has no holder: its old token is invalid, and it expires when its lease would have', () => {
  const source = open();
  const holder = new Client(source.machine);
  const { lease = 0 } = holder.do(0, { op: 'lease-grant', ttlMs: 1_000 });
  const token = holder.do(0, set('lock', 'me', { lease })).version;
  const [lock] = blocksOf(source, 400) as [Uint8Array];
  const target = open();
  const { machine } = target;
  begin(machine, 0, 1, BACKUP, 400);
  block(machine, 0, 0, lock);
  end(machine, 0, 1);
  const client = new Client(machine);
  const fenced = client.batch(0, [set('x', '1')], false, { lock: 'lock', token });
  assert.deepEqual(fenced, [{ status: 'fenced', version: 0 }]);
  assert.ok((machine.get('lock')?.version ?? 0) > FAR);
  expire(machine, 600);
  assert.equal(machine.get('lock'), undefined);
  checkSaved(target);
});

const ada: AccessChange = { action: 'set-user', user: 'ada', roles: ['admin'], password: null };
const token: AccessChange = { action: 'add-token', user: 'ada', token: 't1', hash: 'aGFzaA==', ttlMs: 1_000 };
const role: AccessChange = {
  action: 'set-role',
  role: 'app',
  grants: { read: ['a'], write: [], manage: [] },
};

function change(machine: KvStateMachine, stampMs: number, ...changes: readonly AccessChange[]): void {
  const ops = changes.map((each) => ({ op: 'access', change: each }) as const);
  new Client(machine, stampMs).batch(stampMs, ops);
}

test('users and roles are restored, and authentication is enabled only when the restore completes', () => {
  const source = open();
  change(source.machine, 100, ada, role, token, { action: 'switch', on: true });
  const blocks = blocksOf(source, 600);
  const target = open();
  const { machine } = target;
  begin(machine, 0, 1, BACKUP, 600);
  for (const [i, bytes] of blocks.entries()) {
    assert.equal(machine.access.isOn, false);
    assert.deepEqual(block(machine, 0, i, bytes), { status: 'restoring', next: i + 1, isOver: false });
  }
  const { version } = machine.access;
  end(machine, 0, blocks.length);
  assert.equal(machine.access.isOn, true);
  assert.ok(machine.access.version > version, 'earlier authorizations are invalidated');
  assert.deepEqual(machine.access.users.get('ada')?.tokens, { t1: { hash: 'aGFzaA==', endsAtMs: 500 } });
  assert.deepEqual([...machine.access.roles], [...source.machine.access.roles]);
  checkSaved(target);
  assert.equal(open({}, target.storage.copy()).machine.stateHash(), machine.stateHash());
});

test('a restore keeps the existing users of a cluster, and an aborted restore removes the restored ones', () => {
  const source = open();
  change(source.machine, 0, ada, role);
  const blocks = blocksOf(source, 0);
  const target = open();
  change(target.machine, 0, { ...ada, user: 'grace' });
  begin(target.machine, 0);
  for (const [i, bytes] of blocks.entries()) block(target.machine, 0, i, bytes);
  end(target.machine, 0, blocks.length);
  assert.deepEqual([...target.machine.access.users.keys()], ['grace']);
  checkSaved(target);

  const empty = open();
  begin(empty.machine, 0);
  for (const [i, bytes] of blocks.entries()) block(empty.machine, 0, i, bytes);
  run(empty.machine, { command: 'restore-drop' }, 0);
  assert.deepEqual([empty.machine.access.users.size, empty.machine.access.roles.size], [0, 0]);
  checkSaved(empty);
});

test('a restore replaces users only if they stand in for those of the backup, in its last step', () => {
  const on = { action: 'switch', on: true } as const;
  const marker = { ...role, role: AWAITING_RESTORE };
  const source = open();
  source.machine.upgrade(RELEASE, 0);
  change(source.machine, 0, ada, role, token, on);
  const blocks = blocksOf(source, 0);
  const usersAfter = (changes: readonly AccessChange[], hadKey = false): string => {
    const target = open();
    const { machine } = target;
    machine.upgrade(RELEASE, 0);
    if (hadKey) new Client(machine).batch(0, [set('a', '1'), { op: 'delete', key: 'a', version: 0 }]);
    change(machine, 0, role, { ...ada, user: 'grace' }, ...changes, on);
    begin(machine, 0);
    for (const [i, bytes] of blocks.entries()) block(machine, 0, i, bytes);
    assert.deepEqual([...machine.access.users.keys()], ['grace']);
    checkSaved(target);
    end(machine, 0, blocks.length);
    assert.ok(machine.access.isOn && !machine.access.roles.has(AWAITING_RESTORE));
    checkSaved(target);
    return [...machine.access.users.keys()].join();
  };
  const shared = { ...token, user: 'grace' };
  assert.equal(usersAfter([marker]), 'ada');
  assert.equal(usersAfter([shared]), 'ada');
  assert.equal(usersAfter([]), 'grace', 'another cluster');
  assert.equal(usersAfter([shared], true), 'grace', 'the same cluster, after its keys were deleted');
});

test('watches from before a restore are notified and find their versions compacted', () => {
  const { machine } = open();
  new Client(machine).batch(0, [set('a', '1'), { op: 'flush' }]);
  expire(machine, 100);
  let reported = 0;
  machine.onChange = () => reported++;
  begin(machine, 200);
  assert.equal(reported, 1);
  assert.equal(machine.past.changes(3, 10), 'compacted');
  assert.equal(machine.past.changes(FAR, 10), 'compacted');
  assert.deepEqual(machine.past.changes(FAR + 1, 10), []);
});

test('restored release 1 records get a history', () => {
  const record = recordOfRelease1(5, '1');
  const target = open();
  begin(target.machine, 0);
  block(target.machine, 0, 0, encodeBlock([['ka', record]]));
  end(target.machine, 0, 1);
  assert.equal(textOf(target.machine, 'a'), '1');
  checkSaved(target);
});

test('quotas are restored and count the restored keys, unless the cluster has its own', () => {
  const change = (quota: QuotaChange) => ({ op: 'access', change: quota }) as const;
  const source = open();
  const ops = [
    change({ action: 'set-quota', prefix: 'a', keys: 3, bytes: 99 }),
    set('a', '1'),
    set('ab', '22'),
    set('b', '3'),
  ];
  new Client(source.machine).batch(0, ops);
  const blocks = blocksOf(source, 0);
  const restored = (target: Opened): unknown[] => {
    const { machine } = target;
    begin(machine, 0);
    for (const [i, bytes] of blocks.entries())
      assert.equal(block(machine, 0, i, bytes).status, 'restoring', `block ${i}`);
    end(machine, 0, blocks.length);
    for (let ms = 1; ms < 1_000; ms += 100) expire(machine, ms);
    checkSaved(target);
    return [...machine.quotas].map(({ prefix, limits, used }) => [prefix, limits.keys, used]);
  };
  assert.deepEqual(restored(open()), [['a', 3, { keys: 2, bytes: 6 }]]);
  const own = open();
  new Client(own.machine).batch(0, [change({ action: 'set-quota', prefix: 'b', keys: 9 })]);
  assert.deepEqual(restored(own), [['b', 9, { keys: 1, bytes: 2 }]]);
  const dropped = open();
  begin(dropped.machine, 0);
  for (const [i, bytes] of blocks.entries()) block(dropped.machine, 0, i, bytes);
  run(dropped.machine, { command: 'restore-drop' }, 0);
  assert.deepEqual([...dropped.machine.quotas], []);
  checkSaved(dropped);
});

test('a quota on all keys is backed up, and restored', () => {
  const source = open();
  new Client(source.machine).batch(0, [
    { op: 'access', change: { action: 'set-quota', prefix: '', keys: 3 } },
  ]);
  const blocks = blocksOf(source, 0);
  const { machine } = open();
  begin(machine, 0);
  for (const [i, bytes] of blocks.entries()) block(machine, 0, i, bytes);
  assert.deepEqual(
    [...machine.quotas].map(({ prefix, limits }) => [prefix, limits.keys]),
    [['', 3]],
  );
});

test('a malformed backup block changes nothing', () => {
  const { machine } = open();
  begin(machine, 0);
  const good = encodeRecord({ version: 5, flags: 0, expiresAtMs: 0, lease: 0, value: Buffer.from('1') });
  const damaged = Buffer.from(good);
  damaged[32] = 0x32;
  const newer = encodeRecord({
    version: FAR + 1,
    flags: 0,
    expiresAtMs: 0,
    lease: 0,
    value: Buffer.from('1'),
  });
  const before = machine.stateHash();
  for (const bytes of [
    Buffer.from('x'),
    encodeBlock([
      ['ka', good],
      ['kb', damaged],
    ]),
    encodeBlock([['kb', newer]]),
    encodeBlock([['rmembership', good]]),
    encodeBlock([['vheader', good]]),
    encodeBlock([['uada', Buffer.from('{}')]]),
    encodeBlock([['qa', encodeAccessChange({ action: 'set-quota', prefix: 'b', keys: 1 })]]),
    encodeBlock([['vaccess', Buffer.from('{"on":1}')]]),
    encodeBlock([[`k${'x'.repeat(limits.keyBytesCeiling + 1)}`, good]]),
  ])
    assert.deepEqual(block(machine, 0, 0, bytes), { status: 'malformed' });
  assert.equal(machine.stateHash(), before);
});

test('a restore accepts every kind of permission in a role', () => {
  const none = { read: [], write: [], manage: [] };
  const grants = {
    ...none,
    backup: true,
    deny: ['flushall'],
    allow: ['monitor'],
    rename: [['keys', 'other']],
  };
  const { machine } = open();
  begin(machine, 0);
  block(machine, 0, 0, encodeBlock([['gsaver', Buffer.from(JSON.stringify(grants))]]));
  assert.ok(machine.access.roles.has('saver'));
});

test('a restore accepts every form of passwords, but further hashes only with digests', () => {
  const plain = { salt: 'c2FsdA==', hash: 'aGFzaA==', cost: [2, 1, 1] };
  const others = [plain.hash];
  const statuses = [{}, { input: 'none' }, { input: 'sha256', others }, { others }].map((fields) => {
    const user = { id: 16, roles: [], password: { ...plain, ...fields }, tokens: {} };
    const { machine } = open();
    begin(machine, 0);
    return block(machine, 0, 0, encodeBlock([['ua', Buffer.from(JSON.stringify(user))]])).status;
  });
  assert.deepEqual(statuses, ['restoring', 'restoring', 'restoring', 'malformed']);
});

test('the time of the newest backup is stored', () => {
  const target = open();
  const { machine, storage } = target;
  assert.equal(machine.lastBackupMs, null);
  for (const takenAtMs of [5, 9, 7]) run(machine, { command: 'note-backup', takenAtMs }, 0);
  checkSaved(target);
  assert.equal(open({}, storage).machine.lastBackupMs, 9);
});

test('the last scheduled backup is stored until it is discontinued', () => {
  const scheduled = { command: 'note-backup', takenAtMs: 5, everyMs: 60 } as const;
  const target = open();
  const { machine, storage } = target;
  run(machine, scheduled, 0);
  run(machine, { command: 'note-backup', takenAtMs: 9 }, 0);
  run(machine, { command: 'note-archive', index: 1, timeMs: 0 }, 0);
  checkSaved(target);
  assert.deepEqual(open({}, storage.copy()).machine.backupSchedule, { takenAtMs: 5, everyMs: 60 });
  run(machine, { command: 'note-archive', index: 0, timeMs: 0 }, 0);
  checkSaved(target);
  assert.equal(open({}, storage).machine.backupSchedule, null);
});

test('raise-versions continues above the given version, and restarts watches and the history', () => {
  const opened = open();
  const { machine, storage } = opened;
  const client = new Client(machine);
  client.batch(1, [set('a', '1'), set('b', '2')]);
  assert.deepEqual(run(machine, { command: 'raise-versions', above: FAR }, 2), { status: 'noted' });
  assert.equal(client.do(3, set('a', '3')).version, FAR + 1);
  assert.deepEqual([machine.get('b')?.version, machine.keyCount], [2, 2]);
  assert.equal(machine.past.changes(3, 10), 'compacted');
  assert.equal(machine.oldestVersion, FAR + 1);
  run(machine, { command: 'raise-versions', above: 5 }, 4);
  assert.equal(machine.version, FAR + 1, 'versions never decrease');
  checkSaved(opened);
  assert.equal(open({}, storage.copy()).machine.stateHash(), machine.stateHash());
});

test('management commands authorized before an access change are rejected', () => {
  const { machine } = open();
  const drop = { command: 'restore-drop' } as const;
  new Client(machine).do(0, {
    op: 'access',
    change: {
      action: 'set-role',
      role: 'r',
      grants: { read: [], write: [], manage: [] },
    },
  });
  assert.deepEqual(run(machine, drop, 0), { status: 'access-changed' });
  assert.deepEqual(run(machine, { ...drop, access: machine.access.version }, 0), { status: 'no-restore' });
  for (const command of ['note-backup', 'raise-versions', 'compact'] as const) {
    const fields = { takenAtMs: 1, above: 1, version: 1, access: machine.access.version + 1 };
    assert.deepEqual(run(machine, { command, ...fields }, 0), { status: 'access-changed' });
  }
});

test('the count of changes, from which rates are derived, does not follow a jump of the version', () => {
  const { machine } = open();
  begin(machine, 0);
  end(machine, 0, 0);
  manage(machine, { command: 'raise-versions', above: 2 * FAR }, 0);
  new Client(machine).do(3, set('a', '1'));
  assert.deepEqual([machine.version, machine.changeCount], [2 * FAR + 1, 1]);
});
