import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { Proposals } from './proposals.ts';
import type { ProposeOutcome } from '../replicator.ts';

const command = Buffer.from('command');

function setUp(count: number): {
  proposals: Proposals<string>;
  outcomes: Map<number, ProposeOutcome<string>>;
} {
  const proposals = new Proposals<string>({ monotonicMs: () => 0 }, () => undefined);
  const outcomes = new Map<number, ProposeOutcome<string>>();
  for (let id = 1; id <= count; id++) proposals.add(command, 1_000, (outcome) => outcomes.set(id, outcome));
  return { proposals, outcomes };
}

const ids = (proposals: Proposals<string>, nowMs = 0): number[] =>
  proposals.takeUnsent(nowMs).map(({ id }) => id);

function errorOf(outcome: ProposeOutcome<string> | undefined): KvraftError {
  assert.ok(outcome !== undefined && !outcome.ok);
  return outcome.error;
}

test('proposals are sent once, in call order', () => {
  const { proposals } = setUp(3);
  assert.deepEqual(ids(proposals), [1, 2, 3]);
  assert.deepEqual(ids(proposals), []);
});

test('a proposal completes once, with the result of its first application', () => {
  const { proposals, outcomes } = setUp(1);
  ids(proposals);
  proposals.complete(1, 'first', 1);
  proposals.complete(1, 'second', 1);
  assert.deepEqual(outcomes.get(1), { ok: true, result: 'first', mayBeRepeat: false });
  assert.equal(proposals.bytes, 0);
});

test('a proposal made before a snapshot was installed is marked as a possible repeat', () => {
  const { proposals, outcomes } = setUp(1);
  proposals.replacedState();
  proposals.add(command, 1_000, (outcome) => outcomes.set(2, outcome));
  for (const id of ids(proposals)) proposals.complete(id, '', 1);
  assert.deepEqual(outcomes.get(1), { ok: true, result: '', mayBeRepeat: true });
  assert.deepEqual(outcomes.get(2), { ok: true, result: '', mayBeRepeat: false });
});

test('after a leader change, all pending proposals are resent in order', () => {
  const { proposals } = setUp(3);
  ids(proposals);
  proposals.complete(2, '', 1);
  proposals.returnAll();
  assert.deepEqual(ids(proposals), [1, 3]);
});

test('a proposal whose only send is refused fails as not applied', () => {
  const { proposals, outcomes } = setUp(1);
  ids(proposals);
  proposals.refuse(1, new KvraftError('NO_SPACE', 'full'));
  assert.equal(errorOf(outcomes.get(1)).outcome, 'not-applied');
});

test('a refusal after an earlier send that may have arrived leaves the outcome unknown', () => {
  const { proposals, outcomes } = setUp(1);
  ids(proposals);
  proposals.returnAll();
  ids(proposals);
  proposals.refuse(1, new KvraftError('NO_SPACE', 'full'));
  assert.equal(errorOf(outcomes.get(1)).outcome, 'unknown');
});

test('a proposal times out as not applied if its send certainly failed, and as unknown otherwise', () => {
  const { proposals, outcomes } = setUp(2);
  ids(proposals);
  proposals.returnUnsent(1);
  proposals.expire(999);
  assert.equal(outcomes.size, 0);
  proposals.expire(1_000);
  assert.equal(errorOf(outcomes.get(1)).code, 'TIMEOUT');
  assert.equal(errorOf(outcomes.get(1)).outcome, 'not-applied');
  assert.equal(errorOf(outcomes.get(2)).outcome, 'unknown');
});

test('proposals that time out before they are sent leave the queue', () => {
  const { proposals } = setUp(0);
  proposals.add(command, 2_000, () => undefined);
  ids(proposals);
  proposals.add(command, 1_000, () => undefined);
  proposals.expire(1_000);
  assert.deepEqual([proposals.hasUnsent, proposals.hasSent], [false, true]);
});

test('only sends that are old enough count as lost', () => {
  const { proposals } = setUp(1);
  ids(proposals, 100);
  proposals.add(command, 1_000, () => undefined);
  ids(proposals, 200);
  proposals.returnSentBefore(150);
  assert.deepEqual(ids(proposals, 300), [1]);
});

test('proposals that a slow leader has not reached yet are not presumed lost', () => {
  let nowMs = 0;
  const proposals = new Proposals<string>({ monotonicMs: () => nowMs }, () => undefined);
  for (const sentMs of [10, 20, 30]) {
    proposals.add(command, 10_000, () => undefined);
    ids(proposals, sentMs);
  }
  nowMs = 200;
  proposals.complete(1, '', 1);
  proposals.returnSentBefore(150);
  assert.deepEqual(ids(proposals), []);
  proposals.complete(3, '', 1);
  proposals.returnSentBefore(150);
  assert.deepEqual(ids(proposals), [2], 'a later proposal overtook it');
});

test('a proposal that completed while it was queued is not sent', () => {
  const { proposals } = setUp(2);
  proposals.complete(1, '', 1);
  assert.deepEqual(ids(proposals), [2]);
});

test('failAll reports sent proposals as unknown and unsent ones as not applied', () => {
  const { proposals, outcomes } = setUp(1);
  ids(proposals);
  proposals.add(command, 1_000, (outcome) => outcomes.set(2, outcome));
  proposals.failAll(new KvraftError('STOPPED', 'stopping'));
  assert.equal(errorOf(outcomes.get(1)).outcome, 'unknown');
  assert.equal(errorOf(outcomes.get(2)).outcome, 'not-applied');
  assert.equal(proposals.count, 0);
});

test('large commands are sent a few at a time, and small ones overtake them', () => {
  let turns = 0;
  const proposals = new Proposals<string>({ monotonicMs: () => 0 }, () => turns++);
  const add = (bytes: number): void => proposals.add(Buffer.alloc(bytes), 1_000, () => undefined);
  const MIB = 1024 * 1024;
  for (const bytes of [8 * MIB, 8 * MIB, 10, MIB, MIB, 10]) add(bytes);
  assert.deepEqual(ids(proposals), [3, 6, 1]);
  assert.deepEqual([proposals.hasUnsent, proposals.hasSent], [false, true]);
  add(10);
  assert.deepEqual(ids(proposals), [7]);
  proposals.complete(1, '', 1);
  assert.equal(turns, 1, 'the next large command can be sent');
  assert.deepEqual(ids(proposals), [2]);
  proposals.complete(2, '', 1);
  assert.deepEqual(ids(proposals), [4, 5]);
  proposals.returnAll();
  assert.deepEqual(ids(proposals), [3, 6, 7, 4, 5]);
});
