import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HISTORY_LINES_MAX, ShellHistory } from './shell-history.ts';

test('the history is persisted in a private file of bounded size', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const file = join(directory, 'history');
  const history = new ShellHistory({ KVRAFT_HISTORY: file });
  assert.deepEqual(history.load(), []);
  for (const line of ['first', '  ', 'second']) history.add(line);
  assert.deepEqual(history.load(), ['second', 'first']);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  for (let i = 0; i < 2 * HISTORY_LINES_MAX; i++) history.add(String(i));
  assert.equal(history.load().length, HISTORY_LINES_MAX);
  assert.equal(readFileSync(file, 'utf8').split('\n').length, HISTORY_LINES_MAX + 1);
});

test('an unwritable history file is ignored', () => {
  const history = new ShellHistory({ KVRAFT_HISTORY: '/nowhere/at/all' });
  history.add('line');
  assert.deepEqual(history.load(), []);
});
