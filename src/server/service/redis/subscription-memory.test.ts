import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryAccount } from '../../../common/memory-account.ts';
import { SubscriptionMemory } from './subscription-memory.ts';

const MIB = 2 ** 20;

/** Subscribes to distinct topics until one is refused. */
function fill(memory: SubscriptionMemory, kind: string) {
  const subscriber = {};
  for (const topics: string[] = []; ;) {
    const added = [`${kind}${topics.length}`];
    const refusal = memory.refusal(subscriber, added, added);
    if (refusal !== null) return { subscriber, topics, message: refusal.message };
    memory.charge(subscriber, added, added, 1);
    topics.push(...added);
  }
}

test('each connection leaves memory for the next, and all of it is released', () => {
  for (const kind of ['c', 'p']) {
    const account = new MemoryAccount(8 * MIB);
    const memory = new SubscriptionMemory(account, {
      requestBytesMax: () => Infinity,
      othersBytes: () => 0,
    });
    const all = [fill(memory, kind), fill(memory, kind)] as const;
    assert.match(all[0].message, /a connection can take three quarters/);
    assert.equal(Math.round(all[0].topics.length / all[1].topics.length), 4);
    assert.ok(account.bytes > 3.7 * MIB && account.bytes <= 4 * MIB);
    for (const { subscriber, topics } of all) memory.charge(subscriber, topics, topics, -1);
    assert.equal(account.bytes, 0);
  }
});

test('a large server leaves space on the smallest member, which holds the counts of all servers', () => {
  const replicated = { requestBytesMax: () => 3 * MIB, othersBytes: () => MIB / 2 };
  const memory = new SubscriptionMemory(new MemoryAccount(), replicated);
  const { topics, message } = fill(memory, 'c');
  assert.match(message, /those of all servers/);
  assert.equal(Math.round(topics.length / 1_000), 5);
  assert.equal(memory.refusal({}, topics, []), null);
});
