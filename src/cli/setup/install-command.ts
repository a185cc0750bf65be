import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { parseServerId } from '../program/options.ts';
import { readBundle } from '../../operations/install/bundle.ts';
import { install, installedBundles, type InstallOptions } from '../../operations/install/install.ts';
import { stdoutReporter } from '../terminal/stdout-reporter.ts';

const BUNDLE_BYTES_MAX = 16 * 1024 * 1024;

export function registerInstall(program: Command): void {
  withExitCodes(program.command('install'), { ...basicExitCodes, 4: '--rebuild found no quorum' })
    .summary('set up a systemd unit')
    .description(
      'install a server or the backup on this machine: create its user, files and systemd unit, and start it',
    )
    .argument(
      '[directory]',
      'a bundle, such as kvraft-cluster/server-0; - reads a tar archive of it from standard input (default: what is installed)',
    )
    .option('--id <id>', 'ID of the server, for a directory that does not name one', parseServerId)
    .option('--rebuild', "move the server's data aside, and fetch everything from the other servers")
    .option('--dry-run', 'show what would change, and change nothing')
    .addHelpText(
      'after',
      '\nExample:\n  tar -c kvraft-cluster/server-0 | ssh 10.0.0.10 sudo kvraft install -',
    )
    .action(async (source: string | undefined, options: InstallOptions & { readonly id?: number }) => {
      for (const each of source === undefined ? installedBundles(options) : [source])
        await install(
          readBundle(each === '-' ? await readInput() : each, options.id),
          options,
          stdoutReporter,
        );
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
