import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberId } from '../../replication/raft/types.ts';
import type { Command } from './command.ts';
import { Executed } from './executed.ts';

/** A command from the first boot of replica 1, unless `fields` overrides that. */
const command = (number: number, lowest: number, fields: Partial<Command> = {}): Command => ({
  ...{ member: memberId(1, 0), boot: 1, number, lowest, data: new Uint8Array(0) },
  ...fields,
});

test('a command counts as new only once, regardless of arrival order', () => {
  const executed = new Executed();
  const verdicts = [2, 1, 2, 3, 1, 3].map((number) => executed.admit(command(number, 1)));
  assert.deepEqual(verdicts, ['new', 'new', 'repeated', 'new', 'repeated', 'repeated']);
});

test('a command that its replica no longer awaits is not executed late', () => {
  const executed = new Executed();
  assert.equal(executed.admit(command(5, 3)), 'new');
  assert.equal(executed.admit(command(2, 1)), 'repeated');
  assert.equal(executed.admit(command(3, 1)), 'new');
});

test('a command from an earlier process is not executed after one from its successor', () => {
  const executed = new Executed();
  assert.equal(executed.admit(command(1, 1)), 'new');
  assert.equal(executed.admit(command(1, 1, { boot: 2 })), 'new');
  assert.equal(executed.admit(command(2, 1)), 'outlived');
  assert.equal(executed.admit(command(1, 1, { member: memberId(1, 1) })), 'new', 'a rebuilt replica');
  assert.equal(executed.admit(command(2, 1, { boot: 2 })), 'outlived');
  assert.equal(executed.admit(command(2, 1, { member: memberId(2, 0) })), 'new', 'another replica');
});

test('executed commands survive a restart, and are tracked only while their replica awaits them', () => {
  const executed = new Executed();
  for (let number = 1; number <= 100; number++) executed.admit(command(number, Math.max(1, number - 1)));
  const saved = executed.save();
  assert.deepEqual(saved, [[1, 1, 99, [99, 100]]]);
  const restarted = new Executed();
  restarted.load(saved);
  assert.deepEqual(
    [98, 99, 100, 101].map((number) => restarted.admit(command(number, 98))),
    ['repeated', 'repeated', 'repeated', 'new'],
  );
});
