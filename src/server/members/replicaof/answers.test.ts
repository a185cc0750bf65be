import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { Answers, type AnswerParts } from './answers.ts';

test('replicas count together although it takes seconds to connect back to them', async () => {
  const clock = new ManualClock();
  const network = {
    whyUnreachable: () => new Promise((resolve) => clock.setTimer(1_900, () => resolve(null))),
  };
  const member = {
    ...{ record: { stage: 'member' }, local: { stage: 'alone' } },
    parts: { clock, network, logger: { succeeded() {} } },
  };
  const parts = { member, joiner: { check() {} }, whyClosed: () => 'it waits' };
  const answers = new Answers(parts as unknown as AnswerParts);
  const ask = (host: string) =>
    assert.rejects(
      answers.answer({ ask: 'join', endpoints: { host, logPort: 1, clients: [] } }, ''),
      /waits/,
    );
  const counts = [];
  for (let round = 0; round < 3; round++) {
    const first = ask('a');
    clock.advance(100);
    const second = ask('b');
    clock.advance(1_700);
    counts.push(answers.applicants);
    clock.advance(200);
    await Promise.all([first, second]);
  }
  assert.equal(Math.max(...counts, answers.applicants), 2);
});
