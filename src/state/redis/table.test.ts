import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf, needsLog, read, write, type Command } from './command.ts';
import { oneKey } from './key-spec.ts';
import { portRows } from './port-commands.ts';
import { findCommand } from './table.ts';

test('PFCOUNT and GEORADIUS go through the log only in the forms that can write', () => {
  const lines = ['pfcount a', 'pfcount a b', 'georadius g 0 0 1 m store out', 'georadius store 0 0 1 m asc'];
  assert.deepEqual(
    lines.map((line) => line.split(' ')).map((args) => needsLog(findCommand(args) as Command, args)),
    [true, false, true, false],
  );
});

test('the compiler refuses a row that omits or misspells a fact', () => {
  const [keys, run] = [oneKey('RO'), () => null];
  assert.deepEqual([...read('name', 2, 'fast random', keys, run).flags], ['fast', 'random']);
  // @ts-expect-error The flags start with the speed.
  read('name', 2, 'random', keys, run);
  // @ts-expect-error There is no such flag.
  read('name', 2, 'fast randm', keys, run);
  // @ts-expect-error A write has a quota rule.
  write('name', 2, 'fast', null, keys, run);
  // @ts-expect-error A key has a use.
  oneKey();
});

test('a Sentinel port offers all subcommands of a container, or none', () => {
  for (const { name, flags } of portRows) {
    const first = portRows.find((row) => containerOf(row.name) === containerOf(name));
    assert.equal(flags.has('sentinel'), first?.flags.has('sentinel'), name);
  }
});
