import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Incarnation } from './types.ts';
import {
  applyViewCommand,
  isAcknowledged,
  mayFollow,
  NO_VIEW_STATE,
  type ViewCommand,
  type ViewState,
} from './view-state.ts';

const incarnation = (server: number, boot = 1, folder = 'a'): Incarnation => ({
  server,
  boot,
  folder: folder.repeat(16),
});
const run = (...commands: readonly ViewCommand[]): ViewState =>
  commands.reduce((state, command) => applyViewCommand(state, command), NO_VIEW_STATE);
const change = (after: number, primary: Incarnation, backup: Incarnation | null = null): ViewCommand => ({
  command: 'change',
  after,
  primary,
  backup,
});
const acknowledge = (number: number, primary: Incarnation): ViewCommand => ({
  command: 'acknowledge',
  number,
  primary,
});
const inSync = (number: number, primary: Incarnation): ViewCommand => ({
  command: 'in-sync',
  number,
  primary,
});

/** Primary 1 and backup 2 in view 2, acknowledged. */
const pair = [
  change(0, incarnation(1)),
  acknowledge(1, incarnation(1)),
  change(1, incarnation(1), incarnation(2)),
  acknowledge(2, incarnation(1)),
] as const;

test('the first view may have any primary', () => {
  assert.deepEqual(run(change(0, incarnation(3))).view, { number: 1, primary: incarnation(3), backup: null });
});

test('no view follows one that its primary has not acknowledged', () => {
  const state = run(change(0, incarnation(1), incarnation(2)));
  assert.equal(applyViewCommand(state, change(1, incarnation(1), incarnation(3))), state);
  assert.equal(applyViewCommand(state, change(1, incarnation(2))), state);
  assert.ok(isAcknowledged(run(change(0, incarnation(1)), acknowledge(1, incarnation(1)))));
});

test('only the primary can acknowledge a view, and only with its view number', () => {
  const state = run(change(0, incarnation(1), incarnation(2)));
  for (const wrong of [
    acknowledge(1, incarnation(2)),
    acknowledge(1, incarnation(1, 2)),
    acknowledge(2, incarnation(1)),
  ])
    assert.equal(applyViewCommand(state, wrong), state);
});

test('only a backup that is in sync is promoted', () => {
  const promote = change(2, incarnation(2), incarnation(3));
  assert.equal(run(...pair, promote).view.number, 2);
  assert.deepEqual(run(...pair, inSync(2, incarnation(1)), promote).view, {
    number: 3,
    primary: incarnation(2),
    backup: incarnation(3),
  });
});

test('an in-sync report from another view or incarnation is ignored', () => {
  const state = run(...pair);
  for (const wrong of [inSync(1, incarnation(1)), inSync(2, incarnation(1, 2)), inSync(2, incarnation(2))])
    assert.equal(applyViewCommand(state, wrong), state);
});

test('a view change resets the in-sync flag', () => {
  const state = run(...pair, inSync(2, incarnation(1)), change(2, incarnation(1), incarnation(3)));
  assert.equal(state.inSync, false);
});

test('a spare never becomes the primary directly', () => {
  assert.equal(mayFollow(run(...pair, inSync(2, incarnation(1))), incarnation(3)), false);
});

test('a restarted primary can resume, and a restarted backup only if it was in sync', () => {
  assert.equal(mayFollow(run(...pair), incarnation(1, 2)), true);
  assert.equal(mayFollow(run(...pair), incarnation(2, 2)), false);
  assert.equal(mayFollow(run(...pair, inSync(2, incarnation(1))), incarnation(2, 2)), true);
});

test('a server with a different data directory counts as a different server', () => {
  const state = run(...pair, inSync(2, incarnation(1)));
  assert.equal(mayFollow(state, incarnation(1, 2, 'b')), false);
  assert.equal(mayFollow(state, incarnation(2, 2, 'b')), false);
});

test('after an unacknowledged view, only its restarted primary can resume', () => {
  const state = run(...pair, inSync(2, incarnation(1)), change(2, incarnation(2), incarnation(3)));
  assert.equal(mayFollow(state, incarnation(2)), false);
  assert.equal(mayFollow(state, incarnation(1, 2)), false);
  assert.equal(mayFollow(state, incarnation(3)), false);
  assert.equal(mayFollow(state, incarnation(2, 2)), true);
});

test('a command based on an older state changes nothing', () => {
  const state = run(...pair);
  assert.equal(applyViewCommand(state, change(1, incarnation(1), incarnation(3))), state);
});

test('a server is never its own backup', () => {
  const state = run(...pair);
  assert.equal(applyViewCommand(state, change(2, incarnation(1), incarnation(1, 2))), state);
});
