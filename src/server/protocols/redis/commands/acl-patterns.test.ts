import assert from 'node:assert/strict';
import { test } from 'node:test';
import { matchesCheaply } from '../../../../state/redis/pubsub.ts';
import { patternsOfRange } from './acl-patterns.ts';

test('the patterns of a range match exactly its names', () => {
  const names = [
    '',
    '\0',
    '*',
    '*a',
    '-',
    ']',
    '^',
    'a',
    'a\0',
    'a\\',
    'ab',
    'abc',
    'ac',
    'a\xff',
    'b',
    'ba',
    'd',
    '\xff',
  ];
  for (const [at, start] of names.entries())
    for (const end of [...names.slice(at + 1), null]) {
      const patterns = patternsOfRange(start, end);
      assert.deepEqual(
        names.filter((name) => name !== '' && patterns.some((pattern) => matchesCheaply(pattern, name))),
        names.filter((name) => name !== '' && name >= start && (end === null || name < end)),
      );
    }
  assert.deepEqual([patternsOfRange('', null), patternsOfRange('app:', 'app;')], [['*'], ['app:*']]);
});
