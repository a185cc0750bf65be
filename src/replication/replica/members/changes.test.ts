import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import { memberId, type ConfState } from '../../raft/types.ts';
import { beginChange, type ChangeAnswer, type MemberChange } from './changes.ts';
import type { ServersRecord } from '../log/envelope.ts';
import { AddressBook } from './address-book.ts';

const at = (host: string, logPort = 9_000): ServerEndpoints => ({ host, logPort, clients: ['kvraft:8000'] });

const FORMER_SERVER = 99;

/** A mock leader of servers that still use their configured addresses. Its records are applied immediately. */
function leaderOf(voters: readonly number[], hosts: readonly string[] = []) {
  const servers = new Map(voters.map((server) => [server, at(hosts[server] ?? `kv-${server}`)]));
  const addressBook = new AddressBook(new MemoryStorage(), { own: at('kv-0'), servers, changed: new Set() });
  const conf: ConfState = { voters, votersOutgoing: [], learners: [], learnersNext: [] };
  const transfers: number[] = [];
  const node = {
    id: 0,
    role: 'leader' as const,
    appliedIndex: 9,
    lastIndex: 9,
    proposeConfChange: () => assert.fail('only a removal changes the configuration'),
    confState: () => conf,
    confStateAt: () => conf,
    progress: () => voters.map((member) => ({ member, recentActive: member !== 2 }) as never),
    transferLeadership: (to: number) => transfers.push(to) > 0,
  };
  const recorder = {
    isInFlight: false,
    write: (entries: ServersRecord['entries']) => addressBook.apply({ record: 'servers', entries }),
  };
  const change = (wish: MemberChange): ChangeAnswer =>
    beginChange(wish, {
      prefer: () => undefined,
      node,
      addressBook,
      recorder,
      known: [memberId(FORMER_SERVER, 1)],
      logTimeMs: 0,
    });
  return { change, addressBook, recorder, transfers };
}

const reasonOf = (answer: ChangeAnswer): string => ('reason' in answer ? answer.reason : answer.state);

test('the first change records all addresses in the state, and reports done when it is repeated', () => {
  const { change, addressBook } = leaderOf([0, 1, 2]);
  const wish: MemberChange = { kind: 'add', server: 3, place: at('kv-3'), copy: false };
  assert.deepEqual([change(wish), change(wish)], [{ state: 'begun' }, { state: 'done' }]);
  assert.deepEqual(addressBook.entryOf(1), { at: at('kv-1') });
  assert.deepEqual(addressBook.entryOf(3), { at: null, to: at('kv-3') });
  const forget: MemberChange = { kind: 'forget', server: 3 };
  assert.deepEqual([change(forget), change(forget)], [{ state: 'begun' }, { state: 'done' }]);
  assert.equal(addressBook.entryOf(3), undefined);
});

test('a pending move is cancelled by a move to the current address', () => {
  const { change, addressBook } = leaderOf([0, 1, 2]);
  change({ kind: 'move', server: 1, place: at('new') });
  assert.deepEqual(addressBook.entryOf(1), { at: at('kv-1'), to: at('new') });
  change({ kind: 'move', server: 1, place: at('kv-1') });
  assert.deepEqual(addressBook.entryOf(1), { at: at('kv-1') });
});

test('impossible changes are refused with a reason', () => {
  const { change, recorder } = leaderOf([0, 1, 2]);
  const add = { kind: 'add', server: 3, copy: false } as const;
  assert.match(
    reasonOf(change({ ...add, server: 1, place: at('x') })),
    /server 1 is already a member.*member move/,
  );
  assert.match(
    reasonOf(change({ ...add, place: at('kv-1', 7_000) })),
    /server 1 already uses port 8000 on kv-1/,
  );
  assert.match(reasonOf(change({ kind: 'move', server: 7, place: at('x') })), /no server 7.*member add/);
  assert.match(reasonOf(change({ kind: 'forget', server: 1 })), /remove it instead/);
  recorder.isInFlight = true;
  assert.equal(change({ ...add, place: at('x') }).state, 'not-yet');
  const alone = leaderOf([0]);
  assert.match(
    reasonOf(alone.change({ kind: 'move', server: 0, place: at('x') })),
    /server 0 is the only voter/,
  );
});

test('no server can be added at a port that an old incarnation of another server still uses', () => {
  const { change, addressBook } = leaderOf([0, 1, 2]);
  addressBook.hear(1, { ...at('kv-1'), isReplicated: true });
  addressBook.apply({ record: 'servers', entries: { 1: { at: at('new') } } });
  const add: MemberChange = { kind: 'add', server: 3, place: at('kv-1'), copy: false };
  assert.match(reasonOf(change(add)), /server 1 already uses port 9000 on kv-1/);
  const next = memberId(1, 1);
  addressBook.retain(
    { voters: [0, next, 2], votersOutgoing: [], learners: [], learnersNext: [] },
    () => false,
  );
  assert.equal(change(add).state, 'begun');
});

test('a loopback address is not recorded for a cluster that spans several machines', () => {
  const { change, addressBook } = leaderOf([0, 1, 2], ['localhost']);
  assert.match(
    reasonOf(change({ kind: 'move', server: 1, place: at('x') })),
    /server 0 at localhost.*cannot reach/,
  );
  assert.equal(addressBook.isReplicated, false);
  const local = leaderOf([0, 1, 2], ['localhost', '127.0.0.1', '127.0.0.2']);
  assert.match(
    reasonOf(local.change({ kind: 'add', server: 3, place: at('x', 7), copy: false })),
    /other machines cannot reach/,
  );
  assert.equal(reasonOf(local.change({ kind: 'move', server: 1, place: at('x') })), 'begun');
  assert.equal(addressBook.isUsableAddress(1, at('localhost')), false);
  assert.equal(local.addressBook.isUsableAddress(2, at('localhost')), true);
});

test('leadership is transferred only to a voter that is responding', () => {
  const { change, transfers } = leaderOf([0, 1, 2]);
  const to = (server: number): string => reasonOf(change({ kind: 'transfer', server }));
  assert.deepEqual([to(0), to(1)], ['done', 'begun']);
  assert.match(to(2), /is not responding/);
  assert.match(to(9), /is not a voter/);
  assert.deepEqual(transfers, [1]);
});

const enlistment = { kind: 'enlist', server: 7, copy: false, replicasMin: 1, isNew: true } as const;

test('a new server enlists under an unused id, even at the address of a member', () => {
  const { change, addressBook } = leaderOf([0], ['localhost']);
  const place = at('10.0.0.1');
  const own: MemberChange = { ...enlistment, server: 0, place, replicasMin: 0, isNew: false };
  for (const wish of [own, { ...enlistment, place }])
    assert.deepEqual([change(wish), change(wish)], [{ state: 'begun' }, { state: 'done' }]);
  assert.deepEqual(addressBook.entryOf(0), { at: place, voting: { replicasMin: 0 } });
  assert.deepEqual(addressBook.entryOf(7), { at: null, to: place, voting: { replicasMin: 1 } });
  assert.equal(addressBook.replicasMin, 0, 'a server that has not joined does not count');
  change({ ...own, copy: true, replicasMin: 2 });
  assert.deepEqual(addressBook.entryOf(0), { at: place, copy: true, voting: { replicasMin: 2 } });
  assert.equal(addressBook.replicasMin, 2);
  assert.match(reasonOf(change({ ...enlistment, place: at('other') })), /id 7 is taken/);
  assert.match(reasonOf(change({ ...enlistment, place, server: 0 })), /id 0 is taken/);
  assert.match(reasonOf(change({ ...enlistment, place, server: FORMER_SERVER })), /is taken/);
  assert.match(reasonOf(change({ ...enlistment, place, isNew: false })), /7 is not a member/);
});
