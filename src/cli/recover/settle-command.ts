import { Option, type Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { serverPort } from '../../operations/admin/peer-port.ts';
import { localServer } from '../../operations/install/installation.ts';
import { settle, type Settling } from '../../operations/recover/settle.ts';
import { readConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { configOption } from '../program/options.ts';
import { confirm } from '../terminal/confirm.ts';

interface SettleOptions extends ChangeOptions {
  readonly config: string;
  readonly keep?: Settling['keep'];
  readonly yes?: true;
}

/** The overview leaves it out, because it is only ever run when a message names it. */
export function registerSettle(program: Command): void {
  addChangeOptions(
    withExitCodes(program.command('settle', { hidden: true }), {
      ...basicExitCodes,
      2: 'invalid usage or configuration, or refused; nothing was changed',
      4: 'the server does not respond',
    }),
  )
    .summary('decide whose data counts')
    .description(
      "show why the redis-server in this directory or container does not serve its data, and make it give up that data or Redis's files, which it keeps in kvraft/replaced",
    )
    .addOption(configOption())
    .addOption(
      new Option('--keep <data>', "if Redis has changed the server's files: which data counts").choices([
        'cluster',
        'files',
      ]),
    )
    .option('-y, --yes', 'do not ask for confirmation')
    .action(async (options: SettleOptions, command: Command) => {
      const { file, environment } = localServer(
        options.config,
        command.getOptionValueSource('config') === 'default',
      );
      const config = readConfig(file, { environment });
      const [own, other] = config.servers;
      if (own === undefined || other !== undefined)
        throw invalid('run this command in the directory or the container of a redis-server');
      const keys = await openClusterKeys(config);
      const confirmed = async (): Promise<void> => (options.yes ? undefined : confirm('settle', 'choice'));
      await runChange(options, (change) =>
        settle(serverPort(own, keys), { ...change, keys, keep: options.keep, confirm: confirmed }),
      );
    });
}
