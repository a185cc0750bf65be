import { Option, type Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { parseServerId } from '../program/options.ts';
import { readBundle } from '../../operations/install/bundle.ts';
import { install, installedBundles, type InstallOptions } from '../../operations/install/install.ts';
import type { SwapOptions } from '../../operations/redis-server/swap.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';

interface Options extends InstallOptions, SwapOptions, ChangeOptions {
  readonly id?: number;
  readonly redis?: string | true;
}

const BUNDLE_BYTES_MAX = 16 * 1024 * 1024;

export function registerInstall(program: Command): void {
  addChangeOptions(
    withExitCodes(program.command('install'), { ...basicExitCodes, 4: '--rebuild found no quorum' }),
  )
    .summary('set up a systemd unit')
    .description(
      'install a server or the backup on this machine: create its user, files and systemd unit, and start it; or replace Redis in its own unit',
    )
    .argument(
      '[directory]',
      'a bundle, such as kvraft-cluster/server-0; - reads a tar archive of it from standard input (default: what is installed)',
    )
    .option('--id <id>', 'ID of the server, for a directory that does not name one', parseServerId)
    .option('--data <directory>', "where the server has its data now, such as a stopped container's volume")
    .addOption(
      new Option(
        '--redis [unit]',
        'run kvraft in the unit of Redis or Valkey, with its configuration and data',
      ).conflicts(['id', 'data', 'rebuild']),
    )
    .option('--skip-unsupported', "with --redis: load Redis's data without what kvraft cannot represent")
    .option('--rebuild', "move the server's data aside, and fetch everything from the other servers")
    .addHelpText(
      'after',
      '\nExamples:\n  sudo kvraft install --redis\n  tar -c kvraft-cluster/server-0 | ssh 10.0.0.10 sudo kvraft install -',
    )
    .action(async (source: string | undefined, options: Options) => {
      const { redis } = options;
      if (redis !== undefined) {
        if (source !== undefined) throw invalid('--redis takes no bundle');
        const { swapRedis } = await import('../../operations/redis-server/swap.ts');
        return runChange(options, ({ reporter }) =>
          swapRedis(redis === true ? undefined : redis, options, reporter),
        );
      }
      if (options.skipUnsupported) throw invalid('--skip-unsupported needs --redis');
      if (source === undefined && options.data !== undefined) throw invalid('--data needs a bundle');
      await runChange(options, async ({ reporter }) => {
        for (const each of source === undefined ? installedBundles(options) : [source])
          await install(readBundle(each === '-' ? await readInput() : each, options.id), options, reporter);
      });
    });
}

async function readInput(): Promise<Buffer> {
  const example = 'as in: tar -c kvraft-cluster/server-0 | ssh <host> sudo kvraft install -';
  if (process.stdin.isTTY) throw invalid(`pass the bundle on standard input, ${example}`);
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    if ((bytes += chunk.length) > BUNDLE_BYTES_MAX)
      throw invalid(`standard input is too large for a bundle; pass one directory, ${example}`);
    chunks.push(chunk);
  }
  if (bytes === 0) throw invalid(`standard input is empty; pass the bundle ${example}`);
  return Buffer.concat(chunks);
}
