import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryStorage } from '../../kv/memory-storage.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import { memberId, type ConfState } from '../../raft/types.ts';
import { beginChange, type ChangeAnswer, type MemberChange } from './changes.ts';
import type { ServersRecord } from '../envelope.ts';
import { AddressBook } from './address-book.ts';

const at = (host: string, logPort = 9_000): ServerEndpoints => ({ host, logPort, clients: ['kvraft:8000'] });

/** The leader of some servers, which go by their configuration so far. What it writes is executed at once. */
function leaderOf(voters: readonly number[], release = 2, hosts: readonly string[] = []) {
  const servers = new Map(voters.map((server) => [server, at(hosts[server] ?? `kv-${server}`)]));
  const places = new AddressBook(new MemoryStorage(), { own: at('kv-0'), servers, changed: new Set() });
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
    write: (entries: ServersRecord['entries']) => places.apply({ record: 'servers', entries }),
  };
  const change = (wish: MemberChange): ChangeAnswer =>
    beginChange(wish, { node, places, recorder, release, known: [], logTimeMs: 0 });
  return { change, places, recorder, transfers };
}

const reasonOf = (answer: ChangeAnswer): string => ('reason' in answer ? answer.reason : answer.state);

test('the first change has the state say where all are, and is done when it is asked for again', () => {
  const { change, places } = leaderOf([0, 1, 2]);
  const wish: MemberChange = { kind: 'add', server: 3, place: at('kv-3'), copy: false };
  assert.deepEqual([change(wish), change(wish)], [{ state: 'begun' }, { state: 'done' }]);
  assert.deepEqual(places.entryOf(1), { at: at('kv-1') });
  assert.deepEqual(places.entryOf(3), { at: null, to: at('kv-3') });
  const forget: MemberChange = { kind: 'forget', server: 3 };
  assert.deepEqual([change(forget), change(forget)], [{ state: 'begun' }, { state: 'done' }]);
  assert.equal(places.entryOf(3), undefined);
});

test('a move can be taken back before it happens', () => {
  const { change, places } = leaderOf([0, 1, 2]);
  change({ kind: 'move', server: 1, place: at('new') });
  assert.deepEqual(places.entryOf(1), { at: at('kv-1'), to: at('new') });
  change({ kind: 'move', server: 1, place: at('kv-1') });
  assert.deepEqual(places.entryOf(1), { at: at('kv-1') });
});

test('what cannot be is refused, with the reason', () => {
  const { change, recorder } = leaderOf([0, 1, 2]);
  const add = { kind: 'add', server: 3, copy: false } as const;
  assert.match(reasonOf(change({ ...add, server: 1, place: at('x') })), /server 1 is a member.*member move/);
  assert.match(reasonOf(change({ ...add, place: at('kv-1', 7_000) })), /server 1 has port 8000 of kv-1/);
  assert.match(reasonOf(change({ kind: 'move', server: 7, place: at('x') })), /no server 7.*member add/);
  assert.match(reasonOf(change({ kind: 'forget', server: 1 })), /remove it/);
  recorder.isInFlight = true;
  assert.equal(change({ ...add, place: at('x') }).state, 'not-yet');
  const alone = leaderOf([0]);
  assert.match(reasonOf(alone.change({ kind: 'move', server: 0, place: at('x') })), /no other server votes/);
  const old = leaderOf([0, 1, 2], 1);
  assert.match(reasonOf(old.change({ ...add, place: at('x') })), /stands at release 1/);
});

test('nobody else comes to a port where an earlier life of a server still runs', () => {
  const { change, places } = leaderOf([0, 1, 2]);
  places.hear(1, { ...at('kv-1'), isReplicated: true });
  places.apply({ record: 'servers', entries: { 1: { at: at('new') } } });
  const add: MemberChange = { kind: 'add', server: 3, place: at('kv-1'), copy: false };
  assert.match(reasonOf(change(add)), /server 1 has port 9000 of kv-1/);
  const next = memberId(1, 1);
  places.retain({ voters: [0, next, 2], votersOutgoing: [], learners: [], learnersNext: [] }, () => false);
  assert.equal(change(add).state, 'begun');
});

test('no server is written down by a name that only its own machine knows', () => {
  const { change, places } = leaderOf([0, 1, 2], 2, ['localhost']);
  assert.match(
    reasonOf(change({ kind: 'move', server: 1, place: at('x') })),
    /server 0 localhost.*cannot find it/,
  );
  assert.equal(places.isReplicated, false);
  const local = leaderOf([0, 1, 2], 2, ['localhost', '127.0.0.1', '127.0.0.2']);
  assert.match(
    reasonOf(local.change({ kind: 'add', server: 3, place: at('x', 7), copy: false })),
    /cannot find it/,
  );
  assert.equal(reasonOf(local.change({ kind: 'move', server: 1, place: at('x') })), 'begun');
  assert.equal(places.believes(1, at('localhost')), false);
  assert.equal(local.places.believes(2, at('localhost')), true);
});

test('the leadership goes to a server that votes and answers', () => {
  const { change, transfers } = leaderOf([0, 1, 2]);
  const to = (server: number): string => reasonOf(change({ kind: 'transfer', server }));
  assert.deepEqual([to(0), to(1)], ['done', 'begun']);
  assert.match(to(2), /does not answer/);
  assert.match(to(9), /has no vote/);
  assert.deepEqual(transfers, [1]);
});
