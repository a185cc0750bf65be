import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import { ADMIN } from '../../state/access/access.ts';
import { localServer } from '../../operations/install/installation.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { configOption } from '../program/options.ts';
import { recoverToken } from '../../operations/recover/token.ts';

/** Adds `recover` to the command `token`. It needs a server's files, so the client's package does not have it. */
export function registerTokenRecovery(program: Command): void {
  const group = program.commands.find((command) => command.name() === 'token') as Command;
  withExitCodes(group.command('recover'), {
    ...basicExitCodes,
    4: 'the server does not respond',
    5: 'the outcome is unknown',
  })
    .description(
      "replace an administrator's lost token, as root on a server's machine: print a new token, and revoke the user's others",
    )
    .argument('[user]', 'the administrator, which is created if needed', ADMIN)
    .addOption(configOption())
    .option('--keep', "keep the user's other tokens")
    .addHelpText(
      'after',
      '\nExample:\n  ssh 10.0.0.10 sudo kvraft token recover > token &&\n    mv token kvraft-cluster/clients/admin/',
    )
    .action(recover);
}

async function recover(
  user: string,
  options: { readonly config: string; readonly keep?: true },
  command: Command,
): Promise<void> {
  const { file, environment } = localServer(
    options.config,
    command.getOptionValueSource('config') === 'default',
  );
  if (!existsSync(file) && command.getOptionValueSource('config') === 'default')
    throw new KvraftError(
      'INVALID_CONFIG',
      "this machine has no server: run the command on one that has, or name a server's configuration with --config",
    );
  const { token, revoked } = await recoverToken(file, environment, user, options.keep === true);
  console.log(token.text);
  console.error(
    `created the token ${token.id} for ${user}${revoked.length === 0 ? '' : `, and revoked ${revoked.join(', ')}`}`,
  );
}
