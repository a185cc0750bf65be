import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, readValue, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerPutHash(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('put-hash'))
    .summary('hash-chained test write')
    .description(
      'set a key to the hash of its old value and the given value, and print the old value; this exposes lost or duplicated writes',
    )
    .argument('<key>')
    .argument('<value>', 'value to hash, or - for standard input')
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, { fence, json }: WriteFlags, command: Command) => {
      const value = await readValue(session, argument);
      await runOnKeys(session, command, async (client, signal, keys) => {
        const options = { signal, ...defined({ fence }) };
        const { previous, version } = await client.putHash(keys.key(key), value, options);
        if (json)
          return session.write(`${JSON.stringify({ ...jsonBytes('previous', previous), version })}\n`);
        await session.write(previous);
        if (session.endsLines) await session.write('\n');
      });
    });
}
