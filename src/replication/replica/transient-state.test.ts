import assert from 'node:assert/strict';
import { test } from 'node:test';
import { afterTransientState, TRANSIENT_WAIT_MS_MAX } from './transient-state.ts';

function open() {
  const state = { hasTransientState: true, dirtyBytes: 0, logBytes: 0, nowMs: 0, isComplete: true };
  const clock = { monotonicMs: () => state.nowMs };
  const parts = {
    machine: state,
    store: state,
    node: state,
    clock,
    options: { dirtyBytesMax: 100, logBytesMax: 25 },
  };
  return { state, save: afterTransientState(parts as never, () => state.isComplete) };
}

test('a checkpoint waits until the transient state is gone', () => {
  const { state, save } = open();
  assert.equal(save(1), false);
  state.hasTransientState = false;
  assert.equal(save(1), true);
});

test('an unlimited save does not wait, nor does one whose backlog would slow down writes', () => {
  const { state, save } = open();
  assert.equal(save(Infinity), true);
  for (const backlog of ['dirtyBytes', 'logBytes'] as const) {
    state[backlog] = 50;
    assert.equal(save(1), false, backlog);
    state[backlog] = 51;
    assert.equal(save(1), true, backlog);
    state[backlog] = 0;
  }
});

test('each checkpoint waits for a limited time, even if transient state keeps returning', () => {
  const { state, save } = open();
  for (let checkpoint = 0; checkpoint < 2; checkpoint++) {
    assert.equal(save(1), false);
    state.nowMs += TRANSIENT_WAIT_MS_MAX - 1;
    Object.assign(state, { hasTransientState: false, isComplete: false });
    assert.equal(save(1), false);
    Object.assign(state, { hasTransientState: true, isComplete: true });
    assert.equal(save(1), false);
    state.nowMs++;
    assert.equal(save(1), true);
  }
});
