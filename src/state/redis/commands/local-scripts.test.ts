import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_ORIGIN } from '../../../api/redis/request.ts';
import { Work } from '../work.ts';
import { Redis } from '#test/support/state/redis/redis.js';

const LONG = 'local t = {} for i = 1, 1e5 do t[i] = {i} end return #t';

const read = ({ opened, nowMs }: Redis, script: string, stopsIfLong = false) =>
  opened.machine.redis.read(
    { database: 0, resp: 2, commands: [['eval_ro', script, '0']] },
    NO_ORIGIN,
    nowMs,
    null,
    stopsIfLong,
  );

test('a script that gives up while Lua loads can run later', () => {
  const redis = new Redis();
  assert.equal(read(redis, LONG, true).isLong, true);
  assert.equal(read(redis, LONG).reply, 100_000);
});

test('local runs change neither the state, nor the result and the work of a later run in the log', (t) => {
  const probe = 'return {tostring({}), tostring(collectgarbage("count")), math.random(1e9)}';
  const { mock } = t.mock.method(Work.prototype, 'end');
  const outcomes = [false, true].map((runsLocally) => {
    const redis = new Redis();
    const { machine } = redis.opened;
    return [1, 2, 3].map(() => {
      const before = machine.stateHash();
      for (const script of runsLocally ? [probe, LONG, 'error("x")', 'return ('] : [])
        for (const stopsIfLong of [false, true]) read(redis, script, stopsIfLong);
      assert.equal(machine.stateHash(), before);
      const reply = redis.call('eval', probe, 0);
      return [reply, (mock.calls.at(-1)!.this as Work).used, machine.stateHash()];
    });
  });
  assert.deepEqual(outcomes[1], outcomes[0]);
});

test('keeping a script stores what running it in the log does', () => {
  const [kept, run] = [new Redis(), new Redis()];
  const [keep] = read(kept, 'return 1').scripts!;
  kept.call(...keep!);
  run.call('eval_ro', 'return 1', 0);
  // Acknowledge the replies, which differ.
  for (const redis of [kept, run]) redis.call('ping');
  assert.equal(kept.opened.machine.stateHash(), run.opened.machine.stateHash());
  assert.equal(read(kept, 'return 1').scripts, null);
});
