import { existsSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { invalid, KvraftError } from '../../common/errors.ts';
import { ADMIN } from '../../state/access/access.ts';
import { localServer } from '../../operations/install/installation.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { configOption } from '../program/options.ts';
import { recoverToken } from '../../operations/recover/token.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { trimWord } from '../../common/input/words.ts';
import { clusterDirectoryOption, type ManagedOptions } from '../setup/options.ts';

/** Adds `recover` and `save` to the command `token`. They need the files of a server or a cluster, so the client's package lacks them. */
export function registerTokenRecovery(program: Command): void {
  const group = program.commands.find((command) => command.name() === 'token') as Command;
  addChangeOptions(
    withExitCodes(group.command('recover'), {
      ...basicExitCodes,
      4: 'the server does not respond',
      5: 'the outcome is unknown',
    }),
  )
    .description(
      "replace an administrator's lost token, as root on a server's machine: print a new token, and revoke the user's others",
    )
    .argument('[user]', 'the administrator, which is created if needed', ADMIN)
    .addOption(configOption())
    .option('--keep', "keep the user's other tokens")
    .addHelpText('after', '\nExample:\n  ssh 10.0.0.10 sudo kvraft token recover | kvraft token save admin')
    .action(recover);
  addChangeOptions(withExitCodes(group.command('save'), basicExitCodes))
    .description(
      "read a token from standard input, and write it to a client's files in the cluster's directory",
    )
    .argument('<user>')
    .addOption(clusterDirectoryOption())
    .addHelpText('after', '\nExample:\n  kvraft token create app | kvraft token save app')
    .action(save);
}

async function save(user: string, options: ManagedOptions): Promise<void> {
  const { locate } = await import('../setup/cluster-directory.ts');
  const { saveToken } = await import('../../operations/secure/save-token.ts');
  if (process.stdin.isTTY) throw invalid('pipe the token into this command');
  const token = trimWord(await text(process.stdin));
  await runChange(options, (change) => saveToken(locate(options, change), user, token));
}

async function recover(
  user: string,
  options: ChangeOptions & { readonly config: string; readonly keep?: true },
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
  await runChange(options, async (change) => {
    const recovered = await recoverToken(file, environment, user, options.keep === true, change);
    if (recovered === null) return {};
    const { token, revoked } = recovered;
    if (!options.json) console.log(token.text);
    change.reporter.notice(
      `created the token ${token.id} for ${user}${revoked.length === 0 ? '' : `, and revoked ${revoked.join(', ')}`}`,
    );
    return { id: token.id, token: token.text, revoked };
  });
}
