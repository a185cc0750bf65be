import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { readConfig, type ClusterConfig } from '../../server/config/config.ts';
import type { Environment } from '../../server/config/fields.ts';
import { withCurrentMembers } from '../../server/members/cluster-record.ts';
import { localServer } from '../../operations/install/installation.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { joinedConfig } from '../../operations/serve/join.ts';
import { DEFAULT_CONFIG } from '../../operations/config/layout.ts';
import { configOption, noServersOption, parseServerId } from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';
import type { BackupOptions } from '../../operations/recover/backup-check.ts';
import { skipFatalRequests } from '../../operations/recover/skip-entry.ts';
import { withTarget, type Recovery } from '../../operations/recover/target.ts';
import { recover } from '../../operations/recover/recover.ts';
import { reportError } from '../program/errors.ts';
import { confirm } from '../terminal/confirm.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';

interface RecoverOptions extends BackupOptions, ChangeOptions {
  readonly config: string;
  readonly yes?: true;
  readonly skipEntry?: true;
}

export function registerRecover(program: Command): void {
  addChangeOptions(
    withExitCodes(program.command('recover'), {
      ...basicExitCodes,
      2: 'invalid usage or configuration, or refused; nothing was changed',
      3: 'the data directory is damaged',
      4: 'the disk is full, or the server has stopped responding',
      5: 'the outcome is unknown; repeat the command',
    }),
  )
    .summary('recover a lost quorum')
    .description(
      'after a majority is permanently lost, make a surviving server the only member of a new cluster, ' +
        'which the others then join; writes that only the lost servers had are gone; ' +
        'with --skip-entry, do that without a request that crashes the servers',
    )
    .argument('[id]', 'ID of the surviving server (default: as for kvraft server)', parseServerId)
    .addOption(configOption())
    .addOption(noServersOption())
    .option(
      '--skip-entry',
      'continue without the request that crashes the servers, and rebuild the other members',
    )
    .option(
      '--backup <location>',
      'continuous backup to compare with (default: the recorded one, if it is a directory of this machine)',
    )
    .option('--ignore-backup', 'recover although the continuous backup has newer writes')
    .option('-y, --yes', 'do not ask for confirmation')
    .action(async (given: number | undefined, options: RecoverOptions, command: Command) => {
      if (options.json && !options.yes && !options.dryRun)
        throw invalid(
          '--json shows what may be lost only at the end: run with --dry-run first, and then with --yes',
        );
      const { file, environment } = localServer(
        options.config,
        command.getOptionValueSource('config') === 'default',
      );
      const configured = configOf(given, file, environment);
      const config = withCurrentMembers(configured);
      await runChange(options, async (change) => {
        const recovery: Recovery = {
          config,
          keys: await openClusterKeys(config),
          ...change,
          confirm: async () => (options.yes ? undefined : confirm('recover', 'recovery')),
          onFatal: (error) => process.exit(reportError(error, options.json === true)),
        };
        const local = (): number => given ?? ownId('server', configured.servers, environment);
        if (options.skipEntry) await skipFatalRequests(recovery, given, local);
        else await withTarget(recovery, local(), (target) => recover(recovery, target, options));
      });
    });
}

/** A server that joined without a configuration file uses the configuration that it received. */
function configOf(id: number | undefined, file: string, environment: Environment): ClusterConfig {
  const mayHaveJoined = id !== undefined && file === DEFAULT_CONFIG && !existsSync(file);
  return (mayHaveJoined ? joinedConfig(id, environment) : null) ?? readConfig(file, { environment });
}
