import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, parseVersion, readValue, ttlOption, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { writeVersion } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerCas(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('cas'))
    .summary('compare and swap')
    .description(
      'compare and swap: replace a value only if the key has this version; exit code 1 if it does not',
    )
    .argument('<key>')
    .argument('<version>', 'expected version, as shown by get --json', parseVersion)
    .argument('<value>', 'new value, or - for standard input')
    .addOption(ttlOption())
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(
      async (
        key: string,
        version: number,
        argument: string,
        { ttl, fence, json }: WriteFlags,
        command: Command,
      ) => {
        const value = await readValue(session, argument);
        await runOnKeys(session, command, async (client, signal, keys) => {
          const options = { signal, ...defined({ ttl, fence }) };
          await writeVersion(session, await client.cas(keys.key(key), version, value, options), json);
        });
      },
    );
}
