import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Guard, unguarded } from '../../../common/guard.ts';
import { LeaderContact } from './leader-contact.ts';

/** The leader is lost after 60 ticks. */
function leaderless() {
  const node = { hearsLeader: false };
  return { node, contact: new LeaderContact(node, { electionTimeoutMs: 100, tickMs: 10 }) };
}

test('the leader is lost after six election timeouts in a row without one', () => {
  const { node, contact } = leaderless();
  const codes: string[] = [];
  contact.onLost(unguarded, ({ code }) => codes.push(code));
  contact.pass(59);
  node.hearsLeader = true;
  contact.pass(1);
  node.hearsLeader = false;
  contact.pass(59);
  assert.deepEqual([contact.isKnown, contact.isLost, codes.length], [false, false, 0]);
  contact.pass(1);
  contact.pass(1);
  assert.deepEqual([contact.isLost, codes], [true, ['NOT_LEADER']]);
  node.hearsLeader = true;
  assert.equal(contact.isLost, false);
});

test('a callback that is added after the loss runs at the next tick, unless it is cancelled', () => {
  const { contact } = leaderless();
  const called: string[] = [];
  contact.pass(60);
  contact.onLost(unguarded, () => {
    called.push('first');
    cancel();
    contact.onLost(unguarded, () => called.push('added'));
  });
  const cancel = contact.onLost(unguarded, () => called.push('cancelled'));
  contact.pass(1);
  assert.deepEqual(called, ['first']);
  contact.pass(1);
  assert.deepEqual(called, ['first', 'added']);
});

test('an exception in a callback closes only its own connection', () => {
  const { contact } = leaderless();
  const events: string[] = [];
  const guard = new Guard(
    () => events.push('reported'),
    () => events.push('closed'),
  );
  contact.onLost(guard, () => assert.fail());
  contact.onLost(unguarded, () => events.push('next'));
  contact.pass(60);
  assert.deepEqual(events, ['reported', 'closed', 'next']);
});

test('a slow disk postpones the loss of the leader, but does not undo it', () => {
  const contact = new LeaderContact({ hearsLeader: false }, { electionTimeoutMs: 100, tickMs: 10 });
  contact.pass(159, 1_000);
  assert.deepEqual([contact.isLost, contact.allowanceMs], [false, 1_000]);
  contact.pass(1, 1_000);
  contact.pass(1, 5_000);
  assert.deepEqual([contact.isLost, contact.allowanceMs], [true, 0]);
});
