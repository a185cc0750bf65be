import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, readValue, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { writeVersion } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerAppend(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('append'))
    .summary('append to a value')
    .description('append to a value, creating the key if needed')
    .argument('<key>')
    .argument('<value>', 'value to append, or - for standard input')
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, { fence, json }: WriteFlags, command: Command) => {
      const value = await readValue(session, argument);
      await runOnKeys(session, command, async (client, signal, keys) => {
        await writeVersion(
          session,
          await client.append(keys.key(key), value, { signal, ...defined({ fence }) }),
          json,
        );
      });
    });
}
