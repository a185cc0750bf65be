// Detects performance regressions without measuring time: counts the work that fixed request patterns cause,
// and compares it with bounds just above the current values. If you reduce the work, lower the bound.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GuardCluster, type Sabotage } from './guard-cluster.ts';
import { workOf, type Pattern, type Work } from './patterns.ts';
import { oneAtATime, readTwice, syncTwice, withoutKeys, writeTwice } from './sabotage.test-support.ts';
import { largeCase } from '#test/support/full.js';

interface Guard {
  readonly name: string;
  readonly pattern: Pattern;
  readonly requests: number;
  readonly bounds: Partial<Work>;
}

const noWork = { entries: 0, leaderWrites: 0, leaderSyncs: 0, followerSyncs: 0, leaderLogBytes: 0 };

const writesOfOne: Guard = {
  name: 'writes on one connection',
  pattern: { work: 'write', connections: 1, depth: 1 },
  requests: 200,
  bounds: {
    // The extra 0.02 is for the markers that record how much of the log is durable.
    ...{ entries: 1, leaderWrites: 1.02, leaderSyncs: 1.02, followerSyncs: 2.04 },
    // At most two messages to each follower and two back: the entry and its commit notification.
    ...{ leaderLogBytes: 1.57, messages: 4.1, messageBytes: 2.48, replyWrites: 1 },
    ...{ timers: 0.15, deferrals: 7.1, events: 18.4 },
  },
};
const readsOfOne: Guard = {
  name: 'reads on one connection',
  pattern: { work: 'read', connections: 1, depth: 1 },
  requests: 1_000,
  // One round trip to one follower.
  bounds: { entries: 0, messages: 2.03, replyWrites: 1, timers: 0.03, deferrals: 3.03, events: 6.1 },
};
const ordinaryWrites: Guard = {
  name: '200 writes per second on a disk whose syncs take 2 ms',
  pattern: { work: 'write', connections: 50, depth: 1, syncMs: 2, pauseMs: 250 },
  requests: 1_000,
  // A write waits for one sync and one round trip. The timers are those of ticks and durability markers.
  bounds: { latencyMs: 2.2, messages: 4.5, timers: 1.45, deferrals: 7.5, events: 20.4 },
};
const ordinaryReads: Guard = {
  name: '800 reads per second',
  pattern: { work: 'read', connections: 50, depth: 1, pauseMs: 62 },
  requests: 1_000,
  bounds: { latencyMs: 0.12, messages: 2.03, timers: 0.18, deferrals: 3.1, events: 6.2 },
};
const writesOfMany: Guard = {
  name: 'writes on 50 connections',
  pattern: { work: 'write', connections: 50, depth: 1 },
  requests: 2_000,
  bounds: {
    ...{ entries: 0.025, leaderWrites: 0.025, leaderSyncs: 0.025, followerSyncs: 0.05 },
    ...{ leaderLogBytes: 1.045, messages: 0.1, messageBytes: 2.075, replyWrites: 1 },
  },
};
const pipelinedWrites: Guard = {
  name: 'writes on 50 connections with 16 in flight on each',
  pattern: { work: 'write', connections: 50, depth: 16 },
  requests: 8_000,
  bounds: {
    ...{ entries: 0.0016, leaderWrites: 0.0016, leaderSyncs: 0.0016, followerSyncs: 0.0032 },
    ...{ leaderLogBytes: 1.035, messages: 0.0063, messageBytes: 2.07, replyWrites: 1 / 16 },
  },
};
const writesBesideWatches: Guard = {
  name: 'writes on 50 connections with 10,000 watches on other keys',
  pattern: { ...writesOfMany.pattern, watches: 10_000 },
  requests: 2_000,
  bounds: { ...writesOfMany.bounds, watchReads: 0 },
};
const reads: Guard = {
  name: 'reads on 50 connections',
  pattern: { work: 'read', connections: 50, depth: 1 },
  requests: 2_000,
  // All waiting reads share one round trip to one follower.
  bounds: { ...noWork, messages: 0.041, messageBytes: 0.001, replyWrites: 1 },
};
const pipelinedReads: Guard = {
  name: 'reads on 50 connections with 16 in flight on each',
  pattern: { work: 'read', connections: 50, depth: 16 },
  requests: 8_000,
  bounds: { ...noWork, messages: 0.0026, messageBytes: 0.000062, replyWrites: 1 / 16 },
};

const emptyPolls: Guard = {
  name: 'Redis polls that find nothing',
  pattern: {
    work: ['LPOP q', 'LMOVE q to LEFT LEFT', 'ZPOPMIN z', 'SPOP s', 'BRPOP q r 0.001'],
    connections: 1,
    depth: 1,
  },
  requests: 1_000,
  // The one sync is for the marker that records the initial keys as durable.
  bounds: { entries: 0, leaderSyncs: 0.001, followerSyncs: 0.002, messages: 2.1, replyWrites: 1 },
};
const fullPolls: Guard = {
  name: 'Redis pushes, and polls that find data,',
  pattern: { work: ['RPUSH q a b', 'LPOP q', 'BRPOP r q 0'], connections: 1, depth: 1 },
  requests: 201,
  // A read barrier would add two messages to those of a write.
  bounds: { entries: 1, leaderSyncs: 1.02, messages: 4.1, replyWrites: 1 },
};

/** The kinds of work that exceed their bounds. */
function exceeded({ pattern, requests, bounds }: Guard, sabotage?: Sabotage): string[] {
  const work = workOf(pattern, requests, sabotage);
  return (Object.keys(bounds) as (keyof Work)[])
    .filter((kind) => work[kind] > (bounds[kind] ?? 0))
    .map((kind) => `${kind}: ${work[kind]} > ${bounds[kind]}`);
}

const guards = [
  ...[
    writesOfOne,
    readsOfOne,
    ordinaryWrites,
    ordinaryReads,
    writesOfMany,
    writesBesideWatches,
    pipelinedWrites,
  ],
  ...[reads, pipelinedReads, emptyPolls, fullPolls],
];
for (const guard of guards) {
  test(`${guard.name} stay within their work bounds`, () => {
    assert.deepEqual(exceeded(guard), []);
  });
}

test('the same pattern causes exactly the same work', () => {
  const { pattern } = writesOfMany;
  assert.deepEqual(workOf(pattern, 500), workOf(pattern, 500));
});

const kinds = (lines: readonly string[]): string[] => lines.map((line) => line.slice(0, line.indexOf(':')));

test('the guard detects missing group commit', largeCase, () => {
  const found = kinds(exceeded(writesOfMany, { service: oneAtATime }));
  assert.ok(
    found.includes('entries') && found.includes('leaderSyncs') && found.includes('messages'),
    found.join(),
  );
});

test('the guard detects an extra sync', () => {
  const found = kinds(exceeded(writesOfOne, { vfs: syncTwice }));
  assert.deepEqual(found, ['leaderSyncs', 'followerSyncs', 'timers', 'events']);
});

test('the guard detects duplicate writes', () => {
  const found = kinds(exceeded(pipelinedWrites, { vfs: writeTwice }));
  assert.deepEqual(found, ['leaderWrites', 'leaderLogBytes']);
});

test('the guard detects an extra read barrier', () => {
  assert.deepEqual(kinds(exceeded(reads, { service: readTwice })), ['messages', 'messageBytes']);
});

test('the guard detects watches that are polled on every change', largeCase, () => {
  const found = kinds(exceeded(writesBesideWatches, { onKeyChange: withoutKeys }));
  assert.deepEqual(found, ['watchReads']);
});

test('a watcher on a follower is notified without waiting for the next heartbeat', () => {
  const cluster = new GuardCluster();
  const waits = Array.from({ length: 5 }, () => cluster.notificationDelayMs());
  assert.ok(Math.max(...waits) < 1, `milliseconds: ${waits.join(', ')}`);
});

/** Limit on timer and message events per second. Each event wakes an idle server. */
const IDLE_EVENTS_MAX = 30;

test('an idle cluster does almost no work', () => {
  const cluster = new GuardCluster();
  cluster.eventsPerSecond(2);
  const events = cluster.eventsPerSecond(10);
  assert.ok(events <= IDLE_EVENTS_MAX, `${events} events per second`);
});
