import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE } from '../../common/releases.ts';
import { SERVER } from '../commands.ts';
import { checkSaved, expire, open, register, run, set, type Opened } from '#test/support/state/kv.js';
import type { BatchCommand, Op } from '../../api/ops.ts';
import type { OpResult, Reply } from '../../api/replies.ts';
import { type AccessChange } from '../../api/access-change.ts';

const cost = [2, 1, 1] as const;
const password = { salt: 'c2FsdA==', hash: 'aGFzaA==', cost };
const makeAda: AccessChange = { action: 'set-user', user: 'ada', roles: ['admin'], password };
const makeApp: AccessChange = {
  action: 'set-role',
  role: 'app',
  grants: { read: ['config/'], write: ['sessions/'], manage: [] },
};

/** A state machine at the current release, with a session that changes its users. */
class Bench {
  opened: Opened = open();
  readonly session: number;
  stampMs = 1;
  #number = 0;

  constructor() {
    this.opened.machine.upgrade(RELEASE, 0);
    // Finish the migration, which has no records to convert.
    expire(this.opened.machine, 1);
    this.session = register(this.opened.machine, 1);
  }

  get access() {
    return this.opened.machine.access;
  }

  batch(ops: readonly Op[], more: Partial<BatchCommand> = {}): Reply {
    const number = ++this.#number;
    const { version } = this.access;
    const access = version === 0 ? {} : { access: { user: SERVER, version } };
    const base = { session: this.session, number, lowest: number, atomic: false, ops, ...access };
    return run(this.opened.machine, { command: 'batch', ...base, ...more }, this.stampMs);
  }

  change(...changes: readonly AccessChange[]): OpResult['status'][] {
    const reply = this.batch(changes.map((change) => ({ op: 'access', change })));
    assert(reply.status === 'ok', reply.status);
    return reply.results.map(({ status }) => status);
  }

  /** Reloads the machine from its saved state, as a restart would. */
  restart(): void {
    checkSaved(this.opened);
    const before = this.opened.machine.stateHash();
    this.opened = open({}, this.opened.storage);
    assert.equal(this.opened.machine.stateHash(), before);
  }
}

test('users and roles can be created, changed and removed, and survive a restart', () => {
  const bench = new Bench();
  const bob: AccessChange = { action: 'set-user', user: 'Jürgen 🦊', roles: ['app'], password: null };
  assert.deepEqual(bench.change(bob), ['not-found'], 'there is no such role yet');
  assert.deepEqual(bench.change(makeApp, bob, { ...bob, when: 'absent' }), ['ok', 'ok', 'exists']);
  bench.restart();
  const permissions = bench.access.permissionsOf('Jürgen 🦊');
  assert.deepEqual(
    [
      permissions.may('read', 'config/a'),
      permissions.may('write', 'config/a'),
      permissions.may('read', 'other'),
    ],
    [true, false, false],
  );
  assert.deepEqual(
    [permissions.may('read', 'sessions/a'), permissions.may('write', 'sessions/a')],
    [true, true],
  );
  assert.deepEqual(bench.change({ action: 'remove-role', role: 'app' }), ['ok']);
  assert.equal(bench.access.permissionsOf('Jürgen 🦊').mayAny('read'), false);
  assert.deepEqual(bench.change({ action: 'remove-user', user: 'Jürgen 🦊' }), ['ok']);
  assert.deepEqual(bench.change({ action: 'remove-user', user: 'Jürgen 🦊' }), ['not-found']);
  bench.restart();
  assert.equal(bench.access.users.size, 0);
});

test('a user recreated under the same name gets a new id', () => {
  const bench = new Bench();
  bench.change(makeAda);
  const first = bench.access.users.get('ada')?.id;
  bench.change({ action: 'remove-user', user: 'ada' }, makeAda);
  bench.restart();
  assert.notEqual(bench.access.users.get('ada')?.id, first);
});

test('a change that would leave no administrator is rejected', () => {
  const bench = new Bench();
  assert.deepEqual(
    bench.change({ action: 'switch', on: true }),
    ['not-applied'],
    'no user could disable authentication again',
  );
  assert.deepEqual(bench.change(makeAda), ['ok']);
  assert.deepEqual(bench.change({ action: 'switch', on: true }), ['ok']);
  const before = bench.opened.machine.stateHash();
  const lockingOut: AccessChange[] = [
    { action: 'remove-user', user: 'ada' },
    { action: 'set-user', user: 'ada', roles: [] },
    { action: 'remove-role', role: 'admin' },
    { action: 'set-role', role: 'admin', grants: { read: [], write: [], manage: [] } },
  ];
  for (const change of lockingOut) assert.deepEqual(bench.change(change), ['not-applied'], change.action);
  assert.equal(bench.access.users.get('ada')?.roles[0], 'admin');
  assert.notEqual(bench.opened.machine.stateHash(), before, 'the recorded replies are part of the state');
  bench.restart();
});

test('a token expires at a deterministic log time', () => {
  const bench = new Bench();
  const token: AccessChange = { action: 'add-token', user: 'ada', token: 't1', hash: 'aGFzaA==', ttlMs: 500 };
  assert.deepEqual(bench.change(token), ['not-found']);
  bench.change(makeAda, token, { ...token, token: 't2', ttlMs: 0 });
  bench.restart();
  assert.equal(bench.opened.machine.nextDeadlineMs(), 501);
  assert.equal(bench.access.ownerOf('t1'), 'ada');
  const { version } = bench.access;
  expire(bench.opened.machine, 500);
  assert.equal(bench.access.version, version);
  bench.stampMs = 501;
  expire(bench.opened.machine, 501);
  assert.notEqual(bench.access.version, version);
  assert.deepEqual([bench.access.ownerOf('t1'), bench.access.ownerOf('t2')], [undefined, 'ada']);
  assert.deepEqual(bench.change({ action: 'remove-token', token: 't2' }), ['ok']);
  bench.restart();
});

test('a batch authorized before an access change is rejected after it', () => {
  const bench = new Bench();
  const { machine } = bench.opened;
  const session = register(machine, 1);
  const ops = [set('a', '1')];
  const unchecked = { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops } as const;
  bench.change(makeAda);
  assert.deepEqual(run(machine, unchecked, 1), { status: 'access-changed' });
  bench.change({ action: 'switch', on: true }, { action: 'switch', on: false });
  assert.deepEqual(
    run(machine, unchecked, 1),
    { status: 'access-changed' },
    'the batch is rejected even though authentication is disabled',
  );
  assert.equal(machine.get('a'), undefined);
  const access = { user: 0, version: bench.access.version };
  assert.equal(run(machine, { ...unchecked, access }, 1).status, 'ok');
});

test('a session can be used only by its owner', () => {
  const bench = new Bench();
  const { machine } = bench.opened;
  bench.change(makeAda, { action: 'switch', on: true });
  const { version } = bench.access;
  const reply = run(machine, { command: 'register', user: 20 }, 1);
  assert(reply.status === 'registered');
  const { session } = reply;
  const by = (user: number, number: number): Reply =>
    bench.batch([set('a', String(user))], { session, number, lowest: 1, access: { user, version } });
  assert.equal(by(21, 1).status, 'session-expired');
  assert.equal(by(20, 1).status, 'ok');
  assert.equal(by(0, 2).status, 'session-expired', 'an anonymous client cannot use a session');
  assert.equal(run(machine, { command: 'keep-alive', session, user: 21 }, 1).status, 'session-expired');
  run(machine, { command: 'end-session', session, user: 21 }, 1);
  bench.restart();
  assert.equal(
    run(bench.opened.machine, { command: 'keep-alive', session, user: 20 }, 1).status,
    'kept-alive',
  );
});

test('a write executed before authentication was enabled is not reported as unexecuted when it is retried', () => {
  const bench = new Bench();
  const { machine } = bench.opened;
  const old = {
    command: 'batch',
    session: bench.session,
    lowest: 1,
    atomic: false,
    ops: [set('k', 'v')],
  } as const;
  bench.batch([set('other', 'v')]);
  const done = run(machine, { ...old, number: 2 }, bench.stampMs);
  assert.equal(done.status, 'ok');
  const admin = register(machine, 1);
  const change = (change: AccessChange, number: number): Reply => {
    const { version } = machine.access;
    const access = version === 0 ? {} : { access: { user: SERVER, version } };
    const ops = [{ op: 'access', change } as const];
    return run(machine, { ...old, ...access, session: admin, number, lowest: number, ops }, bench.stampMs);
  };
  change(makeAda, 1);
  change({ action: 'switch', on: true }, 2);
  // `access-changed` guarantees that the write was not executed, so the client retries under a new number.
  assert.deepEqual(run(machine, { ...old, number: 3 }, bench.stampMs), { status: 'access-changed' });
  assert.deepEqual(run(machine, { ...old, number: 2 }, bench.stampMs), { status: 'session-expired' });
});

test('a role can grant key ranges, and write permission without read permission', () => {
  const bench = new Bench();
  const ranges = [
    { right: 'both', start: 'b', end: 'd' },
    { right: 'write', start: 'd', end: 'e' },
    { right: 'read', start: 'x', end: null },
  ] as const;
  const grants = { read: ['c'], write: [], manage: [], ranges };
  bench.change(
    { action: 'set-role', role: 'r', grants },
    { action: 'set-user', user: 'u', roles: ['r'], password },
  );
  bench.restart();
  assert.deepEqual(bench.access.roles.get('r'), grants);
  const permissions = bench.access.permissionsOf('u');
  const may = (right: 'read' | 'write'): string =>
    ['a', 'b', 'c\xff', 'd', 'd\xff', 'e', 'x', '\xff']
      .filter((key) => permissions.may(right, key))
      .join(' ');
  assert.equal(may('read'), 'b c\xff x \xff');
  assert.equal(may('write'), 'b c\xff d d\xff');
  assert.deepEqual(
    [
      permissions.mayRange('write', 'b', 'e'),
      permissions.mayRange('read', 'b', 'e'),
      permissions.mayRange('read', 'y', null),
      permissions.mayRange('read', 'a', null),
      permissions.mayAll('read'),
    ],
    [true, false, true, false, false],
  );
});

test('changing a password revokes its login tokens but no other tokens', () => {
  const bench = new Bench();
  const token = { action: 'add-token', user: 'ada', hash: 'aGFzaA==', ttlMs: 0 } as const;
  bench.change(makeAda, { ...token, token: 'kept' }, { ...token, token: 'login', isLogin: true });
  bench.change({ action: 'set-user', user: 'ada', roles: ['admin'] });
  assert.equal(bench.access.ownerOf('login'), 'ada');
  bench.restart();
  bench.change({ action: 'set-user', user: 'ada', password });
  assert.deepEqual([bench.access.ownerOf('login'), bench.access.ownerOf('kept')], [undefined, 'ada']);
  bench.restart();
});
