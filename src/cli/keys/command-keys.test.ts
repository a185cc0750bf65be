import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandKeys } from './command-keys.ts';
import { KeyNaming } from './key-naming.ts';

test('a name that a command uses twice is looked up for a hint once', async () => {
  let ranges = 0;
  const client = {
    keys() {
      ranges++;
      return [];
    },
  };
  const keys = new CommandKeys(client as never, new AbortController().signal, undefined, false);
  keys.prefix('cache:');
  keys.prefix('cache:');
  await keys.hint();
  assert.equal(ranges, 1);
});

test('a message about the prefix of a whole database names the database', () => {
  const inMessage = (prefix: string): string => new KeyNaming(1).inMessage(`off for the prefix "${prefix}"`);
  assert.equal(inMessage('redis/1/'), 'off for all keys in Redis database 1');
  assert.equal(inMessage('redis/1/s'), 'off for the prefix "s"');
});
