import { Option, type Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { serverPort, type PeerPort } from '../../operations/admin/peer-port.ts';
import { localServer } from '../../operations/install/installation.ts';
import { detach } from '../../operations/recover/detach.ts';
import { settle, type Settling } from '../../operations/recover/settle.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { readConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { configOption, noServersOption } from '../program/options.ts';
import { confirm } from '../terminal/confirm.ts';

interface SettleOptions extends ChangeOptions {
  readonly config: string;
  readonly keep?: Settling['keep'];
  readonly yes?: true;
}

/** The overview leaves these commands out, because they are only ever run when a message names them. */
const hiddenCommand = (program: Command, name: string): Command =>
  addChangeOptions(
    withExitCodes(program.command(name, { hidden: true }), {
      ...basicExitCodes,
      2: 'invalid usage or configuration, or refused; nothing was changed',
      4: 'the server does not respond',
    }),
  ).addOption(noServersOption());

/** The peer port of the `redis-server` in this directory or container. */
async function ownServer(
  path: string,
  command: Command,
): Promise<{ readonly port: PeerPort; readonly keys: ClusterKeys }> {
  const { file, environment } = localServer(path, command.getOptionValueSource('config') === 'default');
  const config = readConfig(file, { environment });
  const [own, other] = config.servers;
  if (own === undefined || other !== undefined)
    throw invalid('run this command in the directory or the container of a redis-server');
  const keys = await openClusterKeys(config);
  return { port: serverPort(own, keys), keys };
}

export function registerDetach(program: Command): void {
  hiddenCommand(program, 'detach')
    .summary('turn a replica into a separate copy')
    .description(
      'make the redis-server in this directory or container leave its cluster, and continue as a single server with a copy of the data',
    )
    .addOption(configOption())
    .option('-y, --yes', 'do not ask for confirmation')
    .action(async (options: Omit<SettleOptions, 'keep'>, command: Command) => {
      const openPort = async (): Promise<PeerPort> => (await ownServer(options.config, command)).port;
      const confirmed = async (): Promise<void> => (options.yes ? undefined : confirm('detach', 'change'));
      await runChange(options, (change) => detach({ ...change, openPort, confirm: confirmed }));
    });
}

export function registerSettle(program: Command): void {
  hiddenCommand(program, 'settle')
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
      const { port, keys } = await ownServer(options.config, command);
      const confirmed = async (): Promise<void> => (options.yes ? undefined : confirm('settle', 'choice'));
      await runChange(options, (change) =>
        settle(port, { ...change, keys, keep: options.keep, confirm: confirmed }),
      );
    });
}
