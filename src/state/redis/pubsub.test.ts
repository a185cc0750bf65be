import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, open } from '#test/support/state/kv.js';
import { countsCommand, eventsCommand } from './commands/pubsub.ts';
import { matchesCheaply, normalizeEvents, SUBSCRIPTIONS_TTL_MS } from './pubsub.ts';
import { assertError, Redis } from '#test/support/state/redis/redis.js';

const update = (redis: Redis, ...args: Parameters<typeof countsCommand>): string =>
  redis.send({ commands: [countsCommand(...args)] }).status;

test('the counts of a server expire unless it renews them, and it then has to send them all again', () => {
  const redis = new Redis();
  update(redis, 0, true, [['cnews', 2]]);
  update(redis, 1, true, [['pn*', 3]]);
  assert.equal(redis.call('publish', 'news', 'm'), 5);
  redis.nowMs += SUBSCRIPTIONS_TTL_MS - 1;
  assert.equal(update(redis, 0, false, []), 'ok');
  redis.nowMs++;
  assert.equal(redis.call('publish', 'news', 'm'), 2);
  assert.equal(update(redis, 1, false, [['cnews', 1]]), 'not-applied');
  redis.nowMs += SUBSCRIPTIONS_TTL_MS;
  update(redis, 0, true, [['cother', 1]]);
  assert.equal(redis.call('publish', 'news', 'm'), 0);
  checkSaved(redis.opened);
});

test('counts and the event setting are saved and hashed', () => {
  const redis = new Redis();
  update(redis, 1, true, [['ca b', 1]]);
  update(redis, 10, true, [['ca b', 2]]);
  redis.send({ commands: [eventsCommand('EA')] });
  checkSaved(redis.opened);
  const { machine } = open({}, redis.opened.storage);
  assert.deepEqual([machine.pubsub.subscribers('ca b', redis.nowMs), machine.pubsub.events], [3, 'AE']);
  assert.equal(machine.stateHash(), redis.opened.machine.stateHash());
});

test('a script publishes only if its writes are kept, and cannot change the counts', () => {
  const redis = new Redis();
  const payloads: string[] = [];
  redis.opened.machine.pubsub.onMessage = ({ payload }) => payloads.push(payload);
  const publish = "redis.call('publish', 'c', ARGV[1])";
  redis.call('eval', publish, 0, 'kept');
  assertError(redis.call('eval', `${publish} while true do end`, 0, 'discarded'), /limit/);
  assert.deepEqual(payloads, ['kept']);
  assertError(redis.call('eval', 'return redis.call(unpack(ARGV))', 0, ...eventsCommand('KA')), /nknown/);
});

test('event classes are normalized as in Redis', () => {
  assert.deepEqual(['', 'EKg$', 'g$lshzxetdK', 'KEQ'].map(normalizeEvents), ['', 'g$KE', 'AK', null]);
});

test('a pattern that backtracks too much is detected', () => {
  const text = 'a'.repeat(1_000);
  assert.deepEqual(
    ['*a', '*:b:*', `*${'a'.repeat(500)}b`].map((pattern) => matchesCheaply(pattern, text)),
    [true, false, null],
  );
});

test('expired counts are removed in chunks, which are the same after a restart', () => {
  const counts = Array.from({ length: 12_000 }, (_, at) => [`c${12_000 - at}`, 1] as const);
  const [steady, restarting] = [new Redis(), new Redis()];
  const all = [steady, restarting];
  const left = (): number[] => all.map(({ opened }) => opened.machine.internals.redis.pubsub.topicCount);
  for (const redis of all) {
    update(redis, 1, true, counts);
    redis.nowMs += SUBSCRIPTIONS_TTL_MS;
  }
  for (const isLast of [false, false, true]) {
    checkSaved(restarting.opened);
    restarting.opened.machine.load();
    for (const redis of all) assert.equal(update(redis, 1, false, []), 'not-applied');
    assert.deepEqual(
      left().map((count) => count === 0),
      [isLast, isLast],
    );
    assert.equal(restarting.opened.machine.stateHash(), steady.opened.machine.stateHash());
  }
  checkSaved(steady.opened);
});

test("other clients' patterns do not make PUBLISH fail", () => {
  const patterns = Array.from({ length: 1_000 }, (_, at) => [`p${at}:*`.padEnd(1_000, '*'), 1] as const);
  const script =
    "local n = {} for i = 1, 100 do n[i] = redis.call('publish', '7:a', 'm') end return {n[1], n[100]}";
  const redis = new Redis();
  let messages = 0;
  redis.opened.machine.pubsub.onMessage = () => messages++;
  update(redis, 0, true, [['c7:a', 2], ...patterns]);
  const reply = redis.call('eval', script, 0);
  assert.deepEqual([reply, messages, redis.call('publish', '7:a', 'm')], [[3, 2], 100, 3]);
});
