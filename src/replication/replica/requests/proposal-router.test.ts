import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RawNode } from '../../raft/raw-node.ts';
import type { Forward, PeerMessage, Transport } from '../../net/transport.ts';
import { decodeEntry, encodeProposals } from '../log/envelope.ts';
import { ProposalRouter } from './proposal-router.ts';

const LEADER = 3;

/** A router on a mock node, which starts as the leader and accepts every proposal. */
function leader(): {
  router: ProposalRouter<string>;
  sent: PeerMessage[];
  state: {
    role: string;
    proposed: number;
    nowMs: number;
    notifiedIndex: number;
    notifications: number;
    backlog: number;
    entryBytesMax: number;
    uncommittedBytes: number;
    uncommittedBytesMax: number;
    isConnected: boolean;
    /** How many bytes of a sliced command have been applied. */
    arrivedBytes: number;
  };
} {
  const sent: PeerMessage[] = [];
  const state = {
    role: 'leader',
    proposed: 0,
    nowMs: 0,
    notifiedIndex: 0,
    notifications: 0,
    backlog: 0,
    entryBytesMax: Infinity,
    uncommittedBytes: 0,
    uncommittedBytesMax: Infinity,
    isConnected: true,
    arrivedBytes: 0,
  };
  const node = {
    id: 1,
    leaderId: LEADER,
    get role() {
      return state.role;
    },
    get uncommittedBytes() {
      return state.uncommittedBytes;
    },
    propose: (data: Uint8Array) => {
      state.uncommittedBytes += data.length;
      return ++state.proposed;
    },
    sendCommit: () => {
      state.notifications++;
      return state.notifiedIndex;
    },
  } as unknown as RawNode;
  const transport = {
    send: (_to: number, message: PeerMessage) => state.isConnected && sent.push(message) > 0,
  } as unknown as Transport;
  const clock = { monotonicMs: () => state.nowMs } as never;
  const router = new ProposalRouter<string>({
    node,
    transport,
    clock,
    boot: 1,
    entryBytes: 1_000,
    logTimeMs: () => 0,
    backlog: () => state.backlog,
    sizeRefusal: (entryBytes) => (entryBytes > state.entryBytesMax ? 'too large' : ''),
    uncommittedBytesMax: () => state.uncommittedBytesMax,
    schedule: () => undefined,
    wholeBytesMax: 100,
    sliceBytes: 100,
    sliced: { arrivedBytes: () => state.arrivedBytes },
  });
  return { router, sent, state };
}

const forward = (proposal: number, boot = 7): Forward => ({
  type: 'Forward',
  proposal,
  data: encodeProposals([{ origin: 2, boot, id: 1, command: Uint8Array.of(1) }]),
});

test('a duplicate of an appended forward is not refused, even if the leader is overloaded by then', () => {
  const { router, sent, state } = leader();
  router.onForward(2, forward(1), true);
  router.onForward(2, forward(1), false);
  assert.equal(state.proposed, 1);
  assert.deepEqual(sent, []);
});

test('a duplicate of an appended forward is not refused after leadership is lost, because the entry may still commit', () => {
  const { router, sent, state } = leader();
  router.onForward(2, forward(1), true);
  state.role = 'follower';
  router.onForward(2, forward(1), false);
  assert.deepEqual(sent, []);
});

test('a forward with the same number from a restarted sender is not a duplicate', () => {
  const { router, sent, state } = leader();
  router.onForward(2, forward(1), true);
  router.onForward(2, forward(1, 8), true);
  assert.equal(state.proposed, 2);
  router.onForward(2, forward(2, 8), false);
  assert.deepEqual(sent, [{ type: 'ForwardRefused', proposal: 2, reason: 'overloaded', detail: '' }]);
});

test('an entry that is too large for the disk is not appended, whether it is forwarded or local', () => {
  const { router, sent, state } = leader();
  state.entryBytesMax = 1;
  const logged: string[] = [];
  router.add(Uint8Array.of(1), 1_000, (outcome) => logged.push(outcome.ok ? 'done' : outcome.error.message));
  router.send(true, state.nowMs);
  router.onForward(2, forward(1), true);
  assert.equal(state.proposed, 0);
  assert.deepEqual(logged, ["the leader's disk is not accepting writes: too large"]);
  assert.deepEqual(sent, [{ type: 'ForwardRefused', proposal: 1, reason: 'no-space', detail: 'too large' }]);
});

test('entries that fit on the disk only one at a time are refused until the earlier ones commit', () => {
  const { router, sent, state } = leader();
  state.entryBytesMax = forward(1).data.length;
  for (const proposal of [1, 2]) router.onForward(2, forward(proposal), true);
  assert.deepEqual(sent, [{ type: 'ForwardRefused', proposal: 2, reason: 'no-space', detail: 'too large' }]);
  state.uncommittedBytes = 0;
  router.onForward(2, forward(3), true);
  assert.equal(state.proposed, 2);
});

test("the leader's disk error reaches proposers on the leader and on followers", () => {
  const { router, sent, state } = leader();
  const logged: string[] = [];
  const add = (): void =>
    router.add(Uint8Array.of(1), 1_000, (outcome) =>
      logged.push(outcome.ok ? 'done' : outcome.error.message),
    );
  router.refusal = 'EROFS: read-only file system';
  add();
  router.send(true, state.nowMs);
  router.onForward(2, forward(1), true);
  const [refused] = sent;
  assert.ok(refused?.type === 'ForwardRefused');

  state.role = 'follower';
  router.refusal = '';
  add();
  router.send(false, state.nowMs);
  router.onRefused(LEADER, refused);
  const message = "the leader's disk is not accepting writes: EROFS: read-only file system";
  assert.deepEqual(logged, [message, message]);
});

test('a forward that is presumed lost is forgotten, even while its proposal is still in flight', () => {
  const { router, sent, state } = leader();
  state.role = 'follower';
  router.add(Uint8Array.of(1), 10_000, () => undefined);
  router.send(false, state.nowMs);
  state.nowMs = 2_001;
  router.tick(state.nowMs, 500);
  router.send(false, state.nowMs);
  assert.equal(sent.length, 2);
  router.onRefused(LEADER, { type: 'ForwardRefused', proposal: 1, reason: 'overloaded', detail: '' });
  assert.equal(router.sendInMs(state.nowMs), Infinity, 'a late refusal does not requeue a resent proposal');
});

test('a proposal that cannot be sent to the leader is retried soon, and times out as not applied', () => {
  const { router, sent, state } = leader();
  state.role = 'follower';
  state.isConnected = false;
  const outcomes: string[] = [];
  const add = (deadlineMs: number): void =>
    router.add(Uint8Array.of(1), deadlineMs, (outcome) =>
      outcomes.push(outcome.ok ? 'done' : outcome.error.outcome),
    );
  add(10_000);
  add(20);
  router.send(false, state.nowMs);
  assert.equal(router.sendInMs(state.nowMs), 50);
  state.nowMs += 50;
  router.tick(state.nowMs, 500);
  assert.deepEqual(outcomes, ['not-applied']);
  state.isConnected = true;
  assert.equal(router.sendInMs(state.nowMs), 0);
  router.send(false, state.nowMs);
  assert.equal(sent.length, 1);
});

test('a follower is sent the commit index until it covers the entry that the follower forwarded', () => {
  const { router, state } = leader();
  router.onForward(2, forward(1), true);
  assert.equal(state.proposed, 1);
  for (const notifiedIndex of [0, 0, 1]) {
    state.notifiedIndex = notifiedIndex;
    router.notifyCommit();
  }
  assert.equal(state.notifications, 3);
  router.notifyCommit();
  assert.equal(state.notifications, 3);
  router.awaits(2, 2);
  router.awaits(2, 1);
  router.notifyCommit();
  state.notifiedIndex = 2;
  router.notifyCommit();
  router.notifyCommit();
  assert.equal(state.notifications, 5, 'the same holds for other entries that the follower awaits');
});

test('while proposals are in flight, new ones are batched for at most a millisecond', () => {
  const { router, state } = leader();
  const add = (): void => router.add(Uint8Array.of(1), 1_000, () => undefined);
  assert.equal(router.sendInMs(0), Infinity);
  add();
  assert.equal(router.sendInMs(0), 0);
  router.send(true, state.nowMs);
  add();
  add();
  assert.equal(router.sendInMs(0), 1);
  router.applied(1, 1, 'done', 1);
  assert.equal(router.sendInMs(0), 0, 'nothing is in flight any more');
  router.send(true, state.nowMs);
  assert.equal(state.proposed, 2, 'both in one entry');
  add();
  assert.equal(router.sendInMs(1), 0, 'the batch in flight has used up its time');
});

test('a large command is sent in slices, a few at a time, and small commands overtake it', () => {
  const { router, sent, state } = leader();
  state.role = 'follower';
  const slices = (): string[] =>
    sent.splice(0).flatMap((message) => {
      const content = message.type === 'Forward' ? decodeEntry(message.data) : null;
      if (content?.kind === 'proposals') return ['whole'];
      return content?.kind === 'slice' ? [String(content.slice.offset)] : [];
    });
  const execute = (offset: number, arrivedBytes: number): void => {
    const bytes = new Uint8Array(Math.min(100, 950 - offset));
    router.sliceExecuted(1, { id: 1, commandBytes: 950, offset, bytes }, arrivedBytes);
    router.sendSlices(true);
  };
  router.add(new Uint8Array(950), 100_000, () => undefined);
  router.send(true, state.nowMs);
  router.sendSlices(true);
  assert.deepEqual(slices(), ['0', '100', '200', '300']);
  router.add(Uint8Array.of(1), 100_000, () => undefined);
  router.send(true, state.nowMs);
  execute(0, 100);
  assert.deepEqual(slices(), ['whole', '400']);
  // The second slice was lost, so the following ones are ignored.
  for (const offset of [200, 300]) execute(offset, 100);
  assert.deepEqual(slices(), []);
  execute(400, 100);
  assert.deepEqual(slices(), ['100', '200', '300', '400']);
  // A new leader is sent only the slices that have not been applied.
  state.arrivedBytes = 500;
  router.onLeaderChange();
  router.send(true, state.nowMs);
  router.sendSlices(true);
  assert.deepEqual(slices(), ['whole', '500', '600', '700', '800']);
  router.onRefused(LEADER, { type: 'ForwardRefused', proposal: 14, reason: 'overloaded', detail: '' });
  router.sendSlices(true);
  assert.deepEqual(slices(), []);
  state.nowMs += 50;
  router.sendSlices(true);
  assert.deepEqual(slices(), ['700', '800']);
});

test("batches are spaced out as the store's backlog grows, long before writes stop", () => {
  const { router, state } = leader();
  const batchesIn = (ms: number): number => {
    let batches = 0;
    state.nowMs += ms;
    for (const end = state.nowMs + ms; state.nowMs < end; state.nowMs++) {
      router.add(Uint8Array.of(1), Infinity, () => undefined);
      if (router.sendInMs(state.nowMs) > 0) continue;
      router.send(true, state.nowMs);
      batches++;
    }
    return batches;
  };
  const batches = [0, 0.5, 0.6, 0.8, 1].map((backlog) => {
    state.backlog = backlog;
    return batchesIn(1_000);
  });
  assert.deepEqual(batches, [1_000, 1_000, 250, 28, 10]);
});

test('a burst enters the log only as fast as it is committed, if the disk has little space', () => {
  const { router, state } = leader();
  state.uncommittedBytesMax = 1_500;
  for (let added = 0; added < 50; added++) router.add(new Uint8Array(90), Infinity, () => assert.fail());
  const proposed = [0, 1, 2, 3].map(() => {
    state.uncommittedBytes = 0;
    router.send(true, 0);
    router.send(true, 0);
    return state.proposed;
  });
  assert.deepEqual(proposed, [2, 4, 6, 6]);
});
