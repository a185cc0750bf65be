import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nodeClock } from '#dist/base/node-clock.js';
import { bothWays, threadsOfTest } from './both-ways.ts';

bothWays('a test has a client thread only if its name says so', async (t) => {
  assert.equal(threadsOfTest(nodeClock) !== null, t.name.endsWith('through a thread'));
});

test('the next test in the process does not inherit the client thread', () => {
  assert.equal(threadsOfTest(nodeClock), null);
});
