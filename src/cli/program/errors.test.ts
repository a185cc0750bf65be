import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from 'commander';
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
