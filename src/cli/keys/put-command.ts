import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import type { Fence } from '../../client/index.ts';
import { invalid } from '../../common/errors.ts';
import { fenceOption, ifVersionOption, jsonOption, readValue, ttlOption } from './arguments.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { writeVersion } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface PutOptions {
  readonly ttl?: number;
  readonly ifAbsent?: true;
  readonly ifVersion?: number;
  readonly fence?: Fence;
  readonly json?: true;
}

export function registerPut(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('put').alias('set'))
    .summary('set a value')
    .description('set the value of a key')
    .argument('<key>')
    .argument('<value>', 'new value, or - for standard input')
    .addOption(ttlOption())
    .option('--if-absent', 'only if the key does not exist')
    .addOption(ifVersionOption())
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(async (key: string, argument: string, options: PutOptions, command: Command) => {
      const { ttl, ifAbsent, ifVersion, fence, json } = options;
      if (ifAbsent && ifVersion !== undefined) {
        throw invalid('--if-absent and --if-version cannot be used together');
      }
      const value = await readValue(session, argument);
      const condition = ifAbsent ? { ifAbsent } : ifVersion === undefined ? {} : { ifVersion };
      await runOnKeys(session, command, async (client, signal, keys) => {
        const result = await client.put(keys.key(key), value, {
          signal,
          ...defined({ ttl, fence }),
          ...condition,
        });
        await writeVersion(session, result, json);
      });
    });
}
