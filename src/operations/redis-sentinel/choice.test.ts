import assert from 'node:assert/strict';
import { test } from 'node:test';
import { choose, type Observation } from './choice.ts';
import { parseReport, type Report } from './report.ts';

const SOME_REPLICA = [{ host: 'b', port: 1 }];

/** `a` is the monitored address, and `b` that of a `known-replica`. */
const server = (address: string, follows: string | null, report: Partial<Report>): Observation => ({
  ...{ address, follows, isMonitored: address === 'a', isConfigured: 'ab'.includes(address) },
  report: {
    ...{ runId: address, cluster: 'old', ids: [report.cluster ?? 'old'], formerIds: [] },
    ...{ hasOthers: false, isMaster: false, master: null, isLinkUp: false },
    ...{ replicas: [], priority: 100, offset: 0, isAnnounced: true, ...report },
  },
});
const master = (address: string, report: Partial<Report> = {}): Observation =>
  server(address, null, { isMaster: true, replicas: SOME_REPLICA, ...report });
const replica = (address: string, of: string, report: Partial<Report> = {}): Observation =>
  server(address, of, { isLinkUp: true, ...report });
const pair = (first: string, second: string, report: Partial<Report> = {}): Observation[] => [
  master(first, report),
  replica(second, first, report),
];
const redis = (...ids: string[]): Partial<Report> => ({ cluster: '', ids });
const empty = master('a', { cluster: 'new', replicas: [] });
const leaderless = replica('b', 'a', { isLinkUp: false });
const other = { cluster: 'other' };

/** The masters after each of these observations. */
function mastersOf(known: string, ...steps: (readonly Observation[])[]): string {
  let identity = { ids: known === '' ? [] : [known], earlier: [] } as Parameters<typeof choose>[2];
  return steps
    .map((servers) => {
      const choice = choose(servers, new Set(), identity, 'a');
      identity = choice.identity;
      return choice.master ?? '-';
    })
    .join('');
}

function outcome(servers: readonly Observation[], known = 'old'): string {
  const listed = new Set(servers.flatMap(({ follows }) => follows ?? []));
  const choice = choose(servers, listed, { ids: known === '' ? [] : [known], earlier: [] }, 'a');
  return `${choice.master} of ${choice.members.map(({ address }) => address).join('')} in ${choice.identity.ids.join()}`;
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
  assert.equal(mastersOf('old', [empty], [empty, ...pair('x', 'y')]), 'ax');
  assert.equal(outcome([...pair('a', 'x', { cluster: 'new' }), leaderless]), 'null of b in old');
});

test('a known replica that has never replicated is not the master', () => {
  for (const report of [other, redis('1')])
    assert.equal(outcome([master('b', { ...report, replicas: [] })], ''), 'null of  in ');
  for (const report of [{ hasOthers: true }, { formerIds: ['older'] }, redis('2', '1')])
    assert.match(outcome([master('b', { ...report, replicas: [] })], ''), /^b of b/);
});

test('another service at former addresses is never a member', () => {
  for (const report of [other, redis('other')])
    for (const servers of [pair('x', 'y', report), pair('b', 'y', report), [replica('a', 'x', report)]])
      assert.equal(outcome(servers), 'null of  in old');
  assert.equal(outcome([master('x', other), replica('y', 'x')]), 'null of y in old');
  assert.equal(outcome(pair('x', 'y', other), ''), 'null of  in ');
});

test('a new cluster at the monitored address replaces one that has vanished, until that returns there', () => {
  assert.equal(outcome([...pair('x', 'y', other), master('a', { cluster: 'new' })]), 'a of a in new');
  const moved = pair('x', 'y', other);
  assert.equal(
    mastersOf('old', pair('a', 'y', other), [...moved, ...pair('v', 'w')], [...moved, ...pair('w', 'a')]),
    'axw',
  );
});

test('a successor is followed at any address, unless the cluster still has a master', () => {
  const successor = master('x', { cluster: 'new', formerIds: ['older', 'old'], replicas: [] });
  assert.equal(outcome([successor, leaderless, master('a', other)]), 'x of x in new');
  assert.equal(outcome([successor, ...pair('b', 'c')]), 'b of bc in old');
});

test('Redis is recognized through failovers and restarts, but not by its address', () => {
  const stranger = master('x', { ...redis('other'), runId: 'stranger' });
  const steps = [
    pair('a', 'x', redis('1')),
    [master('x', redis('2', '1')), replica('y', 'x', redis('2', '1'))],
    [master('x', { ...redis('3'), runId: 'again' }), replica('y', 'x', redis('3'))],
    [stranger, replica('y', 'x', { ...redis('3'), isLinkUp: false })],
    [stranger, master('z', { ...redis('4', '3'), replicas: [] })],
  ];
  assert.equal(mastersOf('', ...steps), 'axx-z');
});

test('while the images change, a waiting replica does not hide Redis, nor a Redis replica the new primary', () => {
  const waiting = replica('b', 'a', { cluster: 'placeholder', isLinkUp: false, priority: 0 });
  const orphan = replica('b', 'a', { ...redis('1'), isLinkUp: false });
  for (const known of ['', '1']) {
    assert.equal(mastersOf(known, [master('a', { ...redis('1'), replicas: [] }), waiting]), 'a');
    assert.equal(mastersOf(known, [empty, orphan]), 'a');
  }
  assert.equal(mastersOf('old', pair('x', 'a', redis('2'))), 'x');
});

test('a server behind a load balancer counts once, at its own address', () => {
  const servers = [master('a', { runId: 'x' }), ...pair('x', 'c')];
  for (const known of ['old', 'vanished', '']) assert.equal(outcome(servers, known), 'x of xc in old');
});

test('a report has the replication ids that the server has', () => {
  const [own, none, former] = ['1', '0', '2'].map((digit) => digit.repeat(40));
  const info = `role:master\r\nmaster_replid:${own}\r\nmaster_replid2:${none}\r\nkvraft_former_replids:${former},${own}\r\n`;
  const { ids, formerIds } = parseReport(info) ?? {};
  assert.deepEqual([ids, formerIds], [[own], [former, own]]);
});
