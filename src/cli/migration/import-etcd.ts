/** The command line of `kvraft import etcd`. */
import { Option, type Command } from 'commander';
import { addConnectionOptions } from '../connection/one-shot-session.ts';
import { createReporter } from '../program/reporter.ts';
import { importEtcd, type EtcdImportOptions } from '../../migration/etcd/import-etcd.ts';
import { connectBoth } from './etcd-connections.ts';
import { etcdOptions, type ConnectionOptions } from './etcd-options.ts';
import { untilStopped } from './until-stopped.ts';

interface ImportOptions extends EtcdImportOptions, ConnectionOptions {
  readonly to?: string;
}

export function registerImportEtcd(parent: Command): void {
  const command = addConnectionOptions(parent.command('etcd'))
    .description('copy a running etcd, then keep copying its changes while its clients migrate')
    .argument('<endpoints>', 'etcd endpoints, such as host:2379,host:2379')
    .option('--to <host:port,…>', 'EtcdPorts of this cluster (default: from the configuration)')
    .option('--prefix <prefix>', 'copy only keys with this prefix', '')
    .addOption(
      new Option('--existing <what>', 'whether to keep or replace different values that kvraft already has')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .option('--delete-others', 'delete keys that etcd does not have, within --prefix if given')
    .option('--once', 'copy the current data and exit')
    .addHelpText(
      'after',
      '\nWait for the message "following etcd", switch all programs that share keys\ntogether, then stop the import with Ctrl-C.' +
        '\nIf etcd requires authentication, enable it here first, to protect the copy.\nUsers are copied without passwords: set them with kvraft user password <name>.',
    )
    .action(async (endpoints: string, options: ImportOptions) => {
      const reporter = createReporter({}, '');
      const ports = { flag: '--to', endpoints: options.to };
      const { etcd, kvraft, identity, close } = await connectBoth(endpoints, ports, options, reporter);
      const run = (signal: AbortSignal): Promise<void> =>
        importEtcd({ source: etcd, target: kvraft }, identity, options, signal, reporter);
      await untilStopped({ run, close, advice: 'run the import again' });
    });
  for (const option of etcdOptions()) command.addOption(option);
}
