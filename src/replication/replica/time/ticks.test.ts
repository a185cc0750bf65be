import assert from 'node:assert/strict';
import { test } from 'node:test';
import { virtualTime } from '#test/support/storage/store/store.js';
import { Ticks } from './ticks.ts';

const TICK_MS = 10;

function setUp() {
  const { scheduler, startIncarnation } = virtualTime();
  const state = { passed: 0, polls: 0, coming: 1 };
  const ticks = new Ticks(startIncarnation(), TICK_MS, {
    pass: (count) => (state.passed += count),
    poll: () => {
      state.polls++;
      return state.coming;
    },
  });
  ticks.start();
  return { ticks, state, run: (ms: number) => scheduler.runFor(ms) };
}

test('an idle server counts the same number of ticks with fewer wake-ups', () => {
  const { state, run } = setUp();
  run(100);
  assert.deepEqual([state.passed, state.polls], [10, 10]);
  state.coming = 5;
  run(510);
  assert.deepEqual([state.passed, state.polls], [61, 21]);
});

test('wake counts the elapsed ticks immediately, and the next tick is on time', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(10);
  run(34);
  assert.equal(state.passed, 1);
  ticks.wake();
  assert.equal(state.passed, 4);
  state.coming = 1;
  run(5);
  assert.equal(state.passed, 4);
  run(1);
  assert.equal(state.passed, 5);
  run(100);
  assert.equal(state.passed, 15);
});

test('a woken server is granted only the ticks until its timer, so that a pause shows', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(44);
  assert.equal(ticks.granted, 10);
  ticks.wake();
  assert.equal(ticks.granted, 4);
});

test('an idle server that restarts its timer at each heartbeat never wakes up for the timer', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(10);
  for (let i = 1; i <= 20; i++) {
    run(50);
    ticks.catchUp();
    assert.equal(state.passed, 1 + 5 * i);
    ticks.restart();
    assert.equal(state.polls, 1 + i);
  }
});

test('no ticks pass after stop', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(15);
  ticks.stop();
  ticks.wake();
  ticks.restart();
  run(1_000);
  assert.deepEqual([state.passed, state.polls], [1, 1]);
});

test('frequent restarts run the periodic work at most once per tick', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(10);
  for (let i = 0; i < 1_000; i++) {
    run(0.1);
    ticks.catchUp();
    ticks.restart();
  }
  assert.ok(state.polls <= 11, `${state.polls} polls in ten ticks`);
});
