import assert from 'node:assert/strict';
import { test } from 'node:test';
import { integrity } from '#test/support/server/problems/observations.js';
import { NO_CONF } from '../../replication/raft/config.ts';
import { memberId } from '../../replication/raft/types.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import { bestForSkip, isAlone, objectionTo, objectionToSkip, type Peer, type Survey } from './checks.ts';

const own: Survivor = {
  ...{
    member: 0,
    clusterId: 'old',
    lastIndex: 10,
    lastTerm: 2,
    commitIndex: 9,
    lastEntryAt: null,
    firstView: null,
    version: 0,
  },
  conf: { ...NO_CONF, voters: [0, 1, 2, 3, 4] },
};

const peer = (id: number, log: Partial<Survivor> = {}, more: Partial<Peer> = {}): Peer => ({
  ...{
    id,
    clusterId: 'old',
    commitIndex: 9,
    lastApplied: 9,
    isServing: false,
    places: [],
    ...integrity({}),
    survivor: { ...own, member: id, ...log },
  },
  ...more,
});

const objection = (peers: readonly Peer[], more: Partial<Survey> = {}): string =>
  objectionTo({ own, peers, monitors: [], silent: [], ...more }) ?? '';

test('logs are compared by term first, and the newest is named', () => {
  assert.equal(objection([peer(1, { lastTerm: 1, lastIndex: 99 })]), '');
  assert.match(
    objection([peer(1, { lastIndex: 11 }), peer(7, { lastTerm: 3 })]),
    /^server 7 has a newer log/,
  );
  assert.match(objection([peer(1, {}, { survivor: null, commitIndex: 11 })]), /^server 1 has a newer log/);
});

test('only voters with their data count towards a surviving majority', () => {
  assert.match(objection([peer(1), peer(2)]), /start server 0/);
  assert.match(objection([peer(0), peer(1), peer(2)]), /reach each other/);
  assert.equal(objection([peer(1), peer(2, { member: memberId(2, 1) })]), '');
  assert.equal(objection([peer(1), peer(2, {}, { clusterId: '' })]), '');
  assert.equal(
    objection([peer(1), peer(2, { lastIndex: 99 }, { clusterId: 'accident', isServing: true })]),
    '',
  );
});

test('a survivor in a joint configuration needs both majorities', () => {
  const joint = { ...own, conf: { ...NO_CONF, voters: [0], votersOutgoing: [0, 1] } };
  assert.equal(isAlone(joint), false);
  assert.equal(objection([], { own: joint }), '');
});

test('a majority does not count if only a spare has the end of the joint configuration that keeps it from voting', () => {
  const spare = { ...own, member: 4, lastIndex: 11, conf: { ...NO_CONF, voters: [0, 1, 2] } };
  const joint = { conf: { ...NO_CONF, voters: [0, 1, 2], votersOutgoing: [0, 1, 3] } };
  assert.equal(objection([peer(1, joint), peer(2, joint)], { own: spare }), '');
  assert.match(
    objection([peer(1, { ...spare, member: 1 }), peer(2, joint)], { own: spare }),
    /enough members/,
  );
});

test('a leader whose log ends with its own removal needs no recovery until that is committed', () => {
  const leaving = { ...own, lastIndex: 11, commitIndex: 10, conf: { ...NO_CONF, voters: [1] } };
  const other = peer(1, { conf: { ...NO_CONF, voters: [own.member, 1] } });
  assert.match(objection([other], { own: leaving }), /enough members/);
  assert.equal(objection([other], { own: { ...leaving, commitIndex: 11 } }), '');
});

test('a stopped server that the view service would appoint needs no recovery', () => {
  const service = {
    clusterId: 'old',
    role: 'leader',
    primary: 1,
    backup: 0,
    inSync: true,
    waiting: 'both are down',
  };
  const under = (changes: object): string =>
    objection([], { own: { ...own, conf: NO_CONF }, monitors: [{ ...service, ...changes }] });
  assert.match(under({}), /start server 0/);
  assert.match(under({ backup: 2, waiting: '' }), /without losing a write/);
  assert.equal(under({ inSync: false }), '');
  assert.equal(under({ clusterId: 'other' }), '');
});

test('a skip uses the server with all writes, and never undoes what a running server has applied', () => {
  const stopped = { ...own, lastWrite: '10/2' };
  const objection = (other: Peer): string =>
    objectionToSkip({ own: stopped, peers: [other], monitors: [], silent: [] }, 10) ?? '';
  const elected = peer(1, { lastIndex: 11, lastTerm: 3, lastWrite: '10/2' });
  const longer = peer(2, { lastIndex: 11, lastWrite: '11/2' });
  assert.equal(objection(elected), '');
  assert.match(objection(longer), /^server 2 has a newer log/);
  assert.match(objection({ ...elected, lastApplied: 10 }), /^server 1 has applied log entry 10/);
  assert.equal(bestForSkip([peer(0, stopped), longer])?.id, 2);
  assert.equal(bestForSkip([peer(0, stopped), elected])?.id, 0);
});
