import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from 'commander';
import { KvraftError, ProtectedModeError } from '../../common/errors.ts';
import { parseDatabase } from '../keys/key-naming.ts';
import { reportError } from './errors.ts';

test('an invalid value is reported once, whether an option or the action parses it', async (t) => {
  for (const args of [['--db', '10000'], []]) {
    let output = '';
    const print = (text: string) => void (output += text);
    const { mock } = t.mock.method(console, 'error', print);
    const code = await new Command()
      .exitOverride()
      .configureOutput({ writeErr: print })
      .option('--db <number>', '', parseDatabase)
      .action(() => void parseDatabase('10000'))
      .parseAsync(args, { from: 'user' })
      .catch((error) => reportError(error, false));
    mock.restore();
    assert.equal(code, 2);
    assert.equal(output.match(/expected a database from 0 to 9999/g)?.length, 1, output);
  }
});

test('the advice to log in is left out where protected mode names the remedy', (t) => {
  const { mock } = t.mock.method(console, 'error', () => undefined);
  const advises = (error: KvraftError): boolean => {
    mock.resetCalls();
    reportError(error, false);
    return mock.calls.some(({ arguments: [line] }) => String(line).includes('KVRAFT_USER'));
  };
  assert.ok(advises(new KvraftError('UNAUTHENTICATED', 'the user "protected mode" is unknown')));
  assert.ok(!advises(new ProtectedModeError('refused')));
});
