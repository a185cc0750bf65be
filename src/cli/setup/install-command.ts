import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { parseServerId } from '../program/options.ts';
import { readBundle } from '../../operations/install/bundle.ts';
import { install, type InstallOptions } from '../../operations/install/install.ts';
import { BACKUP_UNIT, installationOf, SERVER_UNIT } from '../../operations/install/installation.ts';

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
      for (const each of source === undefined ? installed(options) : [source])
        await install(await readBundle(each, options.id), options);
    });
}

function installed({ rebuild }: InstallOptions): string[] {
  const names = rebuild ? [SERVER_UNIT] : [SERVER_UNIT, BACKUP_UNIT];
  const directories = names
    .map((name) => installationOf(name).directory)
    .filter((directory) => existsSync(directory));
  if (directories.length > 0) return directories;
  throw new KvraftError(
    'INVALID_ARGUMENT',
    'nothing is installed on this machine: pass the directory of a server or of the backup',
  );
}
