import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { fenceOption, jsonOption, parseChange, ttlOption, type WriteFlags } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerIncr(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('incr').alias('increment'))
    .summary('increment a counter')
    .description('increment a counter and print its new value, creating the key if needed')
    .argument('<key>')
    .argument('[by]', 'amount to add, which can be negative', parseChange, 1)
    .addOption(ttlOption())
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((key: string, by: number, { ttl, fence, json }: WriteFlags, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const { value, version } = await client.increment(keys.key(key), by, {
          signal,
          ...defined({ ttl, fence }),
        });
        // Print the value as a string, as `get` does, because most JSON parsers cannot represent 64-bit integers.
        await session.write(json ? `${JSON.stringify({ value: String(value), version })}\n` : `${value}\n`);
      }),
    );
}
