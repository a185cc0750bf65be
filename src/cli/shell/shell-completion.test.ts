import assert from 'node:assert/strict';
import { test } from 'node:test';
import { complete, type ShellVocabulary } from './shell-completion.ts';

const vocabulary: ShellVocabulary = {
  commands: new Map([
    ['get', ['--json', '--stale']],
    ['getm', []],
    ['range', ['--prefix']],
  ]),
  keyCommands: new Set(['get', 'getm']),
  keys: (prefix, database = 1) => Promise.resolve([`${prefix}${database}`, `${prefix} 2`]),
};

test('commands, options and keys are completed according to their position', async () => {
  const cases: [string, string[], string][] = [
    ['', ['get', 'getm', 'range'], ''],
    ['ge', ['get', 'getm'], 'ge'],
    ['get --', ['--json', '--stale'], '--'],
    ['get --s', ['--stale'], '--s'],
    ['get user', ['user1', '"user 2"'], 'user'],
    ['get --db 7 user', ['user7', '"user 2"'], 'user'],
    ['get --db 7', [], '7'],
    ['get user more', [], 'more'],
    ['get "us', [], '"us'],
    ['range user', [], 'user'],
    ['range --p', ['--prefix'], '--p'],
    ['frob x', [], 'x'],
  ];
  for (const [line, hits, word] of cases)
    assert.deepEqual(await complete(line, vocabulary), [hits, word], line);
});
