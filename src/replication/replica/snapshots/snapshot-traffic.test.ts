import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import { RELEASE } from '../../../common/releases.ts';
import type { SnapshotChunk, Transport } from '../../net/transport.ts';
import { ManualClock } from '#test/support/replication/net/transport.js';
import type { ProgressState } from '../../raft/tracker/progress.ts';
import type { Store } from '../../../storage/store/store.ts';
import { encodeConf } from '../members/membership.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotTraffic, type SnapshotNode } from './snapshot-traffic.ts';

const FOLLOWER = 2;
const TICK_MS = 100;

/** A leader that sends snapshots to one follower. */
class Leader {
  readonly clock = new ManualClock();
  readonly failures = FailureLog.of(silentLogger, this.clock);
  readonly traffic: SnapshotTraffic;
  /** The chunks that await an acknowledgement. */
  chunks: SnapshotChunk[] = [];
  /** The number of transfers started. */
  starts = 0;
  /** The size of a snapshot. */
  bytes = 0;
  state: ProgressState = 'snapshot';

  constructor() {
    const node: SnapshotNode = {
      id: 1,
      term: 1,
      leaderId: 1,
      commitIndex: 9,
      pendingSnapshotIndex: 0,
      confStateAt: () => ({ voters: [1, FOLLOWER], votersOutgoing: [], learners: [], learnersNext: [] }),
      snapshotStarted: () => this.starts++,
      // The follower responds again immediately, and still needs a snapshot.
      snapshotFailed: (member) => this.traffic.sendTo(member),
      step: () => undefined,
      progress: () => [{ member: FOLLOWER, state: this.state, matchIndex: 0, recentActive: true }],
    };
    const position = { index: 9, term: 1, stampMs: 0 };
    this.traffic = new SnapshotTraffic({
      node,
      store: {
        bytesOnDisk: 1_400,
        freePageBytes: 300,
        entryBytesOnDisk: 200,
        openSnapshot: () => {
          const chunks = this.bytes === 0 ? [] : [{ length: this.bytes } as Uint8Array];
          return { position, next: () => chunks.pop() ?? null, close: () => undefined };
        },
      } as unknown as Store,
      transport: {
        send: (_to: number, chunk: SnapshotChunk) => this.chunks.push(chunk),
      } as unknown as Transport,
      clock: this.clock,
      logger: this.failures,
      release: { current: RELEASE, needs: { release: 1, version: '' }, need: () => undefined },
      timeline: () => ({ terms: [], lastIndex: 0 }),
      onDiverged: () => undefined,
      firstTransfer: 1,
      onChange: () => undefined,
    });
  }

  /**
   * Advances the clock while the follower responds to each chunk with `answer`. Returns the number of
   * transfers started.
   */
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

test('failed transfers are retried soon for small snapshots, and rarely for large ones', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  leader.startsWithin(hourMs, 'failed');
  assert.equal(leader.startsWithin(61_000, 'failed'), 4);
  leader.bytes = 5_000_000_000;
  leader.startsWithin(hourMs, 'failed');
  const starts = leader.startsWithin(hourMs, 'failed');
  assert.ok(starts > 10 && starts < 20, `${starts} in an hour`);
});

test('transfers that keep failing are reported until one succeeds or the leader changes', () => {
  const leader = new Leader();
  for (const end of [() => leader.startsWithin(20_000, 'taken'), () => leader.traffic.onLeaderChange()]) {
    leader.traffic.sendTo(FOLLOWER);
    leader.startsWithin(60_000, 'failed');
    assert.equal(leader.failures.current[0]?.peer, FOLLOWER);
    end();
    assert.equal(leader.failures.current.length, 0);
  }
});

test('the retry delay is reset when the follower reconnects or a snapshot succeeds', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  leader.startsWithin(hourMs, 'failed');
  leader.traffic.onConnected(FOLLOWER);
  assert.equal(leader.startsWithin(2_000, 'failed'), 1, 'a reconnection resets the delay');
  leader.state = 'replicate';
  leader.startsWithin(hourMs, 'taken');
  leader.state = 'snapshot';
  leader.traffic.sendTo(FOLLOWER);
  assert.equal(leader.startsWithin(2_000, 'failed'), 1, 'a success resets the delay');
});

test('a transfer that immediately follows a finished or unfinished one is not cut short', () => {
  for (const answer of ['taken', 'busy'] as const) {
    const leader = new Leader();
    leader.traffic.sendTo(FOLLOWER);
    leader.startsWithin(1_000, answer);
    leader.traffic.sendTo(FOLLOWER);
    assert.equal(leader.startsWithin(20_000, 'busy'), 0, answer);
  }
});

test('an abandoned snapshot is released in transfer or after it, and is followed by a new one', () => {
  for (const answer of ['busy', 'taken'] as const) {
    const leader = new Leader();
    leader.traffic.sendTo(FOLLOWER);
    leader.startsWithin(1_000, answer);
    assert.notEqual(leader.traffic.sentTo(FOLLOWER), undefined);
    leader.traffic.abandon(FOLLOWER, 'no space');
    assert.equal(leader.traffic.sentTo(FOLLOWER), undefined);
    assert.equal(leader.startsWithin(2_000, 'busy'), 1, answer);
  }
});

test('a new transfer does not abort a snapshot that the core has accepted', () => {
  const node = {
    id: FOLLOWER,
    term: 1,
    leaderId: 1,
    commitIndex: 0,
    pendingSnapshotIndex: 0,
  };
  const install = {
    finish: (done: (error: null) => void) => done(null),
    abort: () => assert.fail('an accepted snapshot was aborted'),
  };
  const traffic = new SnapshotTraffic({
    node: Object.assign(node, { step: () => (node.pendingSnapshotIndex = 9) }) as unknown as SnapshotNode,
    store: { beginInstall: () => install } as unknown as Store,
    transport: { send: () => undefined } as unknown as Transport,
    clock: new ManualClock(),
    logger: silentLogger,
    release: { current: RELEASE, needs: { release: 1, version: '' }, need: () => undefined },
    timeline: () => ({ terms: [], lastIndex: 0 }),
    onDiverged: () => undefined,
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

test('a follower that was slow to stage a snapshot gets more time to install it', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  leader.startsWithin(20_000, 'busy');
  assert.equal(leader.startsWithin(45_000, 'taken'), 0);
  assert.equal(leader.startsWithin(10_000, 'taken'), 1);
});

test('a follower answers a repeated chunk while its disk is still writing that chunk', () => {
  const acks: unknown[] = [];
  const receiver = new SnapshotReceiver({
    store: { files: {}, beginInstall: () => ({ finish: () => undefined }) } as unknown as Store,
    logger: FailureLog.of(silentLogger, new ManualClock()),
    release: { need: () => undefined },
    ack: (_to, { next, failed }) => acks.push({ next, failed }),
    accepts: () => true,
    onStaged: () => undefined,
  });
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  receiver.onChunk(1, leader.chunks[0]!);
  receiver.onChunk(1, leader.chunks[0]!);
  assert.deepEqual(acks, [{ next: 0, failed: false }]);
});

test('a transfer to a follower with a hung disk fails', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  assert.deepEqual([leader.startsWithin(170_000, 'busy'), leader.startsWithin(20_000, 'busy')], [0, 1]);
});

test('a follower refuses a snapshot that cannot fit before it stages any of it, but not for ever', () => {
  const leader = new Leader();
  leader.traffic.sendTo(FOLLOWER);
  const eventsWith = (freeBytes: number, offers: number): string[] => {
    const events: string[] = [];
    const receiver = new SnapshotReceiver({
      store: {
        files: { freeBytes: () => freeBytes },
        beginInstall: () => ({ finish: () => events.push('staged') }),
      } as unknown as Store,
      logger: leader.failures,
      release: { need: () => undefined },
      ack: () => undefined,
      accepts: () => true,
      onStaged: () => undefined,
    });
    receiver.onLackOfSpace = () => void events.push('unfit');
    for (let transfer = 0; transfer < offers; transfer++)
      receiver.onChunk(1, { ...leader.chunks[0]!, transfer });
    return events;
  };
  assert.deepEqual(eventsWith(1_000, 1), ['staged']);
  assert.deepEqual(eventsWith(999, 4), ['unfit', 'unfit', 'unfit', 'staged']);
});
