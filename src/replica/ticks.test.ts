import assert from 'node:assert/strict';
import { test } from 'node:test';
import { virtualTime } from '../store/store.test-support.ts';
import { Ticks } from './ticks.ts';

const TICK_MS = 10;

function setUp() {
  const { scheduler, startIncarnation } = virtualTime();
  const state = { passed: 0, looks: 0, coming: 1 };
  const ticks = new Ticks(startIncarnation(), TICK_MS, {
    pass: (count) => (state.passed += count),
    look: () => {
      state.looks++;
      return state.coming;
    },
  });
  ticks.start();
  return { ticks, state, run: (ms: number) => scheduler.runFor(ms) };
}

test('at rest as many ticks pass as ever, with fewer looks at what is due', () => {
  const { state, run } = setUp();
  run(100);
  assert.deepEqual([state.passed, state.looks], [10, 10]);
  state.coming = 5;
  run(510);
  assert.deepEqual([state.passed, state.looks], [61, 21]);
});

test('when something happens, those that have passed count at once, and the next one comes in time', () => {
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

test('who is given time again and again never wakes up for it', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(10);
  for (let i = 1; i <= 20; i++) {
    run(50);
    ticks.catchUp();
    assert.equal(state.passed, 1 + 5 * i);
    ticks.restart();
    assert.equal(state.looks, 1 + i);
  }
});

test('nothing passes any more after the end', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(15);
  ticks.stop();
  ticks.wake();
  ticks.restart();
  run(1_000);
  assert.deepEqual([state.passed, state.looks], [1, 1]);
});

test('who is given time all the time looks no more often than once a tick', () => {
  const { ticks, state, run } = setUp();
  state.coming = 10;
  run(10);
  for (let i = 0; i < 1_000; i++) {
    run(0.1);
    ticks.catchUp();
    ticks.restart();
  }
  assert.ok(state.looks <= 11, `${state.looks} looks in ten ticks`);
});
