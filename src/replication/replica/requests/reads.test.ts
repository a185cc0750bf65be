import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { Reads } from './reads.ts';

function setUp(): { reads: Reads; answered: string[]; add: (name: string, deadlineMs?: number) => void } {
  const reads = new Reads(1_000, { monotonicMs: () => 0 });
  const answered: string[] = [];
  const add = (name: string, deadlineMs = 500): void =>
    reads.add(deadlineMs, (outcome) => answered.push(outcome.ok ? `${name}@${outcome.stampMs}` : `${name}!`));
  return { reads, answered, add };
}

test('reads of one turn share one read index request, and are answered together once that index is applied', () => {
  const { reads, answered, add } = setUp();
  add('a');
  add('b');
  const context = reads.ask(0);
  assert.ok(!reads.hasUnasked);
  reads.confirm({ context, index: 7, stampMs: 42 }, 0);
  reads.applied(6, 0);
  assert.deepEqual(answered, []);
  reads.applied(7, 0);
  assert.deepEqual(answered, ['a@42', 'b@42']);
});

test('while a read index request is in flight, new reads are batched for at most a millisecond', () => {
  const { reads, add } = setUp();
  assert.equal(reads.askInMs(0), Infinity);
  add('a');
  assert.equal(reads.askInMs(0), 0);
  const context = reads.ask(0);
  add('b');
  assert.equal(reads.askInMs(0.25), 0.75);
  assert.equal(reads.askInMs(1), 0);
  reads.confirm({ context, index: 1, stampMs: 0 }, 0);
  assert.equal(reads.askInMs(0.25), 0);
});

test("a read that sees a later write uses that write's log time, so a TTL never appears longer than it was set", () => {
  const { reads, answered, add } = setUp();
  add('a');
  reads.confirm({ context: reads.ask(0), index: 7, stampMs: 42 }, 0);
  reads.applied(9, 51);
  assert.deepEqual(answered, ['a@51']);
});

test('a timeout blames the majority only if it has not confirmed the read', () => {
  const { reads } = setUp();
  const messages: string[] = [];
  const add = (): void => reads.add(500, (outcome) => messages.push(outcome.ok ? '' : outcome.error.message));
  add();
  reads.confirm({ context: reads.ask(0), index: 7, stampMs: 0 }, 0);
  add();
  reads.ask(0);
  reads.expire(500);
  assert.deepEqual(messages, [
    'a majority of the servers did not confirm the read within the request timeout',
    'this server did not catch up with the others within the request timeout',
  ]);
});

test('failUnapplied fails only old confirmed reads whose index is not applied', () => {
  let nowMs = 0;
  const reads = new Reads(1_000, { monotonicMs: () => nowMs });
  const answered: string[] = [];
  const add = (name: string): void =>
    reads.add(30_000, (outcome) => answered.push(outcome.ok ? name : `${name}: ${outcome.error.code}`));
  for (const name of ['stuck', 'new']) {
    add(name);
    reads.confirm({ context: reads.ask(nowMs), index: 7, stampMs: 0 }, 0);
    nowMs += 600;
  }
  add('unasked');
  reads.failUnapplied(nowMs - 1_000, new KvraftError('NO_SPACE', 'behind'));
  assert.deepEqual(answered, ['stuck: NO_SPACE']);
  reads.applied(7, 0);
  assert.deepEqual(answered, ['stuck: NO_SPACE', 'new']);
  assert.ok(reads.hasUnasked);
});

test('a response with an unknown context, such as one from before a restart, is ignored', () => {
  const { reads, answered, add } = setUp();
  add('a');
  const context = reads.ask(0);
  reads.confirm({ context: context + 1, index: 1, stampMs: 0 }, 0);
  reads.applied(10, 0);
  assert.deepEqual(answered, []);
});

test('a duplicate response does not answer a read twice', () => {
  const { reads, answered, add } = setUp();
  add('a');
  const context = reads.ask(0);
  reads.confirm({ context, index: 1, stampMs: 0 }, 0);
  reads.confirm({ context, index: 1, stampMs: 0 }, 0);
  reads.applied(1, 0);
  assert.deepEqual(answered, ['a@0']);
});

test('after a leader change, all reads are requested again, including confirmed ones', () => {
  const { reads, answered, add } = setUp();
  add('confirmed');
  reads.confirm({ context: reads.ask(0), index: 100, stampMs: 0 }, 0);
  add('asked');
  const asked = reads.ask(0);
  reads.takeBackAll();
  reads.confirm({ context: asked, index: 1, stampMs: 0 }, 0);
  reads.applied(100, 0);
  assert.deepEqual(answered, [], 'a response from the old leader is ignored');
  reads.confirm({ context: reads.ask(0), index: 5, stampMs: 9 }, 0);
  reads.applied(100, 0);
  assert.deepEqual(answered.toSorted(), ['asked@9', 'confirmed@9']);
});

test('an unanswered read index request is repeated, and the first response to either one answers the reads', () => {
  const { reads, answered, add } = setUp();
  add('a');
  const context = reads.ask(10);
  assert.deepEqual(reads.askedBefore(10, 10), []);
  assert.deepEqual(reads.askedBefore(11, 511), [context]);
  assert.deepEqual(reads.askedBefore(511, 512), [], 'not before the timeout has passed again');
  for (const stampMs of [3, 4]) {
    reads.confirm({ context, index: 1, stampMs }, 0);
    reads.applied(1, 0);
  }
  assert.deepEqual(answered, ['a@3']);
});

test('a read index request that could not be sent is repeated at the next opportunity', () => {
  const { reads, add } = setUp();
  add('a');
  const context = reads.ask(10);
  reads.notAsked(context);
  assert.deepEqual(reads.askedBefore(-490, 20), [context]);
  assert.deepEqual(reads.askedBefore(-480, 30), []);
});

test('slow reads are spread over several turns, each with the log time of its turn', () => {
  let nowMs = 0;
  const reads = new Reads(1, { monotonicMs: () => nowMs });
  const stamps: number[] = [];
  for (let i = 0; i < 100; i++) {
    reads.add(Infinity, (outcome) => {
      nowMs += 1;
      if (outcome.ok) stamps.push(outcome.stampMs);
    });
  }
  reads.confirm({ context: reads.ask(0), index: 1, stampMs: 0 }, 0);
  let turns = 1;
  while (reads.applied(1, turns)) turns++;
  assert.equal(turns, 20);
  assert.deepEqual([stamps.length, stamps[0], stamps.at(-1)], [100, 1, 20]);
  assert.equal(reads.count, 0);
});

test('each read fails at its own deadline, in whatever state it is', () => {
  const { reads, answered, add } = setUp();
  add('confirmed', 100);
  add('later', 900);
  reads.confirm({ context: reads.ask(0), index: 100, stampMs: 0 }, 0);
  add('asked', 100);
  reads.ask(0);
  add('unasked', 100);
  reads.expire(100);
  assert.deepEqual(answered.toSorted(), ['asked!', 'confirmed!', 'unasked!']);
  reads.applied(100, 0);
  assert.equal(answered.at(-1), 'later@0');
  assert.equal(reads.count, 0);
});

// A connection with pipelined requests starts its next read in the callback of the previous one.
for (const stage of ['queued', 'asked', 'confirmed'] as const) {
  test(`a read that is added in the timeout callback of another (${stage}) is answered`, () => {
    const { reads, answered, add } = setUp();
    reads.add(100, () => add('next'));
    add('earlier');
    const first = stage === 'queued' ? null : reads.ask(0);
    if (first !== null && stage === 'confirmed') reads.confirm({ context: first, index: 7, stampMs: 42 }, 0);
    reads.expire(100);
    for (const context of [first, reads.ask(100)])
      if (context !== null) reads.confirm({ context, index: 7, stampMs: 42 }, 100);
    reads.applied(7, 0);
    assert.deepEqual(answered, ['earlier@42', 'next@42']);
    assert.equal(reads.count, 0);
  });
}

test('a read arrives alone unless another client has just read, or reads are waiting', () => {
  const { reads, add } = setUp();
  const [first, second] = [
    { clientName: '', user: '' },
    { clientName: '', user: '' },
  ];
  assert.ok(reads.arrivesAlone(first, 0));
  assert.ok(reads.arrivesAlone(first, 0.01), 'one client cannot share a batch with itself');
  assert.ok(!reads.arrivesAlone(second, 0.02));
  assert.ok(reads.arrivesAlone(first, 1));
  add('a');
  assert.ok(!reads.arrivesAlone(first, 2));
});
