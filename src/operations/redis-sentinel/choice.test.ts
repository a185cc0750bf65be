import assert from 'node:assert/strict';
import { test } from 'node:test';
import { choose, type Observation } from './choice.ts';
import type { Report } from './report.ts';

const SOME_REPLICA = [{ host: 'b', port: 1 }];

const server = (address: string, follows: string | null, report: Partial<Report>): Observation => ({
  ...{ address, follows, isMonitored: address === 'a' },
  report: {
    ...{ runId: address, cluster: 'old', isMaster: false, master: null, isLinkUp: false },
    ...{ replicas: [], priority: 100, offset: 0, isAnnounced: true, ...report },
  },
});
const master = (address: string, report: Partial<Report> = {}): Observation =>
  server(address, null, { isMaster: true, replicas: SOME_REPLICA, ...report });
const replica = (address: string, of: string, report: Partial<Report> = {}): Observation =>
  server(address, of, { isLinkUp: true, ...report });
const empty = master('a', { cluster: 'new', replicas: [] });
const leaderless = replica('b', 'a', { isLinkUp: false });

function outcome(servers: readonly Observation[], known = 'old', current = 'a'): string {
  const choice = choose(servers, new Set(servers.flatMap(({ follows }) => follows ?? [])), known, current);
  return `${choice.master} of ${choice.members.map(({ address }) => address).join('')} in ${choice.cluster}`;
}

test('the master is the one that most members name, even if it cannot be reached', () => {
  assert.equal(outcome([master('a'), master('b'), replica('c', 'b')]), 'b of abc in old');
  assert.equal(outcome([replica('b', 'a'), replica('c', 'a')]), 'a of bc in old');
  assert.equal(outcome([master('b'), replica('c', 'a')]), 'b of bc in old');
  assert.equal(outcome([master('b', { offset: 1 }), master('a')]), 'a of ba in old');
  assert.equal(outcome([leaderless]), 'null of b in old');
});

test('a first server that has returned empty is the master only while no member responds', () => {
  for (const known of ['old', '']) {
    assert.equal(outcome([empty, leaderless], known), 'null of b in old');
    assert.equal(outcome([empty, replica('b', 'a')], known), 'null of b in old');
  }
  assert.equal(outcome([empty, master('b', { replicas: [] })]), 'b of b in old');
  assert.equal(outcome([empty]), 'a of a in old');
});

test('a cluster with replicas replaces one that has vanished, and the monitored address decides between two', () => {
  const other = { cluster: 'other' };
  const servers = [master('x', other), replica('y', 'x', other), master('a', { cluster: 'new' })];
  assert.equal(outcome(servers), 'a of a in new');
  assert.equal(outcome(servers, 'other'), 'x of xy in other');
});

test('while the images change, a waiting replica does not hide Redis, nor a Redis replica the new primary', () => {
  const waiting = replica('b', 'a', { cluster: 'placeholder', isLinkUp: false, priority: 0 });
  assert.equal(outcome([master('a', { cluster: '', replicas: [] }), waiting], ''), 'a of a in ');
  assert.equal(outcome([empty, replica('b', 'a', { cluster: '', isLinkUp: false })], ''), 'a of a in ');
});

test('a server behind a load balancer counts once, at its own address', () => {
  assert.equal(outcome([master('a', { runId: 'b' }), master('b'), replica('c', 'b')]), 'b of bc in old');
});
