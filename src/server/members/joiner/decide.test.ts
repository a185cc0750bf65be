import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../../replication/raft/types.ts';
import { decide, type Permissions } from './decide.ts';
import type { Answer, Local, Roster } from './standing.ts';

const ALL: Permissions = { rejoins: true, rebuilds: true, recovers: true };
const NONE: Permissions = { rejoins: false, rebuilds: false };

const endpointsOf = (id: number) => ({ host: `host-${id}`, logPort: 1, clients: ['redis:1'] });
const END = { term: 2, index: 10 };

/** Server 1 of three voters, which has data and no leader. */
const OWN: Local = {
  ...{ stage: 'member', serverId: 1, member: memberId(1, 1), clusterId: 'own', replaces: [] },
  ...{
    isUnused: false,
    hasPendingEntries: false,
    hasLeader: false,
    isLeader: false,
    doubt: null,
    appliedIndex: 10,
  },
  ...{ logEnd: END, acknowledged: END, lastWrite: { term: 2, index: 8 } },
  ...{ members: [0, 1, 2], electorates: [[0, 1, 2]], connected: [] },
  entries: [0, 1, 2].map((id) => ({ id, at: endpointsOf(id) })),
};

const answer = (serverId: number, clusterId: string, fields: Partial<Answer>): Answer => ({
  ...{ stage: 'member', serverId, clusterId, replaces: [], isUnused: false, isSource: false },
  ...{ address: { host: `host-${serverId}`, port: 1 }, ...fields },
});

const timeline = (lastIndex: number, term = 2) => ({ terms: [[term, 1] as const], lastIndex });
const fellow = (id: number, fields: Partial<Answer> = {}) => answer(id, 'own', { logEnd: END, ...fields });
const stranger = (fields: Partial<Answer> = {}) => answer(0, 'other', { hasLeader: true, ...fields });
const source = (fields: Partial<Answer> = {}) => stranger({ isSource: true, ...fields });
const successor = (fields: Partial<Answer> = {}) =>
  stranger({ replaces: ['own'], continues: ['own'], ...fields });

/** An empty server at the address of a member. */
const emptied = (id: number, fields: Partial<Answer> = {}) =>
  answer(0, `empty-${id}`, { stage: 'waiting', isUnused: true, at: endpointsOf(id), ...fields });

type View = Partial<Roster> & { readonly members?: number[] };

const view = ({ members = [0, 2], ...fields }: View) => ({
  hasLeader: true,
  members,
  roster: {
    ...{ isLeader: true, appliedIndex: 20, voters: [0, 2], known: [], entries: [], areReplicated: true },
    ...fields,
  },
});

const unproven = (fields: View) =>
  fellow(0, { ...view(fields), timeline: { terms: [[2, 20]], lastIndex: 20 } });

/** The leader of the same cluster, which no longer has server 1. */
const leader = (fields: View = {}, history: Answer['timeline'] = timeline(20)) =>
  fellow(0, { timeline: history, ...view(fields) });

const JOINING = { stage: 'joining', appliedIndex: 0, at: endpointsOf(1) } as const;
const STALLED = { ...JOINING, isUnused: true, isOutageLasting: true } as const;
const WITH_IT = { members: [0, 1, 2], voters: [0, 1, 2] };
const follower = (appliedIndex: number) =>
  fellow(2, {
    timeline: timeline(appliedIndex),
    ...view({ ...WITH_IT, isLeader: false, appliedIndex }),
  });

const WAITING = { stage: 'waiting', isUnused: true } as const;
const ALONE = { stage: 'alone', hasLeader: true, members: [1], electorates: [[1]] } as const;
const CACHE = { isCache: true };
const PAIR = { members: [0, 1], electorates: [[0, 1]] };
const NEWER = { logEnd: { term: 3, index: 9 } };
const GROWN = { ...NEWER, members: [0, 1, 2, 3], electorates: [[0, 2, 3]] };
const OWN_HISTORY = { timeline: timeline(10) };
const LED = { ...OWN_HISTORY, hasLeader: true };
const fork = (fields: Partial<Answer>) =>
  fellow(0, { hasLeader: true, timeline: timeline(20, 3), ...fields });
const KNOWS_IT = { roster: view({ known: [memberId(1, 0)] }).roster };

type Row = [
  name: string,
  own: Partial<Local>,
  answers: Answer[],
  expected: string,
  permissions?: Permissions,
];

// prettier-ignore
const ROWS: Record<string, Row[]> = {
  'a server without data': [
    ['has found no server', WAITING, [], 'wait'],
    ['has found its source', WAITING, [source()], 'join'],
    ['has found another cluster', WAITING, [stranger()], 'wait'],
    ['has a source that is empty too', WAITING, [source(WAITING)], 'wait'],
    ['has a source that was replaced', WAITING, [source(), answer(2, 'new', { replaces: ['other'] })], 'wait'],
    ['has an earlier invitation', { ...WAITING, invitedTo: 'other' }, [], 'join'],
    ['has the id of a member', WAITING, [source(KNOWS_IT)], 'join'],
    ['has that id, but no permission', WAITING, [source(KNOWS_IT)], 'wait', NONE],
    ['has changed files', { ...WAITING, hasChangedFiles: true }, [source()], 'refuse changed-files'],
  ],
  'a server that has never held a key': [
    ['is invited', { ...ALONE, isUnused: true }, [source()], 'rebuild unused'],
    ['only has a caller', { ...ALONE, isUnused: true }, [stranger({ isCaller: true })], 'stay beside a rival'],
    ['has a write in its log', { ...ALONE, isUnused: true, hasPendingEntries: true }, [source()], 'stay beside a rival'],
    ['has got a replicaof', { ...ALONE, isUnused: true }, [], 'rebuild unused', { ...ALL, followsOnly: true }],
    ['has a source that is invited elsewhere', { isUnused: true }, [source({ ...WAITING, invitedTo: 'third' })], 'rebuild unused'],
    ['has a source that is invited here', { isUnused: true }, [source({ ...WAITING, invitedTo: 'own' })], 'stay'],
  ],
  'a superseded server': [
    ['has its last write in the successor', {}, [successor({ timeline: timeline(8) })], 'rebuild superseded, keeping'],
    ['has that proof, but no permission', {}, [successor({ timeline: timeline(8) })], 'refuse superseded', NONE],
    ['has a later write', {}, [successor({ timeline: timeline(7) })], 'refuse superseded'],
    ['has a write of another term', {}, [successor({ timeline: timeline(20, 3) })], 'refuse superseded'],
    ['has a write before the timeline', {}, [successor({ timeline: { terms: [[5, 9]], lastIndex: 20 } })], 'refuse superseded'],
    ['was replaced by a load with the same terms', {}, [successor({ continues: [], timeline: timeline(8) })], 'refuse superseded'],
    ['gets no timeline', {}, [successor()], 'refuse superseded'],
    ['still has a leader', { hasLeader: true }, [successor()], 'refuse superseded'],
    ['no longer hears the successor', { doubt: 'superseded' }, [], 'refuse superseded'],
    ['was discarded by a command', {}, [successor({ isChosen: true })], 'rebuild superseded, keeping'],
    ['is a cache', CACHE, [successor(CACHE)], 'rebuild cache, keeping'],
    ['is no cache, unlike the successor', {}, [successor(CACHE)], 'refuse superseded'],
  ],
  'a server that its leader does not contact': [
    ['is a member', {}, [leader({ members: [0, 1, 2] })], 'stay'],
    ['was removed', {}, [leader()], 'rebuild removed'],
    ['was removed before the timeline began', {}, [unproven({ known: [OWN.member] })], 'rebuild removed, keeping'],
    ['hears that only from a quarantined server', {}, [{ ...leader({ known: [OWN.member] }), timeline: undefined }], 'stay'],
    ['is unknown to a history that proves nothing', {}, [unproven({})], 'refuse removed'],
    ['was removed by a sole voter without proof', { electorates: [[0]] }, [unproven({ known: [OWN.member] })], 'refuse removed'],
    ['has applied its removal, which left a sole voter', { members: [0], electorates: [[0]] }, [unproven({ known: [OWN.member] })], 'rebuild removed, keeping'],
    ['was removed, and has no permission', {}, [leader()], 'refuse removed', NONE],
    ['is ahead of the one that answers', {}, [leader({ isLeader: false, appliedIndex: 9 }, timeline(9))], 'stay'],
    ['can have its addition in its log', { hasPendingEntries: true }, [leader({ appliedIndex: 10 })], 'stay'],
    ['has another history', OWN_HISTORY, [leader({}, timeline(20, 3))], 'refuse diverged'],
    ['has another history, and its id is in use there', OWN_HISTORY, [leader(WITH_IT, timeline(20, 3))], 'refuse diverged'],
    ['hears only the leader of a copy during an election', OWN_HISTORY, [leader(WITH_IT, timeline(20, 3)), fellow(2, { timeline: timeline(10) })], 'stay'],
    ['is a stale voter below cluster version 7', { isStale: true }, [unproven({ ...WITH_IT, known: [OWN.member] }), { ...follower(20), timeline: undefined, logEnd: undefined }], 'rebuild removed, keeping'],
    ['has an answer from before its own addition', OWN_HISTORY, [leader({ appliedIndex: 9 }, timeline(9))], 'stay'],
    ['has an unapplied entry that the leader has replaced', { timeline: timeline(9), appliedIndex: 9 }, [leader({}, { terms: [[2, 1], [3, 10]], lastIndex: 10 })], 'refuse diverged'],
    ['is a stale voter, and a quorum is ahead', { isStale: true }, [leader(WITH_IT), follower(20)], 'rebuild removed'],
    ['is a stale voter, and only the leader is ahead', { isStale: true }, [leader(WITH_IT), follower(9)], 'stay'],
    ['hears the leader of a copy, and its own', OWN_HISTORY, [leader(WITH_IT, timeline(20, 3)), { ...leader(), serverId: 3 }], 'rebuild removed'],
    ['hears a follower of a copy, which has replaced its id', OWN_HISTORY, [leader(WITH_IT), { ...leader({ isLeader: false, known: [memberId(1, 2)] }, timeline(20, 3)), serverId: 2 }], 'stay'],
    ['has a verdict', { doubt: 'diverged' }, [leader()], 'refuse diverged'],
    ['is joining, and expected', { appliedIndex: 0 }, [leader({ entries: [{ id: 1, at: null }] })], 'stay'],
    ['is joining, has a state, and is expected', { stage: 'joining' }, [leader({ entries: [{ id: 1, at: null }] })], 'stay'],
    ['is joining, and expected at its address', JOINING, [leader({ ...WITH_IT, entries: [{ id: 1, at: endpointsOf(1) }] })], 'stay'],
    ['is joining, but its id has another address', JOINING, [leader({ ...WITH_IT, entries: [{ id: 1, at: endpointsOf(2) }] })], 'rebuild unused'],
    ['belongs to the successor of the cluster that its source waits for', { isUnused: true, replaces: ['old'] }, [source({ stage: 'waiting', isUnused: true, invitedTo: 'old' })], 'stay'],
    ['is joining, while its source waits for another cluster', { ...JOINING, isUnused: true }, [source({ stage: 'waiting', isUnused: true, invitedTo: 'gone' })], 'stay'],
    ['has stalled, and its cluster has no leader', STALLED, [], 'rebuild stalled'],
    ['has stalled, and its id is bound to a data directory', STALLED, [leader({ ...WITH_IT, known: [OWN.member] })], 'rebuild stalled'],
    ['has stalled, and its id is bound to its own directory', { ...STALLED, isAccepted: true }, [leader({ ...WITH_IT, known: [OWN.member] })], 'stay'],
    ['has stalled, but is still awaited', STALLED, [leader({ entries: [{ id: 1, at: null }] })], 'stay'],
    ['has stalled with data', { ...STALLED, isUnused: false }, [], 'stay'],
    ['is joining, and forgotten', { appliedIndex: 0 }, [leader()], 'rebuild unused'],
  ],
  'a survivor': [
    ['only misses the others', CACHE, [], 'stay'],
    ['has lost one of three voters', {}, [emptied(0)], 'stay'],
    ['has lost two', {}, [emptied(0), emptied(2)], 'refuse lost-majority'],
    ['has lost one of two voters', PAIR, [emptied(0)], 'found'],
    ['is the older copy of one of two voters', PAIR, [emptied(0), fellow(2, { ...NEWER, members: [0, 1, 2], electorates: [[0, 1]] })], 'refuse lost-majority'],
    ['is one of two voters, and hears a server that they have removed', PAIR, [emptied(0), fellow(2, { members: [0, 1] })], 'found'],
    ['has missed the growth of its cache, whose majority survives', { ...PAIR, ...CACHE, electorates: [[0]] }, [emptied(0, CACHE), fellow(2, GROWN), fellow(3, GROWN)], 'stay'],
    ['has missed the growth of its cache, whose majority is lost', { ...PAIR, ...CACHE, electorates: [[0]] }, [emptied(0, CACHE), fellow(2, GROWN)], 'found'],
    ['is a spare', { ...PAIR, electorates: [[0]] }, [emptied(0)], 'refuse lost-majority'],
    ['has lost the outgoing voters', { electorates: [[0, 1, 2], [0]] }, [emptied(0)], 'refuse lost-majority'],
    ['is a cache', CACHE, [emptied(0, CACHE), emptied(2, CACHE)], 'found'],
    ['is a cache, unlike an emptied server', CACHE, [emptied(0, CACHE), emptied(2)], 'refuse lost-majority'],
    ['is a cache with a silent member', { ...CACHE, electorates: [[0]] }, [emptied(0, CACHE)], 'refuse lost-majority'],
    ['is the best of a cache', { ...CACHE, electorates: [[0]] }, [emptied(0, CACHE), fellow(2)], 'found'],
    ['is not the best', { ...CACHE, electorates: [[0]] }, [emptied(0, CACHE), fellow(2, { logEnd: { term: 3, index: 9 } })], 'stay'],
    ['is the best, but unknown to another', { ...CACHE, electorates: [[0]] }, [emptied(0, CACHE), fellow(2, { members: [0, 2] })], 'stay'],
    ['does not know the best', CACHE, [emptied(0, CACHE), emptied(2, CACHE), fellow(3, { members: [0, 1, 2, 3], logEnd: { term: 3, index: 9 } })], 'found'],
    ['hears a removed server that does not know the best', { ...CACHE, electorates: [[0]], members: [0, 1, 2, 3] }, [emptied(0, CACHE), fellow(2, { members: [0, 1, 2], logEnd: { term: 3, index: 9 } }), fellow(3, { members: [0, 1, 3] })], 'stay'],
    ['is unknown to another, and hears a joining server', { ...CACHE, electorates: [[0]], members: [0, 1, 2, 3] }, [emptied(0, CACHE), fellow(2, { members: [0, 2] }), fellow(3, { members: [0] })], 'stay'],
    ['finds other data at an address', PAIR, [stranger({ expected: 0 })], 'refuse other-cluster'],
    ['is a cache, and finds another one there', { ...PAIR, ...CACHE }, [stranger({ expected: 0, ...CACHE })], 'rebuild cache, keeping'],
    ['finds one that yields to it', { ...PAIR, ...CACHE }, [stranger({ expected: 0, hasLeader: false, ...CACHE })], 'refuse other-cluster'],
    ['finds one that does not yield', { ...PAIR, ...CACHE, clusterId: 'first' }, [stranger({ expected: 0, hasLeader: false, ...CACHE })], 'rebuild cache, keeping'],
  ],
  'a server whose cluster has a second history with a leader': [
    ['has a sole voter, unlike that', { ...LED, hasSoleVoter: true }, [fork({ hasSoleVoter: false })], 'refuse diverged'],
    ['has several voters', { ...LED, hasSoleVoter: false }, [fork({ hasSoleVoter: true })], 'stay beside a rival'],
    ['has a sole voter, like that', { ...LED, hasSoleVoter: true }, [fork({ hasSoleVoter: true })], 'stay beside a rival'],
    ['is only behind', { ...LED, hasSoleVoter: true }, [fork({ hasSoleVoter: false, timeline: timeline(20) })], 'stay'],
  ],
  'a member': [
    ['has a quorum and a stranger as its source', { hasLeader: true }, [source()], 'stay beside a rival'],
    ['hears of another recovery of its former cluster', { hasLeader: true, replaces: ['old'] }, [stranger({ replaces: ['old'] })], 'stay beside a rival'],
    ['hears that the cluster which it has replaced still serves', { hasLeader: true, replaces: ['other'] }, [source(), fellow(2, { replaces: ['other'] })], 'stay beside a rival'],
    ['has no quorum', {}, [source()], 'refuse other-cluster'],
    ['is about to invite its source', {}, [source({ stage: 'alone', isUnused: true, expected: 0 })], 'stay'],
    ['has a quorum and changed files', { hasLeader: true, hasChangedFiles: true }, [], 'refuse changed-files'],
  ],
};

function outcomeOf([, own, answers, , permissions = ALL]: Row): string {
  const decision = decide({ ...OWN, ...own }, answers, permissions);
  if (decision.step === 'refuse') return `refuse ${decision.conflict}`;
  if (decision.step === 'rebuild') return `rebuild ${decision.reason}${decision.keeps ? ', keeping' : ''}`;
  return decision.step === 'stay' && decision.rival !== undefined ? 'stay beside a rival' : decision.step;
}

for (const [subject, rows] of Object.entries(ROWS))
  test(`the decisions of ${subject}`, () => {
    assert.deepEqual(
      rows.map((row) => `${row[0]}: ${outcomeOf(row)}`),
      rows.map((row) => `${row[0]}: ${row[3]}`),
    );
  });
