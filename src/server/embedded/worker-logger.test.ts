import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WorkerLogger } from './worker-logger.ts';

test('unread log lines are bounded, and the number of dropped lines is reported', () => {
  const posted: [string, object, string][] = [];
  const logger = new WorkerLogger((...line) => posted.push(line));
  for (let line = 0; line < 2_500; line++) logger.info({ line }, 'hello');
  assert.equal(posted.length, 1_000);
  assert.deepEqual(posted.at(-1), ['info', { line: 999 }, 'hello']);
  logger.read(400);
  assert.equal(posted.length, 1_000, 'no warning while most lines are unread');
  logger.read(600);
  assert.deepEqual(posted.at(-1)?.slice(0, 2), ['warn', { dropped: 1_500 }]);
  logger.debug({}, 'next');
  assert.equal(posted.length, 1_002);
  logger.read(2);
  assert.equal(posted.length, 1_002, 'nothing was dropped since');
});
