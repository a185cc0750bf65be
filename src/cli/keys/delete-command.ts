import { Option, type Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { invalid } from '../../common/errors.ts';
import type { Fence } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { fenceOption, ifVersionOption, jsonOption } from './arguments.ts';
import { runOnKeys, type KeyAction } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import { notFound } from './output.ts';
import type { ClientSession } from '../connection/session.ts';

interface DeleteOptions {
  readonly prefix?: string;
  readonly all?: true;
  readonly ifVersion?: number;
  readonly fence?: Fence;
  readonly json?: true;
}

export function registerDelete(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('delete').aliases(['del', 'rm']))
    .summary('delete keys')
    .description('delete a key, or all keys with a prefix; exit code 1 if there was nothing to delete')
    .argument('[key]')
    .addOption(
      new Option('--prefix <prefix>', 'delete all keys with this prefix, one by one').conflicts('ifVersion'),
    )
    .addOption(
      new Option('--all', 'delete all keys, or with --db those of the database').conflicts([
        'prefix',
        'ifVersion',
      ]),
    )
    .addOption(ifVersionOption())
    .addOption(fenceOption())
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action((key: string | undefined, options: DeleteOptions, command: Command) => {
      // An empty prefix is usually a shell variable that was not set.
      if (options.prefix === '') throw invalid('the prefix is empty: to delete all keys, use --all');
      const prefix = options.all ? '' : options.prefix;
      if (key !== undefined && prefix === undefined)
        return runOnKeys(session, command, deleteKey(session, key, options));
      if (key === undefined && prefix !== undefined)
        return runOnKeys(session, command, deletePrefix(session, prefix, options));
      throw invalid('specify either a key, --prefix or --all');
    });
}

const deleteKey =
  (session: ClientSession, key: string, { ifVersion, fence, json }: DeleteOptions): KeyAction =>
  async (client, signal, keys) => {
    const { deleted } = await client.delete(keys.key(key), { signal, ...defined({ ifVersion, fence }) });
    if (json) await session.write(`${JSON.stringify({ deleted })}\n`);
    else if (deleted) await session.write('DELETED\n');
    return deleted ? exitCodes.done : notFound(session, key, undefined);
  };

const deletePrefix =
  (session: ClientSession, prefix: string, { fence, json }: DeleteOptions): KeyAction =>
  async (client, signal, keys) => {
    const { deleted } = await client.deletePrefix(keys.prefix(prefix), { signal, ...defined({ fence }) });
    await session.write(json ? `${JSON.stringify({ deleted })}\n` : `DELETED ${deleted}\n`);
    return deleted > 0 ? exitCodes.done : exitCodes.failed;
  };
