import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ABANDONED_AFTER_MS, afterTransientState, TRANSIENT_WAIT_MS_MAX } from './transient-state.ts';

function open() {
  const state = { hasTransientState: true, dirtyBytes: 0, logBytes: 0, nowMs: 0, isComplete: true };
  const clock = { monotonicMs: () => state.nowMs };
  const proposed: unknown[] = [];
  const parts = {
    machine: Object.assign(state, { discardCommands: (...limits: number[]) => [limits] }),
    store: Object.assign(state, { files: { freeBytes: () => 400 }, durablePosition: { index: 0 } }),
    wal: { entries: { bytesAfter: () => 0 } },
    logTime: { nowMs: () => 50_000 + state.nowMs },
    logger: { warn: () => undefined },
    propose: (command: unknown) => proposed.push(command),
    node: state,
    clock,
    options: { dirtyBytesMax: 100, logBytesMax: 25 },
  };
  return { state, proposed, save: afterTransientState(parts as never, () => state.isComplete) };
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

test('a waiting checkpoint leaves the owner time, and then proposes once per second to discard the state', () => {
  const { state, proposed, save } = open();
  for (; state.nowMs < ABANDONED_AFTER_MS; state.nowMs++) save(1);
  assert.deepEqual(proposed, []);
  for (; state.nowMs < ABANDONED_AFTER_MS + 2_000; state.nowMs++) assert.equal(save(1), false);
  assert.deepEqual(proposed, [
    [100, 50_000],
    [100, 51_000],
  ]);
});
