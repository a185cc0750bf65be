import type { Command } from 'commander';
import type { Fence } from '../../client/index.ts';
import { fenceOption, jsonOption, readValue } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { jsonBytes } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface GetsetOptions {
  readonly fence?: Fence;
  readonly json?: true;
}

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
    .action(async (key: string, argument: string, { fence, json }: GetsetOptions, command: Command) => {
      const value = await readValue(session, argument);
      await runOnKeys(session, command, async (client, signal, keys) => {
        const options = { signal, ...(fence === undefined ? {} : { fence }) };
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
