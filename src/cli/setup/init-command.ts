import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import { localServers, plainServers, withSentinel } from '../../server/config/plain-config.ts';
import { counted } from '../../base/counted.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { alreadyExists, createConfig, SECRET_FILE } from '../../operations/config/new-config.ts';
import { COPIES, newMonitors } from '../../operations/config/new-monitors.ts';
import { configOption } from '../program/options.ts';
import { configText } from '../../operations/config/printed-commands.ts';
import { checkedHost, checkReachable } from '../../operations/secure/hosts.ts';
import type { IssueOptions } from '../../operations/secure/cluster-directory.ts';
import { altNameOption, daysOption, directoryOption } from './options.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { stopsBefore } from '../../operations/change.ts';

const SECURE_OPTIONS = ['dir', 'altName', 'days', 'restore'];
const PLAIN_OPTIONS = ['config', 'force'];

interface InitOptions extends IssueOptions, ChangeOptions {
  readonly secure?: true;
  readonly restore?: true;
  readonly config: string;
  readonly servers?: number;
  readonly engine: ClusterConfig['engine'];
  readonly monitor?: readonly string[];
  readonly sentinel?: true;
  readonly force?: true;
}

export function registerInit(program: Command): void {
  addChangeOptions(withExitCodes(program.command('init'), basicExitCodes))
    .summary('write a config.json')
    .description(
      'write a config.json for one or more servers, and a secret with which the servers authenticate each other',
    )
    .argument('[hosts...]', 'host of each server, such as kv-0.example or 10.0.0.10 (default: this machine)')
    .addOption(
      new Option('--servers <count>', 'number of servers to run on this machine').argParser(parseSize),
    )
    .addOption(configOption())
    .addOption(
      new Option('--engine <name>', 'replication engine').choices(['raft', 'primary-backup']).default('raft'),
    )
    .addOption(
      new Option(
        '--monitor <host>',
        "with --engine primary-backup, the host of a monitor; can be repeated (default: three monitors on the servers' machines)",
      ).argParser((host, earlier: readonly string[] | undefined) => [...(earlier ?? []), host]),
    )
    .option('--sentinel', 'give each server a Redis port and a separate Sentinel port')
    .option('--force', 'overwrite an existing configuration file')
    .option(
      '--secure',
      'write a directory for each server, with TLS, users and a systemd unit, and the credentials of clients',
    )
    .option(
      '--restore',
      "with --secure, after all servers are lost: write new servers into the cluster's directory, which wait for a restore",
    )
    .addOption(directoryOption('with --secure, the directory to create'))
    .addOption(altNameOption())
    .addOption(daysOption())
    .action(async (given: readonly string[], options: InitOptions, command: Command) => {
      checkOptions(command, options.secure === true);
      checkEngine(options);
      const isRaft = options.engine === 'raft';
      const hosts = options.secure ? given.map(checkedHost) : given;
      const { config: file, servers = hosts.length || (isRaft ? 1 : COPIES), force = false } = options;
      if (hosts.length > 0 && servers !== hosts.length) {
        const message = `--servers ${servers} does not match ${counted(hosts.length, 'host')}: specify one host per server, or none`;
        throw invalid(message);
      }
      const plain = hosts.length > 0 ? plainServers(hosts) : localServers(servers);
      const entries = options.sentinel ? plain.map(withSentinel) : plain;
      if (options.secure) {
        checkReachable(hosts);
        if (options.restore) {
          const { provisionAll } = await import('../../operations/secure/provision.ts');
          const { locate } = await import('./cluster-directory.ts');
          const isNamed = command.getOptionValueSource('dir') === 'cli';
          const named = { ...(isNamed && { dir: options.dir }), ...(options.json && { json: options.json }) };
          return runChange(options, (change) => provisionAll(locate(named, change), entries, options));
        }
        const { createCluster } = await import('../../operations/secure/create-cluster.ts');
        return runChange(options, (change) => createCluster(entries, options, change));
      }
      const serverHosts = entries.map(({ Hostname }) => Hostname);
      const monitors = isRaft ? [] : newMonitors(serverHosts, options.monitor);
      await runChange(options, (change) => {
        if (change.isDryRun && !force && existsSync(file)) throw alreadyExists(file);
        if (!stopsBefore(change, `write ${file}`))
          change.reporter.info(nextSteps(file, createConfig(file, entries, force, monitors)));
      });
    });
}

function parseSize(text: string): number {
  if (!/^[1-9]$/.test(text)) throw new InvalidArgumentError('a cluster must have 1 to 9 servers');
  return Number(text);
}

/** Throws for an option that has an effect only with, or only without, `--secure`. */
function checkOptions(command: Command, isSecure: boolean): void {
  const names = isSecure ? PLAIN_OPTIONS : SECURE_OPTIONS;
  const name = names.find((each) => command.getOptionValueSource(each) === 'cli');
  if (name === undefined) return;
  const flag = command.options.find((option) => option.attributeName() === name)?.long;
  const reason = isSecure
    ? 'cannot be used with --secure, which writes a new directory: name it with --dir'
    : 'requires --secure';
  throw invalid(`${flag} ${reason}`);
}

/** Throws for an option that the chosen engine does not support. */
function checkEngine({ engine, monitor, secure }: InitOptions): void {
  if (engine === 'raft' && monitor !== undefined) throw invalid('--monitor requires --engine primary-backup');
  if (engine === 'primary-backup' && secure)
    throw invalid(
      '--secure requires --engine raft: for primary-backup, omit it, and add TLS and users as docs/security.md describes',
    );
}

function nextSteps(file: string, { servers, monitors }: ClusterConfig): string {
  const config = configText(file);
  const hosts = new Set([...servers, ...monitors].map(({ hostname }) => hostname));
  const andMonitors = monitors.length > 0 ? ` and ${counted(monitors.length, 'monitor')}` : '';
  const named = `${file} defines ${counted(servers.length, 'server')}${andMonitors}`;
  if (hosts.size === 1 && hosts.has('localhost'))
    return `${named} on this machine. Run:\n  npx kvraft cluster${config}`;
  const starts = [
    ...monitors.map(({ id, hostname }) => `  kvraft monitor ${id}${config}   # on ${hostname}`),
    ...servers.map(({ id, hostname }) => `  kvraft server ${id}${config}   # on ${hostname}`),
  ];
  const secret = join(dirname(file), SECRET_FILE);
  return [
    `${named}. Copy this file and ${secret} to each machine, and run:`,
    ...starts,
    ...(servers.length > 1 ? ['The cluster starts once all of them are running.'] : []),
    'Commands with both files can use it at once. Other clients must be on localhost until you create users:',
    `  echo "$PASSWORD" | kvraft user add admin --role admin${config}`,
    `  KVRAFT_USER=admin KVRAFT_PASSWORD="$PASSWORD" kvraft auth on${config}`,
  ].join('\n');
}
