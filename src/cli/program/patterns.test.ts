import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from 'commander';
import { loadCommands } from '../registry/commands.ts';
import { noticePatterns } from './patterns.ts';

test('a prefix that ends in * causes a notice in every command, and a key does not', async (t) => {
  const printed = t.mock.method(console, 'error', () => undefined);
  const noticesOf = async (line: string): Promise<string> => {
    const words = line.split(' ');
    const program = new Command().hook('preAction', (parent, command) => {
      noticePatterns(parent, command);
      throw new Error('not run');
    });
    await loadCommands(program, words[0] ?? '');
    printed.mock.resetCalls();
    await assert.rejects(program.parseAsync(words, { from: 'user' }), /not run/);
    return printed.mock.calls.map((call) => String(call.arguments[0])).join('\n');
  };
  for (const words of [
    'range',
    'ls',
    'watch',
    'delete --prefix',
    'export --prefix',
    'quota set',
    'role set r --read',
  ])
    assert.match(await noticesOf(`${words} flags/*`), /not a wildcard .* did you mean "flags\/"\?$/, words);
  for (const line of ['range *.example.com/', 'put flags/* *']) assert.equal(await noticesOf(line), '');
});
