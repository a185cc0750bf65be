import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import type { ProposeOutcome, Replicator } from '../../replication/replica/replicator.ts';
import { virtualTime } from '#test/support/storage/store/store.js';
import { decodeCommand } from './command.ts';
import { Proposer, type ProposalResult } from './proposer.ts';
import type { Execution } from './replicated-machine.ts';

/** Creates a proposer with a fake replicator that the test controls. */
function setUp() {
  const { scheduler, startIncarnation } = virtualTime();
  const sent = new Map<number, (outcome: ProposeOutcome<Execution<string>>) => void>();
  const lowest = new Map<number, number>();
  const replicator: Replicator<Execution<string>> = {
    propose: (bytes, _deadlineMs, done) => {
      const command = decodeCommand(bytes);
      assert.ok(command !== 'expire');
      sent.set(command.number, done);
      lowest.set(command.number, command.lowest);
    },
    readBarrier: () => undefined,
    leaderServer: () => null,
  };
  const run = { member: 0, boot: 1 };
  const proposer = new Proposer({ replicator, run, clock: startIncarnation(), timeoutMs: 1_000 });
  const answers: ProposalResult<string>[] = [];
  const propose = (count = 1, data: Uint8Array = new Uint8Array(0)): void => {
    for (let i = 0; i < count; i++) proposer.propose(data, (answer) => answers.push(answer));
  };
  const answer = (number: number, outcome: ProposeOutcome<Execution<string>>): void => {
    sent.get(number)?.(outcome);
    sent.delete(number);
  };
  const succeed = (number: number): void =>
    answer(number, { ok: true, result: { status: 'executed', result: String(number) } });
  const failWith = (number: number, outcome: 'unknown' | 'not-applied'): void =>
    answer(number, { ok: false, error: new KvraftError('NO_SPACE', 'full', { outcome }) });
  return { scheduler, sent, lowest, answers, propose, answer, succeed, failWith };
}

const errorOf = (answer: ProposalResult<string> | undefined): KvraftError => {
  assert.ok(answer?.ok === false && answer.error instanceof KvraftError);
  return answer.error;
};

test('each command carries the lowest sequence number that is still awaited', () => {
  const { lowest, propose, succeed } = setUp();
  propose(3);
  succeed(2);
  propose();
  succeed(1);
  propose();
  assert.deepEqual([...lowest.values()], [1, 1, 1, 1, 3]);
});

test('after an unknown outcome, new commands wait until they can fence off the failed one', () => {
  const { sent, lowest, propose, succeed, failWith } = setUp();
  propose(2);
  failWith(2, 'not-applied');
  propose();
  assert.ok(sent.has(3), 'a command that was definitely not applied blocks nothing');
  failWith(3, 'unknown');
  propose();
  assert.ok(!sent.has(4));
  succeed(1);
  assert.equal(lowest.get(4), 4);
});

test('the number of commands in flight is limited, and the rest follow in order', () => {
  const { sent, answers, propose, succeed } = setUp();
  propose(5_000);
  assert.equal(sent.size, 4_096);
  succeed(2);
  assert.equal(sent.size, 4_095, 'the oldest command in flight holds back the queue');
  succeed(1);
  assert.ok(sent.has(4_098) && !sent.has(4_099));
  assert.deepEqual(
    answers.map((answer) => answer.ok && answer.result),
    ['2', '1'],
  );
});

test('the caller receives the outcome of each command', () => {
  const { answers, propose, answer } = setUp();
  propose(3);
  const error = new TypeError('no such job');
  answer(1, { ok: true, result: { status: 'threw', error } });
  answer(2, { ok: true, result: { status: 'repeated' } });
  answer(3, { ok: true, result: { status: 'outlived' } });
  assert.deepEqual(answers[0], { ok: false, error });
  assert.deepEqual([errorOf(answers[1]).code, errorOf(answers[1]).outcome], ['COMPACTED', 'unknown']);
  assert.deepEqual([errorOf(answers[2]).code, errorOf(answers[2]).outcome], ['WRONG_INCARNATION', 'unknown']);
});

test('oversized commands and overload are rejected asynchronously, before anything is sent', () => {
  const { scheduler, sent, answers, propose, succeed } = setUp();
  const mebibytes = (count: number): Uint8Array => new Uint8Array(count * 1024 * 1024);
  propose(1, mebibytes(17));
  propose(4, mebibytes(15.5));
  propose(1, mebibytes(15.5));
  assert.deepEqual([sent.size, answers.length], [4, 0]);
  scheduler.runFor(0);
  assert.deepEqual(
    answers.map((answer) => [errorOf(answer).code, errorOf(answer).outcome]),
    [
      ['TOO_LARGE', 'not-applied'],
      ['OVERLOADED', 'not-applied'],
    ],
  );
  succeed(1);
  propose(1, mebibytes(15.5));
  assert.equal(sent.size, 4, 'capacity is available again');
});
