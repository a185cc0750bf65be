/** What all commands have in common. A new command has to follow these rules, or be listed here. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allCommands, isChanging, isReading } from '../../support/command-table.ts';

const commands = await allCommands();

const lacking = (flag: string, needs: (name: string) => boolean): string[] =>
  [...commands].flatMap(([name, { options }]) =>
    needs(name) && !options.some(({ long }) => long === flag) ? name : [],
  );

test('every command that reports or changes something has --json', () => {
  assert.deepEqual(
    lacking('--json', (name) => isReading(name) || isChanging(name)),
    [],
  );
});

test('every administrative command that changes something has --dry-run', () => {
  assert.deepEqual(lacking('--dry-run', isChanging), []);
});

test('a command that can add or remove things has the verbs add, list and remove', () => {
  const verbs = new Map<string, string[]>();
  for (const [name, command] of commands) {
    const [group = '', verb] = name.split(' ');
    if (verb !== undefined) verbs.set(group, [...(verbs.get(group) ?? []), verb, ...command.aliases()]);
  }
  const managing = [...verbs].filter(([, own]) =>
    own.some((verb) => /^(?:add|create|remove|delete)$/.test(verb)),
  );
  assert.ok(managing.length >= 7);
  for (const [group, own] of managing)
    for (const verb of ['add', 'list', 'remove']) assert.ok(own.includes(verb), `${group} ${verb}`);
});
