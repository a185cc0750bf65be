import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import { applyConfChange } from '../../raft/confchange/apply.ts';
import { memberId, type ConfChange, type ConfState, type MemberId } from '../../raft/types.ts';
import { Joining } from './joining.ts';
import { Moving } from './moving.ts';
import type { ServerEntry } from '../log/envelope.ts';
import { AddressBook } from './address-book.ts';
import { AddressRecorder } from './address-recorder.ts';

const at = (host: string): ServerEndpoints => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
const NEXT = memberId(1, 1);

/**
 * Server 0 is the leader of servers 0, 1 and 2, and a new incarnation of server 1 has caught up. Changes take effect
 * immediately.
 */
function leader(entry: ServerEntry, first: Partial<ConfState> = {}) {
  let conf: ConfState = {
    voters: [0, 1, 2],
    votersOutgoing: [],
    learners: [NEXT],
    learnersNext: [],
    ...first,
  };
  let nowMs = 10_000;
  const silent = new Set<MemberId>();
  const transfers: MemberId[] = [];
  const addressBook = new AddressBook(new MemoryStorage(), {
    own: at('a'),
    servers: new Map(),
    changed: new Set(),
  });
  addressBook.apply({ record: 'servers', entries: { 0: { at: at('a') }, 1: entry } });
  const node = {
    id: 0,
    term: 1,
    role: 'leader' as const,
    hearsLeader: true,
    lastIndex: 9,
    appliedIndex: 9,
    confState: () => conf,
    confStateAt: () => conf,
    progress: () =>
      [...conf.voters, ...conf.learners].map((member) => ({
        member,
        state: 'replicate' as const,
        matchIndex: 9,
        nextIndex: 10,
        recentActive: !silent.has(member),
        isLearner: conf.learners.includes(member),
      })),
    proposeConfChange: ({ steps }: ConfChange) => {
      const next = applyConfChange(conf, steps);
      assert.ok(next !== null);
      conf = {
        ...next,
        votersOutgoing: [],
        learnersNext: [],
        learners: [...next.learners, ...next.learnersNext],
      };
      return 10;
    },
    transferLeadership: (to: MemberId) => transfers.push(to) > 0,
    propose: (data: Uint8Array) => {
      const record = JSON.parse(Buffer.from(data).toString('utf8', 1)) as Parameters<AddressBook['apply']>[0];
      addressBook.apply(record);
      return 9;
    },
  };
  const transport = { send: () => true, dismiss: () => undefined };
  const shared = { node, addressBook, transport, clock: { monotonicMs: () => nowMs }, logTimeMs: () => 0 };
  const moving = new Moving(shared);
  const recorder = new AddressRecorder(shared);
  const joining = new Joining({
    ...shared,
    logger: silentLogger,
    entryOf: (server) => addressBook.entryOf(server),
    isThere: (member) => moving.isThere(member),
  });
  const tick = (ms = 25): ConfState => {
    nowMs += ms;
    for (const part of [moving, joining, recorder]) part.tick();
    return conf;
  };
  return { tick, silent, addressBook, recorder, transfers };
}

test('a silent learner is removed only if its earlier incarnation votes, and no move is pending', () => {
  const learnersAfter = (entry: ServerEntry, silentMembers: MemberId[], ms: number): readonly MemberId[] => {
    const { tick, silent } = leader(entry);
    for (const member of silentMembers) silent.add(member);
    tick();
    return tick(ms).learners;
  };
  assert.deepEqual(learnersAfter({ at: at('b') }, [NEXT], 30_000), []);
  assert.deepEqual(learnersAfter({ at: at('b') }, [NEXT], 29_000), [NEXT]);
  assert.deepEqual(learnersAfter({ at: at('b') }, [NEXT, 1], 60_000), [NEXT]);
  assert.deepEqual(learnersAfter({ at: at('b'), to: at('c') }, [NEXT], 60_000), [NEXT]);
});

test('the new incarnation takes over the vote, and the old one is removed shortly after', () => {
  const { tick, addressBook, recorder } = leader({ at: at('b'), to: at('c') });
  recorder.hear(1, at('b'));
  recorder.hear(NEXT, at('c'));
  const taken = tick();
  assert.deepEqual([taken.voters, taken.learners], [[0, 2, NEXT], [1]]);
  assert.deepEqual(addressBook.entryOf(1), { at: at('c') });
  assert.deepEqual(tick(1_000).learners, [1], 'the old incarnation finishes its requests');
  tick(500);
  assert.deepEqual(tick(1_500).learners, []);
});

test('an old incarnation that is not running is removed immediately', () => {
  const { tick, silent } = leader({ at: at('b'), to: at('c') });
  silent.add(1);
  const { voters, learners } = tick();
  assert.deepEqual([voters, learners], [[0, 2, NEXT], []]);
});

test('the new incarnation of a read replica replaces it without becoming a voter', () => {
  const copying = leader({ at: at('b'), to: at('c'), copy: true }, { voters: [0, 2], learners: [1, NEXT] });
  copying.recorder.hear(1, at('b'));
  copying.recorder.hear(NEXT, at('c'));
  for (let round = 0; round < 3; round++) copying.tick();
  const { voters, learners } = copying.tick();
  assert.deepEqual([voters, learners], [[0, 2], [NEXT]]);
  assert.deepEqual(copying.addressBook.entryOf(1), { at: at('c'), copy: true });
});

test('a leader with a pending move transfers leadership', () => {
  const { tick, addressBook, transfers } = leader({ at: at('b') });
  tick();
  assert.deepEqual(transfers, []);
  addressBook.apply({ record: 'servers', entries: { 0: { at: at('a'), to: at('x') } } });
  tick();
  tick();
  assert.equal(transfers.length, 1);
  tick(1_000);
  assert.equal(transfers.length, 2, 'the transfer is retried in case the first one failed');
});

test('leadership goes to a voter that is not moving; if all are, each leads for a while, and longer while a learner catches up', () => {
  const moving = (host: string): ServerEntry => ({ at: at(host), to: at(`${host}2`) });
  const { tick, addressBook, transfers, silent } = leader(moving('b'));
  addressBook.apply({ record: 'servers', entries: { 0: moving('a'), 2: { at: at('c') } } });
  tick();
  assert.deepEqual(transfers, [2]);
  addressBook.apply({ record: 'servers', entries: { 2: moving('c') } });
  for (let second = 0; second < 8; second++) tick(1_000);
  assert.equal(transfers.length, 1);
  silent.add(NEXT);
  tick(2_000);
  assert.equal(transfers.length, 2);
});

test('a server reconnects to announce its address once it learns that addresses are replicated', () => {
  const dismissedBy = (id: MemberId, host: string): number[] => {
    const dismissed: number[] = [];
    const servers = new Map([0, 1, 2].map((server) => [server, at(`kv-${server}`)]));
    const addressBook = new AddressBook(new MemoryStorage(), { own: at(host), servers, changed: new Set() });
    const conf: ConfState = { voters: [0, 1, 2], votersOutgoing: [], learners: [NEXT], learnersNext: [] };
    const node = { id, term: 1, role: 'follower' as const, appliedIndex: 9 };
    const recorder = new AddressRecorder({
      node: { ...node, confStateAt: () => conf, propose: () => 'not-leader' as const },
      addressBook,
      transport: { dismiss: (server) => dismissed.push(server) },
      logTimeMs: () => 0,
    });
    recorder.tick();
    assert.deepEqual(dismissed, []);
    addressBook.apply({ record: 'servers', entries: { 1: { at: at('kv-1'), to: at('new') } } });
    recorder.tick();
    recorder.tick();
    return dismissed;
  };
  assert.deepEqual(dismissedBy(NEXT, 'new'), [0, 2], 'a joining server');
  assert.deepEqual(dismissedBy(1, 'new'), [0, 2], 'a server that was down and has moved with its data');
  assert.deepEqual(dismissedBy(1, 'kv-1'), [], 'a server that is still at its recorded address');
});
