import assert from 'node:assert/strict';
import { homedir } from 'node:os';
import { test } from 'node:test';
import { Command } from 'commander';
import { loadCommands } from '../registry/commands.ts';
import { cleanArguments, cleanVariables } from './typed-input.ts';

/** Returns the arguments and the given options that a command receives. */
async function parse(...words: string[]): Promise<unknown[]> {
  const program = new Command('kvraft').exitOverride();
  await loadCommands(program, words[0] ?? '');
  let received: unknown[] = [];
  const record = (command: Command): void => {
    command.action(() => {
      const options = Object.entries(command.opts()).filter(
        ([name]) => command.getOptionValueSource(name) === 'cli',
      );
      received = [...(command.processedArgs as unknown[]), Object.fromEntries(options)];
    });
    for (const inner of command.commands) record(inner);
  };
  for (const command of program.commands) record(command);
  cleanArguments(program);
  await program.parseAsync(words, { from: 'user' });
  return received;
}

test('blanks are ignored around options and arguments, except around keys, values and prefixes', async () => {
  assert.deepEqual(await parse('get', ' k\r', '--at', '1 ', '--ca', '~/ca.pem\r'), [
    ' k\r',
    { at: 1, ca: `${homedir()}/ca.pem` },
  ]);
  assert.deepEqual(await parse('get', 'k', '--at', ' 1s\r'), ['k', { at: { ago: 1_000 } }]);
  assert.deepEqual(await parse('cas', 'k ', '\t7\r', ' v '), ['k ', 7, ' v ', {}]);
  assert.deepEqual(await parse('touch', 'k', 'never\r'), ['k', null, {}]);
  assert.deepEqual(await parse('load', 'a.json ', '--format', 'etcd\r'), ['a.json', { format: 'etcd' }]);
  assert.deepEqual(await parse('role', 'set', 'r\u00a0\r', '--read', ' a/ '), [
    'r\u00a0',
    { read: [' a/ '] },
  ]);
  assert.deepEqual(await parse('lock', 'job ', 'echo', ' a '), ['job ', ['echo', ' a '], {}]);
  assert.deepEqual(await parse('init', ' a', 'b\r'), [['a', 'b'], {}]);
});

test('blanks are ignored around variables, except around passwords', () => {
  const kept = { KVRAFT_PASSWORD: ' pw\r', KVRAFT_FENCE: '1:job ', OTHER: '' };
  const environment = {
    ...kept,
    KVRAFT_TOKEN: '\ufefft\r',
    KVRAFT_USER: 'ada ',
    KVRAFT_CONFIG: '\r',
    KVRAFT_BIND: '',
  };
  cleanVariables(environment);
  assert.deepEqual(environment, { ...kept, KVRAFT_TOKEN: 't', KVRAFT_USER: 'ada' });
});
