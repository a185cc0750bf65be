import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limits } from '../../common/limits.ts';
import { silentLogger } from '../../base/logger.ts';
import { RELEASE } from '../../common/releases.ts';
import type { TransportHandler } from '../net/transport.ts';
import { lonelyServer } from '#test/support/replication/replica/lonely-server.js';
import { ClusterRelease } from './members/cluster-release.ts';

test('a message that was waiting for a disk write is dropped if its term has ended', () => {
  const { start, run, sent } = lonelyServer();
  const { replica } = start(0, 1, 2);
  run();
  const vote = { type: 'RequestVote', to: 0, preVote: false, transfer: false } as const;
  const ask = (from: number, term: number): void =>
    replica.peers.onMessage(from, { ...vote, from, term, lastLogIndex: 0, lastLogTerm: 0 });
  const termsOfVotes = (): number[] =>
    sent.flatMap((message) => (message.type === 'RequestVoteResponse' ? [message.term] : []));
  ask(1, 1);
  run();
  assert.deepEqual(termsOfVotes(), [1]);
  ask(1, 2);
  // Run just long enough for the write to start but not finish.
  run(0.05);
  ask(2, 3);
  run();
  assert.deepEqual(termsOfVotes(), [1, 3]);
});

test('a server that has lost acknowledged entries logs an error once', () => {
  const errors: string[] = [];
  const logger = { ...silentLogger, error: (_fields: object, message: string) => errors.push(message) };
  const { start, run } = lonelyServer(logger);
  const { replica } = start(0, 1, 2);
  const heartbeat = { type: 'Heartbeat', from: 1, to: 0, term: 1, readRound: 0 } as const;
  replica.peers.onMessage(1, { ...heartbeat, leaderCommit: 5 });
  run();
  assert.equal(errors.length, 1);
  assert.match(errors[0] ?? '', /to be rebuilt from the others: it has acknowledged entries up to 5/);
});

test('a command that no server could apply is refused before it reaches the log', () => {
  const { start, run } = lonelyServer();
  const { replica } = start(0);
  run();
  const outcomes: unknown[] = [];
  replica.propose(new Uint8Array(limits.entryBytesMax + 1), Infinity, (outcome) =>
    outcomes.push(outcome.ok || [outcome.error.code, outcome.error.outcome]),
  );
  run();
  assert.deepEqual(outcomes, [['TOO_LARGE', 'not-applied']]);
});

test('while prefetching is active, the keys of a command are fetched before it is applied', () => {
  const { start, run } = lonelyServer();
  const { replica, store, machine } = start(0);
  run();
  const prefetcher = { isActive: false };
  const appliedAtFetch: number[] = [];
  const startCommand = (): number => appliedAtFetch.push(store.position.index);
  Object.defineProperty(store, 'prefetcher', { value: prefetcher });
  Object.defineProperty(machine, 'prefetch', { value: { startCommand } });
  const propose = (): number => {
    const { index } = store.position;
    replica.propose(Uint8Array.of(0xff), Infinity, () => undefined);
    run(100);
    assert.ok(store.position.index > index);
    return index;
  };
  propose();
  prefetcher.isActive = true;
  const before = propose();
  assert.deepEqual(appliedAtFetch, [before]);
});

test('entries that are committed together are applied in separate turns if each takes long', (t) => {
  const { start, run, clockOf, sentWhileBlocked } = lonelyServer();
  const { replica, store } = start(0, 1, 2);
  run();
  const clock = clockOf();
  let [busyMs, turn] = [0, 0];
  const [monotonicMs, nextTurn] = [clock.monotonicMs.bind(clock), clock.nextTurn.bind(clock)];
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + busyMs);
  t.mock.method(clock, 'nextTurn', (callback: () => void) => nextTurn(() => (turn++, callback())));
  const turns: number[] = [];
  const advance = store.advance.bind(store);
  t.mock.method(store, 'advance', (...position: Parameters<typeof advance>) => {
    turns.push(turn);
    for (let step = 0; step < 100; step++, busyMs++) store.onAccess();
    advance(...position);
  });
  // A follower answers only once it has stored the term.
  replica.peers.onMessage(1, { type: 'Heartbeat', from: 1, to: 0, term: 1, readRound: 0, leaderCommit: 0 });
  run(100);
  const data = new Uint8Array(0);
  const entries = [1, 2, 3].map((index) => ({ index, term: 1, type: 'normal' as const, stampMs: 0, data }));
  const base = { from: 1, to: 0, term: 1, prevLogIndex: 0, prevLogTerm: 0 };
  replica.peers.onMessage(1, { type: 'AppendEntries', ...base, entries, leaderCommit: 3 });
  run();
  assert.equal(store.position.index, 3);
  assert.equal(new Set(turns).size, 3);
  const sent = new Set(sentWhileBlocked.map(({ type }) => type));
  assert.deepEqual([...sent], ['Stalled', 'HeartbeatResponse']);
});

/** Appends one empty entry from the leader 1, which has committed the one before. */
function appendAt(replica: { readonly peers: TransportHandler }, index: number): void {
  const entries = [{ index, term: 1, type: 'normal' as const, stampMs: 0, data: new Uint8Array(0) }];
  const before = { prevLogIndex: index - 1, prevLogTerm: Math.min(1, index - 1), leaderCommit: index - 1 };
  replica.peers.onMessage(1, { type: 'AppendEntries', from: 1, to: 0, term: 1, ...before, entries });
}

test('a follower asks to learn of commits at once while its entries take long to apply', (t) => {
  const { start, run, clockOf, sent } = lonelyServer();
  const { replica, store } = start(0, 1, 2);
  t.mock.method(ClusterRelease.prototype, 'tick', function (this: ClusterRelease) {
    this.current = RELEASE;
  });
  run();
  const clock = clockOf();
  let [busyMs, applyMs] = [0, 0];
  const [monotonicMs, advance] = [clock.monotonicMs.bind(clock), store.advance.bind(store)];
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + busyMs);
  t.mock.method(store, 'advance', (...position: Parameters<typeof advance>) => {
    busyMs += applyMs;
    advance(...position);
  });
  const asked = [0, 0.1, 5, 5, 0.1].map((ms, at) => {
    applyMs = ms;
    appendAt(replica, at + 1);
    run(20);
    return sent.findLast((message) => message.type === 'AppendEntriesResponse')?.isWatched;
  });
  assert.deepEqual(asked, [false, false, true, true, false]);
});

test('the messages of a turn are sent before its entries are applied', (t) => {
  const { start, run, sent, flushed } = lonelyServer();
  const { replica, store } = start(0, 1, 2);
  appendAt(replica, 1);
  run(20);
  const advance = store.advance.bind(store);
  const lastFlushed: unknown[] = [];
  t.mock.method(store, 'advance', (...position: Parameters<typeof advance>) => {
    lastFlushed.push(flushed().at(-1)?.type);
    advance(...position);
  });
  sent.length = 0;
  replica.peers.onMessage(1, { type: 'Heartbeat', from: 1, to: 0, term: 1, readRound: 0, leaderCommit: 1 });
  run(20);
  assert.deepEqual(lastFlushed, ['HeartbeatResponse']);
});
