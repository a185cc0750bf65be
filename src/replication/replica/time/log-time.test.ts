import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '../../../base/clock.ts';
import type { StateMachine } from '../../../common/state-machine.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { Deadlines, LogTime, type DeadlineParts } from './log-time.ts';

test('log time advances with the local clock and adopts each newer timestamp from the leader', () => {
  let nowMs = 5_000;
  const clock: Pick<Clock, 'monotonicMs'> = { monotonicMs: () => nowMs };
  const time = new LogTime(clock as Clock, 100);
  assert.equal(time.nowMs(), 100);
  nowMs += 50.5;
  assert.equal(time.nowMs(), 150);
  time.observe(140, 1);
  nowMs += 10;
  assert.equal(time.nowMs(), 150, "a leader's first timestamp is adopted");
  time.observe(120, 1);
  assert.equal(time.nowMs(), 150, 'a delayed entry is ignored');
  time.observe(151, 1);
  assert.equal(time.nowMs(), 151);
  nowMs += 10;
  time.observe(151, 1);
  assert.equal(time.nowMs(), 161, 'a repeated timestamp is ignored');
  time.observe(1_000, 1);
  nowMs += 1;
  assert.equal(time.nowMs(), 1_001, 'the leader overrides a server that has just started');
});

test("timestamps of earlier leaders are ignored, so that the current leader's TTLs do not expire early", () => {
  let nowMs = 0;
  const clock: Pick<Clock, 'monotonicMs'> = { monotonicMs: () => nowMs };
  const time = new LogTime(clock as Clock, 0);
  time.observe(5_000, 1);
  time.observe(1_000, 2);
  assert.equal(time.nowMs(), 1_000, 'the new leader is behind the old one');
  time.observe(5_100, 1);
  assert.equal(time.nowMs(), 1_000, 'a delayed timestamp from the previous leader');
  time.lead(3);
  nowMs += 100;
  time.observe(1_000, 2);
  time.observe(1_050, 3);
  assert.equal(time.nowMs(), 1_100, 'a leader keeps its own time');
});

test('each timestamp from the leader corrects the drift of a fast local clock', () => {
  let nowMs = 0;
  const clock: Pick<Clock, 'monotonicMs'> = { monotonicMs: () => nowMs };
  const time = new LogTime(clock as Clock, 0);
  for (let second = 1; second <= 3_600; second++) {
    nowMs += 1_050;
    time.observe(second * 1_000, 1);
  }
  nowMs += 10;
  assert.equal(time.nowMs(), 3_600_010);
});

test("the rounded timestamps of a leader's own entries do not slow its log time", () => {
  let nowMs = 0;
  const clock: Pick<Clock, 'monotonicMs'> = { monotonicMs: () => nowMs };
  const time = new LogTime(clock as Clock, 0);
  time.lead(1);
  for (let entry = 0; entry < 1_000; entry++) {
    nowMs += 1.9;
    time.observe(time.nowMs(), 1);
  }
  assert.equal(time.nowMs(), 1_900);
});

/** The deadlines of a server that has just lost its leader. `appended` collects the outages that it reports. */
function afterLoss(hasRelease = true) {
  const time = { nowMs: 0 };
  const clock = { monotonicMs: () => time.nowMs } as Clock;
  const node = {
    role: 'follower' as CoreNode['role'],
    term: 1,
    hearsLeader: false,
    lastIndex: 5,
    lastStampMs: 0,
  };
  const position = { index: 5 };
  const appended: number[] = [];
  const log = { isFull: false };
  const machine: Partial<StateMachine> = {
    nextDeadlineMs: () => null,
    resumeCommand: ({ durationMs }) => Buffer.from(String(durationMs)),
  };
  const parts = {
    node,
    machine,
    store: { position },
    clock,
    identity: { hasRelease },
    options: { electionTimeoutMs: 500 },
  };
  const appendOwn = (command: Uint8Array): number | null => {
    if (log.isFull) return null;
    appended.push(Number(Buffer.from(command).toString()));
    return ++node.lastIndex;
  };
  const deadlines = new Deadlines(parts as unknown as DeadlineParts, { appendOwn }, new LogTime(clock, 0), {
    unreportedMs: 0,
  });
  const tickAt = (nowMs: number): void => deadlines.tick((time.nowMs = nowMs));
  const elect = (): void =>
    void Object.assign(node, { role: 'leader', term: node.term + 1, hearsLeader: true });
  return { node, position, appended, log, tickAt, elect };
}

test('a leader reports the outage before its term once, as soon as the log accepts it', () => {
  const { appended, log, tickAt, elect } = afterLoss();
  tickAt(4_000);
  elect();
  log.isFull = true;
  tickAt(5_000);
  log.isFull = false;
  for (const nowMs of [5_025, 5_050, 5_500]) tickAt(nowMs);
  assert.deepEqual(appended, [5_025]);
});

test('a leader reports its own pause, but not the time that it took to apply a report', () => {
  const { node, position, appended, tickAt, elect } = afterLoss();
  elect();
  tickAt(100);
  position.index = node.lastIndex;
  tickAt(3_000);
  tickAt(7_000);
  assert.deepEqual(appended, [100, 4_000]);
});

test('no outage is reported before the first release record', () => {
  const { appended, tickAt, elect } = afterLoss(false);
  elect();
  tickAt(5_000);
  assert.deepEqual(appended, []);
});
