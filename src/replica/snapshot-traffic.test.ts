import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../base/logger.ts';
import type { SnapshotChunk, Transport } from '../net/transport.ts';
import { ManualClock } from '../net/transport.test-support.ts';
import type { ProgressState } from '../raft/tracker/progress.ts';
import type { Store } from '../store/store.ts';
import { encodeConf } from './members/membership.ts';
import { SnapshotTraffic, type SnapshotNode } from './snapshot-traffic.ts';

const FOLLOWER = 2;
const TICK_MS = 100;

/** A leader that sends snapshots to one follower. */
class Leader {
  readonly clock = new ManualClock();
  readonly traffic: SnapshotTraffic;
  /** Pieces that wait for an answer. */
  chunks: SnapshotChunk[] = [];
  /** Snapshots that were begun. */
  starts = 0;
  /** What one takes. */
  bytes = 0;
  state: ProgressState = 'snapshot';

  constructor() {
    const node: SnapshotNode = {
      id: 1,
      term: 1,
      role: 'leader',
      leaderId: 1,
      commitIndex: 9,
      pendingSnapshotIndex: 0,
      confStateAt: () => ({ voters: [1, FOLLOWER], votersOutgoing: [], learners: [], learnersNext: [] }),
      snapshotStarted: () => this.starts++,
      // It is heard again at once, and its log is as far behind as before.
      snapshotFailed: (member) => this.traffic.sendTo(member),
      step: () => undefined,
      progress: () => [{ member: FOLLOWER, state: this.state, matchIndex: 0, recentActive: true }],
    };
    const position = { index: 9, term: 1, stampMs: 0 };
    this.traffic = new SnapshotTraffic({
      node,
      store: {
        openSnapshot: () => {
          const pieces = this.bytes === 0 ? [] : [{ length: this.bytes } as Uint8Array];
          return { position, next: () => pieces.pop() ?? null, close: () => undefined };
        },
      } as unknown as Store,
      transport: {
        send: (_to: number, chunk: SnapshotChunk) => this.chunks.push(chunk),
      } as unknown as Transport,
      clock: this.clock,
      logger: silentLogger,
      release: { needs: { release: 1, version: '' }, need: () => undefined },
      firstTransfer: 1,
      onChange: () => undefined,
    });
  }

  /** Lets time pass in which the follower answers each piece in this way. Returns how many snapshots were begun. */
  startsWithin(ms: number, answer: 'taken' | 'failed' | 'busy'): number {
    const before = this.starts;
    for (const endMs = this.clock.monotonicMs() + ms; this.clock.monotonicMs() < endMs;) {
      const chunks = this.chunks;
      this.chunks = answer === 'busy' ? chunks : [];
      for (const { transfer, seq } of chunks) {
        const next = answer === 'busy' ? seq : seq + 1;
        this.traffic.onAck(FOLLOWER, { type: 'SnapshotAck', transfer, next, failed: answer === 'failed' });
      }
      this.traffic.tick(this.clock.monotonicMs());
      this.clock.advance(TICK_MS);
    }
    return this.starts - before;
  }
}

const hourMs = 3_600_000;

test('a follower that takes no snapshot is tried again soon, and seldom where much is sent in vain', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  leader.startsWithin(hourMs, 'failed');
  assert.equal(leader.startsWithin(61_000, 'failed'), 4);
  leader.bytes = 5_000_000_000;
  leader.startsWithin(hourMs, 'failed');
  const starts = leader.startsWithin(hourMs, 'failed');
  assert.ok(starts > 10 && starts < 20, `${starts} in an hour`);
});

test('a follower that was started again is not left waiting, nor is one that a snapshot has reached', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  leader.startsWithin(hourMs, 'failed');
  leader.traffic.onConnected(FOLLOWER);
  assert.equal(leader.startsWithin(2_000, 'failed'), 1, 'one that was started again is not left waiting');
  leader.state = 'replicate';
  leader.startsWithin(hourMs, 'taken');
  leader.state = 'snapshot';
  leader.traffic.sendTo(FOLLOWER);
  assert.equal(leader.startsWithin(2_000, 'failed'), 1, 'the first one after that is made up for soon');
});

test('a snapshot that follows another at once, which arrived or did not, has all the time that it needs', () => {
  for (const answer of ['taken', 'busy'] as const) {
    const leader = new Leader();
    leader.traffic.sendTo(FOLLOWER);
    leader.startsWithin(1_000, answer);
    leader.traffic.sendTo(FOLLOWER);
    assert.equal(leader.startsWithin(20_000, 'busy'), 0, answer);
  }
});

test('a new transfer does not abort a snapshot that the core has accepted', () => {
  const node = {
    id: FOLLOWER,
    term: 1,
    role: 'follower',
    leaderId: 1,
    commitIndex: 0,
    pendingSnapshotIndex: 0,
  };
  const install = {
    finish: (done: (error: null) => void) => done(null),
    abort: () => assert.fail('it was accepted'),
  };
  const traffic = new SnapshotTraffic({
    node: Object.assign(node, { step: () => (node.pendingSnapshotIndex = 9) }) as unknown as SnapshotNode,
    store: { beginInstall: () => install } as unknown as Store,
    transport: { send: () => undefined } as unknown as Transport,
    clock: new ManualClock(),
    logger: silentLogger,
    release: { needs: { release: 1, version: '' }, need: () => undefined },
    firstTransfer: 1,
    onChange: () => undefined,
  });
  const chunk: SnapshotChunk = {
    ...{
      type: 'SnapshotChunk',
      transfer: 1,
      seq: 0,
      term: 1,
      index: 9,
      indexTerm: 1,
      stampMs: 0,
      last: true,
    },
    conf: encodeConf({ voters: [1, FOLLOWER], votersOutgoing: [], learners: [], learnersNext: [] }),
    data: new Uint8Array(0),
  };
  traffic.onChunk(1, chunk);
  traffic.onChunk(1, { ...chunk, transfer: 2, index: 12 });
  Object.assign(node, { term: 2, leaderId: 3 });
  traffic.onLeaderChange();
  traffic.onChunk(3, { ...chunk, term: 2, index: 12 });
  assert.equal(traffic.take(9), install);
});
