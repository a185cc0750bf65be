import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, readValue, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerGetset(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('getset'))
    .summary('set, print old value')
    .description('set a key and print its previous value, if it had one')
    .argument('<key>')
    .argument('<value>', 'new value, or - for standard input')
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, { fence, json }: WriteFlags, command: Command) => {
      const value = await readValue(session, argument);
      await runOnKeys(session, command, async (client, signal, keys) => {
        const options = { signal, ...defined({ fence }) };
        const { previous, version } = await client.getset(keys.key(key), value, options);
        if (json) {
          const before = previous === null ? { previous } : jsonBytes('previous', previous.value);
          return session.write(`${JSON.stringify({ ...before, version })}\n`);
        }
        if (previous === null) return;
        await session.write(previous.value);
        if (session.endsLines) await session.write('\n');
      });
    });
}
